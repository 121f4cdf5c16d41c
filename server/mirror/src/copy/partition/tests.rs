//! A partition's machine between two logs, each written as one character for each offset: a letter
//! is a record, `T` a transaction's, `+` and `-` are markers, `0` is an emptied marker, `?` a
//! damaged batch, `.` is compacted away, and `_` is before the start. `|` is the high watermark.
//! `~` is the abort as another cluster writes it, and `!` another producer's. `Y` and `Z` are
//! records that expand beyond the limit.

use std::sync::LazyLock;

use corelog_base::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use corelog_base::record::batch::stamp;
use corelog_base::record::retain::put_empty;
use corelog_base::record::{
    BatchBuilder, Codec, Marker, NewRecord, Sequence, TransactionEnd, split,
};

use super::*;
use crate::batches::limits;
use crate::copy::checkpoints::interval;
use crate::copy::compaction::allowance;
use crate::copy::sample::Search;
use crate::copy::unreadable;

const HOUR: Millis = 3_600_000;

fn large(symbol: u8) -> Vec<u8> {
    let (mut builder, value) = (BatchBuilder::new(Codec::Zstd), vec![symbol; limits().expanded]);
    builder.append(NewRecord { value: Some(&value), ..NewRecord::default() });
    builder.build().unwrap().to_vec()
}

fn batch(offset: usize, symbol: u8) -> Vec<u8> {
    let (id, epoch) = (ProducerId(7), ProducerEpoch(0));
    let marker = |end| Marker { end, coordinator_epoch: 0 }.batch(id, epoch, Timestamp(1));
    let late = Marker { end: TransactionEnd::Aborted, coordinator_epoch: 3 };
    let mut bytes = Vec::new();
    match symbol {
        b'.' | b'_' => return bytes,
        b'+' => bytes.extend(marker(TransactionEnd::Committed).1),
        b'-' => bytes.extend(marker(TransactionEnd::Aborted).1),
        b'~' => bytes.extend(late.batch(id.mirrored(), ProducerEpoch(1), Timestamp(2)).1),
        b'!' => bytes.extend(late.batch(ProducerId(8), epoch, Timestamp(1)).1),
        b'0' => put_empty(&marker(TransactionEnd::Aborted).0, &mut bytes),
        b'Y' | b'Z' => {
            static LARGE: LazyLock<[Vec<u8>; 2]> = LazyLock::new(|| [b'Y', b'Z'].map(large));
            bytes.extend(&LARGE[usize::from(symbol - b'Y')]);
        }
        _ => {
            let mut builder = BatchBuilder::new(Codec::None);
            if symbol == b'T' {
                builder = builder.producer(id, epoch, Sequence(0)).transactional();
            }
            builder.append(NewRecord { value: Some(&[symbol]), ..NewRecord::default() });
            bytes.extend(builder.build().unwrap());
            bytes[30] ^= u8::from(symbol == b'?');
        }
    }
    stamp(&mut bytes, Offset(offset as i64), LeaderEpoch(0));
    bytes
}

#[derive(Default)]
struct World {
    machine: Partition,
    log: Vec<(BatchHeader, Bytes)>,
    start: i64,
    now: Millis,
    /// How long the sync holds offsets back.
    hold: Millis,
    /// The local progress of a holding topic.
    progress: Option<&'static str>,
}

impl World {
    fn after(source: &str) -> World {
        let mut world = World::default();
        world.restart();
        world.follow(source, 10);
        world
    }

    fn restart(&mut self) {
        let saved = serde_json::to_string(&self.machine.checkpoint().unwrap_or_default()).unwrap();
        self.machine = Partition::new(self.now);
        self.machine.load(serde_json::from_str(&saved).unwrap());
    }

    fn end(&self) -> i64 {
        self.log.last().map_or(0, |one| one.0.next_offset().0)
    }

    fn locate(&mut self, below: i64) {
        let mut search = Search::new(self.start, self.end(), below);
        while let Some(at) = search.offset() {
            search
                .read(&self.log.iter().find(|one| one.0.next_offset().0 > at).unwrap().1)
                .unwrap();
        }
        let last = self.log.iter().map(|one| one.0).rfind(BatchHeader::is_transactional);
        let open =
            Vec::from_iter(last.filter(|one| !one.is_control()).map(|one| one.producer_id.0));
        let log = Located { start: self.start, end: self.end(), sample: search.found(), open };
        self.machine.locate(&log, self.now);
    }

    /// Fetches twice a second.
    fn follow(&mut self, source: &str, seconds: usize) {
        let start = source.matches('_').count() as i64;
        let end = source.find('|').unwrap_or(source.len()) as i64;
        let source = source.replace('|', "");
        for _ in 0..2 * seconds {
            self.now += 500;
            self.machine.wake(self.now);
            if let Some(below) = self.machine.to_locate() {
                self.locate(below);
            }
            if self.machine.wants_progress() {
                self.machine.cap(self.progress, self.now);
            }
            let released = Some(self.now - self.hold);
            self.start = self.machine.trim(released, self.now).unwrap_or(self.start);
            let Some(Want { offset, .. }) = self.machine.want() else { continue };
            if !(start..=source.len() as i64).contains(&offset) {
                self.machine.out_of_range(start, end, self.now);
                continue;
            }
            let symbols = source.bytes().enumerate().skip(offset as usize);
            let records = Bytes::from_iter(symbols.flat_map(|(at, symbol)| batch(at, symbol)));
            let contact = Contact { sent: self.now, read: self.now, is_empty: records.is_empty() };
            if let Some(run) =
                self.machine.fetched(Marks { start, stable: end, end }, records, contact)
            {
                assert_eq!(first_offset(&run.batches), Some(self.end()));
                self.log.extend(split(&run.batches).flatten());
                self.machine.appended(run.end);
            }
        }
    }

    fn report(&self) -> PartitionReport {
        self.machine.report(false, self.now)
    }

    fn outcome(&self) -> String {
        let PartitionReport { state, problem, .. } = self.report();
        let kind = problem.map_or_else(String::new, |problem| format!(" {}", problem.kind));
        format!("{}..{} {state:?}{kind}", self.start, self.end())
    }
}

#[test]
fn a_copy_continues_only_the_same_log() {
    for (before, after, expected) in [
        ("", "", "0..0 Copying"),
        ("abc", "abcde", "0..5 Copying"),
        ("abc", "abcd|ef", "0..4 Copying"),
        ("", "___de", "3..5 Copying"),
        ("", "___", "3..3 Copying"),
        ("__", "____e", "4..5 Copying"),
        ("abc", "__cd", "2..4 Copying"),
        ("abc", "___d", "3..4 Copying"),
        ("abc", "____e", "0..3 Stopped records_missed"),
        ("abc", "____", "0..3 Stopped records_missed"),
        ("abc", "abxd", "0..3 Stopped diverged"),
        ("abc", "__xd", "0..3 Stopped diverged"),
        ("abc", "ab0d", "0..3 Stopped diverged"),
        ("abc", "ax.d", "0..3 Stopped diverged"),
        ("abc", "ab.d", "0..4 Copying"),
        ("abcdef", "......g", "0..7 Copying"),
        ("aT+", "aT-d", "0..3 Stopped diverged"),
        ("aT-", "aT~d", "0..4 Copying"),
        ("aT-", "aT!d", "0..3 Stopped diverged"),
        ("aT+", "aTcd", "0..3 Stopped diverged"),
        ("aT+", "a.0d", "0..4 Copying"),
        ("ab+..+-0++", "ax+..+-0++c", "0..10 Stopped diverged"),
        ("abc", "ab", "0..3 Stopped source_truncated"),
        ("aT+", "__", "0..3 Stopped source_truncated"),
        ("abc", "", "0..3 Stopped source_truncated"),
        ("abc", "a|bc", "0..3 Unreachable unreachable"),
        ("abc", "abc..f", "0..6 Copying"),
        ("abc", "abc..", "0..3 Unreachable stalled"),
        ("abc", "abcd?f", "0..4 Stopped malformed_batch"),
        ("aT", "a.0d", "0..2 Stopped compaction_missed"),
        ("aZ", "aZc", "0..3 Copying"),
        ("aZ", "a.c", "0..3 Copying"),
        ("aZ", "aYc", "0..2 Stopped batch_too_large"),
        ("aZ", "abc", "0..2 Stopped batch_too_large"),
        ("ab", "aZc", "0..2 Stopped batch_too_large"),
    ] {
        let mut world = World::after(before);
        let events: [fn(&mut World); 3] =
            [|world| world.machine.reroute(), World::restart, |world| world.machine.resume()];
        for (step, event) in events.into_iter().enumerate() {
            event(&mut world);
            world.follow(after, 20);
            assert_eq!(world.outcome(), expected, "{before}, then {after}; step {step}");
        }
    }
}

#[test]
fn a_first_copy_that_retention_overtakes_starts_again() {
    for (after, expected) in [("____ef", "4..6 Copying"), ("______", "6..6 Copying")] {
        for restarts in [false, true] {
            // The source sends nothing after its third record.
            let mut world = World::after("abT..");
            if restarts {
                world.restart();
            }
            world.follow(after, 20);
            assert_eq!(world.outcome(), expected, "{after}");
            // That copy was complete.
            world.restart();
            world.follow("________i", 20);
            assert_eq!(world.outcome().contains("records_missed"), after.ends_with('f'), "{after}");
        }
    }
}

#[test]
fn deleted_records_stay_for_a_while_if_offsets_are_held_back() {
    for (before, after, hold, seconds, expected) in [
        ("abc", "__cd", 20_000, 15, "0..4 Copying"),
        ("abc", "__cd", 20_000, 25, "2..4 Copying"),
        ("abc", "__cd", HOUR, 890, "0..4 Copying"),
        ("abc", "__cd", HOUR, 910, "2..4 Copying"),
        // The copy passes over offsets, which may have had a marker.
        ("abc", "____e", HOUR, 5, "0..5 Copying"),
        ("abT", "____e", HOUR, 5, "4..5 Copying"),
        ("", "____e", HOUR, 5, "4..5 Copying"),
    ] {
        let mut world = World { hold, ..World::after(before) };
        world.machine.allow(None, true);
        // A new connection does not prolong the wait.
        world.follow(after, seconds / 2);
        world.machine.reroute();
        world.follow(after, seconds - seconds / 2);
        assert_eq!(world.outcome(), expected, "{before}, then {after} for {seconds} s");
    }
}

#[test]
fn a_holding_topic_keeps_what_its_progress_would_send_again() {
    // The last number of a progress is the offset to which a failover goes back.
    for (progress, hold, start) in [
        (None, 0, 0),
        (Some("damaged"), 0, 0),
        (Some("1;7 8 9 4 0;4;3;1;"), 0, 1),
        (Some("1;7 8 9 4 0;4;3;1;"), HOUR, 1),
        (Some("1;7 8 9 4 0;4;4;4;"), 0, 3),
    ] {
        let mut world = World { hold, progress, ..World::after("abc") };
        world.machine.set_holding(true);
        world.follow("___d", 5);
        assert!(!world.machine.keeps_deleted(world.now), "{progress:?}");
        world.follow("___d", 910);
        assert_eq!(world.outcome(), format!("{start}..4 Copying"), "{progress:?}");
        // A promotion would delete up to this offset.
        assert!(world.report().deleted_before <= Some(start), "{progress:?}");
        assert_eq!(world.machine.keeps_deleted(world.now), start < 3, "{progress:?}");
        world.progress = Some("1;7 8 9 4 0;4;4;4;");
        world.follow("___d", 910);
        assert_eq!(world.outcome(), "3..4 Copying", "{progress:?}");
        assert!(!world.machine.keeps_deleted(world.now), "{progress:?}");
    }
}

#[test]
fn the_first_copy_of_a_holding_topic_starts_where_the_source_does() {
    let mut world = World::after("");
    world.machine.set_holding(true);
    world.follow("____e", 20);
    assert_eq!(world.outcome(), "4..5 Copying");
}

#[test]
fn a_source_that_keeps_deleting_is_followed_behind_the_held_offsets() {
    let mut world = World { hold: 30_000, ..World::after("a") };
    for start in 0..40 {
        world.follow(&("_".repeat(start as usize) + "aa"), 5);
        assert!((start - 20..=(start - 6).max(0)).contains(&world.start), "{}", world.outcome());
    }
}

#[test]
fn a_transaction_whose_marker_was_compacted_away_is_open_in_the_copy() {
    for (source, is_open) in [("aT.d", true), ("aT+d", false)] {
        let mut world = World::after("aT");
        world.machine.allow(Some(HOUR), false);
        world.follow(source, 5);
        let PartitionReport { source_stable, has_open_transaction, .. } = world.report();
        assert_eq!((source_stable, has_open_transaction), (Some(4), is_open));
    }
}

#[test]
fn a_log_whose_end_was_set_aside_during_a_pause_is_read_again() {
    let mut world = World::after("abc");
    world.restart();
    world.locate(LAST);
    world.log.truncate(2);
    world.machine.resume();
    world.follow("abxy", 5);
    assert_eq!(world.outcome(), "0..4 Copying");
}

#[test]
fn a_source_may_be_shorter_for_a_moment() {
    for (meanwhile, after, expected) in [
        ("a|bc", "abcd", "0..4 Copying"),
        ("a|bc", "___d", "3..4 Copying"),
        ("a|bx", "abxd", "0..3 Stopped diverged"),
        ("a", "abcd", "0..4 Copying"),
        ("a", "abxd", "0..3 Stopped diverged"),
        ("a", "a..d", "0..3 Stopped source_truncated"),
    ] {
        let mut world = World::after("abc");
        world.follow(meanwhile, 5);
        assert_eq!(world.outcome(), "0..3 Starting");
        world.follow(after, 10);
        assert_eq!(world.outcome(), expected, "{meanwhile}, then {after}");
    }
}

#[test]
fn a_deleted_sample_and_a_low_high_watermark_are_no_truncation() {
    let mut world = World::after("ab0");
    world.machine.reroute();
    world.follow("__|0", 5);
    world.follow("__0d", 10);
    assert_eq!(world.outcome(), "2..4 Copying");
}

#[test]
fn a_repartition_topic_follows_its_purges() {
    for (before, after, expected) in [
        ("abc", "_____f", "5..6 Copying"),
        ("abc", "_____", "5..5 Copying"),
        ("aT", "____T+", "4..6 Copying"),
        ("abc", "ab", "0..3 Stopped source_truncated"),
    ] {
        for restarts in [false, true] {
            let mut world = World::after(before);
            if restarts {
                world.restart();
            }
            world.machine.allow(None, true);
            world.follow(after, 20);
            assert_eq!(world.outcome(), expected, "{before}, then {after}");
        }
    }
}

#[test]
fn a_truncation_is_named_only_with_its_stop() {
    let mut world = World::after("abc");
    world.machine.unreachable(None, world.now);
    world.now += HOUR;
    world.follow("a", 5);
    assert_eq!(world.outcome(), "0..3 Unreachable unreachable");
    world.follow("a", 10);
    assert_eq!(world.outcome(), "0..3 Stopped source_truncated");
}

#[test]
fn only_an_equal_record_lifts_a_divergence() {
    let stopped = "0..3 Stopped diverged";
    for (after, resumed) in [("___d", stopped), ("ab.d", stopped), ("abcd", "0..4 Copying")] {
        let mut world = World::after("abc");
        world.machine.reroute();
        world.follow("abx", 5);
        world.restart();
        world.follow(after, 5);
        assert_eq!(world.outcome(), stopped, "{after}");
        world.machine.resume();
        world.follow(after, 5);
        assert_eq!(world.outcome(), resumed, "{after}");
    }
}

#[test]
fn only_equal_bytes_lift_a_difference_in_an_unexpandable_batch() {
    let stopped = "0..2 Stopped batch_too_large";
    for (after, resumed) in [("__c", stopped), ("a.c", stopped), ("aZc", "0..3 Copying")] {
        let mut world = World::after("aZ");
        world.machine.reroute();
        world.follow("aY", 5);
        world.restart();
        world.follow(after, 5);
        assert_eq!(world.outcome(), stopped, "{after}");
        world.machine.resume();
        world.follow(after, 5);
        assert_eq!(world.outcome(), resumed, "{after}");
    }
}

#[test]
fn compaction_stops_a_copy_only_at_a_hole_after_a_long_absence() {
    for (policy, retention, absence, before, after, is_stopped) in [
        ("compact", HOUR, 2 * HOUR, "abc", "abc.e", true),
        ("compact,delete", 1, HOUR, "aT", "a...e", true),
        ("compact", HOUR, 2 * HOUR, "abc", "..cde", false),
        ("compact", HOUR, HOUR / 2, "abc", "abc.e", false),
        ("compact", 1, 5_000, "abc", "abc.e", false),
        ("compact", 1, HOUR, "", ".b..e", false),
        ("delete", 1, HOUR, "abc", "abc.e", false),
    ] {
        let configs =
            [("cleanup.policy", policy.to_owned()), ("delete.retention.ms", retention.to_string())];
        let mut world = World::after(before);
        world.now += absence;
        world.restart();
        world
            .machine
            .allow(allowance(&configs.map(|(key, value)| (key.to_owned(), value)).into()), false);
        world.follow(after, 10);
        let stopped = format!("0..{} Stopped compaction_missed", before.len());
        assert_eq!(world.outcome(), if is_stopped { &*stopped } else { "0..5 Copying" }, "{after}");
    }
}

#[test]
fn the_age_of_a_checkpoint_is_not_taken_for_an_absence() {
    for (retention, absence, expected) in [
        (1, 20_000, "0..5 Copying"),
        (45_000, 20_000, "0..5 Copying"),
        (120_000, 100_000, "0..5 Copying"),
        (1, 31_000, "0..3 Stopped compaction_missed"),
        (45_000, 46_000, "0..3 Stopped compaction_missed"),
    ] {
        let configs =
            [("cleanup.policy", "compact".into()), ("delete.retention.ms", retention.to_string())];
        let allowance = allowance(&configs.map(|(key, value)| (key.to_owned(), value)).into());
        let mut old = World::after("abc");
        let mut saved = (old.machine.checkpoint().unwrap(), old.now);
        // The leader may end after any look at its idle partition.
        for _ in 0..30 {
            old.follow("abc", 2);
            let current = old.machine.checkpoint().unwrap();
            if old.now >= saved.1 + interval(&saved.0, &current, false, allowance) {
                saved = (current, old.now);
            }
            let mut new =
                World { log: old.log.clone(), now: old.now + absence, ..World::default() };
            new.machine.load(saved.0);
            new.machine.allow(allowance, false);
            new.follow("abc.e", 3);
            assert_eq!(new.outcome(), expected, "{retention}, {absence}, at {}", old.now);
        }
    }
}

#[test]
fn an_unreadable_response_stops_its_partition_by_its_cause() {
    for (size, expected) in [(256 << 20, "batch_too_large"), (1 << 30, "malformed_batch")] {
        let why = corelog_wire::frame::FrameError::TooLarge { size, max: 1 }.to_string();
        let mut world = World::after("abc");
        for _ in 0..MALFORMED_TRIES {
            world.machine.reject(&unreadable::batch(3, why.clone()), world.now);
        }
        assert_eq!(world.outcome(), format!("0..3 Stopped {expected}"));
    }
}

#[test]
fn a_missing_topic_returns_unless_it_cannot_be_recognized() {
    for (has_id, absence, meanwhile, expected) in [
        (false, 1_000, "0..3 Starting", "0..4 Copying"),
        (true, HOUR, "0..3 Stopped topic_missing", "0..4 Copying"),
        (false, HOUR, "0..3 Stopped topic_missing", "0..3 Stopped topic_missing"),
    ] {
        let mut world = World::after("abc");
        for pause in [0, absence] {
            world.now += pause;
            world.machine.disown(problems::topic_missing(), has_id, world.now);
        }
        assert_eq!(world.outcome(), meanwhile);
        world.machine.reroute();
        world.follow("abcd", 5);
        assert_eq!(world.outcome(), expected);
    }
}

#[test]
fn a_failed_append_continues_at_the_end_of_the_log() {
    for (code, expected) in [
        (None, "0..5 Copying"),
        (Some(ErrorCode::OffsetOutOfRange), "0..5 Copying"),
        (Some(ErrorCode::MessageTooLarge), "0..2 Stopped batch_too_large"),
    ] {
        let mut world = World::after("abcd");
        world.log.truncate(2);
        world.machine.not_appended(code, "", world.now);
        world.follow("abcde", 20);
        assert_eq!(world.outcome(), expected);
    }
}

#[test]
fn lag_grows_without_the_source_also_across_a_restart() {
    let mut world = World::after("abc");
    assert_eq!(world.report().lag_ms, Some(0));
    world.now += 60_000;
    assert_eq!(world.report().lag_ms, Some(60_000));
    world.restart();
    world.locate(LAST);
    world.machine.unreachable(None, world.now);
    world.now += GRACE;
    let PartitionReport { state, lag_ms, source_end, .. } = world.report();
    assert_eq!((state, lag_ms, source_end), (CopyState::Unreachable, Some(70_000), Some(3)));
    world.follow("abcd", 2);
    assert_eq!(world.report().lag_ms, Some(0));
}
