//! Logs without a manifest whose segments lack offsets.

use super::*;
use crate::id::LeaderEpoch;
use crate::record::{BatchBuilder, Codec, NewRecord};

/// The base offset of each segment, and the offsets of its records.
type Files = &'static [(i64, &'static [i64])];

fn compacted(base: i64) -> SegmentId {
    let generation = SegmentGeneration { cut: 0, cleaning: 1 };
    SegmentId { partition: TopicPartition::METADATA, base: Offset(base), generation }
}

fn batches(offsets: &[i64]) -> Vec<u8> {
    let batches = offsets.iter().flat_map(|offset| {
        let builder = BatchBuilder::new(Codec::None).base_offset(Offset(*offset));
        let mut builder = builder.leader_epoch(LeaderEpoch(1));
        builder.append(NewRecord::default());
        builder.build().expect("a small batch")
    });
    batches.collect()
}

/// The log's start, purged and end offsets; `None` if the log is offline.
fn read(mut reading: Reading, files: Files) -> Option<[i64; 3]> {
    let files = BTreeMap::from_iter(files.iter().map(|(at, all)| (compacted(*at), batches(all))));
    reading.list(files.iter().map(|(file, bytes)| (*file, bytes.len() as u64)).collect());
    while let Some((file, _)) = reading.segments.front() {
        reading.parse(&files[file]);
        reading.skip_read();
    }
    let LogImage { log_start, purged, end, .. } = reading.image;
    reading.offline.is_none().then_some([log_start.0, purged.0, end.offset.0])
}

#[test]
fn a_replica_lacks_only_offsets_that_are_known_to_be_deleted() {
    let known = |start, next| {
        let compacted = [(compacted(0), Offset(next))].into();
        Some(Deletions { log_start: Offset(start), compacted })
    };
    let (late, gap): (Files, Files) = (&[(5, &[5, 6])], &[(0, &[0]), (5, &[5])]);
    let sparse: Files = &[(0, &[0, 3, 4])];
    for (name, files, deletions, is_redundant, expected) in [
        ("lost first segment", late, known(4, 0), true, None),
        ("lost first segment of the last candidate", late, known(4, 0), false, None),
        ("retention", late, known(6, 0), true, Some([5, 0, 7])),
        ("late start of a sole replica", late, None, false, Some([5, 0, 7])),
        ("lost middle segment", gap, known(0, 3), true, Some([0, 0, 1])),
        ("lost middle segment of the last candidate", gap, known(0, 3), false, None),
        ("compacted end", gap, known(0, 5), false, Some([0, 5, 6])),
        ("gap of a sole replica", gap, None, false, Some([0, 5, 6])),
        ("removed batches", sparse, known(0, 0), true, Some([0, 3, 5])),
    ] {
        let reading = Reading { deletions, is_redundant, ..Reading::new(TopicPartition::METADATA) };
        assert_eq!(read(reading, files), expected, "{name}");
    }
}
