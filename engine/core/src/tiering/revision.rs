//! The next content of a leader's manifest.

use std::borrow::Cow;

use crate::id::Offset;
use crate::position::Boundary;
use crate::remote::history::Generation;
use crate::remote::manifest::{Purpose, RemoteLog, RemoteManifest};
use crate::settings::cluster::{reads_history, was_lowered};
use crate::tiering::objects::PageReader;
use crate::tiering::policy;
use crate::tiering::upload::{Prefix, Uploader};
use crate::tiering::visit::{Step, Visit};

/// A copy is renewed for erasure at most once in so many intervals, however short the keep time.
const ERASURE_INTERVALS: u64 = 12;

/// What the partition's objects should be for. A tier ends once the log needs none of its records.
pub(super) fn due_purpose(manifest: &RemoteManifest, v: &Visit<'_, '_>) -> Purpose {
    let is_needed =
        manifest.purpose == Purpose::Tiered && v.log().has_remote() && !v.policy.drops_history;
    if v.policy.is_tiered || is_needed { Purpose::Tiered } else { Purpose::Backup }
}

/// Whether the generation ends because a config has changed: that of tiering, or that of backups.
pub(super) fn is_switched(manifest: &RemoteManifest, v: &Visit<'_, '_>) -> bool {
    let has_copy = manifest.purpose == Purpose::Backup && !manifest.log.objects.is_empty();
    manifest.purpose != due_purpose(manifest, v)
        || (has_copy && !v.policy.uploads && !manifest.history.is_old_format)
}

/// Whether backups are on again, and the history still has their last copy. They count as ended
/// until a new copy is complete, so that no restore takes a part of that for the last state.
pub(super) fn is_resumed(manifest: &RemoteManifest, v: &Visit<'_, '_>) -> bool {
    manifest.is_ended() && !manifest.history.is_empty() && v.policy.tail_ms.is_some()
}

/// Whether a backup that agrees with its log must be replaced all the same. `position` is a local
/// boundary at or after the copy's end.
pub(super) fn is_outdated(
    manifest: &RemoteManifest,
    (is_extended, position): (bool, Option<Boundary>),
    v: &Visit<'_, '_>,
) -> bool {
    let (log, copy) = (v.log(), &manifest.log);
    let misses_purged = !is_extended && copy.end < log.purged_offset();
    // Also an empty copy: a busy log outruns every extension before that is listed.
    let misses_pruned = !is_extended && v.policy.has_positions && copy.end < v.local_start();
    let is_bloated = (log.config().compaction.compacts || v.policy.has_positions)
        && copy.bytes > 2 * log.size() + u64::from(v.limits().interval_bytes);
    misses_pruned
        || !copy.objects.is_empty()
            && (misses_purged || is_bloated || has_erased(manifest, position, v))
}

/// Whether the copy has kept, for too long, records that compaction may have removed from the log.
fn has_erased(manifest: &RemoteManifest, position: Option<Boundary>, v: &Visit<'_, '_>) -> bool {
    let (log, copy, limits) = (v.log(), &manifest.log, v.limits());
    let Generation { began, cleaned: [records, tombstones], .. } = manifest.history.generation;
    let interval_ms = limits.backup_interval_ms.unwrap_or(0);
    let most_ms = limits.backup_keep_ms.max(interval_ms.saturating_mul(ERASURE_INTERVALS));
    !manifest.history.is_old_format
        && (log.cleaned_offset() > records || log.purged_offset() > tombstones)
        && v.time.wall.ms_since(began).unsigned_abs() >= most_ms
        && (copy.start > Offset::ZERO
            || copy.bytes + policy::bytes_from(log, copy.end, position) != log.size())
}

/// A generation whose upload begins now.
pub(super) fn generation(v: &Visit<'_, '_>) -> Generation {
    let log = v.log();
    let (epoch, reach) = (log.leader_epoch(), log.watermarks().end().offset);
    let cleaned = [log.cleaned_offset(), log.purged_offset()];
    Generation { number: 0, began: v.time.wall, epoch, reach, cleaned }
}

fn keep_ms(v: &Visit<'_, '_>) -> Option<u64> {
    v.limits().backup_interval_ms.map(|_| v.limits().backup_keep_ms)
}

fn due_keep_ms(manifest: &RemoteManifest, v: &Visit<'_, '_>) -> Option<u64> {
    keep_ms(v).filter(|_| !is_resumed(manifest, v))
}

/// Whether [`adopt`] would change the manifest.
pub(super) fn needs_adoption(manifest: &RemoteManifest, v: &Visit<'_, '_>) -> bool {
    let (image, history) = (v.cx.placement.image(), &manifest.history);
    match history.is_old_format {
        true => reads_history(image),
        false => was_lowered(image) || history.keep_ms != due_keep_ms(manifest, v),
    }
}

/// Gives a manifest the newest format that all nodes read, and this broker's keep time.
pub(super) fn adopt(manifest: &mut RemoteManifest, v: &Visit<'_, '_>) {
    let (image, now, keep_ms) = (v.cx.placement.image(), v.time.wall, due_keep_ms(manifest, v));
    if manifest.history.is_old_format {
        // That format does not store a keep time.
        let kept_ms = Some(v.limits().sweep_interval_ms);
        manifest.history.changes.iter_mut().for_each(|change| change.keep_ms = kept_ms);
    }
    if reads_history(image) {
        manifest.upgrade(now, v.limits().backup_keep_ms);
    } else if was_lowered(image) {
        manifest.downgrade();
    }
    manifest.set_keep(keep_ms, now);
}

/// Makes `copy` the next generation.
pub(super) fn replaced(
    old: &RemoteManifest,
    (copy, generation): (RemoteLog, Generation),
    agrees: bool,
    v: &Visit<'_, '_>,
) -> RemoteManifest {
    // Objects that differ from the log may be the only trace of lost records, or of another log.
    let is_doubted = !agrees || (old.history.is_old_format && old.purpose == Purpose::Backup);
    let least_ms = if is_doubted { v.limits().sweep_interval_ms } else { 0 };
    let generation = Generation { reach: v.log().watermarks().end().offset, ..generation };
    let mut next = old.clone();
    next.replace((copy, due_purpose(old, v), generation), v.time.wall, least_ms);
    if is_resumed(old, v) {
        next.history.keep_ms = keep_ms(v);
    }
    next
}

/// The start that the manifest should have.
pub(super) fn due_start(manifest: &RemoteManifest, v: &Visit<'_, '_>) -> Offset {
    match manifest.purpose {
        Purpose::Tiered => v.log().log_start(),
        // The copy may lack the records that have made the pruned ones redundant.
        Purpose::Backup if v.policy.has_positions => manifest.log.start,
        Purpose::Backup => v.local_start(),
    }
}

/// The changes of a manifest that agrees with the log; `None` if there are none.
pub(super) fn continued(
    old: &RemoteManifest,
    uploads: Option<(&Uploader, Prefix)>,
    pages: &mut PageReader,
    v: &mut Visit<'_, '_>,
) -> Step<Option<RemoteManifest>> {
    let (mut next, now) = (Cow::Borrowed(old), v.time.wall);
    let spacing_ms = v.policy.tail_ms.map_or(v.limits().task_interval_ms, |ms| ms / 2);
    if let Some((uploader, prefix)) = uploads {
        let mut log = old.log.clone();
        uploader.append_to(&mut log, prefix);
        next.to_mut().advance(log, now, spacing_ms);
    }
    let start = due_start(old, v);
    if start > old.log.start {
        let mut log = next.log.clone();
        if let Err(page) = log.trim(start, &[]) {
            match pages.read(page, v) {
                Ok(objects) => log.trim(start, objects).expect("this is its page"),
                // A damaged page must not hold up uploads.
                Err(_) if uploads.is_some() => return Ok(Some(next.into_owned())),
                Err(halt) => return Err(halt),
            }
        }
        next.to_mut().advance(log, now, spacing_ms);
    }
    Ok(if let Cow::Owned(next) = next { Some(next) } else { None })
}
