//! Requests of the observer and of followers.

use corelog_core::file::SnapshotId;
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset};
use corelog_core::io::peer::{
    LogBound, MetadataFetch, MetadataFetched, OffsetQuestion, PeerError, QuorumLeader,
    ReplicaFetch, ReplicaFetchPart, ReplicaFetched, SnapshotFetch, SnapshotPiece,
};
use corelog_core::log::EpochEnd;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{
    self, EpochEndOffset, FetchPartition, FetchRequest, FetchResponse, FetchableTopicResponse,
    PartitionData, ReplicaState,
};
use corelog_wire::messages::fetch_snapshot::{
    self as snapshot, FetchSnapshotRequest, FetchSnapshotResponse,
};
use corelog_wire::messages::list_offsets::*;
use corelog_wire::messages::shared::{LeaderIdAndEpoch, NodeEndpoint};
use corelog_wire::uuid::Uuid;

use super::*;

/// A change to a good response, and its outcome.
type Case<T> = (fn(&mut T), Outcome);

const SNAPSHOT: SnapshotId = SnapshotId { end: Offset(40), epoch: LeaderEpoch(2) };
const DIVERGING: EpochEnd = EpochEnd { epoch: LeaderEpoch(2), end: Offset(6) };
const METADATA_FETCH: PeerRequest = PeerRequest::FetchMetadata(MetadataFetch {
    epoch: LeaderEpoch(3),
    offset: Offset(10),
    last_epoch: LeaderEpoch(2),
    high_watermark: None,
    directory: DirectoryId([9; 16]),
    max_wait_ms: 500,
    max_bytes: u32::MAX,
});

fn fetch_response(topic: TopicId, partitions: Vec<PartitionData>) -> FetchResponse {
    let topic =
        FetchableTopicResponse { topic_id: Uuid(topic.0), partitions, ..Default::default() };
    FetchResponse { responses: vec![topic], ..Default::default() }
}

fn leader(host: Option<&str>) -> QuorumLeader {
    let address = host.map(|host| Address { host: host.into(), port: 9093 });
    QuorumLeader { id: BrokerId(1), epoch: LeaderEpoch(4), address }
}

#[test]
fn a_metadata_fetch_has_the_fields_of_its_version() {
    let (zero, directory) = (Uuid::ZERO, Uuid([9; 16]));
    for (version, replica_ids, replica_directory_id, high_watermark) in [
        (14, (7, -1), zero, i64::MAX),
        (16, (-1, 7), zero, i64::MAX),
        (17, (-1, 7), directory, i64::MAX),
        (18, (-1, 7), directory, -1),
    ] {
        let (sent, _) = exchange::<FetchRequest>(version, METADATA_FETCH, &Default::default());
        assert_eq!((sent.replica_id, sent.replica_state.replica_id), replica_ids);
        assert_eq!((sent.session_epoch, sent.cluster_id), (-1, Some("cluster".into())));
        let wanted = FetchPartition {
            partition: 0,
            current_leader_epoch: 3,
            fetch_offset: 10,
            last_fetched_epoch: 2,
            log_start_offset: -1,
            partition_max_bytes: i32::MAX,
            replica_directory_id,
            high_watermark,
        };
        assert_eq!(sent.topics[0].partitions, [wanted]);
    }
}

#[test]
fn a_metadata_fetch_keeps_the_leader_with_its_result() {
    let of = |host, result| Ok(PeerResponse::FetchMetadata(leader(host), result));
    let (known, batches) = (Some("one"), || MetadataFetched::Records(Offset(12), "batches".into()));
    fn part(response: &mut FetchResponse) -> &mut PartitionData {
        &mut response.responses[0].partitions[0]
    }
    let refused = || Err(PeerFailure::Refused(PeerError::InconsistentClusterId));
    let cases: [Case<FetchResponse>; 11] = [
        (|_| {}, of(known, Ok(batches()))),
        (|r| r.node_endpoints[1].host = "a\nb".into(), of(None, Ok(batches()))),
        (|r| r.node_endpoints[1].port = 70_000, of(None, Ok(batches()))),
        (
            |r| part(r).error_code = ErrorCode::FencedLeaderEpoch,
            of(known, Err(PeerError::FencedLeaderEpoch)),
        ),
        (|r| r.error_code = ErrorCode::InvalidRequest, of(known, Err(PeerError::InvalidRequest))),
        (|r| (r.error_code, r.responses) = (ErrorCode::InconsistentClusterId, vec![]), refused()),
        (
            |r| {
                r.error_code = ErrorCode::InconsistentClusterId;
                part(r).current_leader = LeaderIdAndEpoch::default();
            },
            refused(),
        ),
        (
            |r| part(r).diverging_epoch = EpochEndOffset { epoch: 2, end_offset: 6 },
            of(known, Ok(MetadataFetched::Diverging(DIVERGING))),
        ),
        (
            |r| part(r).snapshot_id = fetch::SnapshotId { end_offset: 40, epoch: 2 },
            of(known, Ok(MetadataFetched::Snapshot(SNAPSHOT))),
        ),
        (|r| part(r).snapshot_id.epoch = 2, malformed("a snapshot at offset -1 of epoch 2")),
        (|r| part(r).partition_index = 1, malformed("no __cluster_metadata partition")),
    ];
    for (change, expected) in cases {
        let part = PartitionData {
            high_watermark: 12,
            records: Some(Bytes::from("batches").into()),
            current_leader: LeaderIdAndEpoch { leader_id: 1, leader_epoch: 4 },
            ..Default::default()
        };
        let mut response = fetch_response(TopicId::METADATA, vec![part]);
        let endpoint = |(node_id, host): (i32, &str)| NodeEndpoint {
            node_id,
            host: host.into(),
            port: 9093,
            rack: None,
        };
        response.node_endpoints = [(2, "two"), (1, "one")].map(endpoint).into();
        change(&mut response);
        assert_same(&exchange::<FetchRequest>(18, METADATA_FETCH, &response).1, &expected);
    }
}

#[test]
fn a_snapshot_piece_is_checked() {
    let request = PeerRequest::FetchSnapshot(SnapshotFetch {
        epoch: LeaderEpoch(4),
        snapshot: SNAPSHOT,
        position: 5,
        directory: DirectoryId([9; 16]),
        max_bytes: 100,
    });
    let piece = || Ok(SnapshotPiece { size: 8, position: 5, bytes: "abc".into() });
    let of = |leader, result| Ok(PeerResponse::FetchSnapshot(leader, result));
    let unknown = QuorumLeader { id: BrokerId::NONE, epoch: LeaderEpoch(-1), address: None };
    let cases: [Case<snapshot::PartitionResponse>; 6] = [
        (|_| {}, of(leader(Some("one")), piece())),
        (|part| part.current_leader = Default::default(), of(unknown, piece())),
        (
            |part| part.error_code = ErrorCode::SnapshotNotFound,
            of(leader(Some("one")), Err(PeerError::SnapshotNotFound)),
        ),
        (|part| part.size = 7, malformed("3 bytes at 5 of a snapshot of 7 bytes")),
        (|part| part.position = -1, malformed("3 bytes at -1 of a snapshot of 8 bytes")),
        (|part| part.snapshot_id.epoch = 3, malformed("a piece of another snapshot")),
    ];
    for (change, expected) in cases {
        let snapshot_id = snapshot::SnapshotId { end_offset: 40, epoch: 2 };
        let mut part = snapshot::PartitionResponse {
            snapshot_id: snapshot_id.clone(),
            size: 8,
            position: 5,
            unaligned_records: "abc".into(),
            current_leader: snapshot::CurrentLeader { leader_id: 1, leader_epoch: 4 },
            ..Default::default()
        };
        change(&mut part);
        let name = "__cluster_metadata".into();
        let response = FetchSnapshotResponse {
            topics: vec![snapshot::TopicResponse { name, partitions: vec![part] }],
            node_endpoints: vec![snapshot::NodeEndpoint {
                node_id: 1,
                host: "one".into(),
                port: 9093,
            }],
            ..Default::default()
        };
        let (sent, outcome) = exchange::<FetchSnapshotRequest>(1, request.clone(), &response);
        let asked = &sent.topics[0].partitions[0];
        assert_eq!((sent.replica_id, sent.max_bytes, asked.current_leader_epoch), (7, 100, 4));
        assert_eq!((&asked.snapshot_id, asked.position), (&snapshot_id, 5));
        assert_same(&outcome, &expected);
    }
}

fn replica_fetch(partitions: impl IntoIterator<Item = TopicPartition>) -> PeerRequest {
    let part = |partition| ReplicaFetchPart {
        partition,
        epoch: LeaderEpoch(3),
        offset: Offset(10),
        last_epoch: None,
        log_start: Offset(4),
        max_bytes: 100,
    };
    PeerRequest::Fetch(ReplicaFetch {
        broker_epoch: BrokerEpoch(5),
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 1_000,
        session_id: 77,
        session_epoch: 2,
        parts: partitions.into_iter().map(part).collect(),
        forgotten: vec![partition(3, 1), partition(3, 0)],
    })
}

#[test]
fn a_replica_fetch_keeps_the_order_of_its_partitions() {
    let request =
        replica_fetch([partition(2, 1), partition(2, 2), partition(1, 0), partition(2, 0)]);
    let (sent, _) = exchange::<FetchRequest>(18, request, &Default::default());
    let runs = sent.topics.iter().map(|topic| (topic.topic_id.0[0], topic.partitions.len()));
    assert_eq!(runs.collect::<Vec<_>>(), [(2, 2), (1, 1), (2, 1)]);
    let wanted = FetchPartition {
        current_leader_epoch: 3,
        fetch_offset: 10,
        log_start_offset: 4,
        partition_max_bytes: 100,
        ..Default::default()
    };
    assert_eq!(sent.topics[1].partitions, [wanted]);
    assert_eq!(sent.replica_state, ReplicaState { replica_id: 7, replica_epoch: 5 });
    assert_eq!((sent.max_wait_ms, sent.min_bytes, sent.max_bytes), (500, 1, 1_000));
    assert_eq!((sent.session_id, sent.session_epoch), (77, 2));
    assert_eq!(sent.forgotten_topics_data[0].partitions, [1, 0]);
}

#[test]
fn results_of_a_replica_fetch() {
    let of = |result| Ok(PeerResponse::Fetch(77, vec![(partition(2, 0), result)]));
    let fetched = |diverging| {
        let (high_watermark, log_start) = (Offset(12), Offset(4));
        of(Ok(ReplicaFetched {
            high_watermark,
            log_start,
            purged: Offset::ZERO,
            diverging,
            records: Bytes::new(),
        }))
    };
    let refused = Err(PeerFailure::Refused(PeerError::FetchSessionIdNotFound));
    let (none, out_of_range) = (ErrorCode::None, ErrorCode::OffsetOutOfRange);
    for (top_level, error_code, partition_index, (epoch, end_offset), expected) in [
        (none, none, 0, (-1, -1), fetched(None)),
        (none, none, 0, (2, 6), fetched(Some(DIVERGING))),
        (none, none, 0, (2, -1), malformed("diverging epoch 2 ends at offset -1")),
        (none, none, -1, (-1, -1), malformed("partition -1")),
        (none, out_of_range, 0, (-1, -1), of(Err(PeerError::OffsetOutOfRange))),
        (ErrorCode::FetchSessionIdNotFound, none, 0, (-1, -1), refused),
    ] {
        let part = PartitionData {
            partition_index,
            error_code,
            high_watermark: 12,
            log_start_offset: 4,
            diverging_epoch: EpochEndOffset { epoch, end_offset },
            ..Default::default()
        };
        let mut response = fetch_response(TopicId([2; 16]), vec![part]);
        (response.error_code, response.session_id) = (top_level, 77);
        assert_same(&exchange::<FetchRequest>(18, replica_fetch([]), &response).1, &expected);
    }
}

#[test]
fn many_partitions_go_to_the_work_thread_and_records_are_not_copied() {
    for (asked, returned, offloads) in [(10, 10, 0), (0, 100_000, 1), (100_000, 100_000, 2)] {
        let part = |partition_index| PartitionData { partition_index, ..Default::default() };
        let mut parts: Vec<_> = (0..returned).map(part).collect();
        parts[0].records = Some(Bytes::from(vec![1; 4 << 20]).into());
        let response = fetch_response(TopicId([2; 16]), parts);
        let mut script = Script::serving(ApiKey::Fetch, 18).then(18, &response);
        let frame = script.responses[1].clone();
        let outcome = script.run(replica_fetch((0..asked).map(|index| partition(2, index))));
        let Ok(PeerResponse::Fetch(_, results)) = outcome else { panic!("{asked}, {returned}") };
        assert_eq!((results.len(), script.offloads.get()), (returned as usize, offloads));
        let records = &results[0].1.as_ref().unwrap().records;
        assert!(records.len() == 4 << 20 && frame.as_ptr_range().contains(&records.as_ptr()));
    }
}

#[test]
fn offsets_come_in_the_order_of_the_questions() {
    let (start, end) = (LogBound::Start, LogBound::End);
    let questions = [("b", 0, start), ("a", 0, end), ("b", 1, end), ("b", 2, end)];
    let questions = questions.map(|(name, index, bound)| OffsetQuestion {
        partition: (name.into(), index),
        epoch: LeaderEpoch(3),
        bound,
    });
    let part = |(partition_index, error_code, offset)| ListOffsetsPartitionResponse {
        partition_index,
        error_code,
        offset,
        ..Default::default()
    };
    let results =
        [(2, ErrorCode::None, -1), (1, ErrorCode::FencedLeaderEpoch, -1), (0, ErrorCode::None, 4)];
    let topics =
        vec![ListOffsetsTopicResponse { name: "b".into(), partitions: results.map(part).into() }];
    let response = ListOffsetsResponse { topics, ..Default::default() };
    let request = PeerRequest::ListOffsets(questions.into());
    let (sent, outcome) = exchange::<ListOffsetsRequest>(11, request, &response);
    let asked =
        sent.topics[1].partitions.iter().map(|one| (one.current_leader_epoch, one.timestamp));
    assert_eq!((sent.replica_id, asked.collect()), (7, vec![(3, -2), (3, -1), (3, -1)]));
    let expected = vec![
        Ok(Offset(4)),
        Err(PeerError::UnknownServerError),
        Err(PeerError::FencedLeaderEpoch),
        Err(PeerError::OffsetNotAvailable),
    ];
    assert_same(&outcome, &Ok(PeerResponse::ListOffsets(expected)));
}
