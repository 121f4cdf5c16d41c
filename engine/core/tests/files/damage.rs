//! Segments that are damaged under a running broker: no reader gets a wrong byte, and only the
//! damaged batches are lost.

use std::ops::Range;

use bytes::Bytes;
use corelog_core::file::SegmentId;
use corelog_core::id::{LeaderEpoch, Offset, Timestamp};
use corelog_core::io::effect::Notice;
use corelog_core::io::request::{DeletedRange, Lookup, Reply, Request, Target};
use corelog_core::io::verify::{Verified, Verify};
use corelog_core::log::{Cause, PAGE_BYTES, Page, ReadError};
use corelog_core::record::batch::stamp;
use corelog_core::record::{BatchBuilder, Codec, NewRecord, split};

use super::broker::{Broker, numbered, partition};
use super::directory::{Directory, Name};

/// Two segments of 22 batches, and the active one.
const BATCHES: i64 = 50;
const SECOND: i64 = 22;

fn segment() -> SegmentId {
    SegmentId::new(partition(0), Offset(SECOND))
}

/// Where a batch of the second segment starts.
fn at(offset: i64) -> usize {
    (offset - SECOND) as usize * numbered(0).len()
}

fn written(configs: &[(&str, &str)]) -> Directory {
    let mut broker = Broker::start(&mut Directory::default(), 1).expect("fresh");
    broker.create_with(1, configs);
    assert!((0..BATCHES).all(|number| broker.append(0, number)));
    broker.stop()
}

fn start(directory: &Directory) -> Broker {
    Broker::start(&mut directory.clone(), 1).expect("it starts")
}

fn file(broker: &mut Broker) -> &mut Vec<u8> {
    broker.directory.files.get_mut(&Name::Segment(segment())).expect("the second segment")
}

/// Verifies some offsets in as many requests as it takes.
fn verify(broker: &mut Broker, offsets: Range<i64>, max_bytes: u64) -> Verified {
    let mut all = Verified { next: Offset(offsets.start), ..Verified::default() };
    while !all.is_complete {
        let (from, until) = (all.next, Offset(offsets.end));
        let request = Request::Verify(Verify {
            partition: partition(0),
            from,
            until,
            max_bytes,
            is_remote: false,
        });
        let Some(Reply::Verify(Ok(part))) = broker.ask(request) else { panic!("no reply") };
        assert!(from < part.next && part.next <= until, "{part:?}");
        all.damage.extend(part.damage);
        all = Verified { digest: all.digest.wrapping_add(part.digest), damage: all.damage, ..part };
    }
    all
}

fn recorded(broker: &Broker) -> Vec<(Range<i64>, Cause)> {
    let log = broker.shards[0].log(partition(0)).expect("online");
    log.damage().map(|one| (one.from.0..one.until.0, one.cause)).collect()
}

/// The offsets of the second segment that fail. All others must return their original bytes.
fn lost(broker: &mut Broker, original: &[u8], offsets: Range<i64>, max_bytes: u32) -> Vec<i64> {
    let is_lost = |offset: &i64| {
        let first = broker.fetch(0, *offset, max_bytes);
        match first.or_else(|_| broker.fetch(0, *offset, max_bytes)) {
            Ok((bytes, _)) => {
                assert!(!bytes.is_empty() && original[at(*offset)..].starts_with(&bytes));
                false
            }
            Err(error) => {
                assert_eq!(error, "Damaged", "at {offset}");
                true
            }
        }
    };
    offsets.filter(is_lost).collect()
}

#[test]
fn any_bit_of_a_header_costs_its_batch_and_at_most_the_next() {
    let mut broker = start(&written(&[]));
    let original = file(&mut broker).clone();
    for offset in [SECOND, 28, 43] {
        for bit in (0..17 * 8).chain((17 * 8..70 * 8).step_by(7)) {
            file(&mut broker)[at(offset) + bit / 8] ^= 1 << (bit % 8);
            let near = (offset - 1).max(SECOND)..(offset + 3).min(44);
            let lost = lost(&mut broker, &original, near, [1, 3_000, 1 << 20][bit % 3]);
            let has_moved = bit / 8 == 7 && lost == [offset, offset + 1];
            assert!(lost == [offset] || has_moved, "bit {bit} of {offset}: {lost:?}");
            file(&mut broker).clone_from(&original);
            broker.leap(1_000);
            assert_eq!(recorded(&broker), [], "a restored file is served again");
        }
    }
}

#[test]
fn a_moved_batch_is_found_before_a_damaged_header() {
    let directory = written(&[]);
    for (moved, has_index) in [(SECOND, true), (SECOND, false), (30, true), (30, false)] {
        let mut broker = start(&directory);
        let original = file(&mut broker).clone();
        file(&mut broker)[at(moved) + 7] ^= 1;
        file(&mut broker)[at(moved + 1) + 8] ^= 64;
        broker.directory.files.retain(|name, _| has_index || *name != Name::Index(segment()));
        assert_eq!(lost(&mut broker, &original, SECOND..44, 1 << 20), [moved, moved + 1]);
        broker.pass(4_000);
        assert_eq!(recorded(&broker), [(moved..moved + 2, Cause::Offset)], "{has_index}");
    }
}

#[test]
fn readers_and_verification_find_the_same_ranges_with_or_without_an_index() {
    type Row = (fn(&mut Broker), Vec<(Range<i64>, Cause)>);
    let rows: [Row; 7] = [
        (|b| file(b)[at(30) + 500] ^= 1, vec![(30..31, Cause::Checksum)]),
        (|b| file(b)[at(30)..at(33) + 9].fill(0), vec![(30..34, Cause::Frame)]),
        (|b| file(b).copy_within(at(24)..at(25), at(30)), vec![(30..31, Cause::Offset)]),
        (|b| file(b).truncate(at(40) + 5), vec![(40..44, Cause::Truncated)]),
        (
            |b| drop(b.directory.files.remove(&Name::Segment(segment()))),
            vec![(22..44, Cause::Missing)],
        ),
        (|b| b.bad_block = Some((segment(), 8192)), vec![(29..34, Cause::Unreadable)]),
        (
            |b| [at(30) + 15, at(32) + 99].into_iter().for_each(|at| file(b)[at] ^= 4),
            vec![(30..31, Cause::Epoch), (32..33, Cause::Checksum)],
        ),
    ];
    let directory = written(&[]);
    for (damage, expected) in rows {
        for (has_index, is_verified) in [(true, true), (true, false), (false, true), (false, false)]
        {
            let mut broker = start(&directory);
            let original = file(&mut broker).clone();
            damage(&mut broker);
            broker.directory.files.retain(|name, _| has_index || *name != Name::Index(segment()));
            if is_verified {
                assert_eq!(verify(&mut broker, 0..BATCHES, 1).damage.len(), expected.len());
            }
            let offsets = Vec::from_iter(expected.iter().flat_map(|(range, _)| range.clone()));
            assert_eq!(lost(&mut broker, &original, SECOND..44, 1 << 20), offsets);
            broker.pass(4_000);
            assert_eq!(recorded(&broker), expected);
            let notices = broker.notices.iter().filter(|one| matches!(one, Notice::Damaged(_)));
            assert_eq!(notices.count(), expected.len(), "each range is reported once");
            assert!(broker.append(0, BATCHES) && broker.fetch(0, 44, 1).is_ok());
            assert_eq!(broker.cut(0, offsets[0]), Ok(Offset(offsets[0])), "{expected:?}");
            assert_eq!((recorded(&broker), broker.read(0)), (vec![], Ok(offsets[0])));
        }
    }
}

#[test]
fn a_search_by_time_does_not_pass_over_damage_that_is_older_than_the_index() {
    let mut broker = Broker::start(&mut Directory::default(), 1).expect("fresh");
    broker.create_with(1, &[("segment.bytes", "1048576")]);
    assert!((0..1_100).all(|number| broker.append(0, number)));
    let (mut directory, first) = (broker.stop(), SegmentId::new(partition(0), Offset(0)));
    // More than the distance of two index points.
    let (lost, len) = (50..130, numbered(0).len());
    let bytes = directory.files.get_mut(&Name::Segment(first)).expect("the first segment");
    bytes[lost.start * len..lost.end * len].fill(0);
    directory.files.remove(&Name::Index(first)).expect("its index");
    // The log start offset, the record whose time is sought, and the result.
    for (from, sought, found) in
        [(0, 10, Some(10)), (0, 100, None), (0, 1_050, Some(1_050)), (130, 500, Some(500))]
    {
        let mut broker = start(&directory);
        broker.delete(0, DeletedRange::Before(Some(Offset(from)))).expect("deleted");
        let (target, isolation, reader) =
            (Target::At(Timestamp(1_000 + sought)), Default::default(), Default::default());
        let lookup = Lookup { partition: partition(0), epoch: None, target, isolation, reader };
        let Some(Reply::Lookup(mut parts)) = broker.ask(Request::Lookup(vec![lookup])) else {
            panic!("a lookup is not answered");
        };
        let offset = parts.remove(0).ok().map(|one| one.record.expect("a record is that late").0);
        assert_eq!(offset, found.map(Offset), "{sought}");
    }
}

#[test]
fn searches_truncations_coordinators_and_the_cleaner_report_damage() {
    let readers: [fn(&mut Broker); 4] = [
        |broker| {
            let (target, isolation, reader) =
                (Target::At(Timestamp(1_030)), Default::default(), Default::default());
            let lookup = Lookup { partition: partition(0), epoch: None, target, isolation, reader };
            let reply = broker.ask(Request::Lookup(vec![lookup]));
            assert!(matches!(&reply, Some(Reply::Lookup(all)) if all[0].is_err()), "{reply:?}");
        },
        |broker| assert_eq!(broker.cut(0, 35), Err(ReadError::Damaged)),
        |broker| {
            broker.delete(0, DeletedRange::Before(Some(Offset(SECOND)))).expect("deleted");
            assert!(!broker.load_groups(0));
        },
        |broker| (0..60).for_each(|_| broker.leap(2_000)),
    ];
    let directory =
        written(&[("cleanup.policy", "compact,delete"), ("min.compaction.lag.ms", "60000")]);
    for (row, read) in readers.into_iter().enumerate() {
        for (byte, cause) in [(3, Cause::Offset), (15, Cause::Epoch), (500, Cause::Checksum)] {
            let mut broker = start(&directory);
            file(&mut broker)[at(30) + byte] ^= 2;
            read(&mut broker);
            assert_eq!(recorded(&broker), [(30..31, cause)], "row {row}");
        }
    }
}

#[test]
fn digests_add_up_whatever_the_segments_and_requests() {
    let mut stored = start(&written(&[]));
    let mut unflushed = Broker::start(&mut Directory::default(), 1).expect("fresh");
    unflushed.create_with(1, &[("segment.bytes", "1048576")]);
    assert!((0..BATCHES).all(|number| unflushed.append(0, number)));
    let whole = verify(&mut stored, 0..i64::MAX, u64::MAX).digest;
    for (split, max_bytes) in [(1, 1), (SECOND, 10_000), (49, u64::MAX)] {
        let first = verify(&mut stored, 0..split, max_bytes).digest;
        let second = verify(&mut unflushed, split..BATCHES, max_bytes).digest;
        assert!(first != whole && first.wrapping_add(second) == whole, "{split}");
    }
}

#[test]
fn a_damaged_last_block_is_not_served_from_memory_and_stops_no_append() {
    let (directory, active) = (written(&[]), SegmentId::new(partition(0), Offset(44)));
    for is_readable in [true, false] {
        let mut broker = start(&directory);
        let file = broker.directory.files.get_mut(&Name::Segment(active)).expect("a file");
        file[at(SECOND + 5) + 500] ^= 1;
        broker.bad_block = (!is_readable).then_some((active, 4096));
        assert!(broker.append(0, BATCHES));
        assert!(broker.fetch(0, 49, 1 << 20).is_err());
        assert_eq!(broker.fetch(0, 49, 1 << 20), Err("Damaged".to_owned()));
        assert_eq!(broker.fetch(0, BATCHES, 1).expect("sound").0[21..], numbered(BATCHES)[21..]);
    }
}

#[test]
fn gaps_are_no_damage_and_a_batch_that_leaves_its_gap_is() {
    let mut broker = Broker::start(&mut Directory::default(), 1).expect("fresh");
    broker.create(1);
    for offset in [5, 10, 20, 30, 40] {
        let mut batch = numbered(offset).to_vec();
        stamp(&mut batch, Offset(offset), LeaderEpoch(0));
        broker.copy(0, batch.into()).expect("appended");
    }
    let (directory, first) = (broker.stop(), SegmentId::new(partition(0), Offset(0)));
    // The base offset that the batch at 20 gets, and the damaged offsets.
    for (base, expected) in
        [(20, None), (4, Some(11..30)), (8, Some(6..30)), (35, Some(11..40)), (52, Some(11..30))]
    {
        let mut broker = start(&directory);
        broker.directory.files.get_mut(&Name::Segment(first)).expect("a file")
            [at(SECOND + 2) + 7] = base;
        verify(&mut broker, 0..41, u64::MAX);
        assert_eq!(recorded(&broker), Vec::from_iter(expected.map(|one| (one, Cause::Offset))));
    }
}

/// Appends batches of which compaction leaves those at 2, 6, 10 and so on.
fn append_keys(broker: &mut Broker, offsets: Range<i64>) {
    for offset in offsets {
        let key = [if offset % 4 == 2 { offset as u8 } else { 0 }];
        let (mut builder, timestamp) = (BatchBuilder::new(Codec::None), Timestamp(1_000 + offset));
        builder.append(NewRecord {
            timestamp,
            key: Some(&key),
            value: Some(&[7; 999]),
            headers: &[],
        });
        assert!(broker.produce(0, builder.build().expect("a batch")).is_some());
    }
}

fn keyed() -> Broker {
    let mut broker = Broker::start(&mut Directory::default(), 1).expect("fresh");
    let policy = ("cleanup.policy", "compact,delete");
    broker.create_with(
        1,
        &[policy, ("min.cleanable.dirty.ratio", "0"), ("min.compaction.lag.ms", "60000")],
    );
    append_keys(&mut broker, 0..BATCHES);
    broker
}

fn compact(broker: &mut Broker) {
    (0..100).for_each(|_| broker.leap(2_000));
}

/// The file, the position and the bytes of a stored batch.
fn find(broker: &Broker, offset: i64) -> (SegmentId, usize, Bytes) {
    let log = broker.shards[0].log(partition(0)).expect("online");
    let segment = log.sources(Offset(offset), Offset(offset + 1))[0].segment;
    let (file, mut at) = (Bytes::from(broker.directory.files[&Name::Segment(segment)].clone()), 0);
    for (header, batch) in split(&file).map_while(Result::ok) {
        if header.base_offset.0 == offset {
            return (segment, at, batch);
        }
        at += batch.len();
    }
    panic!("no batch at {offset}")
}

fn flip(broker: &mut Broker, offset: i64, byte: usize, bits: u8) {
    let (segment, at, _) = find(broker, offset);
    broker.directory.files.get_mut(&Name::Segment(segment)).expect("a file")[at + byte] ^= bits;
}

#[test]
fn every_reader_notices_a_batch_that_has_moved_within_its_gap() {
    let mut cleaned = keyed();
    compact(&mut cleaned);
    let mut copied = Broker::start(&mut Directory::default(), 1).expect("fresh");
    copied.create_with(1, &[("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")]);
    for offset in (2..44).step_by(4) {
        copied.copy(0, find(&cleaned, offset).2).expect("appended");
    }
    append_keys(&mut copied, 43..60);
    let readers: [fn(&mut Broker, i64); 6] = [
        |broker, offset| assert!(broker.fetch(0, offset, 1).is_err()),
        |broker, offset| assert!(broker.fetch(0, offset - 3, 1 << 20).is_err()),
        |broker, offset| assert!(broker.fetch(0, offset / SECOND * 20, 1 << 20).is_err()),
        |broker, offset| drop(verify(broker, 0..offset + 1, 1)),
        |broker, offset| assert!(broker.cut(0, offset + 2).is_err()),
        |broker, _| {
            append_keys(broker, 60..90);
            compact(broker);
        },
    ];
    for directory in [cleaned.stop(), copied.stop()] {
        for (row, read) in readers.into_iter().enumerate() {
            for (offset, bits) in [(6, 1), (10, 2), (18, 1), (26, 2), (10, 3)] {
                let mut broker = start(&directory);
                flip(&mut broker, offset, 7, bits);
                read(&mut broker, offset);
                let found = recorded(&broker);
                let [(range, Cause::Offset)] = &found[..] else {
                    panic!("row {row}, offset {offset}: {found:?}")
                };
                assert!(range.contains(&offset), "row {row}: {range:?}");
                for near in [offset - 4, offset + 4].into_iter().filter(|_| bits != 3) {
                    let fetched = broker.fetch(0, near, 1).expect("one bit costs one batch");
                    assert_eq!(fetched.0, find(&broker, near).2);
                }
            }
        }
    }
}

#[test]
fn an_index_of_an_earlier_release_is_used_and_the_next_compaction_adds_checksums() {
    let mut broker = keyed();
    compact(&mut broker);
    let (segment, _, batch) = find(&broker, 10);
    let mut directory = broker.stop();
    let index = directory.files.get_mut(&Name::Index(segment)).expect("an index");
    for page in index.chunks_mut(PAGE_BYTES) {
        let points = Page::decode(page).expect("a page").points.len();
        page[28 + 24 * points..].fill(0);
        let crc = crc32c::crc32c(&page[8..]);
        page[4..8].copy_from_slice(&crc.to_le_bytes());
    }
    let mut broker = start(&directory);
    assert_eq!(broker.fetch(0, 10, 1).expect("sound").0, batch);
    assert!(!broker.notices.iter().any(|one| matches!(one, Notice::IndexRebuilt(..))));
    append_keys(&mut broker, BATCHES..70);
    compact(&mut broker);
    flip(&mut broker, 10, 7, 1);
    assert!(broker.fetch(0, 10, 1).is_err());
}

#[test]
fn damage_below_the_log_start_offset_does_not_stop_compaction() {
    let directory = keyed().stop();
    for (byte, is_known) in [(500, true), (500, false), (10, true), (10, false)] {
        let mut broker = start(&directory);
        flip(&mut broker, 1, byte, 1);
        if is_known {
            verify(&mut broker, 0..BATCHES, u64::MAX);
        }
        broker.delete(0, DeletedRange::Before(Some(Offset(15)))).expect("deleted");
        compact(&mut broker);
        for (offset, next) in [(15, 18), (23, 26)] {
            assert_eq!(broker.fetch(0, offset, 1).expect("sound").0, find(&broker, next).2);
        }
    }
}
