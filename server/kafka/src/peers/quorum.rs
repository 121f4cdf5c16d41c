//! The observer's requests to the controller quorum: Fetch of the metadata log, and FetchSnapshot.

use corelog_core::file::SnapshotId;
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, TopicId};
use corelog_core::io::peer::{
    MetadataFetch, MetadataFetched, PeerError, PeerFailure, PeerResponse, QuorumLeader,
    SnapshotFetch, SnapshotPiece,
};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::name::CLUSTER_METADATA;
use corelog_core::metadata::record::BrokerId;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use corelog_wire::messages::fetch_snapshot::{self as snapshot, FetchSnapshotRequest};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::peers::call::{PeerCall, ResponseOf, Sender, int32};
use crate::peers::errors::{accepted, malformed, result_of};
use crate::peers::replicas::{TOPIC_IDS_FROM, diverging, records, replica_request};

const METADATA: Uuid = Uuid(TopicId::METADATA.0);

impl PeerCall for MetadataFetch {
    type Request = FetchRequest;
    const MIN_VERSION: i16 = TOPIC_IDS_FROM;

    fn request(&self, sender: &Sender, version: i16) -> FetchRequest {
        let partition = FetchPartition {
            partition: 0,
            current_leader_epoch: self.epoch.0,
            fetch_offset: self.offset.0,
            last_fetched_epoch: self.last_epoch.0,
            log_start_offset: -1,
            partition_max_bytes: int32(self.max_bytes),
            replica_directory_id: Uuid(self.directory.0),
            high_watermark: self.high_watermark.map_or(-1, |offset| offset.0),
        };
        let topic =
            FetchTopic { topic: Str::new(), topic_id: METADATA, partitions: vec![partition] };
        FetchRequest {
            max_wait_ms: int32(self.max_wait_ms),
            min_bytes: 1,
            max_bytes: int32(self.max_bytes),
            topics: vec![topic],
            cluster_id: Some(sender.cluster_id.clone()),
            ..replica_request(sender, BrokerEpoch::NONE, version)
        }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        let topics = response.responses.into_iter().filter(|topic| topic.topic_id == METADATA);
        let part = topics.flat_map(|topic| topic.partitions).find(|one| one.partition_index == 0);
        let Some(part) = part else { return Err(without_partition(response.error_code)) };
        let endpoints =
            response.node_endpoints.iter().map(|one| (one.node_id, &one.host, one.port));
        let current = &part.current_leader;
        let leader = quorum_leader(current.leader_id, current.leader_epoch, endpoints);
        let result = match outcome(response.error_code, part.error_code, &leader)? {
            Ok(()) => Ok(fetched(part)?),
            Err(error) => Err(error),
        };
        Ok(PeerResponse::FetchMetadata(leader, result))
    }
}

fn fetched(part: PartitionData) -> Result<MetadataFetched, PeerFailure> {
    if let Some(end) = diverging(&part)? {
        return Ok(MetadataFetched::Diverging(end));
    }
    match (part.snapshot_id.end_offset, part.snapshot_id.epoch) {
        (..0, ..0) => {
            Ok(MetadataFetched::Records(Offset(part.high_watermark.max(-1)), records(part.records)))
        }
        (end @ 0.., epoch @ 0..) => Ok(MetadataFetched::Snapshot(SnapshotId {
            end: Offset(end),
            epoch: LeaderEpoch(epoch),
        })),
        (end, epoch) => Err(malformed(format!("a snapshot at offset {end} of epoch {epoch}"))),
    }
}

impl PeerCall for SnapshotFetch {
    type Request = FetchSnapshotRequest;

    fn request(&self, sender: &Sender, _: i16) -> Self::Request {
        let SnapshotId { end, epoch } = self.snapshot;
        let partitions = vec![snapshot::PartitionRequest {
            partition: 0,
            current_leader_epoch: self.epoch.0,
            snapshot_id: snapshot::SnapshotId { end_offset: end.0, epoch: epoch.0 },
            position: self.position.cast_signed(),
            replica_directory_id: Uuid(self.directory.0),
        }];
        let name = Str::from_static(CLUSTER_METADATA);
        FetchSnapshotRequest {
            replica_id: sender.id,
            max_bytes: int32(self.max_bytes),
            topics: vec![snapshot::TopicRequest { name, partitions }],
            cluster_id: Some(sender.cluster_id.clone()),
        }
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        let topics = response.topics.into_iter().filter(|topic| topic.name == CLUSTER_METADATA);
        let part = topics.flat_map(|topic| topic.partitions).find(|one| one.index == 0);
        let Some(part) = part else { return Err(without_partition(response.error_code)) };
        let endpoints =
            response.node_endpoints.iter().map(|one| (one.node_id, &one.host, one.port.into()));
        let leader = match (part.current_leader.leader_id, part.current_leader.leader_epoch) {
            // The tag is absent: epoch 0 has no leader.
            (0, 0) => quorum_leader(-1, -1, endpoints),
            (id, epoch) => quorum_leader(id, epoch, endpoints),
        };
        let result = match outcome(response.error_code, part.error_code, &leader)? {
            Ok(()) => Ok(piece(self.snapshot, part)?),
            Err(error) => Err(error),
        };
        Ok(PeerResponse::FetchSnapshot(leader, result))
    }
}

fn piece(
    asked: SnapshotId,
    part: snapshot::PartitionResponse,
) -> Result<SnapshotPiece, PeerFailure> {
    let snapshot::PartitionResponse { snapshot_id, size, position, unaligned_records, .. } = part;
    if (snapshot_id.end_offset, snapshot_id.epoch) != (asked.end.0, asked.epoch.0) {
        return Err(malformed("a piece of another snapshot"));
    }
    let len = unaligned_records.len() as u64;
    match (u64::try_from(size), u64::try_from(position)) {
        (Ok(size), Ok(position)) if position + len <= size => {
            Ok(SnapshotPiece { size, position, bytes: unaligned_records })
        }
        _ => Err(malformed(format!("{len} bytes at {position} of a snapshot of {size} bytes"))),
    }
}

fn without_partition(code: ErrorCode) -> PeerFailure {
    accepted(code).err().unwrap_or_else(|| malformed(format!("no {CLUSTER_METADATA} partition")))
}

/// The first error. A top-level error is a refusal, unless it comes with a quorum epoch.
fn outcome(
    top_level: ErrorCode,
    partition: ErrorCode,
    leader: &QuorumLeader,
) -> Result<Result<(), PeerError>, PeerFailure> {
    if leader.epoch.0 < 0 {
        accepted(top_level)?;
    }
    Ok(result_of(top_level).and(result_of(partition)))
}

fn quorum_leader<'a>(
    id: i32,
    epoch: i32,
    mut endpoints: impl Iterator<Item = (i32, &'a Str, i32)>,
) -> QuorumLeader {
    let endpoint = endpoints.find(|(node, ..)| id >= 0 && *node == id);
    QuorumLeader {
        id: BrokerId(id.max(-1)),
        epoch: LeaderEpoch(epoch.max(-1)),
        address: endpoint.and_then(|(_, host, port)| address(host, port)),
    }
}

/// An endpoint that can be connected to, and whose host is safe to log.
fn address(host: &str, port: i32) -> Option<Address> {
    let port = u16::try_from(port).ok().filter(|port| *port > 0)?;
    let is_host = !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_graphic());
    is_host.then(|| Address { host: host.into(), port })
}
