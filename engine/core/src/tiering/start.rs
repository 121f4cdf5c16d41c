//! The log start offset of a leader: what the manifest says of it, and what retention does to it.

use crate::id::{AgingTime, Offset, Timestamp};
use crate::io::notice::remote::Stall;
use crate::log::{Expired, Retention, Segment};
use crate::position::Boundary;
use crate::remote::keys;
use crate::remote::manifest::{ObjectRef, Purpose, RemoteLog, RemoteManifest};
use crate::tiering::objects::PageReader;
use crate::tiering::policy;
use crate::tiering::visit::{Halt, Step, Visit};

/// Gives the log the higher of its own start and the manifest's. Stalls if neither tier has some
/// later offsets.
pub(super) fn learn(manifest: Option<&RemoteManifest>, v: &mut Visit<'_, '_>) -> Step<()> {
    let (known, local) = (v.log().pending_tiered_start(), v.local_start());
    let remote = manifest.filter(|one| one.purpose == Purpose::Tiered).map(|one| &one.log);
    // Replicas delete on their own while tiering is off, and this one may have been ahead. A known
    // start below the local one means that the store had the records between.
    let was_ahead = manifest.is_some_and(|RemoteManifest { log, .. }| {
        local <= log.dropped_until || (known.is_none() && local <= log.tiered_since)
    });
    let start = match remote {
        Some(remote) if remote.end < local && was_ahead => local,
        Some(_) if v.policy.drops_history => local,
        Some(remote) => remote.start,
        None if known.is_none() && (!v.policy.is_tiered || local == Offset::ZERO) => return Ok(()),
        None if was_ahead || (manifest.is_some() && !v.policy.is_tiered) => local,
        None => known.unwrap_or(local),
    };
    let start = start.max(known.unwrap_or(start));
    if known != Some(start) || (start < local && v.log().epochs().at(start).is_none()) {
        v.partitions.set_tiered_start(v.slot, start, remote.map_or(&[], |remote| &remote.epochs));
    }
    let covered = remote.map_or(start, |remote| remote.end.max(start));
    if covered < local { Err(Halt::Stall(Stall::Uncovered(covered..local))) } else { Ok(()) }
}

/// Whether only the store can tell the log start.
pub(super) fn is_unknown(v: &Visit<'_, '_>) -> bool {
    v.log().pending_tiered_start().or(v.log().known_start()).is_none()
}

/// The store has objects from `base` on, but has lost their manifest, which precedes every upload.
/// The log then starts there. A held leader stalls, since it cannot tell where they end.
pub(super) fn recall(base: Offset, v: &mut Visit<'_, '_>) -> Step<()> {
    if v.is_held() {
        let why = "it is missing, although the partition has objects".to_owned();
        return Err(Halt::Stall(Stall::Object(keys::manifest(v.partition), why)));
    }
    let start = base.min(v.local_start());
    v.partitions.set_tiered_start(v.slot, start, &[]);
    Ok(())
}

/// Applies retention to both tiers. `position` is a local boundary at or after the remote end.
///
/// Without the manifest or its first page, as in an outage, only those records go that expire
/// whatever the store has.
pub(super) fn expire(
    remote: Option<&RemoteLog>,
    (pages, position): (&mut PageReader, Option<Boundary>),
    v: &mut Visit<'_, '_>,
) -> Step<()> {
    let (log, retention) = (v.log(), v.log().config().retention_at(v.time));
    let is_limited = retention.deletes && (retention.ms.is_some() || retention.bytes.is_some());
    if !is_limited || !log.is_tiered() || log.awaits_start() {
        return Ok(());
    }
    let from = log.log_start();
    let mut expired = Expired {
        partition: v.partition,
        from,
        until: from,
        bytes: 0,
        retention_ms: None,
        retention_bytes: None,
    };
    let step = remote.filter(|_| log.tiered_start().is_some()).map_or(Ok(()), |remote| {
        let objects = pages.objects_from(remote, remote.start, v)?;
        expire_objects((remote, objects), position, &mut expired, v);
        Ok(())
    });
    expire_segments(&mut expired, v);
    if expired.until > from {
        v.partitions.raise_start(v.slot, expired.until);
        v.partitions.storage_mut().report_expired(expired, v.cx);
    }
    step
}

/// Local records expire by whole segments. A start that crept through a segment, object by object,
/// would have every replica trim that segment again and again.
fn expire_objects(
    (remote, objects): (&RemoteLog, &[ObjectRef]),
    position: Option<Boundary>,
    expired: &mut Expired,
    v: &Visit<'_, '_>,
) {
    let (log, retention) = (v.log(), v.log().config().retention_at(v.time));
    let (durable, committed) = (log.watermarks().durable(), policy::committed(log));
    // What a crash may take does not push out what is there.
    let volatile = policy::bytes_from(log, durable.offset, Some(durable));
    let only_local = policy::bytes_from(log, remote.end, position).saturating_sub(volatile);
    let size = remote.bytes + only_local;
    let mut excess = retention.bytes.map_or(0, |most| size.saturating_sub(most));
    let may_go =
        |object: &&ObjectRef| object.name.base < v.local_start() && object.end <= committed;
    for object in objects.iter().take_while(may_go) {
        let bytes = u64::from(object.bytes);
        if object.end > expired.from {
            match retention.ms.filter(|most| age(object, remote.saved, v.time) > *most) {
                Some(ms) => expired.retention_ms = Some(ms),
                None if excess >= bytes => expired.retention_bytes = retention.bytes,
                None => break,
            }
            (expired.until, expired.bytes) = (object.end, expired.bytes + bytes);
        }
        excess = excess.saturating_sub(bytes);
    }
}

/// The age of a segment says nothing about earlier records that only the store has.
fn expire_segments(expired: &mut Expired, v: &mut Visit<'_, '_>) {
    let (log, retention) = (v.log(), v.log().config().retention_at(v.time));
    let ms = retention.ms.filter(|_| expired.until >= v.local_start());
    let until = log.expired(Retention { ms, ..retention }, v.time).filter(|_| v.is_round);
    let Some(until) = until else { return };
    if until == log.watermarks().end().offset {
        v.close_segment();
    }
    if let Some(local) = v.log().describe_expired(until, v.time).filter(|_| until > expired.until) {
        *expired = Expired { from: expired.from, bytes: expired.bytes.max(local.bytes), ..local };
    }
}

/// As that of a segment. An untrusted clock counts only for the time since the last upload.
fn age(object: &ObjectRef, saved: Timestamp, time: AgingTime) -> u64 {
    let (max_timestamp, appended) = (object.max_timestamp, object.aged_from);
    let segment = Segment { max_timestamp, appended, ..Segment::new(object.name.base) };
    segment.age(AgingTime { since_jump_ms: time.elapsed_ms(saved), ..time })
}
