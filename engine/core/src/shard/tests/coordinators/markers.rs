//! A transaction coordinator whose partitions are led by other brokers.

use super::*;
use crate::io::peer::RemoteMarker;
use crate::io::request::TransactionCall;
use crate::transaction::record::Record as Stored;
use crate::transaction::request::{
    self as transaction, AddRequest, EndRequest, Missing, TransactionError,
};
use crate::transaction::state::{Stage, Transaction};

const ENDING: Stage = Stage::Ending(TransactionEnd::Committed);
const ENDED: Stage = Stage::Ended(TransactionEnd::Committed);

impl Cluster {
    /// Coordinates, in leader epoch 2, an open transaction of each producer on these partitions.
    /// Broker 1 leads partition 0, and brokers 2 and 3 the partitions of their numbers.
    fn with_transactions(producers: &[i64], indexes: &[i32]) -> Cluster {
        let mut cluster = Cluster::new();
        cluster.elect(partition(2), 2, &[2]);
        cluster.elect(partition(3), 3, &[3]);
        cluster.elect(STATE, 1, &[1]);
        let names: Vec<_> = indexes.iter().map(|index| ("t".into(), *index)).collect();
        let (mut builder, now) = (BatchBuilder::new(Codec::None), cluster.world.now.wall);
        for producer in producers {
            let open = Transaction::new(ProducerId(*producer), 60_000, now).with(&names, true, now);
            let stored = Stored { id: id_of(*producer), transaction: Some(open) }.encode();
            let (key, value) = (Some(&stored.key[..]), stored.value.as_deref());
            builder.append(NewRecord { key, value, ..NewRecord::default() });
        }
        let batch = builder.build().expect("a batch");
        let header = BatchHeader::parse(&batch).expect("a header");
        assert_eq!(cluster.world.produce(Append::new(STATE, header, batch)), Some(Ok(())));
        cluster.elect(STATE, 1, &[1]);
        cluster
    }

    fn ask_coordinator(&mut self, request: transaction::Request) -> Ticket {
        let call = TransactionCall { partition: STATE, image: self.image.clone(), request };
        self.world.ask(Request::Transaction(Box::new(call)))
    }

    fn end(&mut self, producer: i64) -> Ticket {
        let (id, producer, end) =
            (id_of(producer), ProducerId(producer), TransactionEnd::Committed);
        let request = EndRequest { id, producer, epoch: EPOCH, end, raises_epoch: true };
        self.ask_coordinator(transaction::Request::End(request))
    }

    fn stage(&mut self, producer: i64) -> Stage {
        let ticket = self.ask_coordinator(transaction::Request::Describe(id_of(producer)));
        match self.reply(ticket) {
            Some(Reply::Transaction(Ok(transaction::Reply::Described(Ok(found))))) => found.stage,
            other => panic!("{other:?}"),
        }
    }

    fn markers(&mut self, broker: i32) -> Option<(EffectId, Vec<RemoteMarker>)> {
        let sent = self.sent(Channel::Markers(BrokerId(broker)))?;
        let PeerRequest::WriteMarkers(markers) = sent.request else { panic!("{sent:?}") };
        Some((sent.id, markers))
    }

    /// A broker gives every partition of its request this result.
    fn write_markers(&mut self, broker: i32, result: Result<(), PeerError>) -> Vec<RemoteMarker> {
        let (id, markers) = self.markers(broker).expect("markers");
        let results = markers.iter().map(|one| vec![result; one.partitions.len()]).collect();
        self.respond(id, Ok(PeerResponse::WriteMarkers(results)));
        markers
    }
}

#[test]
fn markers_are_batched_by_broker_and_a_silent_broker_delays_no_other() {
    let mut cluster = Cluster::with_transactions(&[5, 6, 7], &[0, 2, 3]);
    for producer in [5, 6, 7] {
        cluster.end(producer);
    }
    assert_eq!(cluster.log_end(partition(0)), 3);
    let first = RemoteMarker {
        producer: ProducerId(5),
        epoch: ProducerEpoch(1),
        end: TransactionEnd::Committed,
        coordinator_epoch: 2,
        transaction_version: 2,
        partitions: vec![("t".into(), 3)],
    };
    assert_eq!(cluster.write_markers(3, Ok(())), [first]);
    assert_eq!(cluster.write_markers(3, Ok(())).len(), 2);
    assert_eq!([5, 6, 7].map(|producer| cluster.stage(producer)), [ENDING; 3]);
    cluster.write_markers(2, Ok(()));
    assert_eq!([5, 6, 7].map(|producer| cluster.stage(producer)), [ENDED, ENDING, ENDING]);
}

#[test]
fn no_marker_precedes_the_replicated_decision() {
    let mut cluster = Cluster::with_transactions(&[5], &[2]);
    cluster.elect(STATE, 1, &[1, 2]);
    cluster.replicate(STATE);
    let ticket = cluster.end(5);
    assert!(cluster.reply(ticket).is_none() && cluster.markers(2).is_none());
    cluster.replicate(STATE);
    assert!(cluster.reply(ticket).is_some() && cluster.markers(2).is_some());
}

#[test]
fn retries_that_have_timed_out_behind_a_batch_are_not_kept() {
    let mut cluster = Cluster::with_transactions(&[5, 6], &[2]);
    cluster.elect(STATE, 1, &[1, 2]);
    cluster.replicate(STATE);
    let add = transaction::Request::Add(AddRequest {
        id: id_of(6),
        producer: ProducerId(6),
        epoch: EPOCH,
        partitions: vec![("t".into(), 0)],
        missing: Missing::Added { raises_epoch: true },
    });
    let mut tickets = Vec::new();
    for _ in 0..4 {
        cluster.world.pass(3_000);
        tickets.extend([cluster.end(5), cluster.ask_coordinator(add.clone())]);
    }
    assert_eq!(cluster.world.shard.transactions.requests_behind_batches(), 4);
    cluster.replicate(STATE);
    for (at, ticket) in tickets.into_iter().enumerate() {
        let Some(Reply::Transaction(reply)) = cluster.reply(ticket) else { panic!("request {at}") };
        assert_eq!(reply.err(), (at < 4).then_some(TransactionError::NotAvailable));
    }
    cluster.write_markers(2, Ok(()));
    assert_eq!(cluster.stage(5), ENDED);
}

#[test]
fn a_marker_is_retried_unless_the_transaction_is_over_there() {
    let each = |error| Ok(PeerResponse::WriteMarkers(vec![vec![Err(error)]]));
    for (response, is_retried) in [
        (each(PeerError::InvalidProducerEpoch), false),
        (each(PeerError::UnknownTopicOrPartition), true),
        (each(PeerError::NotLeaderOrFollower), true),
        (each(PeerError::NotEnoughReplicasAfterAppend), true),
        (each(PeerError::TransactionCoordinatorFenced), true),
        (Ok(PeerResponse::WriteMarkers(Vec::new())), true),
        (Err(PeerFailure::TimedOut), true),
    ] {
        let mut cluster = Cluster::with_transactions(&[5], &[2]);
        cluster.end(5);
        let (id, _) = cluster.markers(2).expect("a marker");
        cluster.respond(id, response.clone());
        assert!(cluster.markers(2).is_none(), "it backs off");
        cluster.world.pass(500);
        let found = (cluster.markers(2).is_some(), cluster.stage(5) == ENDING);
        assert_eq!(found, (is_retried, is_retried), "{response:?}");
    }
}

#[test]
fn a_marker_waits_for_a_leader_until_the_topic_is_deleted() {
    let ends: [fn(&mut Cluster); 3] = [
        |cluster| cluster.elect(partition(2), 1, &[1]),
        |cluster| cluster.publish(&[Record::RemoveTopic(partition(2).topic)]),
        |cluster| {
            cluster.elect(partition(2), 3, &[3]);
            cluster.world.pass(500);
            cluster.write_markers(3, Ok(()));
        },
    ];
    for end in ends {
        let mut cluster = Cluster::with_transactions(&[5], &[2]);
        cluster.end(5);
        // Its request stays in flight.
        cluster.publish(&[fencing(&cluster.image, 2)]);
        cluster.elect(partition(2), -1, &[2]);
        cluster.world.pass(3_000);
        assert_eq!(cluster.stage(5), ENDING);
        end(&mut cluster);
        cluster.world.pass(500);
        assert_eq!(cluster.stage(5), ENDED);
    }
}

#[test]
fn the_next_transaction_does_not_wait_long_for_markers() {
    let mut cluster = Cluster::with_transactions(&[5], &[2]);
    cluster.end(5);
    let add = transaction::Request::Add(AddRequest {
        id: id_of(5),
        producer: ProducerId(5),
        epoch: ProducerEpoch(1),
        partitions: vec![("t".into(), 0)],
        missing: Missing::Added { raises_epoch: true },
    });
    let error = |reply| match reply {
        Reply::Transaction(Ok(transaction::Reply::Added(added))) => added.err(),
        other => panic!("{other:?}"),
    };
    let first = cluster.ask_coordinator(add.clone());
    assert!(cluster.reply(first).is_none());
    cluster.world.pass(100);
    for ticket in [first, cluster.ask_coordinator(add.clone())] {
        assert_eq!(cluster.reply(ticket).map(error), Some(Some(TransactionError::Concurrent)));
    }
    cluster.write_markers(2, Ok(()));
    let last = cluster.ask_coordinator(add);
    assert_eq!(cluster.reply(last).map(error), Some(None));
}

#[test]
fn a_successor_sends_the_markers_again_and_ignores_earlier_responses() {
    let mut cluster = Cluster::with_transactions(&[5, 6], &[2]);
    cluster.end(5);
    cluster.end(6);
    cluster.elect(STATE, 1, &[1]);
    assert_eq!(cluster.write_markers(2, Ok(()))[0].coordinator_epoch, 2);
    assert_eq!([5, 6].map(|producer| cluster.stage(producer)), [ENDING; 2]);
    let again = cluster.write_markers(2, Ok(()));
    assert_eq!(again.iter().map(|one| one.coordinator_epoch).collect::<Vec<_>>(), [3, 3]);
    assert_eq!([5, 6].map(|producer| cluster.stage(producer)), [ENDED; 2]);
}

#[test]
fn a_replaced_coordinator_is_fenced_on_its_own_broker() {
    let mut cluster = Cluster::with_transactions(&[5], &[0]);
    cluster.mark(partition(0), 1, 3);
    cluster.end(5);
    cluster.world.pass(2_000);
    assert_eq!((cluster.log_end(partition(0)), cluster.stage(5)), (1, ENDING));
}

/// A deposed leader that has missed the seal responds as a read-only one does.
#[test]
fn a_read_only_leader_is_believed_only_while_the_coordinator_sees_the_mirror() {
    let read_only = PeerError::Other("POLICY_VIOLATION");
    for (is_mirrored, error, expected) in [
        (true, read_only, ENDED),
        (false, read_only, ENDING),
        (true, PeerError::NotEnoughReplicas, ENDING),
    ] {
        let mut cluster = Cluster::with_transactions(&[5], &[2]);
        cluster.set_mirrored(true);
        cluster.end(5);
        cluster.set_mirrored(is_mirrored);
        cluster.write_markers(2, Err(error));
        assert_eq!(cluster.stage(5), expected, "{error:?}");
        cluster.elect(partition(2), 3, &[3]);
        cluster.world.pass(500);
        assert_eq!(cluster.markers(3).is_some(), expected == ENDING);
    }
}

#[test]
fn no_leader_opens_a_transaction_before_the_coordinator_sees_the_seal() {
    for (missing, while_mirrored) in [
        (Missing::Told, Some(TransactionError::NotAvailable)),
        (Missing::Added { raises_epoch: true }, Some(TransactionError::NotAvailable)),
        (Missing::Added { raises_epoch: false }, None),
    ] {
        let mut cluster = Cluster::with_transactions(&[5], &[2]);
        for (is_mirrored, expected) in [(true, while_mirrored), (false, None)] {
            cluster.set_mirrored(is_mirrored);
            let (id, producer, partitions) = (id_of(5), ProducerId(5), vec![("t".into(), 2)]);
            let add = AddRequest { id, producer, epoch: EPOCH, partitions, missing };
            let ticket = cluster.ask_coordinator(transaction::Request::Add(add));
            let Some(Reply::Transaction(Ok(transaction::Reply::Added(added)))) =
                cluster.reply(ticket)
            else {
                panic!("no reply to {missing:?}")
            };
            assert_eq!(added.err(), expected, "{missing:?}");
        }
    }
}

#[test]
fn an_adoption_delays_only_the_marker_that_has_records_to_end() {
    for (has_written, while_mirrored, end) in [(false, (ENDED, 0), 0), (true, (ENDING, 1), 2)] {
        let mut cluster = Cluster::with_transactions(&[5], &[0]);
        if has_written {
            let builder = BatchBuilder::new(Codec::None);
            let mut builder = builder.producer(ProducerId(5), EPOCH, Sequence(0)).transactional();
            builder.append(NewRecord::default());
            let batch = builder.build().expect("a batch");
            let header = BatchHeader::parse(&batch).expect("a header");
            let decided = Decision::trusted();
            let append = Append { decided, ..Append::new(partition(0), header, batch) };
            assert_eq!(cluster.world.produce(append), Some(Ok(())));
        }
        cluster.set_mirrored(true);
        cluster.end(5);
        cluster.world.pass(500);
        assert_eq!((cluster.stage(5), cluster.log_end(partition(0))), while_mirrored);
        cluster.set_mirrored(false);
        cluster.world.pass(500);
        assert_eq!((cluster.stage(5), cluster.log_end(partition(0))), (ENDED, end));
    }
}
