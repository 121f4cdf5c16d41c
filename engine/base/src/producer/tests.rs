//! The rules against tables, against a model, and across snapshots.

mod awaited;
mod guard;
mod parking;
mod rewind;

use std::fmt::Debug;

use proptest::prelude::*;

use super::*;
use crate::record::batch::Attributes;

const ID: ProducerId = ProducerId(7);
const NOW: Timestamp = Timestamp(1_000_000);

/// A stored batch, or a marker.
fn append(producers: &mut Producers, header: &BatchHeader, end: Option<TransactionEnd>) {
    let marker = end.map(|end| Marker { end, coordinator_epoch: 3 });
    let position = Position { segment: Offset::ZERO, at: header.base_offset.0 as u64 * 10 };
    producers.append(header, marker, position);
}

/// What is remembered of each producer.
fn remembered(producers: &Producers) -> Vec<impl PartialEq + Debug + use<>> {
    let all = producers.entries.iter().map(|(id, entry)| {
        let batches = entry.batches().to_vec();
        (*id, entry.epoch(), entry.since(), entry.latest(), entry.open(), batches)
    });
    all.collect()
}

/// The header of a stored batch: `count` records of `id` from `offset` on.
fn batch(id: i64, epoch: i16, first: i32, count: i32, offset: i64) -> BatchHeader {
    BatchHeader {
        base_offset: Offset(offset),
        batch_length: 49,
        leader_epoch: LeaderEpoch(0),
        crc: 0,
        attributes: Attributes(0),
        last_offset_delta: count - 1,
        base_timestamp: NOW,
        max_timestamp: Timestamp(NOW.0 + offset),
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(epoch),
        base_sequence: Sequence(first),
        record_count: count,
    }
}

/// The same as part of a transaction.
fn within(batch: BatchHeader) -> BatchHeader {
    BatchHeader { attributes: Attributes(0x10), ..batch }
}

/// The marker of a transaction.
fn marker(id: i64, epoch: i16, offset: i64) -> BatchHeader {
    BatchHeader { attributes: Attributes(0x30), ..batch(id, epoch, -1, 1, offset) }
}

#[test]
fn what_is_part_of_a_transaction_and_what_is_not() {
    // With a guard that was taken when the log ended at `end`.
    let decided = |end: Option<i64>, raises_epoch| {
        let guard = end.map(|end| Guard { epoch: LeaderEpoch(0), end: Offset(end) });
        let verification = guard.map_or(Verification::Unasked, Verification::Passed);
        Decision { verification, raises_epoch, ..Decision::default() }
    };
    let mut producers = Producers::new(10);
    let first = within(batch(7, 1, 0, 1, 0));
    let check = |producers: &Producers, header: &BatchHeader, at| {
        producers.check(header, decided(at, true))
    };
    assert_eq!(check(&producers, &first, None), Verdict::NotInTransaction, "nobody has decided so");
    assert_eq!(check(&producers, &first, Some(0)), Verdict::Accept);
    append(&mut producers, &first, None);
    let second = within(batch(7, 1, 1, 1, 1));
    assert_eq!(check(&producers, &second, None), Verdict::Accept, "it is open");
    let of_next_epoch = within(batch(7, 2, 0, 1, 1));
    assert_eq!(check(&producers, &of_next_epoch, None), Verdict::NotInTransaction);
    assert_eq!(check(&producers, &batch(7, 1, 1, 1, 1), None), Verdict::NotInTransaction);
    assert!(matches!(check(&producers, &first, None), Verdict::Duplicate(_)));
    assert_eq!(producers.first_unstable(Offset(9)).map(|first| first.offset), Some(Offset(0)));
    let (late, end) = (marker(7, 1, 1), marker(7, 2, 1));
    assert_eq!(check(&producers, &late, None), Verdict::Fenced { current: ProducerEpoch(1) });
    assert_eq!(
        producers.check(&late, decided(None, false)),
        Verdict::Accept,
        "in the old protocol"
    );
    assert_eq!(check(&producers, &end, None), Verdict::Accept);
    append(&mut producers, &end, Some(TransactionEnd::Committed));
    assert_eq!(check(&producers, &end, None), Verdict::Accept, "again");
    let next = within(batch(7, 2, 0, 1, 2));
    assert_eq!(check(&producers, &next, Some(1)), Verdict::NotInTransaction, "before the marker");
    assert_eq!(check(&producers, &next, Some(2)), Verdict::Accept);
    assert_eq!(producers.first_unstable(Offset(2)), None);
    let until_durable = producers.first_unstable(Offset(1)).map(|first| first.offset);
    assert_eq!(until_durable, Some(Offset(0)), "its marker may not be read yet");
}

/// Appends batches of `ID`, `(epoch, first sequence, count)`, end to end from offset 0 on.
fn after(batches: &[(i16, i32, i32)]) -> Producers {
    let mut producers = Producers::new(10);
    let mut offset = 0;
    for (epoch, first, count) in batches {
        append(&mut producers, &batch(ID.0, *epoch, *first, *count, offset), None);
        offset += i64::from(*count);
    }
    producers
}

fn out_of_order(expected: i32, got: i32) -> Verdict {
    Verdict::OutOfOrder { expected: Sequence(expected), got: Sequence(got) }
}

fn duplicate(last: i32, last_offset: i64, count: i32) -> Verdict {
    Verdict::Duplicate(AppendedBatch {
        last: Sequence(last),
        last_offset: Offset(last_offset),
        offset_delta: count - 1,
        timestamp: Timestamp(NOW.0 + last_offset - i64::from(count) + 1),
    })
}

#[test]
fn verdicts() {
    const MAX: i32 = i32::MAX;
    let accept = Verdict::Accept;
    let fenced = |epoch| Verdict::Fenced { current: ProducerEpoch(epoch) };
    type Row<'a> = (&'a str, &'a [(i16, i32, i32)], (i16, i32, i32), Verdict);
    let six = [(1, 0, 2), (1, 2, 1), (1, 3, 1), (1, 4, 1), (1, 5, 1), (1, 6, 1)];
    let table: [Row<'_>; 24] = [
        ("unknown, first", &[], (0, 0, 3), accept),
        ("unknown, later", &[], (5, 1234, 3), accept),
        ("unknown, without epoch", &[], (-1, 9, 1), accept),
        ("unknown, impossible epoch", &[], (-2, 0, 1), fenced(-1)),
        ("next", &[(1, 0, 3)], (1, 3, 2), accept),
        ("gap", &[(1, 0, 3)], (1, 4, 2), out_of_order(3, 4)),
        ("back", &[(1, 0, 3)], (1, 2, 2), out_of_order(3, 2)),
        ("again", &[(1, 0, 3)], (1, 0, 3), duplicate(2, 2, 3)),
        ("again, but shorter", &[(1, 0, 3)], (1, 0, 2), out_of_order(3, 0)),
        ("again, but longer", &[(1, 0, 3)], (1, 0, 4), out_of_order(3, 0)),
        ("two as one", &[(1, 0, 3), (1, 3, 2)], (1, 0, 5), out_of_order(5, 0)),
        ("the one before", &[(1, 0, 3), (1, 3, 2)], (1, 0, 3), duplicate(2, 2, 3)),
        ("fifth last", &six, (1, 2, 1), duplicate(2, 2, 1)),
        ("sixth last", &six, (1, 0, 2), out_of_order(7, 0)),
        ("new epoch from 0", &[(1, 0, 3)], (2, 0, 3), accept),
        ("new epoch, not from 0", &[(1, 0, 3)], (2, 3, 3), out_of_order(0, 3)),
        ("old epoch", &[(1, 0, 3), (2, 0, 1)], (1, 3, 1), fenced(2)),
        ("again in an old epoch", &[(1, 0, 3), (2, 0, 1)], (1, 0, 3), fenced(2)),
        ("a new epoch forgets", &[(1, 0, 3), (2, 0, 1)], (2, 0, 3), out_of_order(1, 0)),
        ("wraps after", &[(1, MAX, 1)], (1, 0, 1), accept),
        ("wraps within", &[(1, MAX - 1, 4)], (1, 2, 1), accept),
        ("again across the wrap", &[(1, MAX - 1, 4)], (1, MAX - 1, 4), duplicate(1, 3, 4)),
        ("gap across the wrap", &[(1, MAX - 1, 4)], (1, MAX, 1), out_of_order(2, MAX)),
        ("no epoch, any sequence", &[(-1, 5, 1)], (-1, 50, 1), accept),
    ];
    for (name, appended, (epoch, first, count), verdict) in table {
        assert_eq!(
            after(appended).check(&batch(ID.0, epoch, first, count, 0), Decision::default()),
            verdict,
            "{name}"
        );
    }
}

/// What becomes of a transaction's batch of this epoch and sequence.
fn verdict(producers: &Producers, (epoch, first): (i16, i32), raises_epoch: bool) -> Verdict {
    let decided = Decision { raises_epoch, ..Decision::trusted() };
    producers.check(&within(batch(ID.0, epoch, first, 5, 0)), decided)
}

#[test]
fn a_transaction_with_an_epoch_of_its_own_begins_with_sequence_0() {
    let producers = Producers::new(10);
    assert_eq!(verdict(&producers, (1, 5), true), out_of_order(0, 5));
    assert_eq!(verdict(&producers, (1, 0), true), Verdict::Accept);
    assert_eq!(verdict(&producers, (1, 5), false), Verdict::Accept, "it may have been forgotten");
}

#[test]
fn what_coordinators_write_is_not_numbered() {
    let mut producers = Producers::new(10);
    let decided = Decision::trusted();
    for offset in 0..3 {
        let batch = within(batch(7, 1, -1, 2, 2 * offset));
        assert_eq!(producers.check(&batch, decided), Verdict::Accept);
        append(&mut producers, &batch, None);
    }
    let earlier = within(batch(7, 0, -1, 1, 6));
    assert_eq!(producers.check(&earlier, decided), Verdict::Fenced { current: ProducerEpoch(1) });
}

#[test]
fn a_duplicate_says_where_it_is() {
    let producers = after(&[(1, 0, 3), (1, 3, 2)]);
    let Verdict::Duplicate(known) = producers.check(&batch(ID.0, 1, 3, 2, 0), Decision::default())
    else {
        panic!()
    };
    assert_eq!((known.base_offset(), known.last_offset), (Offset(3), Offset(4)));
    assert_eq!((known.first(), known.last), (Sequence(3), Sequence(4)));
}

#[test]
fn what_is_not_for_us_changes_nothing() {
    let mut producers = after(&[(1, 0, 3)]);
    let before = producers.entries.clone();
    append(&mut producers, &batch(-1, -1, -1, 1, 3), None);
    append(
        &mut producers,
        &BatchHeader { attributes: Attributes(0x20), ..batch(7, 2, -1, 1, 4) },
        None,
    );
    append(&mut producers, &batch(7, 1, 0, 3, 0), None);
    assert_eq!(producers.entries, before);
}

#[test]
fn the_one_that_wrote_longest_ago_makes_room() {
    let mut producers = Producers::without_parking(2);
    let ids = |producers: &Producers| producers.iter().map(|p| p.id.0).collect::<Vec<_>>();
    for (offset, id) in [30, 10, 30, 20].into_iter().enumerate() {
        append(&mut producers, &batch(id, 0, offset as i32 / 2, 1, offset as i64), None);
    }
    assert_eq!(ids(&producers), [20, 30]);
    append(&mut producers, &batch(10, 0, 9, 1, 4), None);
    assert_eq!((ids(&producers), producers.len()), (vec![10, 20], 2));

    let mut one = Producers::without_parking(0);
    append(&mut one, &batch(1, 0, 0, 1, 0), None);
    append(&mut one, &batch(2, 0, 0, 1, 1), None);
    assert_eq!(ids(&one), [2]);
}

#[test]
fn who_has_an_open_transaction_is_not_forgotten_and_makes_room_later() {
    let mut producers = Producers::without_parking(2);
    let ids = |producers: &Producers| producers.iter().map(|p| p.id.0).collect::<Vec<_>>();
    for id in 0..5 {
        append(&mut producers, &within(batch(id, 0, 0, 1, id)), None);
    }
    assert_eq!(ids(&producers), [0, 1, 2, 3, 4]);
    for id in 0..5 {
        append(&mut producers, &marker(id, 0, 10 + id), Some(TransactionEnd::Committed));
    }
    for (id, left) in [(7, &[2, 3, 4, 7][..]), (8, &[4, 7, 8]), (9, &[8, 9]), (10, &[9, 10])] {
        append(&mut producers, &batch(id, 0, 0, 1, 20 + id), None);
        assert_eq!(ids(&producers), left);
    }
}

#[test]
fn idle_producers_expire() {
    let mut producers = Producers::new(10);
    for id in 0..3 {
        append(&mut producers, &batch(id, 0, 0, 1, 10 * id), None);
    }
    append(
        &mut producers,
        &BatchHeader { max_timestamp: Timestamp::NONE, ..batch(3, 0, 0, 1, 40) },
        None,
    );
    producers.expire(Timestamp(NOW.0 + 110), 100);
    let left: Vec<i64> = producers.iter().map(|producer| producer.id.0).collect();
    assert_eq!(left, [2, 3], "the age of producer 1 is exactly the limit, that of 3 unknown");
    assert_eq!(producers.check(&batch(1, 0, 77, 1, 0), Decision::default()), Verdict::Accept);
}

#[test]
fn very_many_expire_in_steps() {
    let mut producers = Producers::new(10_000);
    for id in 0..2_500 {
        append(&mut producers, &batch(id, 0, 0, 1, id), None);
    }
    let steps = [(); 3].map(|()| (producers.expire(Timestamp(i64::MAX), 0), producers.len()));
    assert_eq!(steps, [(false, 1_500), (false, 500), (true, 0)]);
}

/// What follows from snapshots, oldest first.
fn restored(snapshots: &[Vec<u8>]) -> Producers {
    let mut producers = Producers::new(100);
    snapshots.iter().for_each(|snapshot| producers.apply(snapshot).unwrap());
    producers
}

const END: Offset = Offset(i64::MAX);

#[test]
fn only_changes_are_encoded() {
    let mut producers = Producers::without_parking(2);
    assert_eq!(producers.take_dirty(END), []);
    append(&mut producers, &batch(1, 0, 0, 1, 0), None);
    append(&mut producers, &batch(2, 0, 0, 1, 1), None);
    let first = producers.take_dirty(END);
    assert_eq!(producers.take_dirty(END), []);
    append(&mut producers, &batch(2, 0, 1, 1, 2), None);
    let second = producers.take_dirty(END);
    assert!(second.len() < first.len());
    assert_eq!(restored(&[first.clone(), second.clone()]).entries, producers.entries);
    assert_eq!(restored(&[producers.take_all(END)]).entries, producers.entries);

    append(&mut producers, &batch(3, 0, 0, 1, 3), None);
    append(&mut producers, &batch(4, 0, 0, 1, 4), None);
    append(&mut producers, &batch(5, 0, 0, 1, 5), None);
    let third = producers.take_dirty(END);
    let after = restored(&[first, second, third]);
    assert_eq!(after.entries, producers.entries, "1 and 2 are forgotten, 3 was never known");
    assert_eq!(after.entries.len(), 2);
    producers.expire(Timestamp(i64::MAX), 0);
    assert_eq!(restored(&[producers.take_dirty(END)]).len(), 0);
}

#[test]
fn a_snapshot_tells_nothing_of_what_lies_past_its_end() {
    let mut producers = after(&[(1, 0, 2), (1, 2, 2), (1, 4, 2)]);
    let snapshot = producers.take_dirty(Offset(4));
    assert_eq!(restored(&[snapshot]).entries, after(&[(1, 0, 2), (1, 2, 2)]).encoded().entries);
    let rest = producers.take_dirty(END);
    assert_eq!(restored(&[rest]).entries, producers.entries, "the rest comes the next time");

    append(&mut producers, &batch(ID.0, 2, 0, 1, 6), None);
    let dirty = producers.take_dirty(Offset(6));
    let before = restored(&[producers.take_all(END), dirty]);
    for (epoch, verdict) in
        [(0, Verdict::Fenced { current: ProducerEpoch(1) }), (1, Verdict::Accept)]
    {
        let next = batch(ID.0, epoch, 9, 1, 6);
        assert_eq!(before.check(&next, Decision::default()), verdict, "of epoch {epoch}");
    }
}

#[test]
fn what_comes_from_a_snapshot_is_in_it() {
    let mut producers = Producers::new(10);
    append(&mut producers, &batch(1, 0, 0, 1, 0), None);
    let snapshot = after(&[(1, 0, 2)]).take_all(END);
    append(&mut producers, &batch(ID.0, 0, 0, 1, 1), None);
    producers.apply(&snapshot).unwrap();
    assert_eq!(restored(&[producers.take_dirty(END)]).iter().map(|p| p.id.0).max(), Some(1));
}

#[test]
fn a_producer_that_was_forgotten_and_came_back_is_told_anew() {
    let mut producers = Producers::without_parking(1);
    append(&mut producers, &batch(1, 0, 0, 1, 0), None);
    let first = producers.take_dirty(END);
    append(&mut producers, &batch(2, 0, 0, 1, 1), None);
    append(&mut producers, &batch(1, 0, 5, 1, 2), None);
    let second = producers.take_dirty(Offset(2));
    assert!(restored(&[first.clone(), second.clone()]).is_empty(), "its old state is gone");
    let third = producers.take_dirty(END);
    assert_eq!(restored(&[first, second, third]).entries, producers.entries);
}

impl Producers {
    /// As if the room for parked producers were used up.
    pub(super) fn without_parking(limit: usize) -> Producers {
        Producers { most: limit.max(1), ..Producers::new(limit) }
    }

    /// The same state, as if a snapshot had been taken.
    fn encoded(mut self) -> Producers {
        self.take_all(END);
        self
    }
}

#[test]
fn entries_that_are_none() {
    let entry = after(&[(1, 5, 3)]).take_all(END);
    for len in 2..entry.len() {
        assert_eq!(Producers::new(1).apply(&entry[..len]), Err(MalformedEntry), "{len}");
    }
    let table: [&[u8]; 4] = [
        &[14, 12],
        &[14, 1],
        &[14, 2, 0xfe, 0xff, 0xff, 0x0f, 0, 0, 0, 0],
        &[14, 2, 0, 0xfe, 0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0, 0],
    ];
    for bytes in table {
        let snapshot = first_version(bytes);
        assert_eq!(Producers::new(1).apply(&snapshot), Err(MalformedEntry), "{bytes:?}");
    }
}

#[test]
fn versions_of_snapshots() {
    let entries = after(&[(1, 5, 3)]).take_all(END).split_off(1);
    // Id and number of batches; then since when, which version 1 does not say.
    let first = [&entries[..1], &[2], &entries[3..]].concat();
    let second = [&[2], &entries[..1], &[2], &entries[2..]].concat();
    let of = |version| [&[version], &entries[..]].concat();
    let later = |version| Some(Newer { what: "producers' entries", version });
    for (name, snapshot, read, newer_one) in [
        ("that did not say it", first_version(&first), Ok(()), None),
        ("that did not say it, empty", first_version(&[]), Ok(()), None),
        ("none", of(0), Err(MalformedEntry), None),
        ("the second", second, Ok(()), None),
        ("this one", of(VERSION), Ok(()), None),
        ("the next", of(VERSION + 1), Err(MalformedEntry), later(4)),
        ("a much later one", of(255), Err(MalformedEntry), later(255)),
    ] {
        let mut producers = Producers::without_parking(1);
        assert_eq!((producers.apply(&snapshot), newer(&snapshot)), (read, newer_one), "{name}");
        let whole = read.is_ok() && !snapshot.is_empty();
        assert_eq!(producers.len(), usize::from(whole), "{name}");
    }
}

/// What a client may do next, right or wrong.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Sends the next batch.
    Send { count: i32 },
    /// Sends the batch `back` batches ago once more.
    Again { back: usize },
    /// Sends with a sequence that is `gap` from the right one.
    Astray { gap: i64, count: i32 },
    /// Sends in another epoch, `first` records after its beginning.
    Epoch { step: i16, first: i32 },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1i32..4).prop_map(|count| Step::Send { count }),
        3 => (0usize..8).prop_map(|back| Step::Again { back }),
        1 => (-4i64..5, 1i32..4).prop_map(|(gap, count)| Step::Astray { gap, count }),
        1 => (-1i16..3, 0i32..2).prop_map(|(step, first)| Step::Epoch { step, first }),
    ]
}

/// Kafka's rule from first principles: sequences count on without wrapping, and everything that
/// was appended is remembered.
struct Model {
    epoch: i16,
    next: i64,
    log: Vec<(i64, i32)>,
}

const WRAP: i64 = 1 << 31;

impl Model {
    fn verdict(&self, epoch: i16, first: i64, count: i32) -> &'static str {
        let same = |known: &&(i64, i32)| {
            known.0.rem_euclid(WRAP) == first.rem_euclid(WRAP) && known.1 == count
        };
        let right = if epoch == self.epoch { self.next } else { 0 };
        match () {
            () if epoch == self.epoch && self.log.iter().rev().take(5).any(|b| same(&b)) => {
                "duplicate"
            }
            () if epoch < self.epoch => "fenced",
            () if first.rem_euclid(WRAP) == right.rem_euclid(WRAP) => "accept",
            () => "out of order",
        }
    }

    fn append(&mut self, epoch: i16, first: i64, count: i32) {
        if epoch != self.epoch {
            (self.epoch, self.log) = (epoch, Vec::new());
        }
        self.next = first + i64::from(count);
        self.log.push((first, count));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn verdicts_are_those_of_the_model(
        start in prop_oneof![Just(0i64), WRAP - 12..WRAP],
        steps in proptest::collection::vec(step(), 1..60),
    ) {
        let mut producers = Producers::new(3);
        let mut model = Model { epoch: 3, next: start, log: Vec::new() };
        let mut offset = 0;
        for (number, step) in steps.into_iter().enumerate() {
            let (epoch, first, count) = match step {
                _ if number == 0 => (3, start, 2),
                Step::Send { count } => (model.epoch, model.next, count),
                Step::Again { back } => match model.log.iter().rev().nth(back) {
                    Some((first, count)) => (model.epoch, *first, *count),
                    None => continue,
                },
                Step::Astray { gap, count } => (model.epoch, model.next + gap, count),
                Step::Epoch { step, first } => (model.epoch + step, i64::from(first), 1),
            };
            let sequence = first.rem_euclid(WRAP) as i32;
            let next = batch(ID.0, epoch, sequence, count, 0);
            let verdict = producers.check(&next, Decision::default());
            let found = match verdict {
                Verdict::Accept => "accept",
                Verdict::Duplicate(_) => "duplicate",
                Verdict::OutOfOrder { .. } => "out of order",
                Verdict::Fenced { .. } => "fenced",
                Verdict::NotInTransaction => "not in a transaction",
            };
            let expected = if number == 0 { "accept" } else { model.verdict(epoch, first, count) };
            prop_assert_eq!(found, expected, "{:?}", step);
            if verdict == Verdict::Accept {
                append(&mut producers, &batch(ID.0, epoch, sequence, count, offset), None);
                model.append(epoch, first, count);
                offset += i64::from(count);
            }
        }
    }

    #[test]
    fn a_restart_forgets_nothing_and_invents_nothing(
        writes in proptest::collection::vec((0i64..4, 0i16..10, 1i32..4, any::<bool>()), 1..60),
        lag in 0i64..20,
        limit in prop_oneof![Just(2), Just(100)],
    ) {
        let mut producers = Producers::without_parking(limit);
        let (mut log, mut snapshots) = (Vec::<BatchHeader>::new(), Vec::new());
        let (mut offset, mut end) = (0, 0);
        for (id, luck, count, snapshot) in writes {
            let known = producers.iter().find(|producer| producer.id.0 == id);
            let (epoch, first) = match known {
                Some(known) if luck > 0 => (known.epoch.0, known.last.unwrap().last.plus(1).0),
                Some(known) => (known.epoch.0 + 1, 0),
                None => (0, i32::MAX - i32::from(luck)),
            };
            let header = batch(id, epoch, first, count, offset);
            append(&mut producers, &header, None);
            log.push(header);
            offset += i64::from(count);
            if snapshot {
                // The end of a snapshot is the end of a batch, and never goes back.
                end = log.iter().map(|header| header.next_offset().0)
                    .filter(|next| *next <= offset - lag).max().unwrap_or(0).max(end);
                snapshots.push(producers.take_dirty(Offset(end)));
            }
        }
        let (before, after): (Vec<_>, Vec<_>) =
            log.iter().partition(|header| header.base_offset.0 < end);
        let mut exact = Producers::without_parking(limit);
        before.into_iter().for_each(|header| append(&mut exact, header, None));
        let mut restarted = restored(&snapshots);
        for producer in restarted.iter() {
            let known = exact.entries.get(&producer.id).unwrap();
            if producer.last.is_some() {
                prop_assert_eq!(producer.last, known.newest(), "nothing is invented");
            }
        }

        // With room for all, nothing is forgotten either.
        if limit > 4 {
            after.into_iter().for_each(|header| append(&mut restarted, header, None));
            prop_assert_eq!(remembered(&restarted), remembered(&producers));
        }
    }

    #[test]
    fn a_log_that_is_cut_remembers_what_it_did_there(
        writes in proptest::collection::vec((0i64..4, 0i16..10, 1i32..4), 1..60),
        back in 0usize..60,
        part in 1usize..9,
        restarts in any::<bool>(),
    ) {
        let mut log = Vec::<BatchHeader>::new();
        let (mut producers, mut offset) = (Producers::new(100), 0);
        for (id, luck, count) in writes {
            let known = producers.iter().find(|producer| producer.id.0 == id);
            let (epoch, first) = match known {
                Some(known) if luck > 0 => (known.epoch.0, known.last.unwrap().last.plus(1).0),
                Some(known) => (known.epoch.0 + 1, 0),
                None => (0, 0),
            };
            log.push(batch(id, epoch, first, count, offset));
            append(&mut producers, &log[log.len() - 1], None);
            offset += i64::from(count);
        }
        let kept = log.len().saturating_sub(back);
        let end = log.get(kept).map_or(Offset(offset), |first| first.base_offset);
        if restarts {
            producers = restored(&[producers.take_all(end)]);
            log[kept..].iter().for_each(|header| append(&mut producers, header, None));
        }
        let mut rewind = producers.rewind(end);
        for part in log[..kept].rchunks(part) {
            if rewind.is_over(part[part.len() - 1].next_offset()) {
                break;
            }
            let at = part[0].base_offset.0 as u64 * 10;
            rewind.take(Position { segment: Offset::ZERO, at }, part);
        }
        let mut exact = Producers::new(100);
        log[..kept].iter().for_each(|header| append(&mut exact, header, None));
        prop_assert_eq!(remembered(&producers.rewound(rewind)), remembered(&exact));
    }

    #[test]
    fn transactions_are_what_a_scan_says_after_a_restart_and_a_cut(
        writes in proptest::collection::vec((0i64..3, 0u8..8, any::<bool>()), 1..40),
        lag in 0i64..10,
        back in 0usize..40,
    ) {
        let (mut producers, mut log) = (Producers::new(100), Vec::new());
        let (mut offset, mut end, mut snapshots) = (0, 0, Vec::new());
        for (id, what, snapshot) in writes {
            let known = producers.iter().find(|producer| producer.id.0 == id);
            let (epoch, open) = known.map_or((0, None), |known| (known.epoch.0, known.open));
            let last = known.and_then(|known| known.last).map_or(-1, |last| last.last.0);
            let written = match (what, open) {
                (0 | 1, Some(_)) => {
                    let ends = [TransactionEnd::Aborted, TransactionEnd::Committed];
                    let end = ends[usize::from(what)];
                    (marker(id, epoch + i16::from(snapshot), offset), Some(end))
                }
                (2, None) => (batch(id, epoch, last + 1, 1, offset), None),
                _ => (within(batch(id, epoch, last + 1, 1, offset)), None),
            };
            append(&mut producers, &written.0, written.1);
            log.push(written);
            offset += 1;
            if snapshot {
                end = (offset - lag).max(end);
                snapshots.push(producers.take_dirty(Offset(end)));
                producers.recorded(Offset(end));
            }
        }
        let scan = |until: usize| {
            let mut scanned = Producers::new(100);
            log[..until].iter().for_each(|(header, end)| append(&mut scanned, header, *end));
            scanned
        };
        let open = |producers: &Producers| {
            let all: Vec<_> = producers.iter().map(|one| (one.id, one.epoch, one.open)).collect();
            (producers.oldest_open(), all)
        };
        let mut restarted = restored(&snapshots);
        prop_assert_eq!(open(&restarted), open(&scan(end as usize)));
        for (header, end) in &log[end as usize..] {
            append(&mut restarted, header, *end);
        }
        prop_assert_eq!(remembered(&restarted), remembered(&producers));
        prop_assert_eq!(open(&restarted), open(&producers));

        let kept = log.len().saturating_sub(back);
        let mut rewind = producers.rewind(Offset(kept as i64));
        rewind.take_truncated(&Vec::from_iter(log[kept..].iter().map(|(header, _)| *header)));
        for (at, (header, _)) in log[..kept].iter().enumerate().rev() {
            if !rewind.seeks_transaction(header.next_offset()) && back % 2 == 0 {
                let oldest = producers.rewound(rewind).oldest_open();
                prop_assert_eq!(oldest, scan(kept).oldest_open(), "a search that stops early");
                return Ok(());
            }
            let position = Position { segment: Offset::ZERO, at: at as u64 * 10 };
            rewind.take(position, std::slice::from_ref(header));
        }
        prop_assert_eq!(open(&producers.rewound(rewind)), open(&scan(kept)));
    }

    #[test]
    fn any_bytes_are_taken_or_refused(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
        let mut producers = Producers::without_parking(3);
        if producers.apply(&first_version(&bytes)).is_ok() {
            let again = producers.take_all(Offset(i64::MAX));
            prop_assert!(again.len() <= 3 * 120);
        }
        prop_assert!(producers.len() <= 3);
        prop_assert_eq!(producers.ages.len(), producers.len());
    }
}
