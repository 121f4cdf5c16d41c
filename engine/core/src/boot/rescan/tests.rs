//! Logs without a manifest whose segments lack offsets, or are in recycled files.

use super::*;
use crate::file::PADDING;
use crate::id::{LeaderEpoch, Timestamp};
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

#[test]
fn truncated_records_do_not_replace_a_lost_segment() {
    let file = |base, cut| SegmentId {
        generation: SegmentGeneration::appended(cut),
        ..SegmentId::new(TopicPartition::METADATA, Offset(base))
    };
    for (name, first, has_old_second, is_redundant, end) in [
        ("truncated file", &[0, 1][..], false, true, 4),
        ("lost segment after a truncated file", &[0], false, true, 1),
        ("file that awaits its truncation", &[0, 1, 2], false, true, 2),
        ("the same of the last candidate", &[0, 1, 2], false, false, 4),
        ("closed file whose successor awaits its deletion", &[0, 1], true, true, 2),
    ] {
        let mut files = BTreeMap::from([(file(0, 0), batches(first))]);
        files.insert(file(2, 1), batches(&[2, 3]));
        files.extend(has_old_second.then(|| (file(2, 0), batches(&[2]))));
        let mut reading = Reading { is_redundant, ..Reading::new(TopicPartition::METADATA) };
        reading.list(files.iter().map(|(file, bytes)| (*file, bytes.len() as u64)).collect());
        while let Some((file, _)) = reading.segments.front() {
            reading.parse(&files[file]);
            reading.skip_read();
        }
        assert_eq!(reading.image.end.offset, Offset(end), "{name}");
        assert_eq!(reading.ends_before_cut, end == 2, "{name}");
    }
}

#[test]
fn only_a_later_epoch_with_records_rules_out_a_batch() {
    for (name, later_start, end) in [("at the log end", 5, 7), ("before the log end", 4, 5)] {
        let (file, bytes) = (compacted(5), batches(&[5, 6]));
        let mut reading = Reading::new(TopicPartition::METADATA);
        reading.list(vec![(file, bytes.len() as u64)]);
        reading.image.epochs.start(LeaderEpoch(5), Offset(later_start));
        reading.parse(&bytes);
        assert_eq!(reading.image.end.offset, Offset(end), "{name}");
    }
}

/// The base offset of the segment in a recycled file.
const BASE: i64 = 1_000;

/// Batches of these lengths from an offset on, with their offsets as timestamps.
fn sized(base: i64, lengths: &[usize]) -> Vec<u8> {
    let batches = lengths.iter().zip(base..).flat_map(|(len, offset)| {
        let builder = BatchBuilder::new(Codec::None).base_offset(Offset(offset));
        let mut builder = builder.leader_epoch(LeaderEpoch(1));
        let (value, timestamp) = (vec![offset as u8; len - 70], Timestamp(offset));
        builder.append(NewRecord { value: Some(&value), timestamp, ..NewRecord::default() });
        let batch = builder.build().expect("a small batch");
        assert_eq!(batch.len(), *len);
        batch
    });
    batches.collect()
}

/// The records that are found after `written` has overwritten batches of these lengths.
fn read_recycled(old: &[usize], written: &[u8]) -> (i64, Leftover) {
    let mut file = sized(1, old);
    file.resize(stale::filled_len(file.len() as u64) as usize, stale::FILLER);
    file[..written.len()].copy_from_slice(written);
    let mut reading = Reading::new(TopicPartition::METADATA);
    reading.list(vec![(SegmentId::new(reading.partition, Offset(BASE)), file.len() as u64)]);
    reading.parse(&file);
    reading.skip_read();
    while let Some((at, _)) = reading.remainder.as_ref().and_then(|(_, it)| it.next_read()) {
        reading.search_remainder(&file[at as usize..]);
    }
    (reading.image.end.offset.0 - BASE, reading.leftover)
}

#[test]
fn stale_bytes_after_the_log_end_are_told_from_damage() {
    let (no, yes) = (Leftover::No, Leftover::Yes);
    for (name, lengths, flipped, expected) in [
        ("unwritten", &[][..], None, (0, no)),
        ("padded", &[3000, 3000], None, (2, no)),
        // The middle of a stale batch looks like a damaged header.
        ("whole blocks", &[3000, 1096], None, (2, yes)),
        ("damaged last header at a block", &[4096, 3000], Some(4096 + 16), (1, yes)),
        ("only filler is left", &[8000, 8000], None, (2, no)),
        ("damaged last batch", &[3000, 3000], Some(4000), (1, yes)),
        ("the same at a block", &[4096, 3000], Some(5000), (1, yes)),
        ("damaged header at a block", &[4096, 3000, 3000], Some(4096 + 16), (1, yes)),
    ] {
        let mut written = sized(BASE, lengths);
        written.resize(align_up(written.len()), PADDING);
        flipped.into_iter().for_each(|at: usize| written[at] ^= 1);
        assert_eq!(read_recycled(&[3000; 6], &written), expected, "{name}");
    }
    let longer_than_a_read = [8000; 600];
    assert_eq!(read_recycled(&longer_than_a_read, &[]), (0, no));
}

#[test]
fn a_stale_batch_under_a_new_offset_is_no_record() {
    for first in 4070..=4096 {
        // The second batch ends amid a sector, shortly before its end, or at its end.
        for end in [8000, 8190, 8192] {
            let lengths = [first, end - first, 500];
            let new = sized(BASE, &lengths);
            for old in [&lengths[..], &lengths[..2]] {
                let found = [4096, 8192].map(|written| read_recycled(old, &new[..written]).0);
                assert_eq!(found, [1, 2], "{old:?}");
            }
        }
    }
}
