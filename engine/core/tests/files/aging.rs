//! Records age on time: under a trickle of appends, across restarts, and with a clock that jumps.

use bytes::Bytes;
use corelog_core::id::{Offset, Timestamp};
use corelog_core::record::records::Records;
use corelog_core::record::{BatchBuilder, Codec, NewRecord, batch};

use super::SHARDS;
use super::broker::Broker;
use super::directory::{Directory, Name};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Retention has checked every log after this time.
const CHECKED_MS: u64 = 5 * MINUTE_MS + 5_000;

/// The cleaner has run twice after this time.
const CLEANED_MS: u64 = 45_000;

type Interruption = fn(Broker) -> Broker;

const KEY: &[u8] = b"deleted";
const VALUE: &[u8] = b"a value that must go";

const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const MAX_LAG: (&str, &str) = ("max.compaction.lag.ms", "3000");
const SEGMENT_MS: (&str, &str) = ("segment.ms", "3000");
const SHORT_RETENTION: (&str, &str) = ("retention.ms", "3000");
const ANY_DIRT: (&str, &str) = ("min.cleanable.dirty.ratio", "0");

type Configs<'a> = &'a [(&'a str, &'a str)];

/// A broker with one partition. Its journal is too large to force a flush.
fn broker(configs: Configs<'_>) -> Broker {
    let mut directory = Directory { journal_bytes: Some(4 << 20), ..Directory::default() };
    let mut broker = Broker::start(&mut directory, SHARDS).expect("fresh");
    broker.set_clock(Timestamp(1_000_000));
    let short = [("file.delete.delay.ms", "1000"), ("delete.retention.ms", "1000")];
    let is_unset = |(name, _): &&(&str, &str)| configs.iter().all(|(set, _)| set != name);
    let all: Vec<_> = short.iter().filter(is_unset).chain(configs).copied().collect();
    broker.create_with(1, &all);
    broker
}

fn later(time: Timestamp, ms: u64) -> Timestamp {
    Timestamp(time.0 + ms as i64)
}

/// Stops the broker, and starts it with its clock `ms` later.
fn restart(broker: Broker, ms: u64) -> Broker {
    let clock = broker.clock();
    let mut broker = Broker::start(&mut broker.stop(), SHARDS).expect("it starts again");
    broker.set_clock(later(clock, ms));
    broker
}

fn crash(mut broker: Broker) -> Broker {
    let clock = broker.clock();
    let mut broker = Broker::start(&mut broker.directory, SHARDS).expect("it starts again");
    broker.set_clock(clock);
    broker
}

fn record(timestamp: Timestamp, key: &[u8], value: Option<&[u8]>) -> Bytes {
    let mut builder = BatchBuilder::new(Codec::None);
    builder.append(NewRecord { timestamp, key: Some(key), value, headers: &[] });
    builder.build().expect("a small batch")
}

fn write(broker: &mut Broker, key: &[u8], value: Option<&[u8]>) {
    let batch = record(broker.clock(), key, value);
    assert!(broker.produce(0, batch).is_some());
}

fn write_and_delete(broker: &mut Broker) {
    write(broker, KEY, Some(VALUE));
    write(broker, KEY, None);
}

/// Writes a small record every second.
fn trickle(broker: &mut Broker, ms: u64) {
    for _ in 0..ms / 1_000 {
        write(broker, b"other", Some(b"v"));
        broker.pass(1_000);
    }
}

fn oldest_segment(broker: &mut Broker) -> Offset {
    broker.describe(0).log.oldest.base
}

/// The number of readable records with [`KEY`].
fn records_of_key(broker: &mut Broker) -> usize {
    let (mut next, mut count) = (oldest_segment(broker).0, 0);
    loop {
        let (bytes, end) = broker.fetch(0, next, 1 << 20).expect("readable");
        if next >= end {
            return count;
        }
        for part in batch::split(&bytes) {
            let (header, batch) = part.expect("a batch");
            let records = Records::open(&header, &batch, 1 << 20).expect("records");
            count += records.iter().flatten().filter(|record| record.key == Some(KEY)).count();
            next = header.next_offset().0;
        }
    }
}

fn segments_have_value(broker: &Broker) -> bool {
    let mut files = broker.directory.files.iter();
    files.any(|(name, bytes)| {
        matches!(name, Name::Segment(_)) && bytes.windows(VALUE.len()).any(|part| part == VALUE)
    })
}

#[test]
fn a_deleted_key_is_compacted_away_under_a_trickle() {
    let policies: [Configs<'_>; 3] = [
        &[COMPACT, MAX_LAG],
        &[COMPACT, SEGMENT_MS, ANY_DIRT],
        &[COMPACT, MAX_LAG, ("min.compaction.lag.ms", "2000")],
    ];
    let events: [(&str, Interruption); 4] = [
        ("no restart", |broker| broker),
        ("a crash", crash),
        ("a restart", |broker| restart(broker, 0)),
        ("a long stop", |broker| restart(broker, HOUR_MS)),
    ];
    let mut wrong = Vec::new();
    for (configs, (name, event)) in policies.iter().flat_map(|one| events.map(|two| (one, two))) {
        let mut broker = broker(configs);
        trickle(&mut broker, 1_000);
        let mut broker = event(broker);
        write_and_delete(&mut broker);
        trickle(&mut broker, CLEANED_MS);
        let left = (records_of_key(&mut broker), segments_have_value(&broker));
        if left != (0, false) {
            wrong.push(format!("{configs:?} after {name}: {left:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn retention_removes_segments_under_a_trickle() {
    for limit in [SHORT_RETENTION, ("retention.bytes", "100")] {
        let mut broker = broker(&[SEGMENT_MS, limit]);
        broker.leap(CHECKED_MS - 20_000);
        write_and_delete(&mut broker);
        trickle(&mut broker, 20_000);
        assert!(oldest_segment(&mut broker) > Offset(2), "{limit:?}");
        assert!(!segments_have_value(&broker), "{limit:?}");
    }
}

#[test]
fn a_segment_without_a_first_timestamp_rolls_after_a_crash() {
    let mut broker = broker(&[COMPACT, MAX_LAG]);
    assert!(broker.produce(0, record(Timestamp::NONE, KEY, Some(VALUE))).is_some());
    let mut broker = crash(broker);
    write(&mut broker, KEY, None);
    trickle(&mut broker, CLEANED_MS);
    assert_eq!(records_of_key(&mut broker), 0);
}

/// Events after which the clock is an hour ahead of the last append.
const JUMPS: [(&str, Interruption); 2] = [
    ("a stop", |broker| restart(broker, HOUR_MS)),
    ("a jump", |mut broker| {
        broker.set_clock(later(broker.clock(), HOUR_MS));
        broker
    }),
];

#[test]
fn a_new_record_expires_on_time_while_the_clock_is_ahead() {
    for (name, jump) in JUMPS {
        let mut broker = broker(&[SHORT_RETENTION]);
        trickle(&mut broker, 1_000);
        let mut broker = jump(broker);
        write(&mut broker, KEY, Some(VALUE));
        broker.pass(CHECKED_MS);
        assert_eq!(oldest_segment(&mut broker), Offset(2), "{name}");
    }
}

#[test]
fn a_wrong_clock_expires_no_record_early() {
    for (name, jump) in JUMPS {
        let mut broker = broker(&[("retention.ms", &(12 * MINUTE_MS).to_string())]);
        trickle(&mut broker, 1_000);
        let mut broker = jump(broker);
        broker.pass(2 * CHECKED_MS);
        assert_eq!(oldest_segment(&mut broker), Offset(0), "{name}: the old record");
        // The producer's clock is right.
        let timestamp = Timestamp(broker.clock().0 - HOUR_MS as i64);
        assert_eq!(broker.produce(0, record(timestamp, KEY, Some(VALUE))), Some(Offset(1)));
        broker.pass(CHECKED_MS);
        assert_eq!(oldest_segment(&mut broker), Offset(0), "{name}: the new record");
        broker.pass(2 * CHECKED_MS);
        assert_eq!(oldest_segment(&mut broker), Offset(2), "{name}: both have expired");
    }
}

#[test]
fn a_wrong_clock_removes_no_tombstone_early() {
    for (name, jump) in JUMPS {
        let mut broker = broker(&[COMPACT, MAX_LAG, ("delete.retention.ms", "120000")]);
        write_and_delete(&mut broker);
        trickle(&mut broker, CLEANED_MS);
        let mut broker = jump(broker);
        trickle(&mut broker, CLEANED_MS);
        assert_eq!(records_of_key(&mut broker), 1, "{name}");
        trickle(&mut broker, CLEANED_MS);
        trickle(&mut broker, CLEANED_MS);
        assert_eq!(records_of_key(&mut broker), 0, "{name}");
    }
}
