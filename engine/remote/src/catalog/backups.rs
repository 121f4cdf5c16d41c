//! What `cluster` says about the backups: their keep time, and whether they have ended.
//!
//! A keeper without backups goes by the keep time of the last keeper that had them. So one node
//! with a wrong configuration deletes nothing early.

use corelog_base::id::Timestamp;
use corelog_metadata::settings::cluster::{reads_history, was_lowered};
use corelog_metadata::tiered;

use super::context::Context;
use super::problem::Problem;
use crate::cluster::{ClusterObject, Revision};

/// The keep time of the backups that the store has. An earlier release has stored none.
fn stored_keep_ms(cluster: &ClusterObject, cx: &Context) -> Option<u64> {
    cluster.keep_ms.or(cluster.snapshot.map(|_| cx.settings.keep_ms))
}

/// For how long the store keeps what is deleted or replaced now.
pub(super) fn keep_ms(cluster: &ClusterObject, cx: &Context) -> u64 {
    match cx.has_backups() {
        _ if !reads_history(&cx.image) => 0,
        true => cx.settings.keep_ms,
        false => stored_keep_ms(cluster, cx).unwrap_or(0),
    }
}

/// Whether the store has backups, or is about to.
pub(super) fn exist(cluster: &ClusterObject, cx: &Context) -> bool {
    cx.has_backups() || stored_keep_ms(cluster, cx).is_some()
}

/// Whether backups have ended, their keep time has passed, and topics may still have objects.
pub(super) fn are_over(cluster: &ClusterObject, cx: &Context) -> bool {
    cluster.ended.is_some() && !exist(cluster, cx) && tiered::has_backup_objects(&cx.image)
}

pub(super) fn problem(cluster: &ClusterObject, cx: &Context) -> Option<Problem> {
    let (ended, keep_ms) = cluster.ended.zip(cluster.keep_ms).filter(|_| !cx.has_backups())?;
    let passed = u64::try_from(cx.now.wall.ms_since(ended)).unwrap_or(0);
    Some(Problem::Ended(keep_ms.saturating_sub(passed).div_ceil(3_600_000).max(1)))
}

/// The values that `keep_ms` and `ended` should have.
fn wanted(cluster: &ClusterObject, cx: &Context) -> (Option<u64>, Option<Timestamp>) {
    let ended = cluster.ended.unwrap_or(cx.now.wall);
    let is_over = |keep_ms| {
        // The leaders must have learned that there are objects to retire.
        tiered::has_backup_objects(&cx.image)
            && cx.has_passed(ended, keep_ms)
            && cluster.kept.iter().all(|one| cx.has_passed(one.replaced, one.keep_ms))
    };
    match stored_keep_ms(cluster, cx) {
        _ if was_lowered(&cx.image) => (None, None),
        _ if !reads_history(&cx.image) || tiered::is_restoring(&cx.image) => {
            (cluster.keep_ms, cluster.ended)
        }
        _ if cx.has_backups() => (Some(cx.settings.keep_ms), None),
        Some(keep_ms) => ((!is_over(keep_ms)).then_some(keep_ms), Some(ended)),
        None => (None, cluster.ended),
    }
}

/// Whether [`update`] has a change that cannot wait for the next renewal.
pub(super) fn has_news(cluster: &ClusterObject, cx: &Context) -> bool {
    wanted(cluster, cx) != (cluster.keep_ms, cluster.ended)
}

pub(super) fn update(cluster: &mut ClusterObject, cx: &Context) {
    (cluster.keep_ms, cluster.ended) = wanted(cluster, cx);
    if was_lowered(&cx.image) {
        (cluster.kept, cluster.dropped) = Default::default();
    } else if tiered::is_restoring(&cx.image) {
        return;
    }
    cluster.kept.retain(|one| !cx.has_passed(one.replaced, one.keep_ms));
    let has_expired = !cx.has_backups() && cluster.ended.is_some() && cluster.keep_ms.is_none();
    if let Some(last) = cluster.snapshot.take_if(|_| has_expired) {
        let next = Revision { offset: last.revision.offset.saturating_add(1), ..last.revision };
        (cluster.previous, cluster.dropped) = (None, next.max(cluster.revision));
    }
}
