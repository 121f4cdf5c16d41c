//! Fetch and FetchSnapshot: observers read the committed metadata log (KIP-595, KIP-630).

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, Offset, TopicId};
use corelog_core::io::peer::{MetadataFetch, MetadataFetched, PeerError, SnapshotFetch};
use corelog_core::metadata::name::CLUSTER_METADATA;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::request::{Leader, Request, Response};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{
    self, EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData,
};
use corelog_wire::messages::fetch_snapshot::{
    self as snapshot, FetchSnapshotRequest, FetchSnapshotResponse,
};
use corelog_wire::messages::shared::{LeaderIdAndEpoch, NodeEndpoint};
use corelog_wire::uuid::Uuid;

use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::replica_id;
use crate::translate::ApiError;
use crate::translate::controller::peer_code;

const METADATA: Uuid = Uuid(TopicId::METADATA.0);

/// The first version of Fetch whose refusal is not repeated for each partition.
const ONLY_TOP_LEVEL_FROM: i16 = 13;

/// Bytes of batches or of a snapshot in one response. A larger first batch is sent whole.
const MAX_BYTES: i32 = 8 << 20;

impl ControllerHandler for FetchRequest {
    fn sender(&self, version: i16) -> Option<i32> {
        Some(replica_id::of_fetch(version, self))
    }

    async fn answer(&self, call: &ControllerCall) -> Result<FetchResponse, ApiError> {
        let replica = replica_id::of_fetch(call.version, self);
        if self.topics.iter().flat_map(|topic| &topic.partitions).any(|it| it.fetch_offset > 0) {
            call.quorum.note_follower(BrokerId(replica));
        }
        call.check_cluster_id(self.cluster_id.as_deref())?;
        let topic = only(&self.topics)?;
        let part = only(&topic.partitions)?;
        if topic.topic_id != METADATA || part.partition != 0 {
            return Err(ErrorCode::InvalidRequest.into());
        }
        if self.max_wait_ms < 0
            || part.fetch_offset < 0
            || !(0..=part.current_leader_epoch).contains(&part.last_fetched_epoch)
        {
            let status = call.status().await?;
            return Ok(fetched(call, &status.leader, Err(PeerError::InvalidRequest)));
        }
        let fetch = MetadataFetch {
            epoch: LeaderEpoch(part.current_leader_epoch),
            offset: Offset(part.fetch_offset),
            last_epoch: LeaderEpoch(part.last_fetched_epoch),
            // Versions without the field have the largest offset, so they wait for records.
            high_watermark: (part.high_watermark >= 0).then_some(Offset(part.high_watermark)),
            directory: DirectoryId(part.replica_directory_id.0),
            max_wait_ms: self.max_wait_ms.cast_unsigned(),
            max_bytes: bounded(self.max_bytes),
        };
        match call.ask(Request::Fetch(BrokerId(replica), fetch)).await? {
            Response::Fetch(leader, result) => Ok(fetched(call, &leader, result)),
            other => unreachable!("Fetch has the response {other:?}"),
        }
    }

    fn refusal(self, error: ApiError) -> FetchResponse {
        FetchResponse { error_code: top_level(error.code), ..FetchResponse::default() }
    }

    /// Versions before 7 have no top-level error.
    fn refusal_in(mut self, version: i16, error: ApiError) -> FetchResponse {
        let topics = std::mem::take(&mut self.topics);
        let mut response = self.refusal(error);
        if version < ONLY_TOP_LEVEL_FROM {
            let error_code = response.error_code;
            response.responses = topics.into_iter().map(|it| refused(it, error_code)).collect();
        }
        response
    }
}

fn refused(asked: fetch::FetchTopic, error_code: ErrorCode) -> FetchableTopicResponse {
    let partitions = asked.partitions.iter().map(|part| PartitionData {
        partition_index: part.partition,
        error_code,
        high_watermark: -1,
        aborted_transactions: Some(Vec::new()),
        records: Some(Bytes::new().into()),
        ..PartitionData::default()
    });
    let partitions = partitions.collect();
    FetchableTopicResponse { topic: asked.topic, topic_id: asked.topic_id, partitions }
}

fn fetched(
    call: &ControllerCall,
    leader: &Leader,
    result: Result<MetadataFetched, PeerError>,
) -> FetchResponse {
    let mut part = PartitionData {
        high_watermark: -1,
        aborted_transactions: Some(Vec::new()),
        records: Some(Bytes::new().into()),
        current_leader: LeaderIdAndEpoch { leader_id: id_of(leader), leader_epoch: leader.epoch.0 },
        ..PartitionData::default()
    };
    match result {
        Ok(MetadataFetched::Records(high_watermark, batches)) => {
            (part.high_watermark, part.records) = (high_watermark.0, Some(batches.into()));
        }
        Ok(MetadataFetched::Diverging(at)) => {
            part.diverging_epoch = EpochEndOffset { epoch: at.epoch.0, end_offset: at.end.0 };
        }
        Ok(MetadataFetched::Snapshot(id)) => {
            part.snapshot_id = fetch::SnapshotId { end_offset: id.end.0, epoch: id.epoch.0 };
        }
        Err(error) => part.error_code = peer_code(error),
    }
    let topic =
        FetchableTopicResponse { topic_id: METADATA, partitions: vec![part], ..Default::default() };
    let address = leader.voter.as_ref().and_then(|voter| call.address_of(voter));
    let endpoint = address.map(|address| NodeEndpoint {
        node_id: id_of(leader),
        host: (*address.host).into(),
        port: address.port.into(),
        rack: None,
    });
    let node_endpoints = endpoint.into_iter().collect();
    FetchResponse { responses: vec![topic], node_endpoints, ..FetchResponse::default() }
}

impl ControllerHandler for FetchSnapshotRequest {
    fn sender(&self, _: i16) -> Option<i32> {
        Some(self.replica_id)
    }

    async fn answer(&self, call: &ControllerCall) -> Result<FetchSnapshotResponse, ApiError> {
        call.check_cluster_id(self.cluster_id.as_deref())?;
        let topic = only(&self.topics)?;
        let asked = only(&topic.partitions)?;
        let mut part = snapshot::PartitionResponse { index: asked.partition, ..Default::default() };
        let mut response = FetchSnapshotResponse::default();
        if topic.name == CLUSTER_METADATA && asked.partition == 0 {
            let request = Request::FetchSnapshot(snapshot_fetch(asked, self.max_bytes));
            let (leader, result) = match call.ask(request).await? {
                Response::FetchSnapshot(leader, result) => (leader, result),
                other => unreachable!("FetchSnapshot has the response {other:?}"),
            };
            let (leader_id, leader_epoch) = (id_of(&leader), leader.epoch.0);
            part.current_leader = snapshot::CurrentLeader { leader_id, leader_epoch };
            if let Some(address) = leader.voter.as_ref().and_then(|voter| call.address_of(voter)) {
                let (host, port) = ((*address.host).into(), address.port);
                response.node_endpoints.push(snapshot::NodeEndpoint {
                    node_id: leader_id,
                    host,
                    port,
                });
            }
            match result {
                Ok(piece) => {
                    part.snapshot_id = asked.snapshot_id.clone();
                    part.size = piece.size.cast_signed();
                    part.position = piece.position.cast_signed();
                    part.unaligned_records = piece.bytes;
                }
                Err(error) => part.error_code = peer_code(error),
            }
        } else {
            part.error_code = ErrorCode::UnknownTopicOrPartition;
        }
        let name = topic.name.clone();
        response.topics.push(snapshot::TopicResponse { name, partitions: vec![part] });
        Ok(response)
    }

    fn refusal(self, error: ApiError) -> FetchSnapshotResponse {
        FetchSnapshotResponse { error_code: top_level(error.code), ..Default::default() }
    }
}

fn snapshot_fetch(asked: &snapshot::PartitionRequest, max_bytes: i32) -> SnapshotFetch {
    let snapshot::SnapshotId { end_offset, epoch } = asked.snapshot_id;
    SnapshotFetch {
        epoch: LeaderEpoch(asked.current_leader_epoch),
        snapshot: SnapshotId { end: Offset(end_offset), epoch: LeaderEpoch(epoch) },
        // A negative position is out of range, as this one is.
        position: u64::try_from(asked.position).unwrap_or(i64::MAX.cast_unsigned()),
        directory: DirectoryId(asked.replica_directory_id.0),
        max_bytes: bounded(max_bytes),
    }
}

/// A request to the quorum names one partition.
fn only<T>(all: &[T]) -> Result<&T, ApiError> {
    match all {
        [one] => Ok(one),
        _ => Err(ErrorCode::InvalidRequest.into()),
    }
}

fn bounded(max_bytes: i32) -> u32 {
    max_bytes.clamp(1, MAX_BYTES).cast_unsigned()
}

fn id_of(leader: &Leader) -> i32 {
    leader.voter.as_ref().map_or(BrokerId::NONE, |voter| voter.id.node).0
}

/// A controller that is unformed, overloaded or stopping sends the observer to another one. A Java
/// broker logs every other top-level code as an error.
fn top_level(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::NotController | ErrorCode::RequestTimedOut => ErrorCode::BrokerNotAvailable,
        code => code,
    }
}
