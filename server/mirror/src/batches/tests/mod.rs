//! Tests of preparing and comparing batches.

mod properties;

use std::io::Write;
use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use corelog_base::record::TransactionEnd::{self, Aborted, Committed};
use corelog_base::record::copied::plain_header;
use corelog_base::record::retain::{is_placeholder, retain};
use corelog_base::record::{
    BatchBuilder, BatchHeader, Codec, Marker, NewRecord, Sequence, recompress, split,
};

use super::batch::Batch;
use super::run::{GAP_MAX, WORK_BYTES};
use super::{Comparison, Malformed, Run, compare, fill, limits, prepare};
use properties::{NOW, checked, renew_crcs};

/// Records that depend only on their offsets. Every third one is a tombstone.
fn batch(offsets: Range<i64>, codec: Codec, producer: i64) -> Vec<u8> {
    let mut builder = BatchBuilder::new(codec)
        .base_offset(Offset(offsets.start))
        .leader_epoch(LeaderEpoch(4))
        .producer(ProducerId(producer), ProducerEpoch(1), Sequence(offsets.start as i32));
    for offset in offsets {
        builder.append(NewRecord {
            timestamp: Timestamp(1_000 + offset),
            key: Some(b"k"),
            value: (offset % 3 != 0).then_some(&offset.to_be_bytes()[..]),
            headers: &[("h", Some(b"x"))],
        });
    }
    builder.build().unwrap().to_vec()
}

fn data(offsets: Range<i64>) -> Vec<u8> {
    batch(offsets, Codec::None, 7)
}

fn marker(offset: i64, end: TransactionEnd) -> Vec<u8> {
    let marker = Marker { end, coordinator_epoch: 1 };
    patched(&marker.batch(ProducerId(7), ProducerEpoch(1), NOW).1, 0, &offset.to_be_bytes())
}

fn patched(batch: &[u8], at: usize, bytes: &[u8]) -> Vec<u8> {
    let mut batch = batch.to_vec();
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    renew_crcs(&mut batch);
    batch
}

fn damaged(mut batch: Vec<u8>, at: usize) -> Vec<u8> {
    batch[at] ^= 1;
    batch
}

fn header(batch: &[u8]) -> BatchHeader {
    BatchHeader::parse(batch).unwrap()
}

fn compacted(batch: &[u8], kept: &[i64]) -> Vec<u8> {
    let mut out = Vec::new();
    retain(&header(batch), batch, NOW, |record| kept.contains(&record.offset.0), &mut out).unwrap();
    out
}

/// A message of magic 1 without a key.
fn message(offset: i64, attributes: u8, time: i64, value: &[u8]) -> Vec<u8> {
    let len = value.len() as i32;
    let frame = [&offset.to_be_bytes()[..], &(22 + len).to_be_bytes(), &[0; 4]].concat();
    let head = [&[1, attributes][..], &time.to_be_bytes(), &[255; 4], &len.to_be_bytes()].concat();
    patched(&[&frame[..], &head[..], value].concat(), 0, &[])
}

fn plain(offset: i64) -> Vec<u8> {
    message(offset, 0, 5, b"v")
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn wrapper(offset: i64, inner: &[Vec<u8>]) -> Vec<u8> {
    message(offset, 1, 5, &gzip(&inner.concat()))
}

/// The name, the messages and Kafka's conversion.
fn old_formats() -> Vec<(&'static str, Vec<u8>, Vec<u8>)> {
    let bytes = |hex: &str| {
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        Vec::from_iter((0..hex.len()).step_by(2).map(byte))
    };
    let lines = include_str!("old_formats.txt").lines().filter(|line| !line.starts_with('#'));
    let rows = lines.map(|line| Vec::from_iter(line.split(' ')));
    rows.map(|row| (row[0], bytes(row[1]), bytes(row[2]))).collect()
}

/// Each batch's offsets and number of records, with `!` for a placeholder.
fn shape(run: &Run) -> String {
    let batches = split(&run.batches).map(|batch| {
        let header = batch.unwrap().0;
        let lost = if is_placeholder(&header) { "!" } else { "" };
        format!("{}..{}:{}{lost}", header.base_offset, header.next_offset(), header.count())
    });
    Vec::from_iter(batches).join(" ")
}

#[test]
fn a_run_continues_the_log() {
    let empty = |header: BatchHeader| Batch::empty(&header).bytes.to_vec();
    let appended = |offset, time| message(offset, 8, time, b"v");
    let table = [
        (vec![], ""),
        (vec![data(0..5), data(5..10)], ""),
        (vec![data(10..12)[..70].to_vec()], ""),
        (vec![data(5..10), data(10..12), data(12..14)[..20].to_vec()], "10..12:2"),
        (vec![data(8..12), marker(12, Aborted)], "10..12:2 12..13:1"),
        (vec![compacted(&data(8..15), &[8, 12])], "10..15:1"),
        (vec![compacted(&data(8..15), &[8])], "10..15:0"),
        (vec![data(12..13), data(20..22)], "10..12:0 12..13:1 13..20:0 20..22:2"),
        (vec![empty(plain_header(14, Timestamp::NONE))], "10..14:0 14..15:0!"),
        (vec![empty(header(&marker(10, Aborted)))], "10..11:0"),
        (vec![patched(&marker(10, Aborted), 68, &[255; 2])], "10..11:0"),
        (vec![data(10..12), damaged(data(14..16), 70), data(16..18)], "10..12:2"),
        (vec![data(10..12), data(4..6), data(14..16)], "10..12:2"),
        (vec![data(10..12), data(76..78), data(14..16)], "10..12:2"),
        (vec![plain(9), plain(10), plain(13), data(14..15)], "10..14:2 14..15:1"),
        (vec![plain(10), plain(75), plain(12)], "10..11:1"),
        (vec![plain(10), message(11, 0, 5, &[0; 20_000])], "10..11:1 11..12:1"),
        (vec![appended(10, 5), appended(11, 5), appended(12, 6)], "10..12:2 12..13:1"),
        (vec![plain(10), wrapper(14, &[plain(0), plain(2)])], "10..11:1 11..12:0 12..15:2"),
        (vec![message(11, 0, 0, b"v")], "10..11:0 11..12:1"),
        (vec![message(11, 0, -1, b"v")], "10..11:0 11..12:1"),
    ];
    for (row, (response, expected)) in table.into_iter().enumerate() {
        assert_eq!(shape(&checked(&response.concat(), 10).unwrap()), expected, "row {row}");
    }
}

#[test]
fn a_malformed_first_batch_is_refused_by_its_cause() {
    let (good, end) = (data(10..12), marker(10, Committed));
    let bomb = gzip(&vec![0; 1 << 20]).repeat(1 + (limits().expanded >> 20));
    let table = [
        (damaged(good.clone(), 70), "CRC"),
        (damaged(data(9..11), 26), "CRC"),
        (patched(&good, 0, &[128]), "out of range"),
        (patched(&good, 0, &i64::MAX.to_be_bytes()), "out of range"),
        (patched(&good, 0, &(GAP_MAX + 11).to_be_bytes()), "ahead"),
        ([data(74..76), data(12..14)].concat(), "out of order"),
        (patched(&good, 8, &[255]), "length"),
        (patched(&good, 11, &[30]), "length"),
        (patched(&good, 16, &[3]), "format 3"),
        (patched(&good, 22, &[5]), "codec 5"),
        (patched(&good, 23, &[255; 4]), "2 records at 0 offsets"),
        (patched(&good, 60, &[3]), "3 records at 2 offsets"),
        (patched(&good, 22, &[0x30]), "no type"),
        (patched(&end, 43, &[255; 8]), "no transactional producer"),
        (patched(&end, 26, &[1]), "several offsets"),
        (damaged(plain(10), 20), "CRC"),
        (wrapper(10, &[damaged(plain(0), 20)]), "CRC"),
        (wrapper(10, &[]), "empty"),
        (wrapper(10, &[plain(11)]), "contradicts"),
        (wrapper(10, &[plain(1), plain(1)]), "out of order"),
        (wrapper(10, &[wrapper(0, &[plain(0)])]), "another one"),
        (message(10, 4, 5, b"v"), "zstd"),
        (message(10, 1, 5, &bomb), "decompress to more"),
    ];
    for (response, cause) in table {
        let Malformed { why, lacks_memory, .. } =
            prepare(response.into(), 10, NOW).expect_err(cause);
        assert_eq!(lacks_memory, cause == "decompress to more", "{why}");
        assert!(why.contains(cause), "{cause}: {why}");
    }
}

#[test]
fn a_marker_gets_back_the_transactional_bit_that_compaction_has_cleared() {
    let whole = marker(10, Committed);
    let [found, expected] = [patched(&whole, 22, &[0x20]), whole]
        .map(|response| prepare(response.into(), 10, NOW).unwrap().batches);
    assert_eq!(found, expected);
}

#[test]
fn only_the_producer_id_and_the_crc_change() {
    for (codec, count) in Codec::ALL.into_iter().zip([1, 2, 30, 500, 4_000]) {
        let run = checked(&batch(0..count, codec, 0), 0).unwrap();
        assert_eq!(run.batches, batch(0..count, codec, 1 << 62));
        assert_eq!(run.newest, Some(Timestamp(999 + count)));
    }
}

#[test]
fn an_ordinary_batch_is_neither_decompressed_nor_needlessly_copied() {
    for producer in [-1, 1 << 62] {
        let unreadable = patched(&batch(5..9, Codec::Lz4, producer), 61, b"no frame");
        let response = Bytes::from([data(0..5), unreadable].concat());
        let run = prepare(response.clone(), 5, NOW).unwrap();
        assert_eq!(run.batches.as_ptr_range(), response[data(0..5).len()..].as_ptr_range());
        assert_eq!(compare(&run.batches, &response), Ok(Comparison::Same(8)));
    }
}

#[test]
fn a_trimmed_batch_keeps_its_records_sequences_and_horizon() {
    for codec in Codec::ALL {
        let run = checked(&compacted(&batch(5..15, codec, 7), &[5, 9, 12, 13]), 10).unwrap();
        assert_eq!(run.batches, compacted(&batch(10..15, codec, (1 << 62) + 7), &[12, 13]));
    }
}

#[test]
fn fillers_are_bounded_and_older_than_the_next_batch() {
    assert_eq!(shape(&fill(5, 5, NOW)), "");
    assert_eq!(shape(&fill(0, 1 << 31, NOW)), "0..2147483647:0 2147483647..2147483648:0");
    assert_eq!(fill(0, i64::MAX, NOW).end, GAP_MAX);
    assert_eq!(header(&checked(&data(5..6), 0).unwrap().batches).max_timestamp.0, 1_004);
}

#[test]
fn a_call_converts_a_bounded_part() {
    let large = wrapper(0, &[message(0, 0, 5, &vec![0; WORK_BYTES / 2])]);
    let response = [0, 1, 2].map(|offset| patched(&large, 7, &[offset])).concat();
    assert_eq!(prepare(response.into(), 0, NOW).unwrap().end, 2);
}

#[test]
fn the_smallest_process_converts_ten_megabytes() {
    let large = wrapper(0, &[message(0, 0, 5, &vec![0; 10 << 20])]);
    assert_eq!(shape(&prepare(large.into(), 0, NOW).unwrap()), "0..1:1");
}

#[test]
fn old_formats_convert_as_in_kafka() {
    assert_eq!(old_formats().len(), 12);
    for (name, old, expected) in old_formats() {
        let new = checked(&old, 100).unwrap().batches;
        assert!(name.starts_with(header(&new).codec().unwrap().name()), "{name}");
        let inflated = recompress(&header(&new), &new, Codec::None.into(), 1 << 20);
        assert_eq!(inflated.unwrap(), expected, "{name}");
        for end in 99..110 {
            let run = checked(&old, end).unwrap();
            let count: u32 = split(&run.batches).map(|batch| batch.unwrap().0.count()).sum();
            assert_eq!(
                count as usize,
                [100, 101, 104, 109].iter().filter(|at| **at >= end).count()
            );
            for source in [old.clone(), expected.clone()] {
                assert_eq!(compare(&run.batches, &source.into()), Ok(Comparison::Same(109)));
            }
        }
    }
}

#[test]
fn logs_differ_only_by_their_common_records() {
    use Comparison::{Different, Disjoint, Same};
    let sparse = compacted(&data(14..20), &[15, 17]);
    let log = [data(4..8), data(8..12), marker(12, Committed), sparse].concat();
    let local = checked(&log, 0).unwrap().batches;
    let table = [
        (vec![log.clone()], Same(17)),
        (vec![log, damaged(data(20..22), 70)], Same(17)),
        (vec![data(14..20), damaged(data(20..22), 70)], Same(17)),
        (vec![patched(&data(4..8), 15, &[9])], Same(7)),
        (vec![batch(0..11, Codec::Zstd, 7)], Same(10)),
        (vec![data(3..5), data(5..6), data(6..9), data(9..10)], Same(9)),
        (vec![compacted(&data(4..8), &[4, 6])], Same(6)),
        (vec![data(8..12), marker(12, Committed)], Same(11)),
        // Redpanda's compaction shifts timestamps, and clears the transactional bit.
        (vec![patched(&compacted(&data(4..8), &[5, 6]), 34, &[0])], Same(6)),
        (vec![data(8..12), patched(&marker(12, Committed), 22, &[0x20])], Same(11)),
        (vec![], Disjoint),
        (vec![data(0..4), marker(12, Committed), data(20..22)], Disjoint),
        (vec![compacted(&data(14..20), &[14, 16])], Disjoint),
        (vec![fill(0, 30, NOW).batches.to_vec()], Disjoint),
        (vec![data(8..12), marker(12, Aborted)], Different(12)),
        (vec![data(8..13)], Different(12)),
        (vec![marker(9, Committed)], Different(9)),
        (vec![batch(4..8, Codec::None, 8)], Different(4)),
        (vec![plain(5)], Different(5)),
        // The timestamp, the key, the value and a header.
        (vec![data(4..8), patched(&data(8..12), 34, &[0])], Different(8)),
        (vec![patched(&data(4..8), 66, b"?"), data(8..12)], Different(4)),
        (vec![patched(&data(4..8), 70, b"?")], Different(4)),
        (vec![data(4..7), patched(&data(7..10), 80, b"?")], Different(7)),
    ];
    for (row, (source, expected)) in table.into_iter().enumerate() {
        let source = Bytes::from(source.concat());
        assert_eq!(compare(&local, &source), Ok(expected), "row {row}");
        assert_eq!(compare(&source, &local), Ok(expected), "row {row}, swapped");
    }
    let cut = Bytes::from([data(14..16), damaged(data(16..18), 70)].concat());
    assert_eq!(compare(&local, &cut).unwrap_err().offset, 16);
}

#[test]
fn mutated_responses_are_refused_or_fit_for_an_append() {
    let new = Codec::ALL.map(|codec| [batch(99..103, codec, 7), marker(104, Aborted)].concat());
    let mut outcomes = [0, 0];
    for seed in old_formats().into_iter().map(|(_, old, _)| old).chain(new) {
        for at in 0..seed.len() {
            checked(&seed[..at], 101).expect("a partial batch is no error");
            for byte in [seed[at] ^ (1 << (at % 8)), !seed[at]] {
                outcomes[usize::from(checked(&patched(&seed, at, &[byte]), 101).is_ok())] += 1;
            }
        }
    }
    assert!(outcomes.iter().all(|count| *count > 1_000), "{outcomes:?}");
}
