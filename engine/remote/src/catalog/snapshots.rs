//! Uploads metadata snapshots for `cluster` to name, and deletes those that it no longer names.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use corelog_base::file::SnapshotId;
use corelog_base::id::{EffectId, Instant, LeaderEpoch, Offset, Timestamp};
use corelog_metadata::metadata::Image;
use corelog_metadata::metadata::snapshot::Snapshot;

use super::context::{Context, KEYS, Output, Task};
use super::marks;
use super::problem::Problem;
use super::topics::is_same;
use crate::cluster::{ClusterObject, Revision, SnapshotRef};
use crate::keys::{self, Key};
use crate::store::{PutMode, Response, StoreResult};

const TICKS_APART: u64 = 5;

/// The bytes of a snapshot object, which `metadata::snapshot::decode` reads without an id.
/// A reader of the store gets no password from it, and no list of changes.
pub fn encode_snapshot(image: &Image, timestamp: Timestamp) -> Result<Bytes, String> {
    let id = SnapshotId { end: Offset(image.version() as i64), epoch: LeaderEpoch(0) };
    let image = Arc::new(image.clone().without_secrets().without_changes());
    Snapshot { id, image, timestamp }.encode()
}

#[derive(Debug)]
enum Step {
    Encode(Revision, Timestamp),
    Upload(SnapshotRef),
    List,
    /// With the key after which the listing goes on.
    Delete(Option<String>),
}

#[derive(Clone, Debug, Default)]
struct Named {
    floor: Revision,
    snapshots: Vec<SnapshotRef>,
}

#[derive(Debug, Default)]
pub(super) struct Snapshots {
    task: Task<Step>,
    compared: Option<Arc<Image>>,
    /// The image version that has the last admin change.
    changed: u64,
    unsaved_since: Option<Instant>,
    began: Option<Instant>,
    uploaded: Option<SnapshotRef>,
    /// The floor and the named snapshots at the last look, and at the start of the last cleaning.
    /// No delayed write of `cluster` can name another snapshot below that floor.
    seen: Option<Named>,
    cleaned: Named,
}

impl Snapshots {
    pub(super) fn problem(&self) -> Option<Problem> {
        self.task.problem()
    }

    pub(super) fn uploaded(&self) -> Option<SnapshotRef> {
        self.uploaded
    }

    pub(super) fn unsaved_since(&self) -> Option<Instant> {
        self.unsaved_since
    }

    pub(super) fn poll(&mut self, cluster: &ClusterObject, cx: &mut Context) {
        self.clean(cluster, cx);
        let Some(interval_ms) = cx.settings.backup_interval_ms else { return };
        self.uploaded.take_if(|own| own.revision < cluster.dropped);
        let before = self.compared.replace(cx.image.clone());
        if before.is_none_or(|old| {
            old.version() != cx.image.version() && has_admin_change(&old, &cx.image)
        }) {
            self.changed = cx.image.version();
            self.unsaved_since.get_or_insert(cx.now.instant);
        }
        let at = |offset| Revision { offset, ..cluster.revision };
        let has = |offset| cluster.snapshot.is_some_and(|saved| saved.revision >= at(offset));
        if self.uploaded.take_if(|own| has(own.revision.offset)).is_some() {
            self.unsaved_since = self.began;
        }
        if has(self.changed) {
            self.unsaved_since = None;
        }
        if !self.task.is_ready(cx) || self.uploaded.is_some() {
            return;
        }
        let is_after = |ms| self.began.is_none_or(|began| cx.now.instant.ms_since(began) >= ms);
        // Leader epochs change without an admin, and wait for the interval.
        let is_due = (!has(self.changed)
            && is_after(interval_ms.min(cx.settings.settle_ms * TICKS_APART)))
            || (!has(cx.image.topics_version()) && is_after(interval_ms));
        if is_due && at(cx.image.version()) >= cluster.dropped {
            let (image, step) =
                (cx.image.clone(), Step::Encode(at(cx.image.version()), cx.now.wall));
            self.began = Some(cx.now.instant);
            self.task.wait(cx.request(|id| Output::Encode(id, image)), step);
        } else if has(self.changed) {
            self.task.succeed();
        }
    }

    /// Lists the snapshots at this keeper's start, and whenever `cluster` has let go of one.
    fn clean(&mut self, cluster: &ClusterObject, cx: &mut Context) {
        let is_seen = |seen: &Named| cluster.snapshots().eq(seen.snapshots.iter().copied());
        if !self.task.is_ready(cx) || self.seen.as_ref().is_some_and(is_seen) {
            return;
        }
        let now =
            Named { floor: cluster.snapshot_floor(), snapshots: cluster.snapshots().collect() };
        let before = self.seen.replace(now.clone());
        let has_lost = |old: Named| old.snapshots.iter().any(|one| !now.snapshots.contains(one));
        if now.floor > Revision::default() && before.is_none_or(has_lost) {
            self.cleaned = now;
            self.task.wait(cx.list(keys::SNAPSHOTS, None), Step::List);
        }
    }

    pub(super) fn on_encoded(
        &mut self,
        id: EffectId,
        result: Result<Bytes, String>,
        cx: &mut Context,
    ) {
        let Some(Step::Encode(revision, taken)) = self.task.take(id) else { return };
        match result {
            Ok(file) => {
                let (bytes, checksum) = (file.len() as u64, crc32c::crc32c(&file));
                let snapshot = SnapshotRef { revision, nonce: cx.nonce(), taken, bytes, checksum };
                let id = cx.put(keys::snapshot(&snapshot), file, PutMode::Immutable);
                self.task.wait(id, Step::Upload(snapshot));
            }
            Err(why) => self.task.fail(Problem::Metadata(why), cx),
        }
    }

    pub(super) fn on_stored(&mut self, id: EffectId, result: &StoreResult, cx: &mut Context) {
        match (self.task.take(id), result) {
            (Some(Step::Upload(snapshot)), Ok(_)) => {
                self.uploaded = Some(snapshot);
                self.task.succeed();
            }
            (Some(Step::Upload(_)), Err(_)) => self.task.fail(Problem::of(result), cx),
            (Some(Step::List), Ok(Response::Objects(listed))) => self.on_listed(listed, cx),
            (Some(Step::Delete(Some(after))), Ok(_)) => {
                self.task.wait(cx.list(keys::SNAPSHOTS, Some(after)), Step::List);
            }
            // With backups, the next cleaning makes up for it, and no upload has to wait.
            (Some(Step::List | Step::Delete(_)), Err(_)) if !cx.has_backups() => {
                self.seen = None;
                self.task.pause(cx.after(cx.settings.check_ms));
            }
            _ => {}
        }
    }

    fn on_listed(&mut self, listed: &[(String, u64)], cx: &mut Context) {
        let Named { floor, snapshots } = &self.cleaned;
        let named = BTreeSet::from_iter(snapshots.iter().map(keys::snapshot));
        let mut old = Vec::from_iter(listed.iter().map(|(key, _)| key.clone()));
        let after = old.last().filter(|_| listed.len() >= KEYS).cloned();
        old.retain(|key| {
            matches!(keys::parse(key), Some(Key::Snapshot(at)) if at < *floor)
                && !named.contains(key)
        });
        if !old.is_empty() {
            self.task.wait(cx.delete(old), Step::Delete(after));
        } else if after.is_some() {
            self.task.wait(cx.list(keys::SNAPSHOTS, after), Step::List);
        }
    }
}

fn has_admin_change(old: &Image, new: &Image) -> bool {
    old.topic_count() != new.topic_count()
        || !marks::without(old).equals_except_topics(&marks::without(new))
        || old.topics_by_id().zip(new.topics_by_id()).any(|(old, new)| !is_same(old, new))
}
