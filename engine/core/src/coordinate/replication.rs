//! A coordinator's batches on their way to the in-sync replicas.
//!
//! A batch that is in the log may commit although its write has failed or timed out. So only a
//! batch that was refused is rolled back in memory. After a timeout the clients get an error and
//! the batch stays in flight; after a failure the coordinator is loaded again.

use crate::coordinate::{Coordinator, Coordinators, Host, Refusal, refuse};
use crate::group::coordinator::BatchNumber;
use crate::id::Instant;
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::notice::ClusterNotice;
use crate::io::notice::coordinator::CoordinatorNotice;
use crate::io::request::AppendError;
use crate::partition::Partitions;
use crate::storage::LogSlot;

/// Batches in flight from which a coordinator whose oldest one has timed out takes no request.
const STUCK_WRITES: usize = if cfg!(test) { 4 } else { 10_000 };

/// Requests that time out in one step.
const TIMEOUTS: usize = 100;

impl<C> Host<C> {
    /// When the oldest request times out: once it and the oldest batch have both waited so long.
    pub(super) fn timeout(&self, timeout_ms: Option<u64>) -> Option<Instant> {
        let ((_, written), (_, (_, asked))) =
            (self.writes.front()?, self.askers.first_key_value()?);
        Some(written.max(asked).plus_ms(timeout_ms?))
    }

    pub(super) fn is_stuck(&self) -> bool {
        self.has_timed_out && self.writes.len() >= STUCK_WRITES
    }
}

impl<C: Coordinator> Coordinators<C> {
    pub(super) fn write_timeout_ms(&self) -> Option<u64> {
        self.cluster.as_ref().map(|cluster| cluster.commit_timeout_ms)
    }

    /// A batch is on all in-sync replicas, or its write has failed.
    pub(crate) fn on_batch(
        &mut self,
        slot: LogSlot,
        number: BatchNumber,
        result: Result<(), AppendError>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        // A successor does not finish loading before these are decided, so none is its own.
        if let Some(orphans) = self.orphaned_writes.get_mut(&slot) {
            *orphans -= 1;
            if *orphans == 0 {
                self.orphaned_writes.remove(&slot);
            }
            return;
        }
        let Some(host) = self.hosts.get_mut(&slot) else { return };
        let place = host.writes.iter().position(|(other, _)| *other == number);
        place.and_then(|place| host.writes.remove(place));
        host.has_timed_out = false;
        let output = match result {
            Ok(()) => host.coordinator.durable(cx.now, number),
            Err(AppendError::NotLeader | AppendError::NotEnoughReplicasAfterAppend) => {
                let partition = host.partition;
                self.unload(slot, cx);
                return self.follow_role(partition, partitions, cx);
            }
            Err(error) => host.coordinator.failed(cx.now, number, &error),
        };
        self.follow(slot, output, partitions, cx);
    }

    #[cfg(test)]
    pub(crate) fn requests_behind_batches(&self) -> usize {
        self.hosts.values().map(|host| host.coordinator.requests_behind_batches()).sum()
    }

    /// Refuses the requests that have waited too long behind a batch. The coordinator drops them,
    /// or the retries of its clients would pile up for as long as the ISR is too small.
    pub(super) fn time_out(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(timeout_ms) = self.write_timeout_ms() else { return };
        let Some(host) = self.hosts.get_mut(&slot) else { return };
        let mut last = None;
        for _ in 0..TIMEOUTS {
            if host.timeout(Some(timeout_ms)).is_none_or(|at| at > cx.now.instant) {
                break;
            }
            let (asker, (call, _)) = host.askers.pop_first().expect("a request has timed out");
            last = Some(asker);
            refuse::<C>(call, Refusal::TimedOut, cx);
            if !std::mem::replace(&mut host.has_timed_out, true) {
                let notice = CoordinatorNotice::WriteTimedOut(host.partition, timeout_ms);
                cx.notice(Notice::Cluster(ClusterNotice::Coordinator(notice)));
            }
        }
        if let Some(last) = last {
            host.coordinator.drop_requests(last);
        }
    }
}
