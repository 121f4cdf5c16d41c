//! A truncation whose search for earlier batches stops before it has seen them all.

use super::*;

/// The search stops at the log start, at the local start, or at its limit of bytes.
#[test]
fn a_producer_continues_if_the_search_finds_only_its_marker() {
    let data = |sequence, offset| within(batch(ID.0, 0, sequence, 1, offset));
    let out_of_order = |expected| Verdict::OutOfOrder { expected, got: Sequence(7) };
    // The batch at offset 0, the first offset searched, and the verdict on sequence 7.
    for (first, searched, verdict) in [
        (data(0, 0), 0, out_of_order(Sequence(1))),
        (data(0, 0), 1, Verdict::Accept),
        (batch(8, 0, 0, 1, 0), 1, out_of_order(Sequence(0))),
    ] {
        let (mut producers, kept) = (Producers::new(10), [first, marker(ID.0, 0, 1)]);
        append(&mut producers, &kept[0], None);
        append(&mut producers, &kept[1], Some(TransactionEnd::Committed));
        (1..7).for_each(|at| append(&mut producers, &data(at, i64::from(at) + 1), None));
        let mut rewind = producers.rewind(Offset(2));
        let from = Position { segment: Offset::ZERO, at: searched as u64 * 10 };
        rewind.take(from, &kept[searched..]);
        let found = producers.rewound(rewind).check(&batch(ID.0, 0, 7, 1, 2), Decision::default());
        assert_eq!(found, verdict, "{first:?} from {searched}");
    }
}

/// The producer's first marker is at offset 1, in epoch 1, and the log is truncated after it.
fn after_a_marker_alone() -> Producers {
    let (mut producers, kept) = (Producers::new(10), marker(ID.0, 1, 1));
    append(&mut producers, &within(batch(ID.0, 0, 0, 1, 0)), None);
    append(&mut producers, &kept, Some(TransactionEnd::Committed));
    append(&mut producers, &within(batch(ID.0, 1, 0, 1, 2)), None);
    let mut rewind = producers.rewind(Offset(2));
    rewind.take(Position { segment: Offset::ZERO, at: 10 }, &[kept]);
    producers.rewound(rewind)
}

#[test]
fn a_transaction_with_its_own_epoch_starts_at_sequence_zero() {
    let verification = Verification::Passed(Guard { epoch: LeaderEpoch(0), end: Offset(2) });
    let out_of_order = Verdict::OutOfOrder { expected: Sequence(0), got: Sequence(1) };
    for (raises_epoch, first, verdict) in
        [(true, 0, Verdict::Accept), (true, 1, out_of_order), (false, 1, Verdict::Accept)]
    {
        let decided = Decision { verification, raises_epoch, ..Decision::default() };
        let found = after_a_marker_alone().check(&within(batch(ID.0, 1, first, 1, 2)), decided);
        assert_eq!(found, verdict, "sequence {first}, raises_epoch {raises_epoch}");
    }
}

#[test]
fn a_truncation_keeps_the_coordinator_epoch() {
    let epochs = Vec::from_iter(after_a_marker_alone().iter().map(|one| one.coordinator_epoch));
    assert_eq!(epochs, [3]);
}

#[test]
fn compaction_protects_the_last_committed_batch_of_a_producer() {
    let mut producers = Producers::new(10);
    (0..7).for_each(|at| append(&mut producers, &batch(ID.0, 0, at, 1, i64::from(at)), None));
    // Only the batches from offset 2 on are remembered.
    for (committed, last) in [(7, 6), (6, 5), (3, 2), (2, 6)] {
        let found = Vec::from_iter(producers.last_offsets(None, Offset(committed)));
        assert_eq!(found, [(ID, Offset(last))], "committed below {committed}");
    }
}

/// Compaction may protect a batch that a truncation then removes, if five are uncommitted.
#[test]
fn a_producer_continues_if_compaction_has_removed_its_last_batch_before_the_truncation() {
    let log = Vec::from_iter((0..7).map(|at| batch(ID.0, 0, at, 1, i64::from(at))));
    let out_of_order = Verdict::OutOfOrder { expected: Sequence(2), got: Sequence(3) };
    // How many of the first two batches remain, the next sequence, and its verdict.
    for (left, first, verdict) in
        [(2, 2, Verdict::Accept), (2, 3, out_of_order), (1, 2, Verdict::Accept)]
    {
        let mut producers = Producers::new(10);
        log.iter().for_each(|header| append(&mut producers, header, None));
        let mut rewind = producers.rewind(Offset(2));
        rewind.take_truncated(&log[2..]);
        rewind.take(Position::start_of(Offset::ZERO), &log[..left]);
        let next = batch(ID.0, 0, first, 1, 2);
        let found = producers.rewound(rewind).check(&next, Decision::default());
        assert_eq!(found, verdict, "sequence {first} after {left} batches");
    }
}
