//! Batches that meet another log than their guard, or their predecessors, did.

use super::*;

fn now() -> Now {
    Now { instant: Instant(0), wall: NOW }
}

/// A batch may wait for its log after its verification.
#[test]
fn a_batch_whose_guard_has_expired_is_retried() {
    let guard = Guard { epoch: LeaderEpoch(1), end: Offset(3) };
    let decided = Decision { verification: Verification::Passed(guard), ..Decision::default() };
    let aborted = Some(TransactionEnd::Aborted);
    for (name, stored, leader, is_retried) in [
        ("nothing has changed", None, 1, false),
        ("another leader epoch", None, 2, true),
        ("a marker before the guard", Some((marker(7, 0, 2), aborted)), 1, false),
        ("a marker after it", Some((marker(7, 0, 3), aborted)), 1, true),
        ("another producer's marker", Some((marker(8, 0, 3), aborted)), 1, false),
        ("the transaction is open", Some((within(batch(7, 0, 0, 1, 3)), None)), 2, false),
    ] {
        let mut producers = Producers::new(10);
        stored.into_iter().for_each(|(header, end)| append(&mut producers, &header, end));
        let next = within(batch(7, 0, 0, 1, 4));
        let found = producers.needs_retry(&next, decided, LeaderEpoch(leader), now());
        assert_eq!(found, is_retried, "{name}");
    }
}

#[test]
fn a_new_leader_refuses_once_only_the_producers_whose_sequence_it_lacks() {
    let mut follower = after(&[0, 1, 2, 3, 4, 5].map(|first| (0, first, 1)));
    // As of offset 1 the five remembered batches were not written yet.
    let mut recovered = Producers::new(10);
    recovered.apply(&follower.clone().take_all(Offset(1))).expect("a snapshot");
    let (next, decided) = (batch(7, 0, 6, 1, 6), Decision::default());
    for (producers, retries) in [(&mut follower, [false; 2]), (&mut recovered, [true, false])] {
        let found = [(); 2].map(|()| producers.needs_retry(&next, decided, LeaderEpoch(1), now()));
        assert_eq!((found, producers.check(&next, decided)), (retries, Verdict::Accept));
    }
    assert_eq!(recovered.check(&batch(7, 0, 7, 1, 7), decided), out_of_order(6, 7));
}
