//! Reads and writes `meta.properties`. Once a cluster's broker has started in a directory, the file
//! begins with a checksum and has a copy, which takes its place if it is damaged or missing.

use std::fs;
use std::io::{self, ErrorKind};

use crate::storage::layout::Layout;
use crate::storage::meta_properties::{BadMeta, MetaProperties};
use crate::storage::replace::replace_file;

/// The first line covers the others, so that a truncated file still has its checksum.
const CHECKSUM: &str = "crc=";

/// What a directory says of itself.
#[derive(Debug)]
pub(crate) enum Found {
    Nothing,
    Intact(MetaProperties),
    /// Only the copy is intact.
    Copy(MetaProperties),
    Bad(BadMeta),
    Unreadable(io::Error),
}

pub(crate) fn read(layout: &Layout) -> Found {
    let fault = match fs::read(layout.meta()).map(|bytes| decode(&bytes)) {
        Ok(Ok(meta)) => return Found::Intact(meta),
        Ok(Err(newer @ BadMeta::Newer(_))) => return Found::Bad(newer),
        Ok(Err(bad)) => Found::Bad(bad),
        Err(error) if error.kind() == ErrorKind::NotFound => Found::Nothing,
        Err(error) => Found::Unreadable(error),
    };
    let copy = fs::read(layout.meta_copy()).ok().and_then(|bytes| decode(&bytes).ok());
    copy.map_or(fault, Found::Copy)
}

pub(crate) fn write(layout: &Layout, meta: &MetaProperties) -> io::Result<()> {
    let text = meta.encode();
    if !meta.is_cluster_brokers() {
        return replace_file(&layout.meta(), text.as_bytes());
    }
    let text = with_checksum(&text);
    replace_file(&layout.meta(), text.as_bytes())?;
    replace_file(&layout.meta_copy(), text.as_bytes())
}

fn with_checksum(text: &str) -> String {
    format!("{CHECKSUM}{:08x}\n{text}", crc32c::crc32c(text.as_bytes()))
}

fn decode(bytes: &[u8]) -> Result<MetaProperties, BadMeta> {
    let text = String::from_utf8_lossy(bytes);
    let rest = text.split_once('\n').map_or("", |(_, rest)| rest);
    if text.starts_with(CHECKSUM) && with_checksum(rest) != text {
        return Err(BadMeta::Foreign("its checksum is wrong"));
    }
    MetaProperties::decode(&text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Roles;
    use crate::storage::meta_properties::tests::meta;

    #[test]
    fn no_flipped_bit_and_no_truncation_changes_what_is_read() {
        let meta = MetaProperties { roles: Some(Roles::Broker), ..meta() };
        let bytes = with_checksum(&meta.encode()).into_bytes();
        assert_eq!(decode(&bytes).as_ref(), Ok(&meta));
        // Release ce72bf86 takes the checksum for an unknown key.
        assert_eq!(MetaProperties::decode(&with_checksum(&meta.encode())).as_ref(), Ok(&meta));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            for read in [decode(&flipped), decode(&bytes[..bit / 8])] {
                let is_caught = matches!(read, Err(BadMeta::Foreign(_)));
                assert!(is_caught || read.as_ref() == Ok(&meta), "bit {bit}: {read:?}");
            }
        }
    }
}
