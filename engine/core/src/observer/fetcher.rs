//! Fetches the metadata log and its snapshots from the quorum's leader (KIP-595, KIP-630).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::file::SnapshotId;
use crate::id::{EffectId, Instant, Offset};
use crate::io::context::Context;
use crate::io::notice::observer::{ObserverFailure, ObserverNotice};
use crate::io::peer::{
    Channel, MetadataFetch, MetadataFetched, PeerError, PeerFailure, PeerRequest, PeerResponse,
    QuorumLeader, SnapshotFetch, SnapshotPiece,
};
use crate::log::EpochEnd;
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::record::DirectoryId;
use crate::observer::buffer::Buffer;
use crate::observer::download::Download;
use crate::observer::pieces::{PIECE_BYTES, PieceNotices, Pieces};
use crate::observer::quorum::Quorum;
use crate::settings::cluster::{ClusterSettings, has_corelog_controllers};

/// Bytes of one response from the log: as many NoOps as the buffer takes.
const LOG_BYTES: u32 = 256 << 10;

/// Bytes of one piece of a snapshot.
const SNAPSHOT_BYTES: u32 = 1 << 20;

/// Milliseconds that the leader may wait for records, as in Kafka.
const MAX_WAIT_MS: u64 = 500;

/// How often the timeout doubles for a large batch or a snapshot on a slow link.
const MAX_DOUBLINGS: u32 = 5;

/// Why a response has brought no progress.
enum Setback {
    /// The request is retried, possibly at another controller.
    Retry(PeerFailure),
    Fatal(ObserverFailure),
}

/// The next request, and the results of the earlier ones.
#[derive(Debug)]
pub(super) struct Fetcher {
    settings: Arc<ClusterSettings>,
    directory: DirectoryId,
    pub(super) quorum: Quorum,
    pub(super) buffer: Buffer,
    download: Option<Download>,
    pieces: Option<Pieces>,
    piece_notices: PieceNotices,
    /// The high watermark of the latest response that had one; `None` again after a snapshot.
    high_watermark: Option<Offset>,
    request: Option<(EffectId, Address)>,
    /// The earliest time of the next request, while the buffer is full.
    pause: Option<Instant>,
    /// Requests that were sent and have timed out, by controller, since the last response from the
    /// log. One that is silent must not get the time that a slow one needs.
    timeouts: BTreeMap<Address, u32>,
}

impl Fetcher {
    /// A fetcher for a local log that ends here.
    pub(super) fn new(
        settings: Arc<ClusterSettings>,
        directory: DirectoryId,
        end: EpochEnd,
    ) -> Fetcher {
        Fetcher {
            quorum: Quorum::new(settings.clone(), end.epoch),
            settings,
            directory,
            buffer: Buffer::new(end),
            download: None,
            pieces: None,
            piece_notices: PieceNotices::default(),
            high_watermark: None,
            request: None,
            pause: None,
            timeouts: BTreeMap::new(),
        }
    }

    pub(super) fn high_watermark(&self) -> Option<Offset> {
        self.high_watermark
    }

    pub(super) fn awaits(&self, id: EffectId) -> bool {
        self.request.as_ref().is_some_and(|(own, _)| *own == id)
    }

    /// The time of the next request, unless one is in flight or a snapshot waits for its replay.
    pub(super) fn next_request(&self) -> Option<Instant> {
        let is_idle = self.request.is_none() && !self.has_snapshot();
        let pause = self.pause.filter(|_| self.buffer.is_full());
        is_idle.then(|| self.quorum.backoff().max(pause).unwrap_or_default())
    }

    pub(super) fn has_snapshot(&self) -> bool {
        self.download.as_ref().is_some_and(Download::is_complete)
    }

    /// Takes a snapshot that is complete.
    pub(super) fn take_snapshot(&mut self) -> Option<(SnapshotId, Vec<Bytes>)> {
        let download = self.download.take_if(|download| download.is_complete())?;
        Some((download.id, download.into_pieces()))
    }

    /// Continues after a snapshot that has been replayed.
    pub(super) fn restart_at(&mut self, id: SnapshotId) {
        self.buffer = Buffer::new(EpochEnd { epoch: id.epoch, end: id.end });
        self.high_watermark = None;
    }

    /// A fetch at the log end offset.
    pub(super) fn fetch(&self, max_wait_ms: u32, max_bytes: u32) -> MetadataFetch {
        let EpochEnd { epoch: last_epoch, end: offset } = self.buffer.end();
        MetadataFetch {
            epoch: self.quorum.epoch().max(last_epoch),
            offset,
            last_epoch,
            high_watermark: self.high_watermark,
            directory: self.directory,
            max_wait_ms,
            max_bytes,
        }
    }

    pub(super) fn send_if_due(&mut self, cx: &mut Context<'_>) {
        if self.next_request().is_none_or(|due| due > cx.now.instant) {
            return;
        }
        let (to, timeout_ms, request) = self.request(cx.placement.image());
        let id = cx.send_to_peer(Channel::Observer, to.clone(), timeout_ms, request);
        self.request = Some((id, to));
    }

    /// The next request, with its receiver and its timeout in milliseconds.
    pub(super) fn request(&self, image: &Image) -> (Address, u64, PeerRequest) {
        let timeout_ms = self.settings.pace(image).fetch_timeout_ms;
        // Other channels wait until the leader is confirmed.
        let wait_ms = self.quorum.active().map_or(0, |_| MAX_WAIT_MS.min(timeout_ms / 4) as u32);
        let to = self.quorum.target().clone();
        let batch = self.pieces.as_ref().and_then(|pieces| pieces.batch_at(&to));
        let request = match batch.or(self.download.as_ref()) {
            None => PeerRequest::FetchMetadata(self.fetch(wait_ms, LOG_BYTES)),
            Some(download) => PeerRequest::FetchSnapshot(SnapshotFetch {
                epoch: self.quorum.epoch(),
                snapshot: download.id,
                position: download.position(),
                directory: self.directory,
                max_bytes: if batch.is_some() { PIECE_BYTES } else { SNAPSHOT_BYTES },
            }),
        };
        // One timeout may be a silent leader's. More mean that the response needs longer.
        let doublings = self.timeouts.get(&to).map_or(0, |count| count - 1);
        (to, timeout_ms << doublings.min(MAX_DOUBLINGS), request)
    }

    pub(super) fn on_response(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        let (_, from) = self.request.take().expect("a request is in flight");
        if let Ok(PeerResponse::FetchSnapshot(_, Ok(piece))) = &response
            && self.pieces.as_ref().is_some_and(|pieces| pieces.batch_at(&from).is_some())
        {
            let notice = self.piece_notices.on_piece(&from, piece.size, cx.now.instant);
            cx.fx.notices.extend(notice.map(Into::into));
        }
        let notice = self.take_response(from, response, cx.placement.image(), cx.now.instant)?;
        cx.fx.notices.extend(notice.map(Into::into));
        Ok(())
    }

    pub(super) fn take_response(
        &mut self,
        from: Address,
        response: Result<PeerResponse, PeerFailure>,
        image: &Image,
        now: Instant,
    ) -> Result<Option<ObserverNotice>, ObserverFailure> {
        let pieces = self.pieces.take_if(|pieces| pieces.batch_at(&from).is_some());
        match &response {
            Err(PeerFailure::TimedOut) => {
                let count = self.timeouts.entry(from.clone()).or_default();
                *count += 1;
                let was_of_log = pieces.is_none() && self.download.is_none();
                if *count > 1 && was_of_log && has_corelog_controllers(image) {
                    self.pieces = Some(Pieces::new(from.clone(), &self.buffer));
                }
            }
            Err(PeerFailure::Unreachable(_)) => _ = self.timeouts.remove(&from),
            Ok(PeerResponse::FetchMetadata(_, Ok(MetadataFetched::Records(..)))) => {
                self.timeouts.clear();
            }
            _ => {}
        }
        let (leader, result) = match (response, pieces) {
            (Ok(PeerResponse::FetchSnapshot(leader, result)), Some(pieces)) => {
                (Some(leader), self.take_piece(pieces, result))
            }
            (Ok(response), _) => self.take(response),
            (Err(failure), _) => (None, Err(Setback::Retry(failure))),
        };
        self.pause = Some(now.plus_ms(self.settings.quorum_backoff_ms.max(1)));
        let notice = match result {
            Ok(()) => leader.and_then(|leader| self.quorum.on_served(from, &leader, image)),
            Err(Setback::Fatal(failure)) => return Err(failure),
            Err(Setback::Retry(failure)) => {
                let is_foreign = failure == PeerFailure::Refused(PeerError::InconsistentClusterId);
                if is_foreign && self.quorum.on_foreign(&from) {
                    return Err(ObserverFailure::ClusterId(from));
                }
                // Another controller's file of the same name may have other bytes.
                self.download = None;
                self.quorum.on_failed((from, failure), leader.as_ref(), image, now)
            }
        };
        Ok(notice)
    }

    fn take(&mut self, response: PeerResponse) -> (Option<QuorumLeader>, Result<(), Setback>) {
        let refused = |error| Setback::Retry(PeerFailure::Refused(error));
        match (response, &mut self.download) {
            (PeerResponse::FetchMetadata(leader, result), None) => {
                (Some(leader), result.map_err(refused).and_then(|one| self.take_fetched(one)))
            }
            (PeerResponse::FetchSnapshot(leader, result), Some(download)) => {
                let added = |piece| download.add(piece).map_err(malformed);
                (Some(leader), result.map_err(refused).and_then(added))
            }
            _ => (None, Err(malformed("the response belongs to another request".to_owned()))),
        }
    }

    fn take_piece(
        &mut self,
        pieces: Pieces,
        result: Result<SnapshotPiece, PeerError>,
    ) -> Result<(), Setback> {
        self.pieces = match result {
            Ok(piece) => pieces.add(piece, &mut self.buffer).map_err(malformed)?,
            Err(PeerError::SnapshotNotFound) => None,
            Err(error) => return Err(Setback::Retry(PeerFailure::Refused(error))),
        };
        Ok(())
    }

    fn take_fetched(&mut self, fetched: MetadataFetched) -> Result<(), Setback> {
        self.pieces = None;
        let committed = self.buffer.committed_end();
        match fetched {
            MetadataFetched::Records(high_watermark, records) => {
                self.buffer.append(&records).map_err(malformed)?;
                if high_watermark >= Offset::ZERO {
                    self.buffer.commit(high_watermark);
                    self.high_watermark = Some(high_watermark);
                }
                Ok(())
            }
            MetadataFetched::Snapshot(id) if id.end > committed.end => {
                self.download = Some(Download::new(id));
                Ok(())
            }
            // The leader's log starts after this snapshot, and lacks the epoch of our last batch.
            MetadataFetched::Snapshot(id) if self.buffer.end() == committed => {
                self.truncate(EpochEnd { epoch: id.epoch, end: id.end })
            }
            MetadataFetched::Snapshot(_) => self.truncate(committed),
            MetadataFetched::Diverging(leaders) => self.truncate(leaders),
        }
    }

    fn truncate(&mut self, leaders: EpochEnd) -> Result<(), Setback> {
        let committed = self.buffer.committed_end();
        let is_valid = leaders.end >= Offset::ZERO && leaders.epoch.0 >= 0;
        if is_valid && (leaders.end < committed.end || leaders.epoch < committed.epoch) {
            let (committed, leaders) = (committed.end, leaders.end.min(committed.end));
            return Err(Setback::Fatal(ObserverFailure::Diverged { committed, leaders }));
        }
        if is_valid && self.buffer.truncate(leaders) {
            return Ok(());
        }
        let EpochEnd { epoch, end } = leaders;
        Err(malformed(format!("the log does not diverge at offset {end} of epoch {}", epoch.0)))
    }
}

fn malformed(why: String) -> Setback {
    Setback::Retry(PeerFailure::Incompatible(why.into()))
}
