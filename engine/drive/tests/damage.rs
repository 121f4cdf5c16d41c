//! Fetches from a damaged file, whichever caches have it: the connection stays, and only the
//! damaged batches fail.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::common::client::{Client, batch, partition};
use crate::common::dir::TestDir;
use crate::common::{Broker, eventually, settings};

const BATCHES: u64 = 20;
const LEN: usize = 100_000;

fn open(path: &Path) -> File {
    File::options().write(true).open(path).expect("a segment")
}

#[test]
fn damage_fails_only_its_batches_until_the_file_is_restored() {
    let dir = TestDir::new();
    let broker = Broker::start(settings(dir.path(), 1));
    let mut client = Client::connect(broker.address());
    let topic = client.create("numbers", 1);
    let hit = partition(topic, 0);
    for number in 0..BATCHES {
        client.append(hit, &batch(number, LEN)).expect("appended");
    }
    broker.stop();
    let path = dir.path().join(format!("topics/{topic}/0/{:020}.log", 0));
    let (original, size) = (fs::read(&path).expect("a segment"), batch(0, LEN).len());
    type Harm = fn(&Path, u64);
    let rows: [(Harm, _); 4] = [
        (|path, at| open(path).write_all_at(b"wrong", at + 70_000).expect("written"), 13..14),
        (|path, at| open(path).write_all_at(&[12], at + 7).expect("written"), 13..14),
        (|path, at| open(path).set_len(at + 5).expect("truncated"), 13..20),
        (|path, _| fs::remove_file(path).expect("removed"), 0..20),
    ];
    for ((damage, lost), earlier_reads) in rows.iter().flat_map(|row| [(row, 0), (row, 3)]) {
        let broker = Broker::start(settings(dir.path(), 1));
        let mut client = Client::connect(broker.address());
        open(&path).sync_all().and(corelog_os::pagecache::evict(open(&path))).expect("evicted");
        (0..earlier_reads).for_each(|_| drop(client.fetch_all(hit, 0)));
        damage(&path, 13 * size as u64);
        for offset in 0..BATCHES as i64 {
            eventually("the error is final", || match client.fetch(hit, offset, 300_000, 0) {
                Ok((_, bytes)) => {
                    let is_right = original[offset as usize * size..].starts_with(&bytes);
                    assert!(is_right && !bytes.is_empty() && !lost.contains(&offset), "{offset}");
                    true
                }
                Err(error) => error == "Damaged" && lost.contains(&offset),
            });
        }
        fs::write(&path, &original).expect("restored");
        if earlier_reads > 0 {
            eventually("it is served again", || client.fetch(hit, lost.end - 1, 1, 0).is_ok());
            assert!(original.starts_with(&client.fetch_all(hit, 0).concat()));
        }
        broker.stop();
    }
}
