//! The follower rules, as tables.

use bytes::Bytes;

use super::follower::{Follower, Step};
use crate::id::{LeaderEpoch, Offset, Timestamp, TopicPartition};
use crate::io::notice::lane::{FollowerEvent, FollowerFault};
use crate::io::peer::{LogBound, PeerError, ReplicaFetched};
use crate::io::request::{AppendError, Appended, DeletedRange};
use crate::log::{EpochEnd, Epochs, Offsets, ReadError, RestartState};
use crate::partition::FollowerLog;
use crate::producer::Producers;
use crate::record::{BatchBuilder, Codec, FrameError, NewRecord};

const PARTITION: TopicPartition = TopicPartition::METADATA;
const EPOCH: LeaderEpoch = LeaderEpoch(5);
const DURABLE: Result<Appended, AppendError> = Ok(Appended {
    base: Offset::ZERO,
    append_time: Timestamp::NONE,
    log_start: Offset::ZERO,
    throttle_ms: 0,
});

/// Epochs with their start offsets, or batches as base offset, records and epoch.
type Starts<'a> = &'a [(i32, i64)];
type Spans<'a> = &'a [(i64, i32, i32)];

fn epochs(starts: Starts) -> Epochs {
    let mut epochs = Epochs::default();
    starts.iter().for_each(|(epoch, at)| epochs.start(LeaderEpoch(*epoch), Offset(*at)));
    epochs
}

fn log(epochs: &Epochs, start: i64, end: i64) -> FollowerLog<'_> {
    let (start, end) = (Offset(start), Offset(end));
    FollowerLog {
        start,
        local_start: start,
        high_watermark: start,
        end,
        is_durable: true,
        epochs,
        purged: Offset::ZERO,
        has_open_transaction: false,
    }
}

fn fetching(log: &FollowerLog<'_>) -> Follower {
    let mut follower = Follower::new(EPOCH);
    follower.ask(PARTITION, log, 100).expect("the log is durable");
    follower
}

fn bytes(spans: Spans) -> Vec<u8> {
    let batches = spans.iter().flat_map(|(base, records, epoch)| {
        let builder = BatchBuilder::new(Codec::None).base_offset(Offset(*base));
        let mut builder = builder.leader_epoch(LeaderEpoch(*epoch));
        (0..*records).for_each(|_| _ = builder.append(NewRecord::default()));
        builder.build().expect("a small batch")
    });
    batches.collect()
}

fn fetched(records: Vec<u8>) -> ReplicaFetched {
    let (high_watermark, log_start) = (Offset(10), Offset::ZERO);
    ReplicaFetched {
        high_watermark,
        log_start,
        purged: Offset::ZERO,
        diverging: None,
        records: Bytes::from(records),
    }
}

/// Appends two batches per call. Returns their base offsets, and the step after the last answer.
fn append_all(follower: &mut Follower, mut end: Offset, mut step: Step) -> (Vec<i64>, Step) {
    let mut bases = Vec::new();
    while follower.has_batches() {
        for append in follower.take_batches(PARTITION, 2, usize::MAX) {
            assert_eq!(append.offsets, Offsets::Kept { after: end });
            bases.push(append.header.base_offset.0);
            end = append.header.next_offset();
        }
        step = follower.on_appended(vec![DURABLE]);
    }
    (bases, step)
}

#[test]
fn a_request_names_the_durable_end_and_the_epoch_of_the_last_batch() {
    let rows: &[(&str, Starts, i64, Option<i32>)] = &[
        ("empty", &[], 0, None),
        ("empty, and has led", &[(4, 0)], 0, None),
        ("records", &[(1, 0), (3, 4)], 9, Some(3)),
        ("has led without a record", &[(1, 0), (4, 9)], 9, Some(1)),
    ];
    for (name, starts, end, last) in rows {
        let epochs = epochs(starts);
        let log = log(&epochs, 0, *end);
        let part = Follower::new(EPOCH).ask(PARTITION, &log, 100).expect(name);
        let expected = (EPOCH, Offset(*end), last.map(LeaderEpoch));
        assert_eq!((part.epoch, part.offset, part.last_epoch), expected, "{name}");
        let busy = FollowerLog { is_durable: false, ..log };
        assert_eq!(Follower::new(EPOCH).ask(PARTITION, &busy, 100), None, "{name}");
    }
}

#[test]
fn a_response_counts_only_for_the_offset_and_epoch_asked() {
    let epochs = epochs(&[(3, 0)]);
    type Change = fn(&mut Follower);
    let rows: [(&str, Change, i64, Step); 4] = [
        ("unchanged", |_| {}, 10, Step::Append),
        ("new epoch", |one| _ = one.reset(LeaderEpoch(6)), 10, Step::Continue),
        ("withdrawn", Follower::withdraw, 10, Step::Continue),
        ("another log end", |_| {}, 8, Step::Fetch),
    ];
    for (name, change, end, expected) in rows {
        let mut follower = fetching(&log(&epochs, 0, 10));
        change(&mut follower);
        let step = follower.on_fetched(Ok(fetched(bytes(&[(10, 1, 5)]))), &log(&epochs, 0, end));
        assert_eq!(follower.leader().is_some(), expected == Step::Append, "{name}");
        assert_eq!(step, expected, "{name}");
    }
}

#[test]
fn records_that_the_leader_cannot_confirm_are_dropped() {
    let epochs = epochs(&[(3, 0)]);
    let rows = [
        ("the leader starts at the log end", 10, 7, Step::Truncate(DeletedRange::All(Offset(10)))),
        ("all are committed", 10, 10, Step::Continue),
        ("the leader has the last record", 9, 7, Step::Continue),
    ];
    for (name, leaders_start, high_watermark, expected) in rows {
        let log = FollowerLog { high_watermark: Offset(high_watermark), ..log(&epochs, 0, 10) };
        let response = ReplicaFetched { log_start: Offset(leaders_start), ..fetched(Vec::new()) };
        let mut follower = fetching(&log);
        assert_eq!(follower.on_fetched(Ok(response), &log), expected, "{name}");
        assert_eq!(follower.leader().is_some(), expected == Step::Continue, "{name}");
    }
}

#[test]
fn a_log_that_cannot_be_truncated_is_dropped_if_the_leader_has_deleted_the_rest() {
    let epochs = epochs(&[(3, 0)]);
    let diverging = Some(EpochEnd { epoch: LeaderEpoch(3), end: Offset(8) });
    for (name, leader_start, high_watermark, has_new_epoch, is_dropped) in [
        ("the leader starts at the divergence", 8, 8, false, true),
        ("the leader starts later", 9, 5, false, true),
        ("the leader has a common record", 7, 5, false, false),
        ("a committed record diverges", 8, 9, false, false),
        ("the leader has changed", 8, 8, true, false),
    ] {
        let log = FollowerLog { high_watermark: Offset(high_watermark), ..log(&epochs, 0, 10) };
        let (mut follower, log_start) = (fetching(&log), Offset(leader_start));
        let response = ReplicaFetched { log_start, diverging, ..fetched(Vec::new()) };
        let step = follower.on_fetched(Ok(response), &log);
        assert_eq!(step, Step::Truncate(DeletedRange::From(Offset(8))), "{name}");
        if has_new_epoch {
            follower.reset(LeaderEpoch(6));
        }
        let expected = match is_dropped {
            true => Step::Truncate(DeletedRange::Diverged(Offset(8))),
            false => Step::Fail(Some(FollowerFault::Untruncated(ReadError::Damaged))),
        };
        assert_eq!(follower.on_truncated(Err(ReadError::Damaged)), (expected, None), "{name}");
        if is_dropped {
            let event = Some(FollowerEvent::Rebuilding { from: Offset(10) });
            assert_eq!(follower.on_truncated(Ok(Offset(8))), (Step::Fetch, event), "{name}");
        }
    }
}

#[test]
fn a_log_that_may_miss_purged_tombstones_is_copied_again() {
    let epochs = epochs(&[(3, 0)]);
    // The log ends at 10. Its start, the two purged offsets, and whether a transaction is open.
    for (name, start, (ours, theirs), has_open_transaction, is_dropped) in [
        ("has all that is purged", 0, (0, 10), true, false),
        ("restored from a backup", 0, (4, 11), false, true),
        ("empty", 10, (0, 20), false, false),
        ("continues its first copy", 0, (20, 20), false, false),
        ("from a leader that has purged more", 0, (20, 21), false, true),
        ("within a transaction", 0, (20, 20), true, true),
    ] {
        let purged = Offset(ours);
        let log = FollowerLog { purged, has_open_transaction, ..log(&epochs, start, 10) };
        let response = ReplicaFetched { purged: Offset(theirs), ..fetched(bytes(&[(12, 1, 5)])) };
        let dropped = Step::Truncate(DeletedRange::All(Offset::ZERO));
        let expected = if is_dropped { dropped } else { Step::Append };
        assert_eq!(fetching(&log).on_fetched(Ok(response), &log), expected, "{name}");
    }
}

#[test]
fn batches_are_taken_up_to_the_first_that_cannot_follow() {
    let misplaced = |end, base, last, epoch| {
        let (end, base, last, epoch) =
            (Offset(end), Offset(base), Offset(last), LeaderEpoch(epoch));
        Step::BackOff(Some(FollowerFault::Misplaced { end, base, last, epoch }))
    };
    let malformed = |error| Step::BackOff(Some(FollowerFault::Malformed(Offset(11), error)));
    let two = || bytes(&[(10, 1, 3), (11, 1, 3)]);
    let (len, far) = (two().len() / 2, i64::MAX - 1);
    let patched = |at: usize, with: &[u8]| {
        let mut records = two();
        records[len + at..][..with.len()].copy_from_slice(with);
        records
    };
    let rows: Vec<(&str, Vec<u8>, &[i64], Step)> = vec![
        ("none", vec![], &[], Step::Continue),
        ("gaps", bytes(&[(12, 2, 3), (14, 1, 4), (30, 1, 5)]), &[12, 14, 30], Step::Fetch),
        ("last one cut", two()[..2 * len - 1].to_vec(), &[10], Step::Fetch),
        ("last header cut", two()[..len + 5].to_vec(), &[10], Step::Fetch),
        ("only one cut", two()[..len - 1].to_vec(), &[], Step::Continue),
        ("later epoch", bytes(&[(10, 1, 5), (11, 1, 6)]), &[10], Step::BackOff(None)),
        ("only a later epoch", bytes(&[(10, 1, 6)]), &[], Step::BackOff(None)),
        ("epoch below the log's", bytes(&[(10, 1, 2)]), &[], misplaced(10, 10, 10, 2)),
        ("falling epoch", bytes(&[(10, 1, 4), (11, 1, 3)]), &[10], misplaced(11, 11, 11, 3)),
        ("overlap", bytes(&[(9, 3, 3)]), &[], misplaced(10, 9, 11, 3)),
        ("repeated", bytes(&[(10, 1, 3), (10, 1, 3)]), &[10], misplaced(11, 10, 10, 3)),
        ("huge offset", bytes(&[(far, 1, 3)]), &[], misplaced(10, far, far, 3)),
        ("negative delta", patched(23, &[0xff; 4]), &[10], misplaced(11, 11, 10, 3)),
        ("old format", patched(16, &[1]), &[10], malformed(FrameError::Magic(1))),
        ("negative length", patched(8, &[0xff; 4]), &[10], malformed(FrameError::Length(-1))),
    ];
    let epochs = epochs(&[(3, 0)]);
    let log = log(&epochs, 0, 10);
    for (name, records, bases, expected) in rows {
        let mut follower = fetching(&log);
        let step = follower.on_fetched(Ok(fetched(records)), &log);
        assert_eq!(append_all(&mut follower, log.end, step), (bases.to_vec(), expected), "{name}");
    }
}

#[test]
fn an_empty_log_restarts_at_a_first_batch_that_spans_its_start() {
    let epochs = epochs(&[]);
    let log = log(&epochs, 10, 10);
    let mut follower = fetching(&log);
    let step = follower.on_fetched(Ok(fetched(bytes(&[(8, 4, 3), (12, 1, 3)]))), &log);
    assert_eq!(step, Step::Truncate(DeletedRange::All(Offset(8))));
    assert_eq!(follower.on_truncated(Ok(Offset(8))), (Step::Append, None));
    assert_eq!(append_all(&mut follower, Offset(8), Step::Append), (vec![8, 12], Step::Fetch));
    for spans in [(8, 2, 3), (-1, 20, 3), (8, 4, -1)] {
        let step = fetching(&log).on_fetched(Ok(fetched(bytes(&[spans]))), &log);
        assert!(matches!(step, Step::BackOff(Some(_))), "{spans:?}: {step:?}");
    }
}

#[test]
fn a_diverging_epoch_truncates_to_the_end_of_the_common_epoch() {
    // The follower's epochs in a log that ends at 30, and the leader's epoch with its end offset.
    type Row = (&'static str, Starts<'static>, (i32, i64), Option<i64>);
    let rows: &[Row] = &[
        ("the last epoch ends earlier there", &[(1, 0), (3, 20)], (3, 25), Some(25)),
        ("an epoch ends earlier there", &[(1, 0), (3, 20)], (1, 15), Some(15)),
        ("an epoch ends earlier here", &[(1, 0), (3, 20)], (1, 25), Some(20)),
        ("an epoch unknown here", &[(1, 0), (3, 20)], (2, 15), Some(20)),
        ("an epoch before all here", &[(3, 20)], (1, 10), Some(10)),
        ("an epoch after all here", &[(1, 0)], (4, 12), Some(12)),
        ("nothing in common", &[(1, 0)], (1, 0), Some(0)),
        ("nothing to remove", &[(1, 0)], (1, 30), None),
        ("a negative offset", &[(1, 0)], (1, -1), None),
    ];
    for (name, starts, (epoch, end), to) in rows {
        let epochs = epochs(starts);
        let log = log(&epochs, starts[0].1, 30);
        let diverging = Some(EpochEnd { epoch: LeaderEpoch(*epoch), end: Offset(*end) });
        let mut follower = fetching(&log);
        let response = ReplicaFetched { diverging, ..fetched(bytes(&[(30, 1, 5)])) };
        let step = follower.on_fetched(Ok(response), &log);
        assert_eq!(follower.leader(), None, "{name}: its high watermark does not count");
        let Some(to) = to.map(Offset) else {
            assert_eq!(step, Step::BackOff(Some(FollowerFault::Rejected(log.end))), "{name}");
            continue;
        };
        assert_eq!(step, Step::Truncate(DeletedRange::From(to)), "{name}");
        let event = FollowerEvent::Truncated { from: log.end, to, high_watermark: log.start };
        assert_eq!(follower.on_truncated(Ok(to)), (Step::Fetch, Some(event)), "{name}");
    }
}

#[test]
fn an_offset_out_of_range_is_resolved_by_the_leaders_offsets() {
    let rejected = || Step::BackOff(Some(FollowerFault::Rejected(Offset(30))));
    let at = |offset| Some(Ok(Offset(offset)));
    let rows = [
        ("a shorter log", vec![at(20)], Step::Truncate(DeletedRange::From(Offset(20)))),
        ("a later start", vec![at(90), at(50)], Step::Truncate(DeletedRange::All(Offset(50)))),
        ("in range by now", vec![at(90), at(30)], rejected()),
        ("no end offset", vec![at(-1)], rejected()),
        ("a huge start", vec![at(90), at(i64::MAX)], rejected()),
        ("fenced", vec![Some(Err(PeerError::FencedLeaderEpoch))], Step::Fail(None)),
        ("no response", vec![at(90), None], Step::BackOff(None)),
    ];
    let epochs = epochs(&[(1, 0)]);
    let log = log(&epochs, 0, 30);
    for (name, results, expected) in rows {
        let mut follower = fetching(&log);
        let mut step = follower.on_fetched(Err(PeerError::OffsetOutOfRange), &log);
        for (bound, result) in [LogBound::End, LogBound::Start].into_iter().zip(results) {
            assert_eq!(step, Step::List(bound), "{name}");
            let stale = follower.on_listed((LeaderEpoch(4), bound), at(0), &log);
            assert_eq!(stale, Step::Continue, "{name}");
            step = follower.on_listed((EPOCH, bound), result, &log);
        }
        assert_eq!(step, expected, "{name}");
    }
}

#[test]
fn a_follower_below_the_local_start_takes_no_state_of_a_later_epoch() {
    let epochs = epochs(&[(1, 0)]);
    let log = log(&epochs, 0, 10);
    for (epoch, is_accepted) in [(5, true), (6, false)] {
        let mut follower = fetching(&log);
        follower.list(LogBound::LocalStart);
        let step = follower.on_listed((EPOCH, LogBound::LocalStart), Some(Ok(Offset(20))), &log);
        assert_eq!(step, Step::SeekRestart(Offset(20)));
        let restart_state = RestartState {
            start: Offset::ZERO,
            end: Offset(25),
            epochs: vec![(LeaderEpoch(epoch), Offset::ZERO)],
            producers: Producers::new(1),
            keeps_records: false,
        };
        assert_eq!(follower.accept_restart(&restart_state, &log), is_accepted);
        if is_accepted {
            let event = FollowerEvent::Restarted { from: log.end, at: restart_state.end };
            assert_eq!(
                follower.on_truncated(Ok(restart_state.end)),
                (Step::BackOff(None), Some(event))
            );
        }
    }
    let restarted = FollowerLog { local_start: log.end, ..log };
    assert!(!restarted.misses_purged(Offset(30), true), "it would restart for ever");
}

#[test]
fn errors_back_off_or_stop_until_new_metadata() {
    let fault = |error| Some(FollowerFault::Refused(error));
    let (tiered, storage) = (PeerError::OffsetMovedToTieredStorage, PeerError::KafkaStorageError);
    let rows = [
        (PeerError::UnknownLeaderEpoch, Step::BackOff(None)),
        (PeerError::NotLeaderOrFollower, Step::BackOff(None)),
        (PeerError::UnknownTopicId, Step::BackOff(None)),
        (PeerError::InconsistentTopicId, Step::BackOff(None)),
        (PeerError::UnknownTopicOrPartition, Step::BackOff(None)),
        (PeerError::FencedLeaderEpoch, Step::Fail(None)),
        (tiered, Step::Fail(fault(tiered))),
        (storage, Step::BackOff(fault(storage))),
    ];
    let epochs = epochs(&[]);
    let log = log(&epochs, 0, 0);
    for (error, expected) in rows {
        assert_eq!(fetching(&log).on_fetched(Err(error), &log), expected, "{error:?}");
    }
}

#[test]
fn the_first_refused_append_decides_once_all_calls_are_answered() {
    let (end, large) = (Offset::ZERO, AppendError::TooLarge { max: 1 });
    let rows = [
        (AppendError::DiskFull, Step::BackOff(None)),
        (AppendError::Misplaced { end }, Step::BackOff(Some(FollowerFault::Damaged(end)))),
        (large.clone(), Step::Fail(Some(FollowerFault::Unappended(large)))),
    ];
    let epochs = epochs(&[]);
    let log = log(&epochs, 0, 0);
    for (error, expected) in rows {
        let mut follower = fetching(&log);
        follower.on_fetched(Ok(fetched(bytes(&[(0, 1, 1), (1, 1, 1), (2, 1, 1)]))), &log);
        for _ in 0..2 {
            assert_eq!(follower.take_batches(PARTITION, 9, 1).len(), 1, "bytes bound a call");
        }
        assert_eq!(follower.on_appended(vec![Err(error)]), Step::Continue);
        assert!(!follower.has_batches());
        assert_eq!(follower.on_appended(vec![Err(AppendError::Misplaced { end })]), expected);
    }
}

#[test]
fn a_new_epoch_waits_for_the_calls_of_the_earlier_one() {
    let epochs = epochs(&[]);
    let log = log(&epochs, 10, 10);
    let mut appending = fetching(&log);
    appending.on_fetched(Ok(fetched(bytes(&[(10, 1, 1), (11, 1, 1)]))), &log);
    appending.take_batches(PARTITION, 1, 1);
    assert_eq!(appending.reset(LeaderEpoch(6)), Step::Continue);
    assert!(!appending.has_batches(), "the earlier leader's batches are dropped");
    assert_eq!(appending.on_appended(vec![DURABLE]), Step::Fetch);

    let unreadable = Step::Fail(Some(FollowerFault::Untruncated(ReadError::Damaged)));
    for (result, expected) in [(Ok(Offset(8)), Step::Fetch), (Err(ReadError::Damaged), unreadable)]
    {
        let mut restarting = fetching(&log);
        restarting.on_fetched(Ok(fetched(bytes(&[(8, 4, 1)]))), &log);
        assert_eq!(restarting.reset(LeaderEpoch(6)), Step::Continue);
        assert_eq!(restarting.on_truncated(result), (expected, None));
    }
}
