//! `corelog cluster verify`

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::nodes::{Cluster, create, eventually, stop};
use crate::broker::{BrokerProcess, Directory};
use crate::printed;

const VALUE: &[u8] = b"the value that the disk will change";

fn entries(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path())
}

/// Changes a byte of [`VALUE`] in its segment. `forges` gives the batch a matching checksum.
pub(crate) fn change_value(data: &Path, forges: bool) {
    let mut changed = 0;
    for path in entries(data.join("topics")).flat_map(entries).flat_map(entries) {
        let mut bytes = fs::read(&path).unwrap();
        let Some(at) = bytes.windows(VALUE.len()).position(|one| one == VALUE) else { continue };
        bytes[at] ^= 1;
        let (mut start, mut end) = (0, 0);
        while end <= at {
            let len = u32::from_be_bytes(bytes[end + 8..end + 12].try_into().unwrap());
            (start, end) = (end, end + 12 + len as usize);
        }
        if forges {
            let crc = crc32c::crc32c(&bytes[start + 21..end]);
            bytes[start + 17..start + 21].copy_from_slice(&crc.to_be_bytes());
        }
        let file = fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(&bytes[start..end], start as u64).unwrap();
        file.sync_all().unwrap();
        changed += 1;
    }
    assert_eq!(changed, 1);
}

/// Writes [`VALUE`] at offset 1, some blocks before the log end.
pub(crate) fn fill(broker: &BrokerProcess, replicas: u16) {
    create(broker, "t", replicas);
    printed(broker.feed(&["produce", "t"], VALUE));
    printed(broker.feed(&["produce", "t"], &[b'x'; 20_000]));
}

/// The only finding of a verification that fails.
#[track_caller]
fn finding(broker: &BrokerProcess) -> Value {
    let output = broker.ask(&["cluster", "verify", "t", "-o", "json"]);
    assert_eq!(output.status.code(), Some(10), "{output:?}");
    let verdict: Value = serde_json::from_slice(&output.stdout).unwrap();
    let [finding] = &verdict["findings"].as_array().unwrap()[..] else { panic!("{verdict}") };
    finding.clone()
}

#[test]
fn damage_that_no_client_has_read_is_found_and_fails_the_status() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    fill(&broker, 1);
    broker.terminate();
    let broker = BrokerProcess::start(&directory);
    assert!(printed(broker.ask(&["cluster", "verify"])).contains("no damage"));
    change_value(&directory.0, false);
    let found = finding(&broker);
    assert_eq!(found["kind"], "damaged");
    assert!(found["problem"].as_str().unwrap().contains("offsets 1 to 1"), "{found}");
    let status = broker.ask(&["cluster", "status"]);
    assert_eq!(status.status.code(), Some(10));
    assert!(String::from_utf8_lossy(&status.stdout).contains("t-0: offsets 1 to 1"), "{status:?}");
}

#[test]
fn a_replica_with_another_valid_record_and_a_stopped_replica_are_named() {
    let cluster = Cluster::new();
    cluster.configure_three(&cluster.voters(3));
    let [first, _second, third] = cluster.start([1, 2, 3]);
    fill(&first, 3);
    let verdict = eventually(|| first.ask(&["cluster", "verify", "t"]));
    assert!(verdict.starts_with("read 3 replicas of 1 partition"), "{verdict}");
    stop([third]);
    let found = finding(&first);
    assert!(found["kind"] == "unverified" && found["broker"] == 3, "{found}");
    change_value(&cluster.data(3), true);
    let _third = cluster.start([3]);
    eventually(|| first.ask(&["cluster", "status"]));
    let found = finding(&first);
    assert!(found["kind"] == "different" && found["broker"] == 3, "{found}");
    assert!(found["problem"].as_str().unwrap().starts_with("offset 1 has another"), "{found}");
}
