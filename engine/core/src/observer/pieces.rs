//! Fetches the metadata log in small pieces, over a path that drops large packets.
//!
//! Heartbeats pass such a path, so the broker stays unfenced. Without the metadata it would keep
//! naming itself to clients as the leader of partitions that have moved.
//!
//! The batches enter the buffer uncommitted. The next ordinary fetch has no records left to carry,
//! and brings the high watermark.

use crate::id::Instant;
use crate::io::notice::observer::ObserverNotice;
use crate::io::peer::{SnapshotFetch, SnapshotPiece};
use crate::metadata::image::Address;
use crate::observer::buffer::Buffer;
use crate::observer::download::Download;

/// Bytes of one piece.
pub(super) const PIECE_BYTES: u32 = 512;

/// Bytes after which an ordinary fetch is tried again, which suits a merely slow link better.
const ROUND_BYTES: u64 = 256 << 10;

/// Milliseconds between two notices of one kind.
const NOTICE_MS: u64 = 60_000;

/// The batches from the buffer's end on, from one controller.
#[derive(Debug)]
pub(super) struct Pieces {
    controller: Address,
    batch: Download,
    /// Bytes that this batch and later ones may have.
    room: u64,
}

fn next_batch(buffer: &Buffer) -> Download {
    Download::new(SnapshotFetch::batch_after(buffer.end()))
}

impl Pieces {
    pub(super) fn new(controller: Address, buffer: &Buffer) -> Pieces {
        Pieces { controller, batch: next_batch(buffer), room: ROUND_BYTES }
    }

    /// The batch to ask this controller for.
    pub(super) fn batch_at(&self, controller: &Address) -> Option<&Download> {
        (self.controller == *controller).then_some(&self.batch)
    }

    /// Returns `None` when an ordinary fetch is due.
    ///
    /// # Errors
    ///
    /// The piece or its batch is misplaced or damaged.
    pub(super) fn add(
        mut self,
        piece: SnapshotPiece,
        buffer: &mut Buffer,
    ) -> Result<Option<Pieces>, String> {
        let Some(room) = self.room.checked_sub(piece.size) else { return Ok(None) };
        self.batch.add(piece)?;
        if self.batch.is_complete() {
            buffer.append(&self.batch.into_pieces().concat().into())?;
            (self.batch, self.room) = (next_batch(buffer), room);
        }
        Ok((!buffer.is_full()).then_some(self))
    }
}

/// The earliest time of the next notice of each kind.
#[derive(Debug, Default)]
pub(super) struct PieceNotices {
    fetching: Instant,
    too_large: Instant,
}

impl PieceNotices {
    /// A piece of a batch of `bytes` has arrived. Timeouts alone may mean a stopped controller.
    pub(super) fn on_piece(
        &mut self,
        from: &Address,
        bytes: u64,
        now: Instant,
    ) -> Option<ObserverNotice> {
        let (controller, limit) = (from.clone(), ROUND_BYTES);
        let (due, notice) = if bytes > limit {
            (&mut self.too_large, ObserverNotice::TooLargeForPieces { controller, bytes, limit })
        } else {
            (&mut self.fetching, ObserverNotice::FetchingInPieces(controller))
        };
        if now < *due {
            return None;
        }
        *due = now.plus_ms(NOTICE_MS);
        Some(notice)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::id::{LeaderEpoch, Offset, Timestamp};
    use crate::io::peer::{
        MetadataFetched, PeerError, PeerFailure, PeerRequest, PeerResponse, QuorumLeader,
    };
    use crate::log::EpochEnd;
    use crate::metadata::record::{BrokerId, DirectoryId};
    use crate::metadata::{Image, Record, batch};
    use crate::observer::fetcher::Fetcher;
    use crate::record::batch::stamp;
    use crate::settings::cluster::ClusterSettings;

    const EPOCH: LeaderEpoch = LeaderEpoch(1);

    /// Has the registration of one of Corelog's controllers.
    fn corelog_image() -> Image {
        let feature = b"\x10corelog.version\0\0\0\x01\0";
        let fields: [&[u8]; 5] = [&[1, 27, 0, 0, 0, 0, 1], &[9; 16], &[0, 1, 2], feature, &[0]];
        let mut image = Image::default();
        image.replay(&Record::decode(&fields.concat()).expect("a record")).expect("it fits");
        image
    }

    fn batch_at((offset, len): (i64, usize)) -> Bytes {
        let record = Record::FeatureLevel { name: "f".repeat(len), level: 1 };
        let mut bytes = batch::encode(&[record], Timestamp(1)).expect("a batch").1.to_vec();
        stamp(&mut bytes, Offset(offset), EPOCH);
        bytes.into()
    }

    /// The response of a leader with one record in each batch, unless that has over 1,000 bytes.
    fn respond(log: &[Bytes], has_pieces: bool, request: PeerRequest) -> Option<PeerResponse> {
        let leader = QuorumLeader { id: BrokerId(1), epoch: EPOCH, address: None };
        match request {
            PeerRequest::FetchMetadata(fetch) => {
                let records = Some(log[fetch.offset.0 as usize..].concat());
                let records = records.filter(|bytes| bytes.len() <= 1_000)?.into();
                let fetched = MetadataFetched::Records(Offset(log.len() as i64), records);
                Some(PeerResponse::FetchMetadata(leader, Ok(fetched)))
            }
            PeerRequest::FetchSnapshot(fetch) if fetch.max_bytes <= 1_000 => {
                let batch = log.get(fetch.log_end()?.end.0 as usize).filter(|_| has_pieces);
                let piece = batch.ok_or(PeerError::SnapshotNotFound).map(|batch| {
                    let mut bytes = batch.slice(fetch.position as usize..);
                    bytes.truncate(fetch.max_bytes as usize);
                    SnapshotPiece { size: batch.len() as u64, position: fetch.position, bytes }
                });
                Some(PeerResponse::FetchSnapshot(leader, piece))
            }
            _ => None,
        }
    }

    #[test]
    fn pieces_and_their_limit_are_each_reported_at_a_bounded_rate() {
        let (from, limit) = (Address { host: "host".into(), port: 1 }, ROUND_BYTES);
        let fetching = ObserverNotice::FetchingInPieces(from.clone());
        let too_large =
            ObserverNotice::TooLargeForPieces { controller: from.clone(), bytes: limit + 1, limit };
        let mut notices = PieceNotices::default();
        for (ms, bytes, expected) in [
            (0, limit, Some(&fetching)),
            (1, limit, None),
            (2, limit + 1, Some(&too_large)),
            (NOTICE_MS, limit + 1, None),
            (NOTICE_MS, 1, Some(&fetching)),
        ] {
            let notice = notices.on_piece(&from, bytes, Instant(0).plus_ms(ms));
            assert_eq!(notice.as_ref(), expected, "{ms} ms, {bytes} bytes");
        }
    }

    #[test]
    fn the_log_passes_a_path_that_drops_large_responses() {
        // The lengths of the records; the number of another response that is lost.
        for (name, lengths, lost, has_pieces) in [
            ("one large batch", [10, 3_000, 10], None, true),
            ("a backlog of small ones", [400; 3], None, true),
            ("a lost piece", [10, 3_000, 10], Some(5), true),
            ("an earlier release", [400; 3], None, false),
        ] {
            let log = Vec::from_iter((0..).zip(lengths).map(batch_at));
            let (controller, image) = (Address { host: "host".into(), port: 1 }, corelog_image());
            let settings = ClusterSettings::new(vec![controller]).into();
            let start = EpochEnd { epoch: EPOCH, end: Offset::ZERO };
            let mut fetcher = Fetcher::new(settings, DirectoryId([1; 16]), start);
            let mut fetches = 0;
            for number in 0..30 {
                let (to, _, request) = fetcher.request(&image);
                fetches += u32::from(matches!(request, PeerRequest::FetchMetadata(_)));
                let response = respond(&log, has_pieces, request).filter(|_| lost != Some(number));
                let response = response.ok_or(PeerFailure::TimedOut);
                assert!(fetcher.take_response(to, response, &image, Instant(0)).is_ok(), "{name}");
            }
            let found = Vec::from_iter(fetcher.buffer.take_committed().into_iter().map(|it| it.1));
            assert_eq!(found, if has_pieces { log } else { Vec::new() }, "{name}");
            assert!(fetches > 10, "{name}: ordinary fetches continue");
        }
    }
}
