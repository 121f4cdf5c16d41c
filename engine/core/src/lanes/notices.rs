//! Bounds the rate of notices: one failover can truncate thousands of logs.

use std::collections::BTreeMap;

use crate::id::Instant;
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::notice::ClusterNotice;
use crate::io::notice::lane::{FollowerEvent, LaneNotice};
use crate::metadata::record::BrokerId;

/// Notices of one kind that a shard gives per interval.
const MOST: u32 = if cfg!(test) { 3 } else { 20 };

/// Milliseconds of an interval, and between two notices about an unreachable leader.
const INTERVAL_MS: u64 = 60_000;

#[derive(Debug, Default)]
pub(super) struct Notices {
    interval_end: Instant,
    /// Notices in this interval: of truncations, of faults, and of leaders.
    given: [u32; 3],
    suppressed: u64,
    /// The leaders that were reported unreachable, and when.
    unreachable: BTreeMap<BrokerId, Instant>,
}

impl Notices {
    pub(super) fn give(&mut self, notice: LaneNotice, cx: &mut Context<'_>) {
        if cx.now.instant >= self.interval_end {
            self.on_tick(cx);
            (self.interval_end, self.given) = (cx.now.instant.plus_ms(INTERVAL_MS), [0; 3]);
        }
        let kind = match &notice {
            LaneNotice::Follower(.., FollowerEvent::Retrying(_) | FollowerEvent::Failed(_)) => 1,
            LaneNotice::Follower(..) => 0,
            _ => 2,
        };
        if self.given[kind] < MOST {
            self.given[kind] += 1;
            cx.notice(Notice::Cluster(ClusterNotice::Lane(notice)));
        } else {
            self.suppressed += 1;
        }
    }

    /// Reports that requests to a leader fail, unless that was done recently.
    pub(super) fn unreachable(&mut self, leader: BrokerId, why: LaneNotice, cx: &mut Context<'_>) {
        let last = self.unreachable.get(&leader);
        if last.is_none_or(|last| cx.now.instant.ms_since(*last) >= INTERVAL_MS) {
            self.unreachable.insert(leader, cx.now.instant);
            self.give(why, cx);
        }
    }

    pub(super) fn reachable(&mut self, leader: BrokerId, cx: &mut Context<'_>) {
        if self.unreachable.remove(&leader).is_some() {
            self.give(LaneNotice::Reachable(leader), cx);
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (self.suppressed > 0).then_some(self.interval_end)
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) {
        if self.next_deadline().is_some_and(|due| due <= cx.now.instant) {
            let notice = LaneNotice::Suppressed(std::mem::take(&mut self.suppressed));
            cx.notice(Notice::Cluster(ClusterNotice::Lane(notice)));
        }
    }
}
