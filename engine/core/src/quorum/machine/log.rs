//! The committed log as observers fetch it (KIP-595, KIP-630). It is in memory, and starts at the
//! older of the last two snapshots.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::file::SnapshotId;
use crate::id::{Instant, LeaderEpoch, Offset, Timestamp};
use crate::io::peer::{MetadataFetch, MetadataFetched, PeerError, SnapshotFetch, SnapshotPiece};
use crate::log::EpochEnd;
use crate::metadata::Image;
use crate::metadata::snapshot::Snapshot;
use crate::record::BatchHeader;
use crate::settings::controller::ControllerSettings;

/// Bytes of one response, whatever the request allows.
const MAX_RESPONSE_BYTES: usize = 8 << 20;

/// Milliseconds after which a snapshot that has failed is tried again.
const RETRY_MS: u64 = 30_000;

/// Milliseconds for which a replaced snapshot is kept after a fetch of it. A download that lost its
/// snapshot to each new one might never end.
const DOWNLOAD_IDLE_MS: u64 = 10_000;

#[derive(Debug)]
struct Batch {
    end: EpochEnd,
    bytes: Bytes,
}

#[derive(Debug)]
struct File {
    id: SnapshotId,
    bytes: Bytes,
    /// Until when an observer may be downloading it.
    in_use_until: Instant,
}

/// The committed batches, and the snapshots before and among them.
#[derive(Debug, Default)]
pub(super) struct Log {
    /// The snapshot at the log start offset.
    start: Option<SnapshotId>,
    batches: VecDeque<Batch>,
    last_timestamp: Timestamp,
    newest: Option<File>,
    replaced: Option<File>,
    /// Bytes of the batches after the newest snapshot.
    new_bytes: u64,
    snapshotted_at: Instant,
    retry_at: Instant,
    is_snapshotting: bool,
}

impl Log {
    /// The log end offset, which is also the high watermark, and the epoch of the last batch.
    pub(super) fn end(&self) -> EpochEnd {
        self.batches.back().map_or(self.start(), |batch| batch.end)
    }

    fn start(&self) -> EpochEnd {
        let empty = EpochEnd { epoch: LeaderEpoch(0), end: Offset::ZERO };
        self.start.map_or(empty, |id| EpochEnd { epoch: id.epoch, end: id.end })
    }

    /// The number of batches that end at or below an offset.
    fn count_below(&self, offset: Offset) -> usize {
        self.batches.partition_point(|batch| batch.end.end <= offset)
    }

    pub(super) fn install(&mut self, id: SnapshotId, bytes: Bytes, now: Instant) {
        *self = Log {
            start: Some(id),
            newest: Some(File { id, bytes, in_use_until: Instant::default() }),
            snapshotted_at: now,
            is_snapshotting: self.is_snapshotting,
            ..Log::default()
        };
    }

    pub(super) fn append(&mut self, header: &BatchHeader, bytes: Bytes) {
        let end = EpochEnd { epoch: header.leader_epoch, end: header.next_offset() };
        self.new_bytes += bytes.len() as u64;
        self.last_timestamp = header.max_timestamp;
        self.batches.push_back(Batch { end, bytes });
    }

    /// When the next snapshot is due, unless the log grows.
    pub(super) fn next_snapshot(&self, settings: &ControllerSettings) -> Option<Instant> {
        let due = match self.new_bytes {
            0 => None,
            bytes if bytes >= settings.snapshot_bytes => Some(self.snapshotted_at),
            _ => settings.snapshot_ms.map(|ms| self.snapshotted_at.plus_ms(ms)),
        };
        due.filter(|_| !self.is_snapshotting).map(|due| due.max(self.retry_at))
    }

    pub(super) fn begin_snapshot(&mut self, image: Arc<Image>) -> Snapshot {
        let EpochEnd { epoch, end } = self.end();
        self.is_snapshotting = true;
        Snapshot { id: SnapshotId { end, epoch }, image, timestamp: self.last_timestamp }
    }

    pub(super) fn on_snapshotted(&mut self, id: SnapshotId, file: Option<Bytes>, now: Instant) {
        self.is_snapshotting = false;
        // A later snapshot of the leader may have been installed meanwhile.
        if self.newest.as_ref().is_some_and(|newest| newest.id.end >= id.end) {
            return;
        }
        let Some(bytes) = file else {
            self.retry_at = now.plus_ms(RETRY_MS);
            return;
        };
        self.replaced = self.newest.replace(File { id, bytes, in_use_until: Instant::default() });
        if let Some(previous) = self.replaced.as_ref().map(|file| file.id) {
            self.batches.drain(..self.count_below(previous.end));
            self.start = Some(previous);
        }
        let later = self.batches.range(self.count_below(id.end)..);
        self.new_bytes = later.map(|batch| batch.bytes.len() as u64).sum();
        self.snapshotted_at = now;
        self.release(now);
    }

    /// When the replaced snapshot can be dropped.
    pub(super) fn next_release(&self) -> Option<Instant> {
        self.replaced.as_ref().map(|file| file.in_use_until)
    }

    pub(super) fn release(&mut self, now: Instant) {
        self.replaced.take_if(|file| file.in_use_until <= now);
    }

    /// At least one whole batch, if there is any after the fetch offset.
    pub(super) fn read(&self, fetch: &MetadataFetch) -> MetadataFetched {
        let (MetadataFetch { offset, last_epoch, .. }, start) = (*fetch, self.start());
        let is_before_start = offset < start.end
            || last_epoch < start.epoch
            || (offset == start.end && last_epoch != start.epoch);
        if let Some(newest) = self.newest.as_ref().filter(|_| is_before_start) {
            return MetadataFetched::Snapshot(newest.id);
        }
        let known = self.batches.partition_point(|batch| batch.end.epoch <= last_epoch);
        let epoch_end = known.checked_sub(1).map_or(start, |last| self.batches[last].end);
        if epoch_end.epoch != last_epoch || epoch_end.end < offset {
            return MetadataFetched::Diverging(epoch_end);
        }
        let (most, mut len) = (MAX_RESPONSE_BYTES.min(fetch.max_bytes as usize), 0);
        let later = self.batches.range(self.count_below(offset)..).map(|batch| &batch.bytes);
        let fitting = Vec::from_iter(later.take_while(|bytes| {
            len += bytes.len();
            len <= most || len == bytes.len()
        }));
        let records = match fitting[..] {
            [only] => only.clone(),
            _ => Vec::from_iter(fitting.iter().map(|bytes| &bytes[..])).concat().into(),
        };
        MetadataFetched::Records(self.end().end, records)
    }

    pub(super) fn read_snapshot(
        &mut self,
        fetch: &SnapshotFetch,
        now: Instant,
    ) -> Result<SnapshotPiece, PeerError> {
        if let Some(last) = fetch.log_end() {
            return piece_of(self.batch_after(last).ok_or(PeerError::SnapshotNotFound)?, fetch);
        }
        let mut files = self.newest.iter_mut().chain(&mut self.replaced);
        let file = files.find(|file| file.id == fetch.snapshot);
        let file = file.ok_or(PeerError::SnapshotNotFound)?;
        let piece = piece_of(&file.bytes, fetch)?;
        file.in_use_until = now.plus_ms(DOWNLOAD_IDLE_MS);
        Ok(piece)
    }

    /// The batch that continues an observer's log.
    fn batch_after(&self, last: EpochEnd) -> Option<&Bytes> {
        let at = self.count_below(last.end);
        let before = at.checked_sub(1).map_or(self.start(), |index| self.batches[index].end);
        self.batches.get(at).filter(|_| before == last).map(|batch| &batch.bytes)
    }
}

fn piece_of(bytes: &Bytes, fetch: &SnapshotFetch) -> Result<SnapshotPiece, PeerError> {
    let (size, position) = (bytes.len() as u64, fetch.position);
    if position >= size {
        return Err(PeerError::PositionOutOfRange);
    }
    let rest = bytes.slice(position as usize..);
    let len = rest.len().min(MAX_RESPONSE_BYTES).min(fetch.max_bytes as usize);
    Ok(SnapshotPiece { size, position, bytes: rest.slice(..len) })
}
