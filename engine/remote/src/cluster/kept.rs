//! The replaced metadata snapshots that `cluster` still names, so that a restore can go back.

use bytes::{BufMut, BytesMut};
use corelog_base::id::Timestamp;
use corelog_base::little_endian::Fields;

use super::{ClusterObject, Revision, SnapshotRef};

/// The most replaced snapshots that are kept, and their most bytes.
pub const KEPT_SNAPSHOTS: usize = 256;
const KEPT_BYTES: u64 = 4 << 30;

/// A snapshot that a later one has replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptSnapshot {
    /// The object.
    pub snapshot: SnapshotRef,
    /// When its successor was taken.
    pub replaced: Timestamp,
    /// How long it stays after that.
    pub keep_ms: u64,
}

/// The snapshot for a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotAt {
    /// The latest one that is kept and was taken until then.
    pub snapshot: SnapshotRef,
    /// Otherwise a later snapshot was current at that time, and has been thinned out.
    pub is_exact: bool,
}

impl KeptSnapshot {
    pub(super) fn put(out: &mut BytesMut, one: &KeptSnapshot) {
        one.snapshot.put(out);
        out.put_i64_le(one.replaced.0);
        out.put_u64_le(one.keep_ms);
    }

    pub(super) fn get(f: &mut Fields<'_>) -> Option<KeptSnapshot> {
        let (snapshot, replaced) = (SnapshotRef::get(f)?, Timestamp(f.i64()?));
        Some(KeptSnapshot { snapshot, replaced, keep_ms: f.u64()? })
    }
}

impl ClusterObject {
    /// Names a new snapshot, and keeps the one that it replaces for so long.
    pub fn publish(&mut self, new: SnapshotRef, keep_ms: u64) {
        self.previous = self.snapshot.replace(new);
        if let Some(snapshot) = self.previous.filter(|_| keep_ms > 0) {
            self.kept.push(KeptSnapshot { snapshot, replaced: new.taken, keep_ms });
        }
        let bytes = |kept: &[KeptSnapshot]| sum(kept.iter().map(|one| one.snapshot));
        while self.kept.len() > KEPT_SNAPSHOTS
            || (self.kept.len() > 2 && bytes(&self.kept) > KEPT_BYTES)
        {
            self.thin();
        }
    }

    /// Drops the snapshot without which the shortest span has no exact one. The oldest and the
    /// newest stay, and the predecessor takes over the time that the dropped one had left.
    fn thin(&mut self) {
        let kept = &mut self.kept;
        let span = |at: &usize| kept[at + 1].snapshot.taken.ms_since(kept[at - 1].replaced);
        let at = (1..kept.len() - 1).min_by_key(span).expect("there are three snapshots");
        let (dropped, heir) = (kept.remove(at), &mut kept[at - 1]);
        let later = u64::try_from(dropped.replaced.ms_since(heir.replaced)).unwrap_or(0);
        heir.keep_ms = heir.keep_ms.max(dropped.keep_ms.saturating_add(later));
    }

    /// `None` for a time before the history.
    #[must_use]
    pub fn snapshot_at(&self, time: Timestamp) -> Option<SnapshotAt> {
        let latest = self.snapshot.map(|one| (one, Timestamp(i64::MAX)));
        let previous = self.previous.zip(self.snapshot.map(|one| one.taken));
        let kept = self.kept.iter().map(|one| (one.snapshot, one.replaced));
        let (snapshot, replaced) =
            kept.chain(previous).chain(latest).rfind(|(one, _)| one.taken <= time)?;
        Some(SnapshotAt { snapshot, is_exact: time < replaced })
    }

    /// The snapshot with which the history begins.
    #[must_use]
    pub fn oldest_snapshot(&self) -> Option<SnapshotRef> {
        self.snapshots().next()
    }

    /// Each named snapshot once, oldest first.
    pub fn snapshots(&self) -> impl Iterator<Item = SnapshotRef> {
        let last = self.kept.last().map(|one| one.snapshot);
        let previous = self.previous.filter(move |one| Some(*one) != last);
        self.kept.iter().map(|one| one.snapshot).chain(previous).chain(self.snapshot)
    }

    /// The bytes of all named snapshots, and of those that only the history needs.
    #[must_use]
    pub fn snapshot_bytes(&self) -> (u64, u64) {
        let is_old = |one: &SnapshotRef| ![self.snapshot, self.previous].contains(&Some(*one));
        (sum(self.snapshots()), sum(self.snapshots().filter(is_old)))
    }

    /// No later version of this object names a snapshot below this revision, unless this one does.
    pub(crate) fn snapshot_floor(&self) -> Revision {
        self.previous.map_or(self.dropped, |one| one.revision.max(self.dropped))
    }
}

fn sum(snapshots: impl Iterator<Item = SnapshotRef>) -> u64 {
    snapshots.fold(0, |bytes, one| bytes.saturating_add(one.bytes))
}
