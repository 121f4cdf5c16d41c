//! Requests to the active controller.

use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, ProducerId};
use corelog_core::io::peer::{
    CommittedIsr, Envelope, Heartbeat, HeartbeatReply, IsrChange, PeerError, Register,
};
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery};
use corelog_core::metadata::registration::{Endpoint, Registration};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::allocate_producer_ids::*;
use corelog_wire::messages::alter_partition::{
    self as alter, AlterPartitionRequest, AlterPartitionResponse,
};
use corelog_wire::messages::assign_replicas_to_dirs::{
    self as assign, AssignReplicasToDirsRequest, AssignReplicasToDirsResponse,
};
use corelog_wire::messages::broker_heartbeat::*;
use corelog_wire::messages::broker_registration::*;
use corelog_wire::messages::envelope::*;
use corelog_wire::uuid::Uuid;

use super::*;

const EPOCH: BrokerEpoch = BrokerEpoch(5);
const NOT_CONTROLLER: Outcome = Err(PeerFailure::Refused(PeerError::NotController));

#[test]
fn registration() {
    let endpoints = vec![Endpoint { name: "IN".into(), host: "h".into(), port: 9092 }];
    let request = PeerRequest::Register(Box::new(Register {
        registration: Registration { endpoints, rack: Some("r".into()) },
        incarnation: [1; 16],
        features: vec![("metadata.version", 7..=30), ("kraft.version", 0..=1)],
        directories: vec![DirectoryId([2; 16])],
        previous_epoch: Some(BrokerEpoch(3)),
        has_previous_ended: true,
    }));
    let feature = |name: &str, min_supported_version, max_supported_version| Feature {
        name: name.into(),
        min_supported_version,
        max_supported_version,
    };
    let features = [feature("metadata.version", 7, 30), feature("kraft.version", 0, 1)];
    for (version, count, error_code, broker_epoch, expected) in [
        (4, 2, ErrorCode::None, 5, Ok(PeerResponse::Register(EPOCH))),
        (3, 1, ErrorCode::NotController, -1, NOT_CONTROLLER),
        (4, 2, ErrorCode::None, -1, malformed("broker epoch -1")),
    ] {
        let response = BrokerRegistrationResponse { error_code, broker_epoch, throttle_time_ms: 0 };
        let (sent, outcome) =
            exchange::<BrokerRegistrationRequest>(version, request.clone(), &response);
        let listener =
            Listener { name: "IN".into(), host: "h".into(), port: 9092, security_protocol: 3 };
        let wanted = BrokerRegistrationRequest {
            broker_id: 7,
            cluster_id: "cluster".into(),
            incarnation_id: Uuid([1; 16]),
            listeners: vec![listener],
            features: features[..count].into(),
            rack: Some("r".into()),
            is_migrating_zk_broker: false,
            log_dirs: vec![Uuid([2; 16])],
            previous_broker_epoch: 3,
            has_previous_ended: true,
        };
        assert_eq!(sent, wanted);
        assert_same(&outcome, &expected);
    }
}

#[test]
fn heartbeat() {
    let request = PeerRequest::Heartbeat(Heartbeat {
        epoch: EPOCH,
        metadata_offset: Offset(9),
        wants_fence: true,
        wants_shutdown: false,
        log_ends: Vec::new(),
        fitness: Default::default(),
        report: None,
        timings: Default::default(),
        offline_directories: vec![DirectoryId([2; 16])],
        cordoned_directories: Some(Vec::new()),
    });
    let reply = HeartbeatReply {
        is_caught_up: false,
        is_fenced: true,
        should_shut_down: false,
        activation: None,
    };
    for (version, cordoned_log_dirs, error_code, expected) in [
        (2, Some(Vec::new()), ErrorCode::None, Ok(PeerResponse::Heartbeat(reply))),
        (1, None, ErrorCode::NotController, NOT_CONTROLLER),
    ] {
        let response = BrokerHeartbeatResponse { error_code, ..Default::default() };
        let (sent, outcome) =
            exchange::<BrokerHeartbeatRequest>(version, request.clone(), &response);
        let wanted = BrokerHeartbeatRequest {
            broker_id: 7,
            broker_epoch: 5,
            current_metadata_offset: 9,
            want_fence: true,
            want_shut_down: false,
            log_ends: Vec::new(),
            offline_log_dirs: vec![Uuid([2; 16])],
            cordoned_log_dirs,
            ..Default::default()
        };
        assert_eq!(sent, wanted);
        assert_same(&outcome, &expected);
    }
}

#[test]
fn isr_changes_have_results_in_their_order() {
    let partitions = [partition(2, 0), partition(1, 4), partition(2, 1)];
    let changes = partitions.map(|partition| IsrChange {
        partition,
        leader_epoch: LeaderEpoch(3),
        partition_epoch: 8,
        isr: vec![(BrokerId(7), EPOCH), (BrokerId(2), BrokerEpoch::NONE)],
        recovery: LeaderRecovery::Recovering,
    });
    let topic = |topic, partition_index, error_code| alter::TopicResponse {
        topic_id: Uuid([topic; 16]),
        partitions: vec![alter::PartitionResponse {
            partition_index,
            error_code,
            leader_id: 7,
            leader_epoch: 3,
            isr: vec![7, 2],
            leader_recovery_state: 0,
            partition_epoch: 9,
        }],
    };
    let topics = vec![topic(1, 4, ErrorCode::IneligibleReplica), topic(2, 0, ErrorCode::None)];
    let response = AlterPartitionResponse { topics, ..Default::default() };
    let committed = CommittedIsr {
        leader: BrokerId(7),
        leader_epoch: LeaderEpoch(3),
        partition_epoch: 9,
        isr: vec![BrokerId(7), BrokerId(2)],
        recovery: LeaderRecovery::Recovered,
    };
    let results =
        [Ok(committed), Err(PeerError::IneligibleReplica), Err(PeerError::UnknownServerError)];
    let expected = Ok(PeerResponse::AlterPartition(partitions.into_iter().zip(results).collect()));
    let member = |broker_id, broker_epoch| alter::BrokerState { broker_id, broker_epoch };
    for (version, new_isr, new_isr_with_epochs) in
        [(2, vec![7, 2], vec![]), (3, vec![], vec![member(7, 5), member(2, -1)])]
    {
        let request = PeerRequest::AlterPartition(EPOCH, changes.to_vec());
        let (sent, outcome) = exchange::<AlterPartitionRequest>(version, request, &response);
        let wanted = alter::PartitionRequest {
            partition_index: 4,
            leader_epoch: 3,
            new_isr,
            new_isr_with_epochs,
            leader_recovery_state: 1,
            partition_epoch: 8,
        };
        assert_eq!((sent.broker_id, sent.broker_epoch, sent.topics.len()), (7, 5, 2));
        assert_eq!(sent.topics[0].partitions, [wanted]);
        assert_same(&outcome, &expected);
    }
}

#[test]
fn a_block_of_producer_ids_is_checked() {
    let beyond = format!("a block of 1 producer ids from {}", i64::MAX);
    for (error_code, producer_id_start, producer_id_len, expected) in [
        (ErrorCode::None, 20, 10, Ok(PeerResponse::AllocateProducerIds(ProducerId(20), 10))),
        (ErrorCode::NotController, 0, 0, NOT_CONTROLLER),
        (ErrorCode::None, 20, 0, malformed("a block of 0 producer ids from 20")),
        (ErrorCode::None, -1, 1, malformed("a block of 1 producer ids from -1")),
        (ErrorCode::None, i64::MAX, 1, malformed(&beyond)),
    ] {
        let response = AllocateProducerIdsResponse {
            throttle_time_ms: 0,
            error_code,
            producer_id_start,
            producer_id_len,
        };
        let request = PeerRequest::AllocateProducerIds(EPOCH);
        let (sent, outcome) = exchange::<AllocateProducerIdsRequest>(0, request, &response);
        assert_eq!(sent, AllocateProducerIdsRequest { broker_id: 7, broker_epoch: 5 });
        assert_same(&outcome, &expected);
    }
}

#[test]
fn assignments_are_grouped_by_directory_and_topic() {
    let replicas = [(1, 0, 9), (1, 1, 8), (1, 2, 9)];
    let replicas =
        replicas.map(|(topic, index, dir)| (partition(topic, index), DirectoryId([dir; 16])));
    let result =
        |partition_index, error_code| assign::PartitionResponse { partition_index, error_code };
    let partitions = vec![result(2, ErrorCode::NotLeaderOrFollower), result(0, ErrorCode::None)];
    let topics = vec![assign::TopicResponse { topic_id: Uuid([1; 16]), partitions }];
    let directories = vec![assign::DirectoryResponse { id: Uuid([9; 16]), topics }];
    let response = AssignReplicasToDirsResponse { directories, ..Default::default() };
    let request = PeerRequest::AssignDirectories(EPOCH, replicas.into());
    let (sent, outcome) = exchange::<AssignReplicasToDirsRequest>(0, request, &response);
    let shape = |one: &assign::DirectoryRequest| (one.id.0[0], one.topics[0].partitions.len());
    assert_eq!(sent.directories.iter().map(shape).collect::<Vec<_>>(), [(8, 1), (9, 2)]);
    let results = vec![
        (partition(1, 0), Ok(())),
        (partition(1, 1), Err(PeerError::UnknownServerError)),
        (partition(1, 2), Err(PeerError::NotLeaderOrFollower)),
    ];
    assert_same(&outcome, &Ok(PeerResponse::AssignDirectories(results)));
}

#[test]
fn envelope() {
    let inner = Bytes::from_static(b"inner");
    let large = Bytes::from(vec![3; 10_000]);
    for (client, len, error_code, response_data, expected) in [
        ("10.0.0.1", 4, ErrorCode::None, Some(inner.clone()), Ok(PeerResponse::Envelope(inner))),
        ("::ffff:10.0.0.1", 4, ErrorCode::NotController, None, NOT_CONTROLLER),
        ("::1", 16, ErrorCode::None, None, malformed("an empty envelope")),
    ] {
        let client = client.parse().unwrap();
        let request = Envelope { request: large.clone(), principal: "user".into(), client };
        let response = EnvelopeResponse { response_data, error_code };
        let (sent, outcome) =
            exchange::<EnvelopeRequest>(0, PeerRequest::Envelope(request), &response);
        assert_eq!((&sent.request_data, sent.request_principal), (&large, Some("user".into())));
        assert_eq!(sent.client_host_address.len(), len);
        assert_same(&outcome, &expected);
    }
}
