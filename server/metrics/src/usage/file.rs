//! The file `usage.ledger`: a line with its version and a checksum, and the ledger as JSON.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use super::ledger::Ledger;

/// In the metadata directory.
pub(super) const NAME: &str = "usage.ledger";

const VERSION: u32 = 1;

fn head(body: &str) -> String {
    format!("corelog-usage {VERSION} {:08x}", crc32c::crc32c(body.as_bytes()))
}

pub(super) fn encode(ledger: &Ledger) -> String {
    let body = serde_json::to_string(ledger).expect("a ledger has only numbers as keys");
    format!("{}\n{body}", head(&body))
}

fn decode(text: &str) -> Option<Ledger> {
    let (_, body) = text.split_once('\n').filter(|(first, body)| *first == head(body))?;
    serde_json::from_str(body).ok()
}

/// `None` if there is no file.
pub(super) fn read(path: &Path) -> io::Result<Option<Ledger>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text?,
    };
    decode(&text).map(Some).ok_or_else(|| io::Error::other("it is damaged, or of a later release"))
}

/// The rename need not be durable: the start number shows that an older file is out of date.
pub(super) fn replace(path: &Path, text: &str) -> io::Result<()> {
    let draft = path.with_extension("part");
    let written = File::create(&draft).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    // A draft must not take room on a full disk.
    written.and_then(|()| fs::rename(&draft, path)).inspect_err(|_| drop(fs::remove_file(&draft)))
}

#[cfg(test)]
mod tests {
    use corelog_core::id::TopicId;

    use super::super::Use;
    use super::super::ledger::{Moment, Placed};
    use super::*;

    #[test]
    fn version_1_stays_readable_and_every_damage_is_noticed() {
        let (id, mut ledger) = (TopicId([255; 16]), Ledger::resume(None, 1, 4));
        for (host, watch) in [(2, 10), (3, 20)] {
            ledger.place(
                [Placed { id, hosts: [host].into(), is_unmetered: false }].into_iter(),
                watch,
            );
        }
        ledger.note(id, Use::Read, Moment(1_800_000_000_000, 30));
        ledger.stamp(40);
        let body = concat!(
            r#"{"node":1,"start":4,"closed":false,"watch":40,"gap":null,"topics":{"#,
            r#""340282366920938463463374607431768211455":{"since":10,"#,
            r#""last":[null,[1800000000000,30]],"hosts":[3],"left":{"2":20},"unmetered":false}}}"#
        );
        let text = encode(&ledger);
        assert_eq!(text, format!("{}\n{body}", head(body)));
        assert_eq!(decode(&text), Some(ledger));
        for at in 0..text.len() {
            let mut changed = text.clone().into_bytes();
            changed[at] ^= 1;
            assert_eq!(decode(str::from_utf8(&changed).expect("ASCII")), None, "{at}");
            assert_eq!(decode(&text[..at]), None, "{at}");
        }
    }
}
