//! What is left of a segment, compared with a plain count of its records.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::id::{LeaderEpoch, ProducerEpoch, ProducerId, Timestamp};
use crate::record::batch::stamp;
use crate::record::records::Records;
use crate::record::{BatchBuilder, Codec, Marker, NewRecord, Sequence, TransactionEnd};

const SECRET: [u8; 16] = [7; 16];
const NOW: Timestamp = Timestamp(1_000_000);
const HORIZON: Timestamp = Timestamp(1_000_500);

/// Key and value; a tombstone has none.
type Pair = (u8, Option<u8>);

/// Batches of one segment that starts at offset 0; each is of the producer with its number.
fn segment(batches: &[Vec<Pair>]) -> Bytes {
    let (mut bytes, mut next) = (Vec::new(), Offset::ZERO);
    for (number, pairs) in (0..).zip(batches) {
        let codec = Codec::ALL[number % Codec::ALL.len()];
        let (id, epoch) = (ProducerId(number as i64), ProducerEpoch(0));
        let builder = BatchBuilder::new(codec).base_offset(next).producer(id, epoch, Sequence(0));
        let mut builder = builder;
        for (key, value) in pairs {
            let value = value.as_ref().map(std::slice::from_ref);
            let record =
                NewRecord { timestamp: Timestamp(5), key: Some(&[*key]), value, headers: &[] };
            builder.append(record);
        }
        bytes.extend_from_slice(&builder.build().expect("small"));
        next = next.plus(pairs.len() as i64);
    }
    bytes.into()
}

/// Offset, key and value of each record.
fn read(segment: &Bytes) -> Vec<(i64, u8, Option<u8>)> {
    let batches = split(segment).map(|batch| batch.expect("a batch"));
    let each = batches.flat_map(|(header, batch)| {
        assert!(crc_matches(&header, &batch));
        let records = Records::open(&header, &batch, 1 << 20).expect("records");
        let records = records.iter().map(|record| {
            let record = record.expect("a record");
            let value = record.value.map(|value| value[0]);
            (record.offset.0, record.key.expect("a key")[0], value)
        });
        records.collect::<Vec<_>>()
    });
    each.collect()
}

fn gather(mut map: Arc<OffsetMap>, segment: &Bytes, piece: usize) -> Arc<OffsetMap> {
    let (mut at, mut asked) = (0, piece);
    while at < segment.len() {
        let piece = segment.slice(at..segment.len().min(at + asked));
        let gathered = Gather { map, from: Offset::ZERO, aborted: Arc::default(), piece }
            .run()
            .expect("clean");
        map = gathered.map;
        at += gathered.taken.bytes as usize;
        asked = gathered.taken.next.map_or(asked, |next| asked.max(next as usize));
        if gathered.is_full {
            break;
        }
    }
    map
}

/// What is left of a segment, read in pieces.
fn clean(map: &Arc<OffsetMap>, segment: &Bytes, piece: usize, now: Timestamp) -> Bytes {
    let rules = Rules {
        now,
        horizon: HORIZON,
        cleaned: Offset(i64::MAX),
        purges_below: Some(Offset(i64::MAX)),
        has_skipped: false,
        trims_before: None,
        producers: Arc::default(),
        aborted: Arc::default(),
    };
    let mut file = CleanedFile::new(64, Left::default());
    let (mut at, mut asked, mut out) = (0, piece, Vec::new());
    while at < segment.len() {
        let piece = segment.slice(at..segment.len().min(at + asked));
        let filter = Filter { map: map.clone(), rules: rules.clone(), file, piece };
        let filtered = filter.run().expect("clean");
        out.extend(filtered.blocks.iter().flat_map(|blocks| blocks.to_vec()));
        at += filtered.taken.bytes as usize;
        asked = filtered.taken.next.map_or(asked, |next| asked.max(next as usize));
        file = filtered.file;
    }
    file.keep_end();
    let len = file.len() as usize;
    out.extend(file.finish().iter().flat_map(|last| last.to_vec()));
    out.truncate(len);
    let starts = file.points.all().iter().map(|point| (point.at, point.offset));
    let out = Bytes::from(out);
    let (mut at, mut batches) = (0, BTreeMap::new());
    for (header, batch) in split(&out).flatten() {
        batches.insert(at, header.base_offset);
        at += batch.len() as u64;
    }
    assert!({ starts }.all(|(at, offset)| batches.get(&at) == Some(&offset)), "its index");
    out
}

fn pair() -> impl Strategy<Value = Pair> {
    (0..12u8, prop::option::of(any::<u8>()))
}

fn end(segment: &Bytes) -> Option<Offset> {
    split(segment).flatten().last().map(|(last, _)| last.next_offset())
}

proptest! {
    #[test]
    fn the_latest_record_of_each_key_stays_where_it_was(
        batches in prop::collection::vec(prop::collection::vec(pair(), 1..5), 1..40),
        piece in prop::sample::select(vec![100, 300, 5_000]),
        room in prop::sample::select(vec![25 * 8, 1 << 16]),
    ) {
        let before = segment(&batches);
        let map = gather(Arc::new(OffsetMap::new(SECRET, room)), &before, piece);
        let after = clean(&map, &before, piece, NOW);
        let all = read(&before);
        let latest = all.iter().map(|(offset, key, _)| (*key, *offset));
        let latest: BTreeMap<u8, i64> = latest.collect();
        let stays = |(offset, key, _): &&(i64, u8, Option<u8>)| {
            let known = all.iter().filter(|(at, other, _)| other == key && *at < map.end().0);
            let last_known = known.map(|(at, ..)| *at).max();
            *offset >= map.end().0 || last_known == Some(*offset)
        };
        let expected: Vec<_> = all.iter().filter(stays).copied().collect();
        prop_assert_eq!(read(&after), expected);
        let left: Vec<_> = read(&after).iter().map(|(at, key, _)| (*key, *at)).collect();
        prop_assert!(latest.into_iter().all(|one| left.contains(&one)));
        // The file ends where it did, so that the next segment goes on from there.
        prop_assert_eq!(end(&after), end(&before));
        // Nothing more goes until tombstones may, and then only those.
        prop_assert_eq!(&clean(&map, &after, piece, NOW), &after);
        let late = read(&clean(&map, &after, piece, HORIZON));
        let mut expected = read(&after);
        expected.retain(|(at, _, value)| value.is_some() || *at >= map.end().0);
        prop_assert_eq!(late, expected);
    }
}

#[test]
fn the_last_batch_of_a_producer_leaves_its_header() {
    let before = segment(&[vec![(1, Some(1))], vec![(1, Some(2))], vec![(1, Some(3))]]);
    let map = gather(Arc::new(OffsetMap::new(SECRET, 1 << 10)), &before, 1 << 10);
    let producers =
        Arc::new(BTreeMap::from([(ProducerId(0), Offset(7)), (ProducerId(1), Offset(1))]));
    let rules = Rules {
        now: NOW,
        horizon: HORIZON,
        cleaned: Offset(i64::MAX),
        purges_below: Some(Offset(i64::MAX)),
        has_skipped: false,
        trims_before: None,
        producers,
        aborted: Arc::default(),
    };
    let (file, piece) = (CleanedFile::new(64, Left::default()), before);
    let filtered = Filter { map, rules, file, piece }.run().expect("clean");
    let left = Bytes::from(filtered.file.partial);
    let left = split(&left).flatten().map(|(header, _)| (header.producer_id.0, header.count()));
    assert_eq!(left.collect::<Vec<_>>(), [(1, 0), (2, 1)]);
}

/// A committed transaction with key 1, and behind it a record with this key.
fn transaction_before(key: u8) -> Bytes {
    let batch = |mut builder: BatchBuilder, key| {
        builder.append(NewRecord { key: Some(&[key]), value: Some(b"v"), ..NewRecord::default() });
        builder.build().expect("small").to_vec()
    };
    let (id, epoch) = (ProducerId(7), ProducerEpoch(0));
    let first = BatchBuilder::new(Codec::None).producer(id, epoch, Sequence(0)).transactional();
    let marker = Marker { end: TransactionEnd::Committed, coordinator_epoch: 0 };
    let mut marker = marker.batch(id, epoch, Timestamp(5)).1.to_vec();
    stamp(&mut marker, Offset(1), LeaderEpoch(0));
    let last = BatchBuilder::new(Codec::None).base_offset(Offset(2));
    [batch(first, 1), marker, batch(last, key)].concat().into()
}

#[test]
fn a_marker_goes_after_its_records_and_its_retention() {
    for (key, cleanings, expected) in [
        (2, &[NOW, HORIZON][..], &[0, 1, 2][..]),
        (1, &[NOW, Timestamp(HORIZON.0 - 1)], &[1, 2]),
        (1, &[HORIZON], &[1, 2]),
        (1, &[NOW, HORIZON], &[2]),
    ] {
        let before = transaction_before(key);
        let map = gather(Arc::new(OffsetMap::new(SECRET, 1 << 10)), &before, 1 << 10);
        let left = cleanings.iter().fold(before, |left, now| clean(&map, &left, 100, *now));
        let offsets = split(&left).flatten().map(|(header, _)| header.base_offset.0);
        assert_eq!(Vec::from_iter(offsets), expected, "key {key} at {cleanings:?}");
    }
}

#[test]
fn a_copied_delete_horizon_begins_again() {
    let later = Timestamp(HORIZON.0 + 500);
    for original in [segment(&[vec![(1, Some(1))], vec![(1, None)]]), transaction_before(1)] {
        let map = gather(Arc::new(OffsetMap::new(SECRET, 1 << 10)), &original, 1 << 10);
        let piece = clean(&map, &original, 100, NOW);
        for (cleaned, expected) in [(0, &[later][..]), (1, &[later]), (2, &[])] {
            let (cleaned, purges_below) = (Offset(cleaned), Some(Offset(i64::MAX)));
            let rules =
                Rules { now: HORIZON, horizon: later, cleaned, purges_below, ..Rules::default() };
            let file = CleanedFile::new(64, Left::default());
            let filter = Filter { map: map.clone(), rules, file, piece: piece.clone() };
            let left = Bytes::from(filter.run().expect("clean").file.partial);
            let horizons = split(&left).flatten().filter_map(|(header, _)| header.delete_horizon());
            assert_eq!(Vec::from_iter(horizons), expected, "cleaned to {cleaned}");
        }
    }
}

#[test]
fn what_cannot_be_cleaned_is_told() {
    let one = segment(&[vec![(1, Some(1))]]);
    let mut damaged = [&one[..], &one[..]].concat();
    *damaged.last_mut().expect("bytes") ^= 1;
    let gather = Gather {
        map: Arc::default(),
        from: Offset::ZERO,
        aborted: Arc::default(),
        piece: damaged.into(),
    };
    assert_eq!(gather.run().map(|_| ()), Err(Uncleanable::Damaged(one.len() as u64)));
}

#[test]
fn keys_are_taken_in_up_to_the_record_that_has_no_room() {
    let keys = [0, 1, 2, 3, 0, 4, 5, 6, 7, 8];
    let piece = segment(&[keys.map(|key| (key, Some(1))).to_vec()]);
    let gathered = Gather { map: Arc::default(), from: Offset(1), aborted: Arc::default(), piece }
        .run()
        .expect("clean");
    assert!(gathered.is_full && gathered.taken.bytes == 0);
    assert_eq!((gathered.map.len(), gathered.map.end()), (7, Offset(8)), "seven keys");
}

#[test]
fn after_a_skipped_segment_no_tombstone_ages_or_expires() {
    let fresh = segment(&[vec![(1, None)]]);
    let map = gather(Arc::new(OffsetMap::new([0; 16], 1 << 16)), &fresh, 1 << 16);
    let expired = clean(&map, &fresh, 1 << 16, NOW);
    for (piece, has_skipped) in
        [(&fresh, true), (&fresh, false), (&expired, true), (&expired, false)]
    {
        let purges_below = Some(Offset(i64::MAX));
        let rules = Rules { now: HORIZON, horizon: HORIZON, purges_below, ..Rules::default() };
        let rules = Rules { cleaned: Offset(1), has_skipped, ..rules };
        let file = CleanedFile::new(64, Left::default());
        let filter = Filter { map: map.clone(), rules, file, piece: piece.clone() };
        assert_eq!(filter.run().expect("clean").file.partial == piece[..], has_skipped);
    }
}
