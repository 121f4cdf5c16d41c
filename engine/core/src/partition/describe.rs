//! As owner: describing logs and their producers.

use crate::autopilot::gauge::Span;
use crate::autopilot::report::Disk;
use crate::id::TopicPartition;
use crate::io::context::Context;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::remote::RemoteFacts;
use crate::io::request::{Described, Reply};
use crate::log::Log;
use crate::partition::Partitions;
use crate::replica::{Leader, ReplicaCounts, Role};
use crate::storage::LogSlot;

impl Partitions {
    /// The next logs of this shard, for metrics.
    pub(crate) fn survey(&self, from: u64, cx: &Context<'_>) -> Reply {
        self.storage.survey(from, |slot, log| {
            if !self.is_replicated(log.partition()) {
                return (Role::Leader { epoch: log.leader_epoch() }, ReplicaCounts::SOLE);
            }
            self.all.get(&slot).map_or_else(Default::default, |partition| {
                let view = self.replication.view(log, &self.placement, cx);
                let counts = match self.placement.image().partition(log.partition()) {
                    Some(state) if partition.replica.is_held() => {
                        Leader::new(log.partition(), (&state, &[]), view.end, &view).counts(&view)
                    }
                    _ => partition.replica.counts(&view),
                };
                (partition.replica.role(), counts)
            })
        })
    }

    /// See [`Storage::measure`](crate::storage::Storage::measure). A replica that a move adds does
    /// not count as a follower.
    pub(crate) fn measure(
        &mut self,
        piece: (LogSlot, usize),
        span: Span,
        disk: &mut Disk,
    ) -> Option<LogSlot> {
        let (all, placement) = (&self.all, &self.placement);
        let followers = |slot, partition: TopicPartition| {
            if !placement.is_clustered() {
                return Some(0);
            }
            all.get(&slot).filter(|it| it.replica.leads())?;
            let state = placement.image().partition(partition)?;
            Some(state.replicas.len().saturating_sub(state.adding.len() + 1) as u16)
        };
        self.storage.measure(piece, span, followers, disk)
    }

    pub(crate) fn describe_call(
        &mut self,
        call: OwnerCall,
        parts: &[TopicPartition],
        remote: impl Fn(&Log) -> Option<RemoteFacts>,
        cx: &mut Context<'_>,
    ) {
        let described = parts.iter().map(|partition| {
            let slot = self.slot(*partition).ok_or_else(|| self.why_missing(*partition))?;
            let remote = self.storage.log(slot).ok().and_then(&remote);
            self.storage.describe(slot, cx.now).map(|log| Described { remote, ..log })
        });
        let described = described.collect();
        cx.send(call.from, Message::Answer(call.id, Answer::Describe(described)));
    }

    pub(super) fn producers_call(
        &mut self,
        call: OwnerCall,
        partition: TopicPartition,
        cx: &mut Context<'_>,
    ) {
        let log = self.log(partition, None).and_then(|(slot, _)| self.storage.log(slot));
        let producers = log.map(|log| log.producers().iter().collect());
        cx.send(call.from, Message::Answer(call.id, Answer::Producers(producers)));
    }
}
