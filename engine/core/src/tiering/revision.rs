//! The next content of a leader's manifest.

use std::borrow::Cow;

use crate::id::Offset;
use crate::remote::manifest::{Purpose, RemoteLog, RemoteManifest};
use crate::tiering::objects::PageReader;
use crate::tiering::upload::{Prefix, Uploader};
use crate::tiering::visit::{Step, Visit};

/// Whether the objects of a tiered log are a part of that log no more.
pub(super) fn is_retired(manifest: &RemoteManifest, v: &Visit<'_, '_>) -> bool {
    let is_local = !v.log().has_remote();
    manifest.purpose == Purpose::Tiered
        && !v.policy.is_tiered
        && (v.policy.drops_history || is_local)
}

/// Whether a backup that agrees with its log must be replaced all the same.
pub(super) fn is_outdated(copy: &RemoteLog, is_extended: bool, v: &Visit<'_, '_>) -> bool {
    let log = v.log();
    if v.policy.is_tiered {
        // Readers must find the same records in both tiers.
        let is_compacted = copy.compacted > copy.start || log.was_compacted();
        return copy.start > v.local_start() || (is_compacted && !copy.objects.is_empty());
    }
    let misses_purged = !is_extended && copy.end < log.purged_offset();
    // Also an empty copy: a busy log outruns every extension before that is listed.
    let misses_pruned = !is_extended && v.policy.has_positions && copy.end < v.local_start();
    let is_bloated = (log.config().compaction.compacts || v.policy.has_positions)
        && copy.bytes > 2 * log.size() + u64::from(v.limits().interval_bytes);
    misses_pruned || !copy.objects.is_empty() && (misses_purged || is_bloated)
}

/// Makes `copy` the manifest's log, and keeps the replaced one.
pub(super) fn replaced(old: &RemoteManifest, copy: RemoteLog, v: &Visit<'_, '_>) -> RemoteManifest {
    // The copy of a wiped replica must not push out the copy from before the loss.
    let is_worse = old.previous.as_ref().is_some_and(|(previous, _)| previous.end > old.log.end);
    let previous = match is_worse || old.log.objects.is_empty() {
        true => old.previous.clone(),
        false => Some((old.log.clone(), v.time.wall)),
    };
    let log = RemoteLog { dropped_until: old.log.dropped_until, ..copy };
    let mut next = RemoteManifest { log, previous, ..old.clone() };
    if v.policy.is_tiered {
        begin_tiering(&mut next, v);
    }
    next
}

/// Ends tiering. Objects that agree with the log stay if they are needed as its backup. Others may
/// be those of another log, and stay as long as a replaced backup.
pub(super) fn retired(old: &RemoteManifest, agrees: bool, v: &Visit<'_, '_>) -> RemoteManifest {
    let mut log = match agrees && v.policy.uploads {
        true => old.log.clone(),
        false => RemoteLog::starting_at(v.local_start()),
    };
    log.dropped_until = old.log.end.max(old.log.dropped_until);
    let previous = (!agrees).then(|| (old.log.clone(), v.time.wall));
    RemoteManifest { purpose: Purpose::Backup, log, previous, ..old.clone() }
}

fn begin_tiering(manifest: &mut RemoteManifest, v: &Visit<'_, '_>) {
    manifest.purpose = Purpose::Tiered;
    manifest.log.tiered_since = v.log().watermarks().end().offset;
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
    let mut next = Cow::Borrowed(old);
    if let Some((uploader, prefix)) = uploads {
        uploader.append_to(&mut next.to_mut().log, prefix);
    }
    let start = due_start(old, v);
    if start > old.log.start
        && let Err(page) = next.to_mut().log.trim(start, &[])
    {
        match pages.read(page, v) {
            Ok(objects) => next.to_mut().log.trim(start, objects).expect("this is its page"),
            // A damaged page must not hold up uploads.
            Err(_) if uploads.is_some() => {}
            Err(halt) => return Err(halt),
        }
    }
    if old.purpose == Purpose::Backup && v.policy.is_tiered {
        begin_tiering(next.to_mut(), v);
    }
    let kept_ms = v.limits().sweep_interval_ms;
    let age_ms = |at| u64::try_from(v.time.for_delay(kept_ms).ms_since(at)).unwrap_or(0);
    if old.previous.as_ref().is_some_and(|(_, replaced)| age_ms(*replaced) >= kept_ms) {
        next.to_mut().previous = None;
    }
    Ok(if let Cow::Owned(next) = next { Some(next) } else { None })
}
