//! Requests to the active controller.

use std::num::NonZeroU32;

use bytes::Bytes;
use corelog_core::id::{DirectoryIndex, ProducerId, Ticket};
use corelog_core::io::peer::{Envelope, IsrChange, PeerError};
use corelog_core::io::request::{AppendError, MetadataError, Move, Reply, Request};
use corelog_core::log::ReadError;
use corelog_core::metadata::record::DirectoryId;
use corelog_core::metadata::{Command, Outcome};

use super::*;
use crate::files::broker::partition;

const NOT_CONTROLLER: PeerFailure = PeerFailure::Refused(PeerError::NotController);

/// A registered broker, whose first request for producer ids is in flight.
fn registered() -> (Controller, Broker) {
    let controller = Controller::new();
    let broker = Broker::join(&mut empty_directory(), &controller);
    (controller, broker)
}

impl Broker {
    fn submit(&mut self, ticket: u64, request: Request) {
        self.settle([(0, Event::Request(Ticket(ticket), request))].into());
    }

    fn reply(&mut self, ticket: u64) -> Option<Reply> {
        self.replies.remove(&Ticket(ticket))
    }

    fn grant_ids(&mut self, first: i64) {
        let block = PeerResponse::AllocateProducerIds(ProducerId(first), 1_000);
        let request = self.respond(Channel::Controller, Ok(block));
        assert!(matches!(request, PeerRequest::AllocateProducerIds(BrokerEpoch(0))));
    }

    /// Lets a backoff pass, and the observer confirm the controller.
    fn recover(&mut self, controller: &mut Controller) {
        self.leap(250);
        controller.commit(&[marker(NO_OP)]);
        self.follow(controller);
    }

    fn propose(&mut self, indexes: impl IntoIterator<Item = u32>, partition_epoch: i32) {
        let change = |index| IsrChange {
            partition: partition(index),
            leader_epoch: LeaderEpoch(0),
            partition_epoch,
            isr: Vec::new(),
            recovery: LeaderRecovery::Recovered,
        };
        let message = Message::AlterIsr(indexes.into_iter().map(change).collect());
        self.settle([(0, Event::Message(ShardId(1), message))].into());
    }

    /// The partitions and partition epochs of the AlterPartition request in flight.
    fn proposed(&self) -> Vec<(u32, i32)> {
        match self.request(Channel::Controller).map(|sent| &sent.request) {
            Some(PeerRequest::AlterPartition(_, changes)) => {
                changes.iter().map(|one| (one.partition.index.0, one.partition_epoch)).collect()
            }
            _ => Vec::new(),
        }
    }
}

fn allocate() -> Request {
    Request::Metadata(Command::AllocateProducerIds { count: NonZeroU32::MAX })
}

fn forward() -> Request {
    let (request, principal, client) = (Bytes::new(), Bytes::new(), [127, 0, 0, 1].into());
    Request::Forward(Box::new(Envelope { request, principal, client }))
}

#[test]
fn isr_changes_are_batched_and_retried_until_they_are_decided() {
    let (mut controller, mut broker) = registered();
    broker.stalled = Some((ShardId(1), Vec::new()));
    broker.propose([0, 1], 0);
    broker.propose([2], 0);
    broker.grant_ids(0);
    let failures = [
        Err(NOT_CONTROLLER),
        Err(PeerFailure::TimedOut),
        Err(PeerFailure::Refused(PeerError::StaleBrokerEpoch)),
        Ok(PeerResponse::AlterPartition(Vec::new())),
        Ok(PeerResponse::Envelope(Bytes::new())),
    ];
    for failure in failures {
        assert_eq!(broker.proposed(), [(0, 0), (1, 0), (2, 0)]);
        broker.respond(Channel::Controller, failure);
        assert_eq!(broker.proposed(), []);
        broker.recover(&mut controller);
    }
    // A later change replaces one that has to be retried.
    broker.propose([2], 1);
    let errors = [PeerError::IneligibleReplica, PeerError::NotController, PeerError::NotController];
    let results = (0..).zip(errors).map(|(index, error)| (partition(index), Err(error))).collect();
    broker.respond(Channel::Controller, Ok(PeerResponse::AlterPartition(results)));
    broker.recover(&mut controller);
    assert_eq!(broker.proposed(), [(2, 1), (1, 0)]);
    let (_, messages) = broker.stalled.as_ref().expect("it is stalled");
    let [Event::Message(_, Message::IsrAltered(decided))] = &messages[..] else {
        panic!("{messages:?}")
    };
    assert!(matches!(decided[..], [(_, Err(PeerError::IneligibleReplica))]));

    broker.propose(10..2_000, 0);
    broker.respond(Channel::Controller, Err(PeerFailure::TimedOut));
    broker.recover(&mut controller);
    assert_eq!(broker.proposed().len(), 1_000);
}

#[test]
fn producer_ids_are_prefetched_and_shared_out_once() {
    let (_, mut broker) = registered();
    broker.submit(1, allocate());
    broker.leap(2_000);
    let busy = MetadataError::Unwritten(AppendError::Busy);
    assert!(matches!(broker.reply(1), Some(Reply::Metadata(Err(error))) if error == busy));
    let (mut ids, mut blocks) = (Vec::new(), 0..);
    while ids.len() < 3_000 {
        if broker.request(Channel::Controller).is_some() {
            broker.grant_ids(blocks.next().expect("no end") * 5_000);
        }
        let Some(Reply::Metadata(Ok(Outcome::ProducerIds(mut share)))) = broker.ask(allocate())
        else {
            panic!("it waits after {} ids", ids.len());
        };
        ids.extend(std::iter::from_fn(|| share.take()).map(|id| id.0));
    }
    assert!(ids.into_iter().eq((0..1_000).chain(5_000..6_000).chain(10_000..11_000)));
}

#[test]
fn directory_assignments_are_retried_unless_the_replica_is_gone() {
    let (mut controller, mut broker) = registered();
    let wanted = [(0, 5), (1, 5), (2, 5), (0, 6)];
    let wanted = wanted.map(|(index, id)| (partition(index), Some(DirectoryId([id; 16]))));
    broker.submit(1, Request::Metadata(Command::AssignDirectories(wanted.into())));
    // The partitions of each request, with their results.
    let rounds: [&[(u32, Result<(), PeerError>)]; 2] = [
        &[
            (0, Ok(())),
            (1, Err(PeerError::NotLeaderOrFollower)),
            (2, Err(PeerError::RequestTimedOut)),
        ],
        &[(2, Ok(())), (0, Ok(()))],
    ];
    broker.respond(Channel::Directories, Err(NOT_CONTROLLER));
    for round in rounds {
        broker.recover(&mut controller);
        assert!(broker.reply(1).is_none());
        let results = round.iter().map(|(index, result)| (partition(*index), *result)).collect();
        let sent =
            broker.respond(Channel::Directories, Ok(PeerResponse::AssignDirectories(results)));
        let PeerRequest::AssignDirectories(_, sent) = sent else { panic!("{sent:?}") };
        assert!(sent.iter().map(|(one, _)| one.index.0).eq(round.iter().map(|(index, _)| *index)));
    }
    assert!(matches!(broker.reply(1), Some(Reply::Metadata(Ok(Outcome::Assigned)))));
}

#[test]
fn a_forwarded_response_waits_for_its_metadata_but_only_for_a_second() {
    // Whether the request changes the metadata, and whether the observer then fetches the change.
    for (changes, fetches) in [(false, false), (true, true), (true, false)] {
        let (mut controller, mut broker) = registered();
        broker.submit(1, forward());
        broker.respond(Channel::Forwarding, Err(NOT_CONTROLLER));
        broker.recover(&mut controller);
        if changes {
            controller.commit(&[feature(1)]);
        }
        broker.respond(Channel::Forwarding, Ok(PeerResponse::Envelope("done".into())));
        let probe = &broker.request(Channel::Forwarding).expect("a fetch").request;
        broker.respond(Channel::Forwarding, Ok(controller.serve(probe).expect("no wait")));
        assert_eq!(broker.replies.is_empty(), changes);
        if fetches {
            broker.follow(&controller)
        } else {
            broker.leap(1_000)
        }
        assert!(matches!(broker.reply(1), Some(Reply::Forward(Ok(bytes))) if bytes == "done"));
    }
}

#[test]
fn forwarded_requests_are_bounded_in_number_and_time() {
    let (_, mut broker) = registered();
    broker.submit(0, forward());
    let refusal = PeerFailure::Refused(PeerError::UnsupportedVersion);
    broker.respond(Channel::Forwarding, Err(refusal.clone()));
    assert!(matches!(broker.reply(0), Some(Reply::Forward(Err(failure))) if failure == refusal));

    broker.respond(Channel::Observer, Err(PeerFailure::TimedOut));
    (0..1_002).for_each(|ticket| broker.submit(ticket, forward()));
    assert_eq!(broker.replies.len(), 2);
    assert!(matches!(broker.observer_notices()[..], [_, ObserverNotice::ForwardingFull(1_000)]));
    broker.settle([(0, Event::Cancel(Ticket(5)))].into());
    broker.leap(59_000);
    assert_eq!(broker.replies.len(), 2);
    broker.leap(1_000);
    let is_late = |reply: &&Reply| matches!(reply, Reply::Forward(Err(PeerFailure::TimedOut)));
    assert_eq!(broker.replies.values().filter(is_late).count(), 999);
    assert_eq!(broker.shards[0].holdings().calls, 0);
}

#[test]
fn moves_without_recorded_directories_and_commands_of_the_controller_are_refused() {
    let (controller, mut directory) = with_records();
    let mut broker = Broker::join(&mut directory, &controller);
    let moves = [0, 1].map(|to| Move { partition: partition(0), to: DirectoryIndex(to) });
    let Some(Reply::Move(results)) = broker.ask(Request::Move(moves.into())) else { panic!() };
    assert_eq!(results, [Ok(()), Err(ReadError::Immovable)]);
    let reply = broker.ask(Request::Metadata(Command::DeleteTopics(Vec::new())));
    assert!(matches!(reply, Some(Reply::Metadata(Err(_)))));
}
