//! Finds the groups and queues that began to read a partition after the saved positions. Without a
//! position they would start at the end, and skip the restored records.
//!
//! They show in the objects that a coordinator's manifest does not list yet. Their progress there
//! may be ahead of their saved output, so each goes back to where it began. A queue stores that
//! offset before its first delivery. A consumer chooses it alone, so its group gets the log start.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Offset};
use corelog_base::record::{Record, split};
use corelog_coordinator::group::record::{self as group, Committed, OffsetKey};
use corelog_coordinator::share::ShareKey;
use corelog_coordinator::share::state::NO_START;
use corelog_coordinator::share::state::record::{self as share, Progress};
use corelog_metadata::mirror::is_reserved_group;
use corelog_metadata::schedule;
use corelog_remote::manifest::RemoteLog;

use super::groups::{Positions, each_record, log_of, restored_log};
use super::topics::Planned;

/// The unlisted records of one partition of `__consumer_offsets` or of `__share_group_state`.
pub(crate) struct Newcomers {
    saved: Positions,
    has_shares: bool,
    /// The epoch and the end of the last batch. Objects overlap, and an epoch may reuse offsets.
    epoch: Option<LeaderEpoch>,
    end: Offset,
    commits: BTreeMap<OffsetKey, Committed>,
    /// The states whose next start offset is their first.
    unstarted: BTreeSet<ShareKey>,
    /// Where each state began; zero if that record is missing.
    starts: BTreeMap<ShareKey, Offset>,
}

impl Newcomers {
    /// Continues after the `listed` records, which have the `saved` positions.
    pub(crate) fn after(listed: &RemoteLog, saved: Positions, has_shares: bool) -> Newcomers {
        let unstarted = saved.shares.iter().filter(|(_, progress)| progress.start == NO_START);
        Newcomers {
            unstarted: unstarted.map(|(key, _)| key.clone()).collect(),
            epoch: listed.epochs.last().map(|(epoch, _)| *epoch),
            end: listed.end,
            commits: BTreeMap::new(),
            starts: BTreeMap::new(),
            saved,
            has_shares,
        }
    }

    /// Takes the batches of the object with the next base offset.
    pub(crate) fn add(&mut self, batches: &Bytes) -> Result<(), String> {
        for batch in split(batches) {
            let (header, batch) = batch.map_err(|why| why.to_string())?;
            let (epoch, end) = (header.leader_epoch, header.next_offset());
            if (epoch, end) <= (self.epoch.unwrap_or(epoch), self.end) {
                continue;
            }
            if header.base_offset != self.end {
                self.unstarted.clear();
            }
            (self.epoch, self.end) = (Some(epoch), end);
            each_record(&header, &batch, |record| self.record(record))?;
        }
        Ok(())
    }

    /// Even an aborted commit shows that its group has begun to read.
    fn record(&mut self, record: &Record<'_>) -> Result<(), group::DecodeError> {
        let Some(key) = record.key else { return Ok(()) };
        if self.has_shares {
            share::Record::decode(key, record.value)?.into_iter().for_each(|one| self.share(one));
        } else if let Some(group::Record::Offset(key, value)) =
            group::Record::decode(key, record.value)?
        {
            match value.filter(|one| one.offset >= Offset::ZERO) {
                Some(committed) => self.commits.insert(key, committed),
                None => self.commits.remove(&key),
            };
        }
        Ok(())
    }

    fn share(&mut self, record: share::Record) {
        let was_unstarted = self.unstarted.remove(record.key());
        let (key, start, is_first) = match record {
            share::Record::Snapshot(key, None) => {
                self.starts.remove(&key);
                return;
            }
            share::Record::Snapshot(key, Some(one)) => {
                (key, one.progress.start, was_unstarted || one.progress.snapshot_epoch == 0)
            }
            share::Record::Update(key, progress) => (key, progress.start, was_unstarted),
        };
        if start == NO_START {
            self.unstarted.insert(key);
        } else {
            // A reset may have moved it further back.
            let began =
                self.starts.entry(key).or_insert(Offset(if is_first { start.0 } else { 0 }));
            *began = start.min(*began);
        }
    }

    /// The saved positions, and the missing ones in these topics.
    pub(crate) fn positions(self, topics: &[Planned]) -> Positions {
        let mut all = self.saved;
        let mut offsets = BTreeMap::from_iter(std::mem::take(&mut all.offsets));
        for (key, mut committed) in self.commits {
            let is_saved = offsets.get(&key).is_some_and(|one| one.offset >= Offset::ZERO);
            // The checkpoints and marks of mirrors are offsets at their sources.
            let is_due = !is_saved && !is_reserved_group(key.group.as_str());
            if let Some(log) = log_of(&key, &mut committed, topics).filter(|_| is_due) {
                if key.group.as_str() == schedule::GROUP {
                    all.resent.insert(key.topic.to_string());
                } else {
                    all.restarted_groups.insert(key.group.to_string());
                }
                offsets
                    .insert(key, Committed { offset: log.start, metadata: "".into(), ..committed });
            }
        }
        let mut shares = BTreeMap::from_iter(std::mem::take(&mut all.shares));
        let restored = restored_log(topics);
        for (key, start) in self.starts {
            let is_saved = shares.get(&key).is_some_and(|one| one.start != NO_START);
            if let Some(log) = restored(key.partition).filter(|_| !is_saved) {
                all.restarted_queues.insert(key.group.to_string());
                shares.insert(key, unread(start.clamp(log.start, log.end)));
            }
        }
        Positions { offsets: Vec::from_iter(offsets), shares: Vec::from_iter(shares), ..all }
    }
}

fn unread(start: Offset) -> Progress {
    Progress {
        snapshot_epoch: 0,
        leader_epoch: LeaderEpoch(0),
        log_epoch: None,
        start,
        delivery_complete_count: 0,
        batches: Vec::new(),
    }
}
