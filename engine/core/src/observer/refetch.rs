//! Fetches all metadata before any shard runs, for a recovery that cannot trust the local copy.

use std::sync::Arc;

use bytes::Bytes;

use crate::file::SnapshotId;
use crate::id::{Instant, LeaderEpoch, Offset, Timestamp};
use crate::io::notice::observer::{ObserverFailure, ObserverNotice};
use crate::io::peer::{MetadataFetched, PeerFailure, PeerRequest, PeerResponse};
use crate::log::EpochEnd;
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::record::{Broker, BrokerId};
use crate::metadata::replay::{Input, Replay};
use crate::metadata::snapshot::Snapshot;
use crate::observer::fetcher::Fetcher;
use crate::settings::cluster::ClusterSettings;

/// The committed metadata of the cluster.
#[derive(Debug)]
pub struct FetchedMetadata {
    /// The end of their records.
    pub id: SnapshotId,
    /// The metadata.
    pub image: Arc<Image>,
    /// The same as a snapshot file.
    pub snapshot: Bytes,
}

/// The result of one response.
#[derive(Debug)]
pub enum RefetchStep {
    /// Send the next request at this time, or at once if the time has passed.
    Continue(Instant, Option<ObserverNotice>),
    /// The metadata are at least as new as any that this broker has ever stored.
    Done(Arc<FetchedMetadata>),
}

/// A fetch of the metadata from their beginning, one request at a time.
#[derive(Debug)]
pub struct Refetch {
    broker: BrokerId,
    fetcher: Fetcher,
    image: Arc<Image>,
    /// Milliseconds within which a leader without a majority resigns.
    resign_ms: u64,
    /// The current leader's epoch, its first high watermark, and the time of that response.
    first: Option<(LeaderEpoch, Offset, Instant)>,
}

impl Refetch {
    /// Begins without any metadata.
    #[must_use]
    pub fn new(settings: Arc<ClusterSettings>, broker: Broker) -> Refetch {
        let empty = EpochEnd { epoch: LeaderEpoch(0), end: Offset::ZERO };
        Refetch {
            broker: broker.id,
            resign_ms: settings.quorum_fetch_timeout_ms.saturating_mul(2),
            fetcher: Fetcher::new(settings, broker.directory, empty),
            image: Arc::default(),
            first: None,
        }
    }

    /// The next request, with its receiver and its timeout in milliseconds.
    #[must_use]
    pub fn request(&self) -> (Address, u64, PeerRequest) {
        self.fetcher.request(&self.image)
    }

    /// Takes in the result of that request.
    ///
    /// # Errors
    /// The controllers belong to another cluster, or their metadata cannot be replayed.
    pub fn on_response(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        now: Instant,
    ) -> Result<RefetchStep, ObserverFailure> {
        let served = match &response {
            Ok(PeerResponse::FetchMetadata(leader, Ok(MetadataFetched::Records(high, _)))) => {
                (*high > Offset::ZERO).then_some((leader.epoch, *high))
            }
            _ => None,
        };
        let from = self.fetcher.quorum.target().clone();
        let notice = self.fetcher.take_response(from, response, &self.image, now)?;
        self.replay().map_err(ObserverFailure::Unreadable)?;
        if !served.is_some_and(|(epoch, high)| self.is_current(epoch, high, now)) {
            let next = self.fetcher.next_request().expect("no request or snapshot is pending");
            return Ok(RefetchStep::Continue(next, notice));
        }
        let EpochEnd { epoch, end } = self.fetcher.buffer.committed_end();
        let (id, image) = (SnapshotId { end, epoch }, self.image.clone());
        let snapshot = Snapshot { id, image: image.clone(), timestamp: Timestamp::NONE }.encode();
        let snapshot = snapshot.map_err(ObserverFailure::Unwritten)?;
        Ok(RefetchStep::Done(Arc::new(FetchedMetadata { id, image, snapshot })))
    }

    fn replay(&mut self) -> Result<(), String> {
        let input = match self.fetcher.take_snapshot() {
            Some((id, pieces)) => {
                self.fetcher.restart_at(id);
                Input::Snapshot(id, pieces)
            }
            None => Input::Batches(self.fetcher.buffer.take_committed()),
        };
        let (stored, image) = (Arc::default(), self.image.clone());
        self.image = Replay { broker: self.broker, stored, image, input }.run()?.image;
        Ok(())
    }

    /// A deposed leader may serve metadata that are older than this broker's logs. Such a leader
    /// commits nothing, and soon resigns.
    fn is_current(&mut self, epoch: LeaderEpoch, high: Offset, now: Instant) -> bool {
        self.first.take_if(|(known, ..)| *known != epoch);
        let (_, first, since) = *self.first.get_or_insert((epoch, high, now));
        (high > first || now.ms_since(since) >= self.resign_ms)
            && self.fetcher.buffer.committed_end().end >= high
            && !self.image.is_in_transaction()
    }
}
