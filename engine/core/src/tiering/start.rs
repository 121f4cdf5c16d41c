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

/// Gives the log the higher of its own start and the store's. Stalls if neither tier has some later
/// offsets, unless those were deleted on purpose.
pub(super) fn learn(manifest: Option<&RemoteManifest>, v: &mut Visit<'_, '_>) -> Step<()> {
    let tier = manifest.filter(|one| one.purpose == Purpose::Tiered);
    let (log, local) = (v.log(), v.local_start());
    let covered = tier.map_or(Offset::ZERO, |tier| tier.log.end).max(log.log_start());
    // A replica may have missed the end of tiering. One that has lost its start may have deleted
    // the records before the tier began.
    let is_deleted = v.policy.drops_history
        || manifest.is_some_and(|one| local <= one.log.dropped_until)
        || (log.lacks_epochs() && tier.is_none_or(|tier| local <= tier.history.generation.reach));
    if covered < local && is_deleted {
        v.partitions.raise_start(v.slot, local);
        return Ok(());
    }
    if let Some(tier) = tier {
        v.partitions.raise_start(v.slot, tier.log.start);
        v.partitions.add_earlier_epochs(v.slot, &tier.log);
    }
    if covered < local { Err(Halt::Stall(Stall::Uncovered(covered..local))) } else { Ok(()) }
}

/// The store has objects from `base` on, but has lost their manifest, which precedes every upload.
/// A held leader cannot tell where they end, and a rescanned log may need them.
pub(super) fn check_orphans(base: Offset, v: &Visit<'_, '_>) -> Step<()> {
    let (start, local) = (v.log().log_start().max(base), v.local_start());
    if v.is_held() {
        let why = "it is missing, although the partition has objects".to_owned();
        return Err(Halt::Stall(Stall::Object(keys::manifest(v.partition), why)));
    }
    if start < local { Err(Halt::Stall(Stall::Uncovered(start..local))) } else { Ok(()) }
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
    let step = remote.map_or(Ok(()), |remote| {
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
