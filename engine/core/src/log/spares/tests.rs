//! Which segments get a spare.

use std::collections::VecDeque;

use super::*;
use crate::file::SegmentGeneration;
use crate::id::PartitionIndex;

const LOG: TopicPartition = TopicPartition::METADATA;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const PLENTY: u64 = 1 << 40;
/// The defaults.
const LIMITS: SpareLimits = SpareLimits {
    step: MIB,
    retention_check_ms: 300_000,
    erase_ms: u64::MAX,
    scarce: GIB,
    shards: 2,
    prewritten: GIB,
};

type Pool = SparePool<()>;

fn at(seconds: u64) -> Instant {
    Instant(0).plus_ms(seconds * 1_000)
}

fn segment(base: i64, cut: u32, cleaning: u32) -> SegmentId {
    let generation = SegmentGeneration { cut, cleaning };
    SegmentId { partition: LOG, base: Offset(base), generation }
}

fn after_writing(bytes: u64) -> Pool {
    let mut pool = Pool::new(LIMITS);
    pool.expire(at(0), PLENTY);
    pool.note_write(segment(15, 1, 0), 0..bytes, at(0));
    pool
}

#[test]
fn a_spare_goes_only_to_a_segment_of_its_log_above_its_batches() {
    let (old, new) = (segment(10, 1, 0), segment(20, 1, 0));
    let other = SegmentId { partition: TopicPartition { index: PartitionIndex(1), ..LOG }, ..old };
    for (name, was, end, len, (seconds, free), expected) in [
        ("deleted", old, None, GIB, (50, PLENTY), true),
        ("compacted and short", segment(10, 1, 3), None, MIB, (0, PLENTY), true),
        ("below a cut", segment(10, 0, 0), Some(20), GIB, (0, PLENTY), true),
        ("cut off", segment(10, 0, 0), Some(21), GIB, (0, PLENTY), false),
        ("perhaps cut off", segment(10, 0, 0), None, GIB, (0, PLENTY), false),
        ("later", segment(30, 1, 0), None, GIB, (0, PLENTY), false),
        ("another log's", other, None, GIB, (0, PLENTY), false),
        ("far too long", old, None, 3 * GIB, (0, PLENTY), false),
        ("idle", old, None, GIB, (60, PLENTY), false),
        ("enough space", old, None, GIB, (0, 3 * GIB), true),
        ("little space", old, None, GIB, (0, 3 * GIB - 1), false),
    ] {
        let mut pool = after_writing(GIB);
        pool.note_write(other, 0..GIB, at(0));
        let spare = Spare { file: (), len, was: Some(was), end: end.map(Offset) };
        assert_eq!(pool.add(spare, at(0)), None);
        let freed = pool.expire(at(seconds), free).len();
        assert_eq!(pool.take(new, GIB, at(seconds)).is_some(), expected, "{name}");
        assert_eq!(freed + pool.expire(at(60), PLENTY).len(), usize::from(!expected), "{name}");
    }
}

#[test]
fn a_steady_log_recycles_at_the_default_settings() {
    // KiB a second, seconds, and the percentage of recycled segments in the second half.
    for (rate, seconds, expected) in [
        (200, 80_000, 0..=0),
        // Most deleted files would wait for its next segment longer than they may be kept.
        (300, 80_000, 0..=25),
        (2_000, 20_000, 95..=100),
        (5_000, 20_000, 95..=100),
        (300_000, 3_000, 99..=100),
    ] {
        let mut pool = Pool::new(SpareLimits { erase_ms: 600_000, ..LIMITS });
        let (mut active, mut filled) = (segment(0, 0, 0), 0);
        let (mut closed, mut deleted) = (VecDeque::new(), Vec::new());
        for second in 0..seconds {
            let now = at(second);
            pool.expire(now, PLENTY);
            let mut spares = pool.logs.values().flat_map(|log| &log.spares);
            assert!(spares.all(|(since, _)| now.ms_since(*since) <= 600_000), "{rate}");
            pool.note_write(active, filled..filled + (rate << 10), now);
            filled += rate << 10;
            if filled >= GIB {
                closed.push_back(active);
                (active, filled) = (segment(active.base.0 + 1, 0, 0), 0);
                pool.take(active, GIB, now).iter().for_each(|one| pool.note_used(active, one));
            }
            if second % 300 == 0 {
                deleted = closed.drain(..closed.len().saturating_sub(2)).collect();
            } else if second % 300 == 60 && pool.need(LOG, now).is_some() {
                for was in deleted.drain(..) {
                    pool.add(Spare { file: (), len: GIB, was: Some(was), end: None }, now);
                }
            }
            if second == seconds / 2 {
                pool.begun = SegmentsBegun::default();
            }
        }
        let SegmentsBegun { recycled, new, .. } = pool.begun();
        assert!(expected.contains(&(100 * recycled / (recycled + new))), "{rate}: {pool:?}");
    }
}

#[test]
fn zeroed_files_follow_bulk_load_within_their_limit_and_the_free_space() {
    for (name, written, rolls, len, free, expected) in [
        ("little load", 255 * MIB, 3, 64 * MIB, PLENTY, 0),
        ("no roll", GIB, 0, 64 * MIB, PLENTY, 0),
        ("one for each roll", GIB, 3, 64 * MIB, PLENTY, 3),
        ("the limit", GIB, 30, 64 * MIB, PLENTY, 16),
        ("a segment above the limit", GIB, 3, 2 * GIB, PLENTY, 1),
        ("little space", GIB, 3, 64 * MIB, GIB + 256 * MIB, 1),
    ] {
        let mut pool = after_writing(written);
        (0..rolls).for_each(|_| assert!(pool.take(segment(20, 1, 0), len, at(0)).is_none()));
        pool.expire(at(100), free);
        while let Some(len) = pool.next_zeroed() {
            assert_eq!(pool.add(Spare { file: (), len, was: None, end: None }, at(100)), None);
        }
        assert!(pool.expire(at(1_000), free).is_empty(), "{name}");
        assert_eq!(pool.expire(at(1_000), GIB).len(), expected, "{name}");
        assert!(pool.is_settled(), "{name}");
    }
}

#[test]
fn the_spare_of_a_quiet_log_counts_until_its_segment_is_closed() {
    type Change = fn(&mut Pool);
    let rows: [(&str, Change, u64); 4] = [
        ("no change", |_| {}, GIB),
        ("the next segment", |pool| pool.note_write(segment(30, 1, 0), 0..MIB, at(3_600)), 0),
        ("closed", |pool| pool.note_closed(segment(20, 1, 0)), 0),
        ("an earlier one is closed", |pool| pool.note_closed(segment(15, 1, 0)), GIB),
    ];
    for (name, change, held) in rows {
        let mut pool = after_writing(GIB);
        pool.note_used(segment(20, 1, 0), &Spare { file: (), len: GIB, was: None, end: None });
        pool.expire(at(3_600), PLENTY);
        change(&mut pool);
        assert_eq!(pool.held(), held, "{name}");
    }
}

#[test]
fn zeroed_files_are_freed_after_half_an_hour_without_a_busy_log() {
    // Bytes that are written after 1,000 seconds, and the second at which the file is freed.
    for (bytes, second) in [(0, 1_800), (MIB, 1_800), (GIB, 2_800)] {
        let mut pool = after_writing(GIB);
        (0..2).for_each(|_| assert!(pool.take(segment(20, 1, 0), MIB, at(0)).is_none()));
        assert_eq!(pool.add(Spare { file: (), len: MIB, was: None, end: None }, at(0)), None);
        pool.note_write(segment(20, 1, 0), 0..bytes, at(1_000));
        assert_eq!((pool.expire(at(second - 1), PLENTY).len(), pool.reclaimable()), (0, MIB));
        assert_eq!((pool.expire(at(second), PLENTY).len(), pool.reclaimable()), (1, 0));
        assert!(pool.is_settled(), "{bytes}");
    }
}

/// Writes so many steps to the first segment of a log. Returns the steps that got an offer.
fn grow(pool: &mut Pool, index: u32, steps: u64) -> Vec<u64> {
    let partition = TopicPartition { index: PartitionIndex(index), ..LOG };
    let first = SegmentId { partition, ..segment(0, 0, 0) };
    let has_offer = |step: &u64| {
        let bytes = (step - 1) * MIB..step * MIB;
        pool.note_write(first, bytes.clone(), at(0));
        pool.note_growth(first, bytes, at(0)).is_some()
    };
    (1..=steps).filter(has_offer).collect()
}

#[test]
fn growing_logs_earn_zeroed_files_and_each_file_is_offered_to_one_log() {
    // Logs, the steps of each, and the files that they earn.
    for row @ (logs, steps, files) in [(9, 64, 0), (3, 200, 3), (1, 321, 2), (9, 65, 4)] {
        let mut pool = after_writing(0);
        (1..=logs).for_each(|index| assert!(grow(&mut pool, index, steps).is_empty(), "{row:?}"));
        while let Some(len) = pool.next_zeroed() {
            assert_eq!(pool.add(Spare { file: (), len, was: None, end: None }, at(0)), None);
        }
        let offers = [0, 11, 12, 13, 14].map(|index| grow(&mut pool, index, 20)).concat();
        assert_eq!(offers, vec![GROWN_STEPS; files], "{row:?}");
        assert_eq!(pool.take(segment(1, 0, 0), 512 * MIB, at(0)).is_some(), files > 0, "{row:?}");
        assert_eq!(pool.next_zeroed().is_none(), files > 0, "an early roll earns none: {row:?}");
    }
}

#[test]
fn the_first_roll_withdraws_a_planned_file_that_is_too_long() {
    for (full_len, expected) in [(100, &[100][..]), (128, &[256, 128])] {
        let mut pool = after_writing(0);
        grow(&mut pool, 0, full_len);
        assert!(pool.take(segment(1, 0, 0), full_len * MIB, at(0)).is_none());
        assert_eq!(Vec::from_iter(pool.missed.iter().map(|len| len / MIB)), expected);
    }
}
