//! Conditional appends, and batches whose schema ids could not be checked.

use super::*;
use crate::id::{LeaderEpoch, ProducerEpoch, ProducerId};
use crate::io::precondition::Precondition;
use crate::record::Sequence;
use crate::record::batch::stamp;

fn conditional(index: u32, offset: i64, value: usize) -> Append {
    let mut batch = append(index, value).batch.to_vec();
    stamp(&mut batch, Offset(offset), LeaderEpoch(-1));
    let header = BatchHeader::parse(&batch).expect("a header");
    let precondition = Precondition::EndsAtBaseOffset;
    Append { precondition, ..Append::new(partition(index), header, batch.into()) }
}

fn conflict(end: i64) -> Option<Result<(), AppendError>> {
    Some(Err(AppendError::Conflict { end: Offset(end) }))
}

#[test]
fn a_conditional_batch_is_appended_only_at_its_base_offset() {
    let mut world = World::new(setup(1, 1));
    assert_eq!(world.produce(append(0, 10)), Some(Ok(())));
    world.notices.clear();
    for (offset, expected) in
        [(2, conflict(1)), (1, Some(Ok(()))), (1, conflict(2)), (2, Some(Ok(())))]
    {
        assert_eq!(world.produce(conditional(0, offset, 10)), expected, "at {offset}");
    }
    assert_eq!(world.shard.high_watermark(partition(0)), Some(Offset(3)));
    assert_eq!(world.notices, []);
}

#[test]
fn the_condition_counts_batches_that_are_not_durable_yet() {
    let mut world = World::new(setup(1, 1));
    assert_eq!(world.produce(append(0, 10)), Some(Ok(())));
    world.disk = Disk::Hangs;
    let winner = world.ask(Request::Produce(vec![conditional(0, 1, 10)]));
    assert_eq!(world.produce(conditional(0, 1, 10)), conflict(2));
    assert_eq!(world.answer(winner), None);
    world.disk = Disk::Works;
    world.settle();
    assert_eq!(world.answer(winner), Some(Ok(())));
}

#[test]
fn parked_batches_are_compared_when_they_are_appended() {
    let mut plan = setup(1, 1);
    plan.limits.tail_bytes = 0;
    let mut world = World::new(plan);
    assert_eq!(world.produce(append(0, 100)), Some(Ok(())));
    world.pass(20_000);
    // The last block is no longer in memory, so all three batches arrive at log end offset 1.
    world.disk = Disk::Hangs;
    let tickets = [1, 1, 2].map(|at| world.ask(Request::Produce(vec![conditional(0, at, 10)])));
    assert_eq!(tickets.map(|ticket| world.answer(ticket)), [None, None, None]);
    world.disk = Disk::Works;
    world.settle();
    let expected = [Some(Ok(())), conflict(2), Some(Ok(()))];
    assert_eq!(tickets.map(|ticket| world.answer(ticket)), expected);
}

#[test]
fn a_batch_from_another_shard_keeps_its_condition() {
    let mut world = World::new(setup(2, 2));
    assert_eq!(world.produce_here(append(0, 10)), Some(Ok(())));
    assert_eq!(world.produce_here(conditional(0, 1, 10)), Some(Ok(())));
    assert_eq!(world.produce_here(conditional(0, 1, 10)), conflict(2));
}

#[test]
fn an_unprepared_batch_is_refused_and_not_overtaken() {
    let idempotent = |first, precondition| {
        let builder = BatchBuilder::new(Codec::None);
        let mut builder = builder.producer(ProducerId(5), ProducerEpoch(0), Sequence(first));
        builder.append(NewRecord::default());
        let batch = builder.build().expect("a batch");
        let header = BatchHeader::parse(&batch).expect("a header");
        Append { precondition, ..Append::new(partition(0), header, batch) }
    };
    let mut world = World::new(setup(1, 2));
    let unchecked = (Precondition::Unchecked, AppendError::Unchecked);
    let uncompressed = (Precondition::NotRecompressed, AppendError::NotRecompressed);
    // First of an unknown producer, then of a known one.
    for (index, first, (precondition, error)) in
        [(0, 0, &unchecked), (0, 2, &unchecked), (1, 0, &uncompressed), (1, 2, &uncompressed)]
    {
        let idempotent = |first, precondition| Append {
            partition: partition(index),
            ..idempotent(first, precondition)
        };
        assert_eq!(world.produce(idempotent(first, *precondition)), Some(Err(error.clone())));
        let early = AppendError::OutOfOrder { expected: Sequence(first), got: Sequence(first + 1) };
        assert_eq!(world.produce(idempotent(first + 1, Precondition::None)), Some(Err(early)));
        for sequence in [first, first + 1] {
            assert_eq!(world.produce(idempotent(sequence, Precondition::None)), Some(Ok(())));
        }
    }
}
