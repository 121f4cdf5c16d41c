//! A rescue file: entries of one partition that neither its segments nor, any longer, the journals
//! hold. Commits as in a journal, from seq 1, one entry each. It gets its name when it is whole.

use std::fmt;

use corelog_mem::SlabWriter;

use crate::file::{EntryFile, Newer, RescueFile};
use crate::id::Offset;
use crate::journal::commit::{CommitBuilder, CommitHead, Incarnation, Seq, buffer_for};
use crate::journal::entry::EntryHead;
use crate::journal::scan::FoundEntry;

/// The file's bytes.
#[must_use]
pub fn encode<P: AsRef<[u8]>>(entries: &[(EntryHead, Vec<P>)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (seq, (head, pieces)) in (1..).map(Seq).zip(entries) {
        let mut builder = CommitBuilder::new(SlabWriter::new(buffer_for(head.payload_len())));
        builder.push(head, pieces.iter().map(AsRef::as_ref));
        let commit = builder.finish(Incarnation::default(), seq, Seq(0));
        bytes.extend_from_slice(commit.bytes());
    }
    bytes
}

/// Why a file cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// It is damaged, or another partition's.
    Damaged,
    /// A newer Corelog has written it.
    Newer(Newer),
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unreadable::Damaged => f.write_str("damaged"),
            Unreadable::Newer(newer) => write!(f, "unreadable here: it has {newer}"),
        }
    }
}

/// The entries in a file's bytes.
pub fn decode(file: RescueFile, bytes: &[u8]) -> Result<Vec<FoundEntry>, Unreadable> {
    let mut entries = Vec::new();
    let (mut at, mut expected) = (0, Seq(1));
    while at < bytes.len() {
        let found = commit_at(bytes, at).filter(|(head, _)| head.seq == expected);
        let (head, commit) = found.ok_or(Unreadable::Damaged)?;
        if let Some(newer) = head.newer() {
            return Err(Unreadable::Newer(newer));
        }
        for (entry, payload) in head.entries(commit) {
            if entry.partition != file.partition {
                return Err(Unreadable::Damaged);
            }
            let payload = (at + payload) as u64;
            let (file, high_watermark) = (EntryFile::Rescue(file), Offset::ZERO);
            entries.push(FoundEntry { head: entry, file, at: payload, high_watermark });
        }
        at += commit.len();
        expected = expected.next();
    }
    Ok(entries)
}

fn commit_at(bytes: &[u8], at: usize) -> Option<(CommitHead, &[u8])> {
    let head = CommitHead::decode(&bytes[at..])?;
    let commit = bytes.get(at..at + head.size() as usize)?;
    head.verify(commit).then_some((head, commit))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Offset, PartitionIndex, TopicId, TopicPartition};
    use crate::journal::commit::tests::of_version;
    use crate::journal::entry::EntryKind;
    use crate::position::{LogVersion, Position};

    const PARTITION: TopicPartition =
        TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(3) };
    const FILE: RescueFile = RescueFile { partition: PARTITION, start: 5 };
    const DAMAGED: Result<Vec<FoundEntry>, Unreadable> = Err(Unreadable::Damaged);

    fn entries() -> Vec<(EntryHead, Vec<Vec<u8>>)> {
        let head = |len, offset| EntryHead {
            kind: if len > 0 { EntryKind::Data } else { EntryKind::Roll },
            partition: PARTITION,
            version: LogVersion { start: 5, change: 0 },
            position: Position { segment: Offset(0), at: 4096 },
            next_offset: Offset(offset),
            len,
            reference: None,
        };
        vec![
            (head(5000, 9), vec![vec![1; 4000], vec![2; 1000]]),
            (head(0, 9), Vec::new()),
            (head(3, 10), vec![b"abc".to_vec()]),
        ]
    }

    #[test]
    fn entries_are_read_back() {
        let (entries, bytes) = (entries(), encode(&entries()));
        let found = decode(FILE, &bytes).expect("whole");
        assert_eq!(found.len(), entries.len());
        for (found, (head, pieces)) in found.iter().zip(entries) {
            assert_eq!((found.head, found.file), (head, EntryFile::Rescue(FILE)));
            let at = found.at as usize;
            assert_eq!(bytes[at..at + head.len as usize], pieces.concat());
        }
        assert_eq!(decode(FILE, &[]), Ok(Vec::new()));
    }

    #[test]
    fn damage_and_foreign_entries_are_noticed() {
        let bytes = encode(&entries());
        for at in [0, 100, bytes.len() - 4096 + 60] {
            let mut broken = bytes.clone();
            broken[at] ^= 1;
            assert_eq!(decode(FILE, &broken), DAMAGED, "byte {at}");
        }
        assert_eq!(decode(FILE, &bytes[..bytes.len() - 1]), DAMAGED);
        assert_eq!(decode(FILE, &bytes[8192..]), DAMAGED, "the first commit is missing");
        let index = PartitionIndex(4);
        let other = RescueFile { partition: TopicPartition { index, ..PARTITION }, ..FILE };
        assert_eq!(decode(other, &bytes), DAMAGED);
    }

    #[test]
    fn a_newer_file_is_told_from_a_damaged_one() {
        let (first, rest) = (encode(&entries()[..1]), &encode(&entries())[8192..]);
        let newer = Newer { what: "commits", version: 3 };
        let file = [&of_version(&first, 3), rest].concat();
        assert_eq!(decode(FILE, &file), Err(Unreadable::Newer(newer)));
    }
}
