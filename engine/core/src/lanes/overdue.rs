//! Tells shard 0 which leaders owe this shard a response, so that it probes the links to them.

use std::collections::BTreeSet;

use crate::io::context::Context;
use crate::io::message::{METADATA_SHARD, Message};
use crate::lanes::Lanes;

impl Lanes {
    /// Only the wait for the leader counts, not the time that the follower's own disk takes.
    pub(super) fn report_overdue(&mut self, cx: &mut Context<'_>) {
        let (now, wait_ms) = (cx.now.instant, u64::from(self.settings.fetch_wait_ms));
        let mut overdue = BTreeSet::new();
        for (key, lane) in &mut self.lanes {
            let is_retrying = lane.failures > 0 && !lane.roster.is_empty();
            if lane.request().is_none() && !is_retrying {
                lane.waiting_since = None;
                continue;
            }
            match lane.waiting_since.get_or_insert(now).plus_ms(wait_ms + wait_ms.clamp(100, 500)) {
                at if at <= now => _ = overdue.insert(key.leader),
                at => self.due = self.due.into_iter().chain([at]).min(),
            }
        }
        for leader in overdue.symmetric_difference(&self.overdue) {
            cx.send(METADATA_SHARD, Message::LeaderOverdue(*leader, overdue.contains(leader)));
        }
        self.overdue = overdue;
    }
}
