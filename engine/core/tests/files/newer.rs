//! What a newer Corelog has written is refused by name, never taken for damage or for nothing.

use corelog_core::manifest::record::{FORMAT, Record, decode, encode};

use super::broker::{Broker, NotStarted};
use super::{SHARDS, left};

/// Bytes before the records of a manifest's append.
const APPEND_HEADER: usize = 8;

fn with_newer_records(manifest: &mut Vec<u8>) {
    let mut append = encode(&decode(manifest).expect("a manifest")).to_vec();
    append[9..13].copy_from_slice(&(FORMAT + 1).to_le_bytes());
    let checksum = crc32c::crc32c(&append[APPEND_HEADER..]);
    append[4..8].copy_from_slice(&checksum.to_le_bytes());
    *manifest = append;
}

fn with_newer_producers(manifest: &mut Vec<u8>) {
    let mut records = decode(manifest).expect("a manifest");
    for record in &mut records {
        if let Record::Synced(synced) = record {
            synced.producers = vec![4, 7, 7].into();
        }
    }
    *manifest = encode(&records).to_vec();
}

/// From version 2 on the checksum is over the magic too.
fn with_newer_commits(file: &mut [u8]) {
    for at in (0..file.len()).step_by(4096) {
        let commit = &mut file[at..];
        if commit.starts_with(b"CLJ1") {
            commit[3] = b'3';
            let length = u32::from_le_bytes(commit[40..44].try_into().expect("four"));
            let checksum = crc32c::crc32c(&commit[..4]);
            let checksum = crc32c::crc32c_append(checksum, &commit[8..length as usize]);
            commit[4..8].copy_from_slice(&checksum.to_le_bytes());
        }
    }
}

#[test]
fn newer_files_are_refused_by_name() {
    type Change = fn(&mut Vec<u8>);
    let rows: [(&str, Change, &str); 4] = [
        ("manifest/", with_newer_records, "records of version 9"),
        ("manifest/", with_newer_producers, "producers' entries of version 4"),
        ("journal/", |file| with_newer_commits(file), "commits of version 3"),
        ("rescue/", |file| with_newer_commits(file), "commits of version 3"),
    ];
    for left in [left("stopped"), left("killed")] {
        for (folder, change, what) in rows {
            let mut directory = left.directory.clone();
            for (name, bytes) in &mut directory.files {
                if name.to_string().starts_with(folder) {
                    change(bytes);
                }
            }
            let told = match Broker::start(&mut directory, SHARDS) {
                Err(NotStarted::Refused(refusal)) => refusal.to_string(),
                Ok(broker) if folder == "rescue/" => broker.report.offline[0].1.clone(),
                other => panic!("{what}: {:?}", other.map(|broker| broker.report)),
            };
            let expected = format!("has {what}, which only a newer Corelog reads");
            assert!(told.contains(folder) && told.contains(&expected), "{}: {told}", left.name);
        }
    }
}
