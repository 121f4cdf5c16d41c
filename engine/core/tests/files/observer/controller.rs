//! The leader of a quorum, with a log that a test writes. It serves one batch at a time.

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset, Timestamp};
use corelog_core::io::peer::{
    MetadataFetch, MetadataFetched, PeerError, PeerRequest, PeerResponse, QuorumLeader,
    SnapshotPiece,
};
use corelog_core::log::EpochEnd;
use corelog_core::metadata::Record;
use corelog_core::metadata::record::BrokerId;
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord};

use super::address;

/// Bytes of a piece of a snapshot.
const PIECE: usize = 100;

#[derive(Clone)]
pub(super) struct Controller {
    epoch: LeaderEpoch,
    log: Vec<(BatchHeader, Bytes)>,
    pub(super) high_watermark: Offset,
    /// The log starts at its end.
    pub(super) snapshot: Option<(SnapshotId, Bytes)>,
}

/// A batch of these values, or of one control record of this type.
fn batch(base: Offset, epoch: LeaderEpoch, values: &[Bytes], control: Option<u8>) -> Bytes {
    let mut builder = BatchBuilder::new(Codec::None).base_offset(base).leader_epoch(epoch);
    let key = control.map(|kind| [0, 0, 0, kind]);
    if control.is_some() {
        builder = builder.control();
    }
    for value in values {
        let key = key.as_ref().map(|key| &key[..]);
        builder.append(NewRecord {
            timestamp: Timestamp(1),
            key,
            value: Some(value),
            headers: &[],
        });
    }
    builder.build().expect("a batch")
}

impl Controller {
    pub(super) fn new() -> Controller {
        let (epoch, log, high_watermark) = (LeaderEpoch(0), Vec::new(), Offset(0));
        let mut controller = Controller { epoch, log, high_watermark, snapshot: None };
        controller.elect();
        controller.commit(&[Record::FeatureLevel { name: "metadata.version".into(), level: 30 }]);
        controller
    }

    pub(super) fn end(&self) -> Offset {
        self.log.last().map_or(Offset(0), |(header, _)| header.next_offset())
    }

    /// Begins a new epoch with a LeaderChange record, without the uncommitted batches.
    pub(super) fn elect(&mut self) {
        self.log.retain(|(header, _)| header.next_offset() <= self.high_watermark);
        self.epoch = self.epoch.next();
        self.push(&[Bytes::from_static(&[0; 9])], Some(2));
    }

    pub(super) fn push(&mut self, values: &[Bytes], control: Option<u8>) {
        let bytes = batch(self.end(), self.epoch, values, control);
        self.log.push((BatchHeader::parse(&bytes).expect("a header"), bytes));
    }

    pub(super) fn append(&mut self, records: &[Record]) {
        self.push(&Vec::from_iter(records.iter().map(Record::encode)), None);
    }

    pub(super) fn commit(&mut self, records: &[Record]) {
        self.append(records);
        self.high_watermark = self.end();
    }

    /// Replaces the whole log by a snapshot of these records, in Kafka's form.
    pub(super) fn compact(&mut self, records: &[Record]) {
        let id = SnapshotId { end: self.end(), epoch: self.epoch };
        let values = Vec::from_iter(records.iter().map(Record::encode));
        let file = [
            batch(Offset(0), id.epoch, &[Bytes::from_static(&[0; 11])], Some(3)),
            batch(Offset(1), id.epoch, &values, None),
            batch(Offset(1 + values.len() as i64), id.epoch, &[vec![0; 3].into()], Some(4)),
        ];
        self.snapshot = Some((id, file.concat().into()));
    }

    pub(super) fn leader(&self) -> QuorumLeader {
        QuorumLeader { id: BrokerId(9), epoch: self.epoch, address: Some(address(1)) }
    }

    /// `None` if the request waits for news.
    pub(super) fn serve(&self, request: &PeerRequest) -> Option<PeerResponse> {
        match request {
            PeerRequest::FetchMetadata(fetch) if fetch.epoch < self.epoch => {
                Some(PeerResponse::FetchMetadata(self.leader(), Err(PeerError::FencedLeaderEpoch)))
            }
            PeerRequest::FetchMetadata(fetch) => {
                Some(PeerResponse::FetchMetadata(self.leader(), Ok(self.fetch(fetch)?)))
            }
            PeerRequest::FetchSnapshot(fetch) => {
                let found = self.snapshot.as_ref().filter(|(id, _)| *id == fetch.snapshot);
                let piece = found.map(|(_, file)| {
                    let (position, from) = (fetch.position, fetch.position as usize);
                    let bytes = file.slice(from..file.len().min(from + PIECE));
                    SnapshotPiece { size: file.len() as u64, position, bytes }
                });
                let piece = piece.ok_or(PeerError::SnapshotNotFound);
                Some(PeerResponse::FetchSnapshot(self.leader(), piece))
            }
            other => panic!("the observer sends {other:?}"),
        }
    }

    fn fetch(&self, fetch: &MetadataFetch) -> Option<MetadataFetched> {
        if let Some((id, _)) = self.snapshot.as_ref().filter(|(id, _)| fetch.offset < id.end) {
            return Some(MetadataFetched::Snapshot(*id));
        }
        let last = self.log.iter().rfind(|(header, _)| header.leader_epoch <= fetch.last_epoch);
        let (epoch, end) = last.map_or((LeaderEpoch(0), Offset(0)), |(last, _)| {
            (last.leader_epoch, last.next_offset())
        });
        if epoch != fetch.last_epoch || end < fetch.offset {
            return Some(MetadataFetched::Diverging(EpochEnd { epoch, end }));
        }
        let next = self.log.iter().find(|(header, _)| header.base_offset == fetch.offset);
        let waits = fetch.max_wait_ms > 0 && fetch.high_watermark == Some(self.high_watermark);
        let records = next.map(|(_, bytes)| bytes.clone()).or((!waits).then(Bytes::new))?;
        Some(MetadataFetched::Records(self.high_watermark, records))
    }
}
