//! Tells the controller the directories of replicas (KIP-858), in the order of the commands.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::channel::link::{Link, mismatch};
use crate::channel::{TRY_AGAIN, answer};
use crate::id::TopicPartition;
use crate::io::context::Context;
use crate::io::message::OwnerCall;
use crate::io::peer::{Channel, PeerError, PeerFailure, PeerRequest, PeerResponse};
use crate::metadata::Outcome;
use crate::metadata::image::Address;
use crate::metadata::record::DirectoryId;
use crate::observer::Observer;
use crate::settings::cluster::ClusterSettings;

/// Partitions of one request. Kafka's brokers send at most 2,250.
const PARTITIONS: usize = 1_000;

#[derive(Debug)]
struct Assignment {
    call: OwnerCall,
    partition: TopicPartition,
    directory: DirectoryId,
}

/// The assignments that the controller has not acknowledged.
#[derive(Debug)]
pub(super) struct Directories {
    pub(super) link: Link,
    unsent: VecDeque<Assignment>,
    sent: Vec<Assignment>,
    /// The number of those of each call.
    open: BTreeMap<OwnerCall, usize>,
}

impl Directories {
    pub(super) fn new(settings: &Arc<ClusterSettings>) -> Directories {
        let link = Link::new("AssignReplicasToDirs", Channel::Directories, settings);
        Directories { link, unsent: VecDeque::new(), sent: Vec::new(), open: BTreeMap::new() }
    }

    /// Answers when the controller has committed all assignments, or the replicas are gone. The
    /// image may not have them yet.
    pub(super) fn ask(
        &mut self,
        call: OwnerCall,
        wanted: impl Iterator<Item = (TopicPartition, DirectoryId)>,
        cx: &mut Context<'_>,
    ) {
        let before = self.unsent.len();
        self.unsent.extend(wanted.map(|(partition, directory)| Assignment {
            call,
            partition,
            directory,
        }));
        match self.unsent.len() - before {
            0 => answer(call, Ok(Outcome::Assigned), cx),
            count => _ = self.open.insert(call, count),
        }
    }

    /// Repeats a call's assignments no more. Those that were sent may still be committed.
    pub(super) fn cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if self.open.remove(&call).is_some() {
            self.unsent.retain(|one| one.call != call);
            self.sent.retain(|one| one.call != call);
            answer(call, Err(TRY_AGAIN), cx);
        }
    }

    pub(super) fn send(&mut self, controller: &Address, cx: &mut Context<'_>) {
        if self.unsent.is_empty() || !self.link.is_ready() {
            return;
        }
        // A request has no order, so it names a partition once.
        let mut named = BTreeSet::new();
        let next = self.unsent.iter().take(PARTITIONS);
        let count = next.take_while(|one| named.insert(one.partition)).count();
        self.sent = self.unsent.drain(..count).collect();
        let wanted = self.sent.iter().map(|one| (one.partition, one.directory)).collect();
        self.link.send(controller, PeerRequest::AssignDirectories(cx.broker_epoch, wanted), cx);
    }

    pub(super) fn on_response(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        observer: &mut Observer,
        cx: &mut Context<'_>,
    ) {
        let (results, mut failure) = match response {
            Ok(PeerResponse::AssignDirectories(results)) => (BTreeMap::from_iter(results), None),
            Ok(_) => (BTreeMap::new(), Some(mismatch())),
            Err(failure) => (BTreeMap::new(), Some(failure)),
        };
        for one in std::mem::take(&mut self.sent).into_iter().rev() {
            match results.get(&one.partition) {
                // With these errors the replica is gone, and no retry succeeds (KAFKA-16583).
                Some(
                    Ok(())
                    | Err(
                        PeerError::NotLeaderOrFollower
                        | PeerError::UnknownTopicId
                        | PeerError::UnknownTopicOrPartition,
                    ),
                ) => self.settle(one.call, cx),
                result => {
                    let error = result.and_then(|result| result.err());
                    failure
                        .get_or_insert_with(|| error.map_or_else(mismatch, PeerFailure::Refused));
                    self.unsent.push_front(one);
                }
            }
        }
        match failure {
            Some(failure) => self.link.fail(failure, observer, cx),
            None => self.link.finish(),
        }
    }

    fn settle(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        let open = self.open.get_mut(&call).expect("an assignment has its call");
        *open -= 1;
        if *open == 0 {
            self.open.remove(&call);
            answer(call, Ok(Outcome::Assigned), cx);
        }
    }
}
