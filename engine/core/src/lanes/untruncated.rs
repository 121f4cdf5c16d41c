//! Decides how a follower continues after a read error has prevented its truncation.

use crate::id::Offset;
use crate::io::context::Context;
use crate::lanes::is_redundant;
use crate::log::Log;
use crate::settings::cluster::has_corelog_controllers;

/// The prospects of a blocked repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outlook {
    /// A replica or the store may yet supply the batches, or a skip drop them.
    Open,
    /// The store's batches are sound, but not provably the lost ones.
    Unproven,
}

/// The way out of a failed truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Remedy {
    /// Truncate again after a backoff.
    Retry,
    /// Stop. The end of the damage restarts the follower, and so does a blocked repair.
    Repair,
    /// Go offline, and be rebuilt from the leader.
    Rebuild,
}

impl Remedy {
    /// A truncation also reads batches that no repair brings back: deleted ones, and offloaded ones
    /// that the store holds in another form. The log may have committed records as well, so it is
    /// rebuilt only once no election depends on it.
    pub(super) fn of(
        log: &Log,
        leader_start: Offset,
        repair: Option<Outlook>,
        cx: &Context<'_>,
    ) -> Remedy {
        let start = log.watermarks().log_start();
        let is_offloaded = repair == Some(Outlook::Unproven) && log.is_tiered();
        let (is_lost, otherwise) = match log.damage().next() {
            Some(first) => (is_offloaded || first.from.max(start) < leader_start, Remedy::Repair),
            None => (log.damage_with_deleted().next().is_some(), Remedy::Retry),
        };
        let (image, own) = (cx.placement.image(), cx.placement.broker());
        let Some(mut state) = image.partition(log.partition()).filter(|_| is_lost) else {
            return otherwise;
        };
        // Only a blocked repair restarts a stopped follower that has left the ISR.
        if cx.is_fenced || state.isr.contains(&own) {
            return if repair.is_some() { otherwise } else { Remedy::Retry };
        }
        if has_corelog_controllers(image) {
            // They drop an offline replica from the ELR.
            state.eligible_leaders = &[];
        }
        if is_redundant(own, state) { Remedy::Rebuild } else { otherwise }
    }
}
