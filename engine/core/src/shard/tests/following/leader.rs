//! A scripted leader: logs in memory, and fetch sessions as KIP-227 defines them.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::id::{LeaderEpoch, Offset, TopicPartition};
use crate::io::peer::{
    LogBound, OffsetQuestion, PeerError, PeerFailure, PeerResponse, ReplicaFetch, ReplicaFetchPart,
    ReplicaFetched,
};
use crate::log::Epochs;
use crate::record::BatchHeader;
use crate::record::batch::stamp;

#[derive(Clone, Debug, Default)]
pub(super) struct LeaderLog {
    pub(super) batches: Vec<Bytes>,
    pub(super) start: Offset,
    /// Earlier records are only in the store.
    pub(super) local_start: Offset,
    pub(super) end: Offset,
    pub(super) purged: Offset,
    /// `None` for the log end offset.
    pub(super) high_watermark: Option<Offset>,
    pub(super) epoch: LeaderEpoch,
    pub(super) error: Option<PeerError>,
    /// The base offsets of the batches that it knows to be damaged.
    pub(super) damaged: Vec<i64>,
    /// The follower's last request.
    pub(super) asked: Option<ReplicaFetchPart>,
    epochs: Epochs,
}

pub(super) fn header(batch: &[u8]) -> BatchHeader {
    BatchHeader::parse(batch).expect("a batch")
}

impl LeaderLog {
    pub(super) fn push(&mut self, batch: &[u8]) {
        let mut batch = batch.to_vec();
        stamp(&mut batch, self.end, self.epoch);
        self.epochs.note(self.epoch, self.end);
        self.end = header(&batch).next_offset();
        self.batches.push(batch.into());
    }

    /// Starts the next epoch with the records below `end`.
    pub(super) fn elect(&mut self, end: Offset) {
        self.batches.retain(|batch| header(batch).next_offset() <= end);
        (self.end, self.epoch, self.high_watermark) = (end, self.epoch.next(), None);
        self.epochs.start(self.epoch, end);
    }

    fn read(
        &self,
        part: ReplicaFetchPart,
        left: usize,
        is_first: bool,
    ) -> Result<ReplicaFetched, PeerError> {
        self.error.map_or(Ok(()), Err)?;
        if part.epoch != self.epoch {
            let is_old = part.epoch < self.epoch;
            return Err(if is_old {
                PeerError::FencedLeaderEpoch
            } else {
                PeerError::UnknownLeaderEpoch
            });
        }
        let diverging = part.last_epoch.and_then(|last| {
            let ours = self.epochs.end_of(last, self.end)?;
            (ours.epoch < last || ours.end < part.offset).then_some(ours)
        });
        if part.offset < self.start || (diverging.is_none() && part.offset > self.end) {
            return Err(PeerError::OffsetOutOfRange);
        }
        if diverging.is_none() && part.offset < self.local_start {
            return Err(PeerError::OffsetMovedToTieredStorage);
        }
        let from = self.batches.partition_point(|batch| header(batch).next_offset() <= part.offset);
        let later = if diverging.is_some() { &[] } else { &self.batches[from..] };
        let stop = later.iter().position(|one| self.damaged.contains(&header(one).base_offset.0));
        if stop == Some(0) {
            return Err(PeerError::Other("CORRUPT_MESSAGE"));
        }
        let later = &later[..stop.unwrap_or(later.len())];
        let whole = later.first().filter(|_| is_first).map_or(0, Bytes::len);
        let limit = left.min(part.max_bytes as usize).max(whole);
        let mut records = Vec::new();
        for batch in later {
            records.extend_from_slice(&batch[..batch.len().min(limit - records.len())]);
        }
        let (high_watermark, log_start) = (self.high_watermark.unwrap_or(self.end), self.start);
        Ok(ReplicaFetched {
            high_watermark,
            log_start,
            purged: self.purged,
            diverging,
            records: records.into(),
        })
    }
}

/// A partition in a session, with the high watermark and log start offset that were sent last.
type Cached = (ReplicaFetchPart, Option<(Offset, Offset)>);

#[derive(Debug, Default)]
pub(super) struct Leader {
    pub(super) logs: BTreeMap<TopicPartition, LeaderLog>,
    /// By id: the next epoch, and the partitions.
    pub(super) sessions: BTreeMap<i32, (i32, Vec<Cached>)>,
    pub(super) refuses_sessions: bool,
    last_session: i32,
}

/// A fetch that waits for records.
#[derive(Debug)]
pub(super) struct Poll {
    session: i32,
    is_full: bool,
    parts: Vec<Cached>,
    max_bytes: usize,
}

impl Leader {
    pub(super) fn accept(&mut self, fetch: &ReplicaFetch) -> Result<Poll, PeerFailure> {
        let mut named: Vec<_> = fetch.parts.iter().map(|part| part.partition).collect();
        named.extend(&fetch.forgotten);
        named.sort_unstable();
        assert!(named.windows(2).all(|two| two[0] != two[1]), "named twice: {fetch:?}");
        let (mut session, is_full) = (fetch.session_id, fetch.session_epoch <= 0);
        let (epoch, mut parts) = match self.sessions.remove(&session) {
            _ if is_full => (0, Vec::new()),
            Some(found) => found,
            None => return Err(PeerFailure::Refused(PeerError::FetchSessionIdNotFound)),
        };
        assert!(is_full || epoch == fetch.session_epoch, "epoch {epoch} is next: {fetch:?}");
        for part in &fetch.parts {
            self.logs.get_mut(&part.partition).expect("a known partition").asked = Some(*part);
            match parts.iter_mut().find(|(known, _)| known.partition == part.partition) {
                Some((known, _)) => *known = *part,
                None => parts.push((*part, None)),
            }
        }
        parts.retain(|(part, _)| !fetch.forgotten.contains(&part.partition));
        if is_full {
            self.last_session += 1;
            session = self.last_session;
        }
        if self.refuses_sessions || parts.is_empty() {
            session = 0;
        } else {
            self.sessions.insert(session, (epoch + 1, Vec::new()));
        }
        Ok(Poll { session, is_full, parts, max_bytes: fetch.max_bytes as usize })
    }

    /// The response, if there are records or errors, or the wait is over.
    pub(super) fn respond(&mut self, poll: &Poll, is_due: bool) -> Option<PeerResponse> {
        let (mut left, mut is_ready) = (poll.max_bytes, is_due);
        let (mut response, mut quiet, mut served) = (Vec::new(), Vec::new(), Vec::new());
        for (part, sent) in &poll.parts {
            let result = self.logs[&part.partition].read(*part, left, left == poll.max_bytes);
            let found = result.as_ref().ok();
            let bytes = found.map_or(0, |found| found.records.len());
            let is_urgent = bytes > 0 || found.is_none_or(|found| found.diverging.is_some());
            let offsets = found.map(|found| (found.high_watermark, found.log_start));
            (left, is_ready) = (left.saturating_sub(bytes), is_ready || is_urgent);
            if bytes > 0 { &mut served } else { &mut quiet }.push((*part, offsets));
            if poll.is_full || is_urgent || offsets != *sent {
                response.push((part.partition, result));
            }
        }
        if let Some((_, parts)) = self.sessions.get_mut(&poll.session).filter(|_| is_ready) {
            *parts = [quiet, served].concat();
        }
        is_ready.then_some(PeerResponse::Fetch(poll.session, response))
    }

    pub(super) fn list(&self, questions: &[OffsetQuestion]) -> PeerResponse {
        let offsets = questions.iter().map(|question| {
            let log = &self.logs[&super::partition(question.partition.1.cast_unsigned())];
            Ok(match question.bound {
                LogBound::End => log.end,
                LogBound::LocalStart => log.local_start,
                LogBound::Start | LogBound::HighWatermark => log.start,
                LogBound::At(_) | LogBound::EpochEnd(_) => unreachable!("a follower does not ask"),
            })
        });
        PeerResponse::ListOffsets(offsets.collect())
    }
}
