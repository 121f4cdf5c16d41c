//! Decides how a follower continues after a read error has prevented its truncation.

use crate::id::Offset;
use crate::io::cluster::has_corelog_controllers;
use crate::io::context::Context;
use crate::lanes::is_redundant;
use crate::log::Log;

/// The way out of a failed truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Remedy {
    /// Truncate again after a backoff.
    Retry,
    /// Stop. The end of the damage restarts the follower.
    Repair,
    /// Go offline, and be rebuilt from the leader.
    Rebuild,
}

impl Remedy {
    /// A truncation also reads deleted batches, which no repair brings back. The log may have
    /// committed records as well, so it is rebuilt only once no election depends on it.
    pub(super) fn of(log: &Log, leader_start: Offset, cx: &Context<'_>) -> Remedy {
        let start = log.watermarks().log_start();
        let (is_deleted, otherwise) = match log.damage().next() {
            Some(first) => (first.from.max(start) < leader_start, Remedy::Repair),
            None => (log.damage_with_deleted().next().is_some(), Remedy::Retry),
        };
        let (image, own) = (cx.placement.image(), cx.placement.broker());
        let Some(mut state) = image.partition(log.partition()).filter(|_| is_deleted) else {
            return otherwise;
        };
        // No event tells a stopped follower that it has left the ISR.
        if cx.is_fenced || state.isr.contains(&own) {
            return Remedy::Retry;
        }
        if has_corelog_controllers(image) {
            // They drop an offline replica from the ELR.
            state.eligible_leaders = &[];
        }
        if is_redundant(own, state) { Remedy::Rebuild } else { otherwise }
    }
}
