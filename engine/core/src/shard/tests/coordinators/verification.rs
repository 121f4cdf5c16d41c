//! A leader whose producers have their transaction coordinator on another broker.

use super::*;
use crate::io::peer::RemoteAdd;
use crate::io::request::MirrorRefusal;
use crate::limits::Limit;
use crate::producer::Unverified;

/// A batch for partition 0.
fn batch(producer: i64, epoch: i16, first: i32, raises_epoch: bool, bytes: usize) -> Append {
    let builder = BatchBuilder::new(Codec::None);
    let builder = builder.producer(ProducerId(producer), ProducerEpoch(epoch), Sequence(first));
    let mut builder = builder.transactional();
    builder.append(NewRecord { value: Some(&vec![7; bytes]), ..NewRecord::default() });
    let batch = builder.build().expect("a batch");
    let header = BatchHeader::parse(&batch).expect("a header");
    let decided = Decision { raises_epoch, ..Decision::default() };
    let transaction = Some(id_of(producer));
    Append { decided, transaction, ..Append::new(partition(0), header, batch) }
}

impl Cluster {
    fn send(&mut self, append: Append) -> Ticket {
        self.world.ask(Request::Produce(vec![append]))
    }

    /// The request to a coordinator, if there is one.
    fn question(&mut self, broker: i32) -> Option<(EffectId, Vec<RemoteAdd>)> {
        let sent = self.sent(Channel::Verification(BrokerId(broker)))?;
        assert_eq!(*sent.address.host, format!("b{broker}"));
        let PeerRequest::AddPartitions(adds) = sent.request else { panic!("{sent:?}") };
        Some((sent.id, adds))
    }

    /// Broker 2 gives every partition of its request this result.
    fn verify(&mut self, result: Result<(), PeerError>) -> Vec<RemoteAdd> {
        let (id, adds) = self.question(2).expect("a question");
        let results = adds.iter().map(|add| vec![result; add.partitions.len()]).collect();
        self.respond(id, Ok(PeerResponse::AddPartitions(results)));
        adds
    }
}

#[test]
fn only_the_first_batch_is_verified_and_pipelined_ones_wait_behind_it() {
    for raises_epoch in [false, true] {
        let mut cluster = Cluster::new();
        let tickets = [0, 1, 2].map(|first| cluster.send(batch(5, 0, first, raises_epoch, 1)));
        assert_eq!(cluster.world.produce(append(0, 1)), Some(Ok(())), "others do not wait");
        let (partitions, verifies_only) = (vec![("t".into(), 0)], !raises_epoch);
        let add = RemoteAdd {
            id: id_of(5),
            producer: ProducerId(5),
            epoch: EPOCH,
            verifies_only,
            partitions,
        };
        assert_eq!(cluster.verify(Ok(())), [add]);
        assert_eq!(tickets.map(|ticket| cluster.world.answer(ticket)), [const { Some(Ok(())) }; 3]);
        assert_eq!(cluster.world.produce(batch(5, 0, 3, raises_epoch, 1)), Some(Ok(())));
        assert!(cluster.question(2).is_none());
        assert_eq!(cluster.world.shard.holdings().postponed, 0);
    }
}

#[test]
fn the_coordinators_errors_are_mapped_as_in_kafka() {
    let each = |error| Ok(PeerResponse::AddPartitions(vec![vec![Err(error)]]));
    let (retry, refused) = (AppendError::Undecided, AppendError::Unverified);
    for (response, expected) in [
        (each(PeerError::TransactionAbortable), refused(Unverified::NotAdded)),
        (each(PeerError::InvalidTxnState), refused(Unverified::NotAdded)),
        (each(PeerError::ProducerFenced), refused(Unverified::Fenced)),
        (each(PeerError::InvalidProducerIdMapping), refused(Unverified::UnknownProducer)),
        (each(PeerError::Other("X")), refused(Unverified::Unknown)),
        (each(PeerError::ConcurrentTransactions), retry.clone()),
        (each(PeerError::NotCoordinator), retry.clone()),
        (each(PeerError::CoordinatorLoadInProgress), retry.clone()),
        (each(PeerError::UnknownTopicOrPartition), retry.clone()),
        (Err(PeerFailure::TimedOut), retry.clone()),
        (
            Err(PeerFailure::Refused(PeerError::ClusterAuthorizationFailed)),
            refused(Unverified::NotAdded),
        ),
        (Ok(PeerResponse::AddPartitions(Vec::new())), refused(Unverified::Unknown)),
        (Ok(PeerResponse::WriteMarkers(Vec::new())), retry),
    ] {
        let mut cluster = Cluster::new();
        let ticket = cluster.send(batch(5, 0, 0, false, 1));
        let (id, _) = cluster.question(2).expect("a question");
        cluster.respond(id, response.clone());
        assert_eq!(cluster.world.answer(ticket), Some(Err(expected)), "{response:?}");
        assert_eq!(cluster.log_end(partition(0)), 0);
    }
}

#[test]
fn a_batch_that_could_not_be_verified_is_not_overtaken() {
    let mut cluster = Cluster::new();
    let tickets = [0, 1].map(|first| cluster.send(batch(5, 0, first, false, 1)));
    cluster.verify(Err(PeerError::NotCoordinator));
    cluster.verify(Ok(()));
    let early = AppendError::OutOfOrder { expected: Sequence(0), got: Sequence(1) };
    let errors = [AppendError::Undecided, early].map(|error| Some(Err(error)));
    assert_eq!(tickets.map(|ticket| cluster.world.answer(ticket)), errors);
}

/// The first response may be about the transaction that has just ended.
#[test]
fn a_marker_a_leader_change_or_a_brief_adoption_invalidates_the_guard() {
    let changes: [fn(&mut Cluster); 3] = [
        |cluster| [true, false].into_iter().for_each(|to| cluster.set_mirrored(to)),
        |cluster| cluster.mark(partition(0), 0, 0),
        |cluster| cluster.elect(partition(0), 1, &[1]),
    ];
    for change in changes {
        for (second, expected) in [
            (Ok(()), Ok(())),
            (
                Err(PeerError::TransactionAbortable),
                Err(AppendError::Unverified(Unverified::NotAdded)),
            ),
        ] {
            let mut cluster = Cluster::new();
            let ticket = cluster.send(batch(5, 0, 0, false, 1));
            change(&mut cluster);
            cluster.verify(Ok(()));
            assert_eq!(cluster.world.answer(ticket), None);
            cluster.verify(second);
            assert_eq!(cluster.world.answer(ticket), Some(expected));
        }
    }
}

#[test]
fn a_mirrored_log_asks_no_coordinator() {
    let read_only = Some(Err(AppendError::Mirror(MirrorRefusal::ReadOnly)));
    let mut cluster = Cluster::new();
    let ticket = cluster.send(batch(5, 0, 0, true, 1));
    cluster.set_mirrored(true);
    cluster.verify(Ok(()));
    assert_eq!(cluster.world.answer(ticket), read_only);
    assert_eq!(cluster.world.produce(batch(5, 0, 0, true, 1)), read_only);
    assert!(cluster.question(2).is_none());
}

#[test]
fn a_follower_asks_no_coordinator() {
    let mut cluster = Cluster::new();
    let ticket = cluster.send(batch(5, 0, 0, true, 1));
    cluster.elect(partition(0), 3, &[1, 3]);
    cluster.verify(Ok(()));
    assert_eq!(cluster.world.answer(ticket), Some(Err(AppendError::NotLeader)));
    assert_eq!(cluster.world.produce(batch(5, 0, 0, true, 1)), Some(Err(AppendError::NotLeader)));
    assert!(cluster.question(2).is_none());
}

#[test]
fn the_next_transaction_is_added_again_while_the_previous_one_ends() {
    for (refusals, expected) in
        [(2, Ok(())), (6, Err(AppendError::Unverified(Unverified::Concurrent)))]
    {
        let mut cluster = Cluster::new();
        cluster.send(batch(5, 0, 0, true, 1));
        cluster.verify(Ok(()));
        let ticket = cluster.send(batch(5, 1, 0, true, 1));
        for _ in 0..refusals {
            cluster.verify(Err(PeerError::ConcurrentTransactions));
            assert!(cluster.question(2).is_none(), "it backs off");
            cluster.world.pass(19);
            cluster.mark(partition(0), 1, 0);
            cluster.world.pass(1);
        }
        if expected.is_ok() {
            cluster.verify(Ok(()));
        }
        assert_eq!(cluster.world.answer(ticket), Some(expected), "{refusals} refusals");
    }
}

#[test]
fn questions_are_batched_and_bounded() {
    let mut cluster = Cluster::new();
    let tickets = [1, 2, 3, 4, 5, 6].map(|producer| cluster.send(batch(producer, 0, 0, true, 1)));
    let too_much = batch(7, 0, 0, true, 16 << 10);
    assert_eq!(cluster.world.produce(too_much), Some(Err(AppendError::Undecided)));
    let notice = Notice::LimitReached(partition(0), Limit::Verification(16 << 10));
    assert!(cluster.world.notices.contains(&notice));
    assert_eq!([(); 3].map(|()| cluster.verify(Ok(())).len()), [1, 4, 1]);
    assert_eq!(tickets.map(|ticket| cluster.world.answer(ticket)), [const { Some(Ok(())) }; 6]);
}

#[test]
fn a_silent_coordinator_is_given_up_and_its_late_response_is_ignored() {
    let mut cluster = Cluster::new();
    let first = cluster.send(batch(5, 0, 0, true, 1));
    cluster.world.pass(5_000);
    assert_eq!(cluster.world.answer(first), Some(Err(AppendError::Undecided)));
    cluster.elect(STATE, 3, &[3]);
    let again = cluster.send(batch(5, 0, 0, true, 1));
    cluster.verify(Ok(()));
    assert_eq!(cluster.world.answer(again), None);
    let (id, _) = cluster.question(3).expect("the new coordinator is asked");
    cluster.respond(id, Ok(PeerResponse::AddPartitions(vec![vec![Ok(())]])));
    assert_eq!(cluster.world.answer(again), Some(Ok(())));
    cluster.elect(STATE, -1, &[3]);
    assert_eq!(cluster.world.produce(batch(6, 0, 0, true, 1)), Some(Err(AppendError::Undecided)));
}

/// Each would take a request of its own, while the producer's retry times out behind them.
#[test]
fn the_questions_of_writes_that_have_timed_out_are_not_sent() {
    let mut cluster = Cluster::new();
    for first in 0..3 {
        cluster.send(batch(5, 0, first, true, 1));
        cluster.world.pass(1);
    }
    cluster.world.pass(5_000);
    let retry = cluster.send(batch(5, 0, 0, true, 1));
    cluster.verify(Err(PeerError::CoordinatorNotAvailable));
    cluster.verify(Ok(()));
    assert_eq!(cluster.world.answer(retry), Some(Ok(())));
    assert_eq!(cluster.world.shard.holdings().postponed, 0);
}

#[test]
fn offsets_are_verified_and_count_with_the_marker() {
    let (id, producer) = (id_of(5).0, ProducerId(5));
    let within = Within { id, producer, epoch: EPOCH, raises_epoch: false, guard: None };
    let mut cluster = Cluster::new();
    let ticket = cluster.commit(1, Some(within.clone()));
    assert_eq!(cluster.commit_result(ticket), Some(Err(GroupError::NotCoordinator)));
    cluster.elect(OFFSETS, 1, &[1]);
    for (result, expected) in [
        (Err(PeerError::NotCoordinator), Err(GroupError::CoordinatorNotAvailable)),
        (Err(PeerError::ProducerFenced), Err(GroupError::Unverified(Unverified::Fenced))),
        (Ok(()), Ok(())),
    ] {
        let ticket = cluster.commit(1, Some(within.clone()));
        assert_eq!(cluster.verify(result)[0].partitions, [(CONSUMER_OFFSETS.into(), 0)]);
        assert_eq!(cluster.commit_result(ticket), Some(expected));
    }
    // The open transaction outlives its coordinator.
    cluster.elect(OFFSETS, 1, &[1]);
    let ticket = cluster.commit(2, Some(within));
    assert_eq!((cluster.commit_result(ticket), cluster.offset()), (Some(Ok(())), Some(Ok(-1))));
    cluster.mark(OFFSETS, 0, 0);
    assert_eq!(cluster.offset(), Some(Ok(2)));
}
