//! Runs a bounded number of inquiries at a time, and remembers why any have failed.

use std::collections::{BTreeMap, VecDeque};

use crate::finding::{Finding, Findings};
use crate::id::{EffectId, TopicPartition};
use crate::io::context::Context;
use crate::io::notice::remote::Stall;
use crate::lanes::inquiry::{Inquiry, Verdict};
use crate::remote::store::StoreResult;

/// Requests in flight.
const AT_ONCE: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Inquiries {
    waiting: BTreeMap<TopicPartition, Inquiry>,
    /// The order of those. A cancelled partition stays until its turn.
    queue: VecDeque<TopicPartition>,
    /// A cancelled inquiry keeps its place until its request ends.
    running: BTreeMap<EffectId, Option<(TopicPartition, Inquiry)>>,
    stalls: BTreeMap<TopicPartition, Stall>,
}

impl Inquiries {
    /// The partition has no other inquiry.
    pub(super) fn start(
        &mut self,
        partition: TopicPartition,
        inquiry: Inquiry,
        cx: &mut Context<'_>,
    ) {
        self.waiting.insert(partition, inquiry);
        self.queue.push_back(partition);
        self.fill(cx);
    }

    /// Forgets a partition's inquiry and its last failure.
    pub(super) fn cancel(&mut self, partition: TopicPartition) {
        self.waiting.remove(&partition);
        self.stalls.remove(&partition);
        for running in self.running.values_mut() {
            running.take_if(|(other, _)| *other == partition);
        }
    }

    pub(super) fn awaits(&self, id: EffectId) -> bool {
        self.running.contains_key(&id)
    }

    /// Returns the inquiry that this result ends, if any.
    pub(super) fn on_stored(
        &mut self,
        id: EffectId,
        result: StoreResult,
        cx: &mut Context<'_>,
    ) -> Option<(TopicPartition, Result<Verdict, Stall>)> {
        let ended = self.running.remove(&id).flatten().and_then(|(partition, mut inquiry)| {
            let ended = inquiry.take(result).transpose();
            match &ended {
                None => {
                    _ = self
                        .running
                        .insert(cx.store(inquiry.operation()), Some((partition, inquiry)))
                }
                Some(Ok(_)) => _ = self.stalls.remove(&partition),
                Some(Err(stall)) => _ = self.stalls.insert(partition, stall.clone()),
            }
            Some((partition, ended?))
        });
        self.fill(cx);
        ended
    }

    /// `what` says what waits for the failed inquiries.
    pub(super) fn add_findings(&self, what: &str, findings: &mut Findings) {
        findings.add_all(self.stalls.iter().map(|(partition, stall)| {
            let remedy = stall.remedy("TOPIC", partition.index.0);
            Finding::fault("replica_awaits_store", format!("{what}: {stall}"), remedy)
                .of(*partition)
        }));
    }

    fn fill(&mut self, cx: &mut Context<'_>) {
        while self.running.len() < AT_ONCE
            && let Some(partition) = self.queue.pop_front()
        {
            if let Some(inquiry) = self.waiting.remove(&partition) {
                self.running.insert(cx.store(inquiry.operation()), Some((partition, inquiry)));
            }
        }
    }
}
