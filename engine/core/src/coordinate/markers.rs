//! Sends the markers of transactions to the leaders of their partitions: by calls to the shards of
//! this broker, by WriteTxnMarkers to other brokers. The coordinator retries those that fail.

use std::collections::BTreeMap;

use crate::coordinate::elsewhere::Asked;
use crate::coordinate::outbox::{Item, Results};
use crate::coordinate::{Coordinator, Coordinators};
use crate::id::{CallId, EffectId, ProducerId, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{Call, Message};
use crate::io::notice::coordinator::PeerTask;
use crate::io::peer::{Channel, PeerError, PeerFailure, PeerRequest, PeerResponse, RemoteMarker};
use crate::io::request::{Append, AppendError, MirrorRefusal};
use crate::metadata::record::BrokerId;
use crate::mirror::mirror_of;
use crate::partition::Partitions;
use crate::producer::Decision;
use crate::record::Marker;
use crate::storage::LogSlot;
use crate::transaction::coordinator::{Marked, Markers};

/// Markers that an owner appends in one step.
const MARKERS: usize = 500;

/// Transactions whose results from other brokers one step takes.
const RESULTS: usize = 100;

/// A transaction's marker for one broker.
#[derive(Debug)]
pub(super) struct Outgoing {
    /// Its entry among the coordinators' calls.
    pub(super) call: CallId,
    marker: RemoteMarker,
}

impl Item for Outgoing {
    type Key = ProducerId;
    type Value = ();

    const TASK: PeerTask = PeerTask::Markers;

    fn key(&self) -> ProducerId {
        self.marker.producer
    }

    fn partitions(&self) -> usize {
        self.marker.partitions.len()
    }

    fn channel(&self, broker: BrokerId) -> Channel {
        Channel::Markers(broker)
    }

    fn request(items: &[Outgoing]) -> PeerRequest {
        PeerRequest::WriteMarkers(items.iter().map(|item| item.marker.clone()).collect())
    }

    fn results(response: PeerResponse) -> Option<Vec<Results>> {
        let PeerResponse::WriteMarkers(results) = response else { return None };
        Some(results)
    }
}

/// A leader's answer to a marker.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outcome {
    Over,
    /// The leader's log is mirrored, and has nothing to end. That leader may have been deposed
    /// without learning of the seal, so this is final only if the coordinator sees the mirror too:
    /// from the adoption to the seal in its metadata, it lets no leader open the transaction.
    ReadOnly,
    Failed,
}

/// Where a marker goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Route {
    Shard(ShardId),
    /// Of a partition that is being handed over.
    Gate(TopicPartition),
    Broker(BrokerId),
}

impl<C: Coordinator> Coordinators<C> {
    /// Has leaders append markers. That needs no credit: there is one for each transaction that
    /// ends.
    pub(super) fn write_markers(&mut self, slot: LogSlot, markers: &Markers, cx: &mut Context<'_>) {
        if self.is_over {
            return;
        }
        self.learn_published(cx);
        let mut routes: BTreeMap<Route, Vec<TopicPartition>> = BTreeMap::new();
        for partition in &markers.partitions {
            routes.entry(self.route(*partition, cx)).or_default().push(*partition);
        }
        for (route, partitions) in routes {
            let most = if matches!(route, Route::Shard(_)) { MARKERS } else { usize::MAX };
            for some in partitions.chunks(most) {
                let call = cx.next_call();
                let (id, number) = (markers.id.clone(), markers.number);
                self.asked.insert(call, Asked::Markers(slot, id, number, some.to_vec()));
                match route {
                    Route::Shard(to) => {
                        cx.send(to, Message::Call(call, self.local_call(markers, some)));
                    }
                    Route::Gate(of) => {
                        cx.call_owner(
                            of,
                            call,
                            Message::Call(call, self.local_call(markers, some)),
                        );
                    }
                    Route::Broker(to) => {
                        let marker = self.remote_marker(markers, some);
                        self.markers.push(to, Outgoing { call, marker }, cx);
                    }
                }
            }
        }
    }

    /// A partition without a leader, or that is gone, is left to its shard here, which refuses.
    fn route(&self, partition: TopicPartition, cx: &Context<'_>) -> Route {
        let leader = self.cluster.as_ref().and_then(|_| self.image.partition(partition));
        match leader.map(|state| state.leader) {
            Some(leader) if leader != cx.placement.broker() && leader != BrokerId::NONE => {
                Route::Broker(leader)
            }
            _ if cx.gates.has(partition) => Route::Gate(partition),
            _ => Route::Shard(cx.route(partition)),
        }
    }

    fn local_call(&self, markers: &Markers, partitions: &[TopicPartition]) -> Call {
        // In a cluster this coordinator may have been replaced without knowing it.
        let decided = Decision { is_foreign: self.cluster.is_some(), ..markers.decided };
        let append = |partition: &TopicPartition| Append {
            decided,
            ..Append::new(*partition, markers.header, markers.batch.clone())
        };
        Call::Append(partitions.iter().map(append).collect())
    }

    fn remote_marker(&self, markers: &Markers, partitions: &[TopicPartition]) -> RemoteMarker {
        let Markers { header, batch, decided, .. } = markers;
        let Marker { end, coordinator_epoch } = Marker::of(header, batch).expect("it is a marker");
        let name = |partition: &TopicPartition| {
            let topic = self.image.topic_by_id(partition.topic).expect("it has a leader");
            (topic.name.clone(), partition.index.0.cast_signed())
        };
        RemoteMarker {
            producer: header.producer_id,
            epoch: header.producer_epoch,
            end,
            coordinator_epoch,
            transaction_version: if decided.raises_epoch { 2 } else { 1 },
            partitions: partitions.iter().map(name).collect(),
        }
    }

    /// A leader has responded to markers, or not.
    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        self.markers.on_peer(id, result, cx);
        self.take_marker_results(partitions, cx);
    }

    pub(super) fn take_marker_results(
        &mut self,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        for _ in 0..RESULTS {
            let Some((Outgoing { call, .. }, results)) = self.markers.next_done() else { return };
            let results = results.into_iter().map(|result| match result {
                // The producer has a later epoch there, so this transaction is over.
                Ok(()) | Err(PeerError::InvalidProducerEpoch) => Outcome::Over,
                Err(PeerError::Other("POLICY_VIOLATION")) => Outcome::ReadOnly,
                // Also if a later coordinator has fenced this one, which is about to be unloaded.
                Err(_) => Outcome::Failed,
            });
            self.on_marked(call, results.collect(), partitions, cx);
        }
    }

    /// The result of a marker on a partition of this broker.
    pub(super) fn marked_here(&self, error: Option<&AppendError>) -> Outcome {
        match error {
            None | Some(AppendError::Fenced { .. }) => Outcome::Over,
            Some(AppendError::Mirror(MirrorRefusal::ReadOnly)) => Outcome::ReadOnly,
            // In a cluster the owner may not have applied the topic's creation yet.
            Some(AppendError::UnknownPartition) if self.cluster.is_none() => Outcome::Over,
            Some(_) => Outcome::Failed,
        }
    }

    /// Gives a coordinator the results of a call's markers. Those of deleted topics are done.
    pub(super) fn on_marked(
        &mut self,
        call: CallId,
        results: Vec<Outcome>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let asked = self.asked.remove(&call).filter(|_| !self.is_over);
        let Some(Asked::Markers(slot, id, number, marked)) = asked else { return };
        self.learn_published(cx);
        let is_gone = |partition| self.cluster.is_some() && !self.image.has(partition);
        let is_mirrored = |of: TopicPartition| {
            self.image.topic_by_id(of.topic).is_some_and(|topic| mirror_of(topic).is_some())
        };
        let result = |(partition, outcome)| match outcome {
            Outcome::Over => (partition, Marked::Over),
            Outcome::ReadOnly if is_mirrored(partition) => (partition, Marked::Over),
            _ if is_gone(partition) => (partition, Marked::Over),
            Outcome::ReadOnly | Outcome::Failed => (partition, Marked::Not),
        };
        let results = marked.into_iter().zip(results).map(result).collect();
        let output = self.with(slot, |one| one.marked(cx.now, (&id, number), results));
        self.follow(slot, output, partitions, cx);
    }
}
