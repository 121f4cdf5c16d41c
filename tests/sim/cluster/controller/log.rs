//! The quorum's log: appends, commits, failovers, snapshots, and the fetches of observers
//! (KIP-595, KIP-630, KIP-1166).

use std::rc::Rc;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset, Timestamp};
use corelog_core::io::peer::{
    MetadataFetch, MetadataFetched, PeerError, PeerFailure, PeerResponse, QuorumLeader,
    SnapshotFetch, SnapshotPiece,
};
use corelog_core::log::EpochEnd;
use corelog_core::metadata::record::BrokerId;

use super::records::{self, Stamp};
use super::{Controller, State};
use crate::sim::cluster::network::{CallId, address};
use crate::sim::world::node::WALL;

/// One batch of the log.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The offset after its last record.
    pub(crate) end: Offset,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) bytes: Bytes,
    /// The metadata at `end`.
    pub(crate) state: Rc<State>,
}

/// A fetch that waits for records or for a higher high watermark.
#[derive(Debug)]
pub(super) struct Poll {
    pub(super) call: CallId,
    pub(super) fetch: MetadataFetch,
    pub(super) deadline: u64,
}

impl Controller {
    pub(super) fn log_end(&self) -> Offset {
        self.log.last().map_or(Offset::ZERO, |batch| batch.end)
    }

    /// The offset that the next record gets.
    pub(super) fn next_offset(&self) -> Offset {
        self.log_end().plus(self.unflushed.len() as i64)
    }

    /// The committed batches.
    pub(crate) fn committed(&self) -> &[Batch] {
        &self.log[..self.committed]
    }

    pub(super) fn write(&mut self, record: Bytes) {
        self.unflushed.push(record);
    }

    /// Appends the written records as one batch.
    pub(super) fn flush(&mut self) {
        if !self.unflushed.is_empty() {
            let records = std::mem::take(&mut self.unflushed);
            let state = Rc::new(self.state.clone());
            self.append(self.stamp().batch(&records), records.len(), state);
        }
    }

    pub(super) fn append_no_op(&mut self) {
        let state = self.log.last().expect("a leader change comes first").state.clone();
        self.append(self.stamp().batch(&[records::NO_OP]), 1, state);
    }

    fn stamp(&self) -> Stamp {
        let timestamp = Timestamp(WALL + (self.now / 1000) as i64);
        Stamp { base: self.log_end(), epoch: self.epoch, timestamp }
    }

    fn append(&mut self, bytes: Bytes, records: usize, state: Rc<State>) {
        let end = self.log_end().plus(records as i64);
        self.log.push(Batch { end, epoch: self.epoch, bytes, state });
        self.no_op_at = self.now + self.settings.idle_us;
        if self.commit_at.is_none() {
            self.commit_at = Some(self.now + self.rng.spread(100..=self.settings.commit_us));
        }
    }

    /// The active controller resigns, and the next one may lack uncommitted batches. Returns
    /// whether it does.
    pub(crate) fn fail_over(&mut self, now: u64, election_us: u64) -> bool {
        if self.active.is_some() && self.rng.one_in(2) {
            // Observers fetch a batch that may never be committed.
            self.now = now;
            self.append_no_op();
            self.serve_polls();
        }
        let (before, kept) = (self.log.len(), self.committed as u64..=self.log.len() as u64);
        self.log.truncate(self.rng.within(kept) as usize);
        self.state = State::clone(&self.log.last().expect("the bootstrap is committed").state);
        (self.active, self.commit_at, self.elect_at) = (None, None, Some(now + election_us));
        self.epoch = self.epoch.next();
        self.sessions.clear();
        for (_, call, _) in self.deferred.drain(..) {
            self.responses.push((call, Err(PeerFailure::Refused(PeerError::NotController))));
        }
        for Poll { call, .. } in std::mem::take(&mut self.polls) {
            let refusal = Err(PeerError::NotLeaderOrFollower);
            self.responses.push((call, Ok(PeerResponse::FetchMetadata(self.leader(), refusal))));
        }
        self.update_deadline();
        self.log.len() < before
    }

    pub(super) fn activate(&mut self) {
        let leader = self.rng.pick(&self.settings.voters);
        (self.active, self.elect_at) = (Some(leader), None);
        self.append(self.stamp().leader_change(leader), 1, Rc::new(self.state.clone()));
        let unfenced = self.state.brokers.iter().filter(|(_, broker)| !broker.is_fenced);
        for id in Vec::from_iter(unfenced.map(|(id, _)| *id)) {
            self.touch(id);
        }
    }

    /// Commits some batches, sends the responses that waited for them, and takes a snapshot if one
    /// is due.
    pub(super) fn commit(&mut self) {
        let first_of_epoch = self.log.partition_point(|batch| batch.epoch < self.epoch);
        let least = self.committed.max(first_of_epoch) + 1;
        let most = self.log.len();
        self.committed = if self.rng.one_in(4) {
            self.rng.within(least as u64..=most as u64) as usize
        } else {
            most
        };
        self.commit_at = (self.committed < most)
            .then(|| self.now + self.rng.spread(100..=self.settings.commit_us));
        let last = &self.log[self.committed - 1];
        let ready = self.deferred.extract_if(.., |(end, ..)| *end <= last.end);
        self.responses.extend(ready.map(|(_, call, response)| (call, response)));
        let since = last.end.0 - self.snapshots.last().map_or(0, |(id, _)| id.end.0);
        if since >= self.settings.snapshot_records {
            let id = SnapshotId { end: last.end, epoch: last.epoch };
            self.snapshots.push((id, records::snapshot(id, &last.state, self.stamp().timestamp)));
            // The log starts at the oldest snapshot.
            self.snapshots.drain(..self.snapshots.len().saturating_sub(self.settings.snapshots));
        }
    }

    /// Unknown until a batch of this epoch is committed.
    fn high_watermark(&self) -> Offset {
        let last = self.committed().last().filter(|batch| batch.epoch == self.epoch);
        last.map_or(Offset(-1), |batch| batch.end)
    }

    pub(super) fn leader(&self) -> QuorumLeader {
        let id = self.active.unwrap_or(BrokerId::NONE);
        QuorumLeader { id, epoch: self.epoch, address: self.active.map(address) }
    }

    pub(super) fn check_leader(
        &self,
        asked: BrokerId,
        epoch: LeaderEpoch,
    ) -> Result<(), PeerError> {
        match epoch {
            LeaderEpoch(..0) => Err(PeerError::InvalidRequest),
            _ if epoch < self.epoch => Err(PeerError::FencedLeaderEpoch),
            _ if epoch > self.epoch => Err(PeerError::UnknownLeaderEpoch),
            _ if self.active != Some(asked) => Err(PeerError::NotLeaderOrFollower),
            _ => Ok(()),
        }
    }

    /// Responds to the fetches that have something to read, or have waited long enough.
    pub(super) fn serve_polls(&mut self) {
        for poll in std::mem::take(&mut self.polls) {
            let (fetch, fetched) = (poll.fetch, self.read(&poll.fetch));
            let has_news = match &fetched {
                Ok(MetadataFetched::Records(high_watermark, bytes)) => {
                    !bytes.is_empty()
                        || *high_watermark > fetch.high_watermark.unwrap_or(Offset(-1))
                }
                _ => true,
            };
            if has_news || poll.deadline <= self.now {
                let response = PeerResponse::FetchMetadata(self.leader(), fetched);
                self.responses.push((poll.call, Ok(response)));
            } else {
                self.polls.push(poll);
            }
        }
    }

    fn read(&mut self, fetch: &MetadataFetch) -> Result<MetadataFetched, PeerError> {
        let MetadataFetch { offset, last_epoch, .. } = *fetch;
        if last_epoch.0 < 0 || last_epoch > fetch.epoch {
            return Err(PeerError::InvalidRequest);
        }
        if let (Some((oldest, _)), Some((newest, _))) =
            (self.snapshots.first(), self.snapshots.last())
            && (offset < oldest.end || last_epoch < oldest.epoch)
        {
            return Ok(MetadataFetched::Snapshot(*newest));
        }
        let known = self.log[..self.log.partition_point(|batch| batch.epoch <= last_epoch)].last();
        let (epoch, end) = known.map_or((LeaderEpoch(0), Offset::ZERO), |one| (one.epoch, one.end));
        if epoch != last_epoch || end < offset {
            return Ok(MetadataFetched::Diverging(EpochEnd { epoch, end }));
        }
        let most = self.rng.pick(&[300, fetch.max_bytes, fetch.max_bytes]).min(fetch.max_bytes);
        let mut bytes = BytesMut::new();
        for batch in &self.log[self.log.partition_point(|batch| batch.end <= offset)..] {
            let room = (most as usize).saturating_sub(bytes.len());
            let len =
                if bytes.is_empty() { batch.bytes.len() } else { batch.bytes.len().min(room) };
            bytes.put_slice(&batch.bytes[..len]);
        }
        Ok(MetadataFetched::Records(self.high_watermark(), bytes.freeze()))
    }

    pub(super) fn read_snapshot(
        &mut self,
        fetch: &SnapshotFetch,
    ) -> Result<SnapshotPiece, PeerError> {
        let file = self.snapshots.iter().find(|(id, _)| *id == fetch.snapshot);
        let (_, file) = file.ok_or(PeerError::SnapshotNotFound)?;
        let (size, position) = (file.len() as u64, fetch.position);
        if position >= size {
            return Err(PeerError::PositionOutOfRange);
        }
        let end = size.min(position + self.rng.spread(500..=8_000).min(fetch.max_bytes.into()));
        Ok(SnapshotPiece { size, position, bytes: file.slice(position as usize..end as usize) })
    }
}
