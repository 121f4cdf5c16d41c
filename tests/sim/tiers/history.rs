//! Every batch that a replica of one partition has had, against which the store is checked.

use std::collections::BTreeMap;
use std::iter::successors;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{LeaderEpoch, Offset};
use corelog_core::metadata::record::BrokerId;

use super::listing::Listing;
use super::past::Past;
use super::plan::{Configs, may_drop};
use crate::sim::batch::{Batch, Record, resolve};
use crate::sim::excuse::Excuse;
use crate::sim::model::Check;

/// The most by which two clocks differ.
pub(super) const SKEW_MS: i64 = 400;

/// A batch as it was first seen.
#[derive(Debug)]
struct Written {
    batch: Rc<Batch>,
    /// The batch that ends where this one begins, if its log still had that.
    parent: Option<(LeaderEpoch, Offset)>,
    /// The earliest time from which its age may count.
    aged_from: i64,
    /// Whether it has been durable and below the high watermark of some replica.
    is_committed: bool,
}

/// The history of a partition. After an unclean election it has several branches.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) configs: Arc<Configs>,
    pub(super) listing: Option<Listing>,
    pub(super) past: Past,
    /// The log start offset may rise to here.
    pub(super) deletable: Offset,
    /// Whether a rollback of a disk has lost committed records.
    pub(super) was_rolled_back: bool,
    /// Whether the operator has skipped damage.
    pub(super) was_skipped: bool,
    /// The last epoch in which a replica has reported that it differs from the store.
    pub(super) diverged_in: Option<LeaderEpoch>,
    written: BTreeMap<(LeaderEpoch, Offset), Written>,
    /// The highest end that a tier has had.
    tiered_end: Offset,
    /// Whether a replica has had tiering off since then, with the order to delete the tier.
    was_turned_off: bool,
    committed_end: Offset,
    committed_epoch: LeaderEpoch,
    /// Whether a leader has lacked committed offsets, or two batches were committed at one offset.
    is_forked: bool,
    /// The last log start offset of each replica.
    starts: BTreeMap<BrokerId, Offset>,
    /// The highest log start offset that a replica has had, and has then fallen below.
    forgotten_start: Offset,
}

impl History {
    pub(super) fn is_compacted(&self) -> bool {
        self.configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    /// Whether a leader that lacks uploaded records may have served without a hold.
    pub(super) fn may_diverge(&self) -> bool {
        self.was_rolled_back || may_drop(&self.configs)
    }

    /// Whether a batch stands in for records that the operator has dropped.
    fn is_substitute(&self, batch: &Batch) -> bool {
        self.was_skipped && batch.is_substitute()
    }

    /// The listing, if its objects are part of the log.
    pub(super) fn tiered(&self) -> Option<&Listing> {
        self.listing.as_ref().filter(|listing| listing.is_tiered())
    }

    /// A log has `batch` after `previous`. T4: only a fenced leader reuses a tiered offset.
    pub(super) fn add(&mut self, batch: &Rc<Batch>, previous: Option<&Batch>, wall: i64) -> Check {
        if self.written.contains_key(&batch.id()) {
            return Ok(());
        }
        if let Some(Listing { manifest, .. }) = self.tiered()
            && batch.base() < manifest.log.end
            && batch.id().0 >= manifest.claim.epoch
            && !Excuse::UnheldLeader.covers(self.may_diverge())
            && !self.is_substitute(batch)
        {
            return Err(format!("T4: {:?} is appended below {}", batch.id(), manifest.log.end));
        }
        let parent = previous.filter(|one| one.end() == batch.base()).map(Batch::id);
        let aged_from = batch.header.max_timestamp.0.min(wall);
        let written = Written { batch: batch.clone(), parent, aged_from, is_committed: false };
        self.written.insert(batch.id(), written);
        Ok(())
    }

    /// Whether `batch` is known only with another leader epoch, which no checksum covers.
    pub(super) fn has_in_other_epoch(&self, batch: &Batch) -> bool {
        let is_same =
            |one: &Batch| (one.base(), one.header.crc) == (batch.base(), batch.header.crc);
        !self.written.contains_key(&batch.id())
            && self.written.values().any(|one| is_same(&one.batch))
    }

    pub(super) fn commit(&mut self, batch: &Batch) {
        let written = self.written.get_mut(&batch.id()).expect("the batch was added");
        if !std::mem::replace(&mut written.is_committed, true) {
            self.is_forked |= batch.base() < self.committed_end;
            self.committed_end = self.committed_end.max(batch.end());
            self.committed_epoch = self.committed_epoch.max(batch.id().0);
        }
    }

    /// The log of the leader of `epoch` ends at `end`. If its election has lost committed records,
    /// those that compaction has removed in their favour are lost too.
    pub(super) fn on_leading(&mut self, epoch: LeaderEpoch, end: Offset) {
        self.is_forked |= epoch > self.committed_epoch && end < self.committed_end;
    }

    /// A replica has these offsets. A rescan without a start marker lowers its start to the base
    /// of the first segment, although the cleaner may have removed the deleted records from that.
    pub(super) fn on_offsets(&mut self, broker: BrokerId, offsets: Range<Offset>) {
        let old = self.starts.insert(broker, offsets.start);
        if let Some(old) = old.filter(|old| offsets.start < *old && *old <= offsets.end) {
            self.forgotten_start = self.forgotten_start.max(old);
        }
    }

    /// A replica has the order to delete the records below its local start. Its leader may then end
    /// the tier.
    pub(super) fn on_turned_off(&mut self, local: Offset) {
        self.was_turned_off |= self.tiered_end > Offset::ZERO;
        self.deletable = self.deletable.max(local.min(self.tiered_end));
    }

    /// Whether a deletion, or retention on any branch, allows this log start offset.
    pub(super) fn may_start_at(&mut self, start: Offset, wall: i64) -> bool {
        if start <= self.deletable {
            return true;
        }
        let limit = |name: &str| self.configs.get(name)?.parse::<i64>().ok().filter(|it| *it >= 0);
        let (bytes, ms) = (limit("retention.bytes"), limit("retention.ms"));
        let mut all = Vec::from_iter(self.written.values());
        all.sort_by_key(|one| one.batch.base());
        let mut left: i64 = all.iter().map(|one| one.batch.header.total_len() as i64).sum();
        for Written { batch, aged_from, .. } in all {
            left -= batch.header.total_len() as i64;
            let has_expired = bytes.is_some_and(|bytes| left >= bytes)
                || ms.is_some_and(|ms| wall + SKEW_MS - aged_from > ms);
            if has_expired && batch.base() <= self.deletable {
                self.deletable = self.deletable.max(batch.end());
            }
        }
        start <= self.deletable
    }

    /// T1: a replica lacks the offsets below `local`, and has just deleted `batches`.
    pub(super) fn check_copied(
        &mut self,
        local: Offset,
        batches: &[Rc<Batch>],
        wall: i64,
    ) -> Check {
        let end = self.tiered().map(|listing| listing.manifest.log.end);
        if end < Some(local) && !self.may_start_at(local, wall) {
            return Err(format!("T1: the local log starts at {local}, the store ends at {end:?}"));
        }
        for batch in batches {
            let is_listed = self.tiered().is_some_and(|listing| listing.has(batch));
            if !is_listed && !self.may_start_at(batch.end(), wall) {
                return Err(format!("T1: {:?} is deleted without a copy", batch.id()));
            }
        }
        Ok(())
    }

    /// Checks the manifest that has just been written.
    pub(super) fn relist(&mut self, new: Listing, wall: i64) -> Check {
        self.check_committed(&new)?;
        let (start, end) = (new.manifest.log.start, new.manifest.log.end);
        if let Some(old) = self.listing.as_ref().map(|old| old.manifest.claim)
            && new.manifest.claim.epoch < old.epoch
        {
            return Err(format!("T4: {:?} replaces {old:?}", new.manifest.claim));
        }
        if self.was_turned_off && self.tiered().is_some() && !new.is_tiered() {
            self.deletable = self.deletable.max(self.tiered_end);
        }
        let unlisted = self.tiered().and_then(|old| old.batches.iter().rfind(|one| !new.has(one)));
        if let Some(last) = unlisted.cloned().filter(|last| !self.may_start_at(last.end(), wall)) {
            return Err(format!("T2: the manifest of {start}..{end} has lost {:?}", last.id()));
        }
        if !new.is_tiered() {
            self.check_backup(&new)?;
        } else if !self.may_start_at(start, wall) {
            return Err(format!("T2: the manifest starts at {start}, not {}", self.deletable));
        } else {
            self.tiered_end = self.tiered_end.max(end);
        }
        self.listing = Some(new);
        Ok(())
    }

    /// T8: an earlier state is what the log was at its end, on one branch.
    pub(super) fn check_recalled(&self, then: &Listing) -> Check {
        let checked = self.check_committed(then).and_then(|()| self.check_backup(then));
        checked.map_err(|why| format!("T8: {why}"))
    }

    /// T3: the listed batches are committed, lie on one branch, and have the manifest's epochs.
    fn check_committed(&self, listing: &Listing) -> Check {
        let (log, is_compacted) = (&listing.manifest.log, self.is_compacted());
        if let Some(gap) = listing.gap().filter(|_| !is_compacted && !self.was_skipped) {
            return Err(format!("T3: no listed batch has offset {gap}"));
        }
        let mut previous = None;
        for batch in &listing.batches {
            if self.is_substitute(batch) {
                previous = None;
                continue;
            }
            let written = self.written.get(&batch.id()).filter(|one| one.is_committed);
            let Some(written) = written.filter(|one| batch.is_copy_of(&one.batch, is_compacted))
            else {
                return Err(format!("T3: the listed {:?} is not committed", batch.header));
            };
            let parents = previous.replace(batch.id()).zip(written.parent);
            if parents.is_some_and(|(listed, parent)| listed != parent) && !is_compacted {
                return Err(format!("T3: {:?} has the parents {parents:?}", batch.id()));
            }
            if log.epoch_at(batch.header.last_offset()) != Some(batch.id().0) {
                return Err(format!("T3: {:?} is listed with {:?}", batch.id(), log.epochs));
            }
        }
        Ok(())
    }

    /// A restore ends the transactions that are open after a batch as these markers have.
    pub(super) fn markers_after(&self, last: &Batch) -> Vec<Rc<Batch>> {
        let later = self.written.range(last.id()..).skip(1).map(|(_, one)| one);
        let markers = later.filter(|one| one.is_committed && one.batch.header.is_control());
        markers.map(|one| one.batch.clone()).collect()
    }

    /// T5: a compacted log's backup replays to the state that the log had at the backup's end.
    fn check_backup(&self, listing: &Listing) -> Check {
        let is_checked = self.is_compacted() && !self.was_skipped;
        let Some(last) = listing.batches.last().filter(|_| is_checked) else { return Ok(()) };
        let branch = successors(self.written.get(&last.id()), |one| self.written.get(&one.parent?));
        let mut branch = Vec::from_iter(branch.map(|one| one.batch.clone()));
        branch.reverse();
        let start = listing.manifest.log.start.max(branch[0].base());
        let markers = self.markers_after(last);
        let state = |log: &[Rc<Batch>]| replay(&[log, &markers[..]].concat(), start);
        let (found, expected) = (state(&listing.batches), state(&branch));
        let keys = expected.keys().chain(found.keys());
        let was_deleted = |one: &Record| one.offset < self.forgotten_start;
        let differs = |pair: &(Option<&Record>, Option<&Record>)| match *pair {
            (None, Some(lacked)) => !Excuse::ForgottenStart.covers(was_deleted(lacked)),
            (found, expected) => found != expected,
        };
        match keys.map(|key| (found.get(key), expected.get(key))).find(differs) {
            Some((found, expected)) if !Excuse::CompactedBeforeLoss.covers(self.is_forked) => {
                Err(format!("T5: at {} the backup has {found:?}, not {expected:?}", last.end()))
            }
            _ => Ok(()),
        }
    }
}

/// The last committed record of each key that has a value.
fn replay(log: &[Rc<Batch>], start: Offset) -> BTreeMap<u64, Record> {
    let mut latest = BTreeMap::from_iter(resolve(log).0.into_iter().map(|one| (one.key, one)));
    latest.retain(|_, record| !record.is_tombstone() && record.offset >= start);
    latest
}
