//! Restarts the followers that end below their leader's local start (KIP-405).

use crate::id::{EffectId, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::notice::lane::FollowerFault;
use crate::io::remote::RemoteLimits;
use crate::lanes::Lanes;
use crate::lanes::follower::Step;
use crate::lanes::inquiry::{Inquiry, Restart, Verdict};
use crate::log::ReadError;
use crate::partition::Partitions;
use crate::remote::store::StoreResult;

impl Lanes {
    pub(crate) fn set_remote_limits(&mut self, limits: Option<RemoteLimits>) {
        self.remote = limits;
    }

    pub(crate) fn awaits_store(&self, id: EffectId) -> bool {
        self.restarts.awaits(id) || self.old_logs.inquiries().awaits(id)
    }

    pub(super) fn seek_restart(
        &mut self,
        partition: TopicPartition,
        local_start: Offset,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let log = partitions.follower_log(partition).expect("the follower has a log");
        let is_last = self.remote.is_some_and(|limits| limits.follows_from_last_tiered);
        let restart = Some(Restart { local_start, is_last });
        self.restarts.start(
            partition,
            Inquiry::new(partition, log.local_start..log.end, restart),
            cx,
        );
    }

    /// A restart has ended, which may have been that of a held leader.
    pub(crate) fn on_restarted(
        &mut self,
        partition: TopicPartition,
        result: Result<Offset, ReadError>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if let Some(one) = self.members.get_mut(&partition).filter(|it| it.follower.is_restarting) {
            let outcome = one.follower.on_truncated(result);
            self.go_on(partition, outcome, partitions, cx);
        }
    }

    pub(crate) fn on_stored(
        &mut self,
        id: EffectId,
        result: StoreResult,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if self.is_stopped {
            return;
        }
        if !self.restarts.awaits(id) {
            let retry_ms = self
                .remote
                .map_or(self.settings.fetch_backoff_ms, |limits| limits.task_interval_ms);
            return self.old_logs.on_stored(id, result, retry_ms, cx);
        }
        let Some((partition, verdict)) = self.restarts.on_stored(id, result, cx) else { return };
        let step = match verdict {
            Ok(Verdict::Restart(restart_state)) => {
                let log = partitions.follower_log(partition);
                if log.is_some_and(|log| {
                    self.member(partition).follower.accept_restart(&restart_state, &log)
                }) {
                    return partitions.restart_log(partition, *restart_state);
                }
                Step::BackOff(None)
            }
            Ok(Verdict::Covered(_)) => unreachable!("the follower has asked for a restart state"),
            Err(stall) => Step::BackOff(Some(FollowerFault::NoRestartState(Box::new(stall)))),
        };
        self.perform(partition, step, partitions, cx);
    }
}
