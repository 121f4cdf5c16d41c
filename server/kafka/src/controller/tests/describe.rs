//! DescribeQuorum and DescribeCluster.

use corelog_core::id::{Offset, Timestamp};
use corelog_core::quorum::request::{QuorumDescription, ReplicaProgress};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;
use corelog_wire::messages::describe_quorum::*;
use corelog_wire::uuid::Uuid;

use super::*;

fn of(topic: &str, partition_index: i32) -> DescribeQuorumRequest {
    let partitions = vec![PartitionRequest { partition_index }];
    let topics = vec![TopicRequest { topic_name: topic.into(), partitions }];
    DescribeQuorumRequest { topics, ..Default::default() }
}

pub(super) fn of_metadata() -> DescribeQuorumRequest {
    of("__cluster_metadata", 0)
}

#[test]
fn the_leader_describes_its_quorum_in_every_version() {
    let progress = |node: u8| ReplicaProgress {
        id: voter(node).id,
        end: Offset(10 * i64::from(node)),
        last_contact: Timestamp(200),
        last_caught_up: Timestamp(100),
    };
    let front = Front::giving(Ok(Response::DescribeQuorum(Box::new(QuorumDescription {
        leader: BrokerId(2),
        epoch: LeaderEpoch(5),
        high_watermark: Offset(20),
        voters: vec![(voter(1), progress(1)), (voter(2), progress(2))],
        observers: vec![progress(3)],
        findings: Default::default(),
        autopilot: Default::default(),
    }))));
    for version in 0..=2 {
        let state = |node: u8| ReplicaState {
            replica_id: node.into(),
            replica_directory_id: Uuid([if version >= 2 { node } else { 0 }; 16]),
            log_end_offset: 10 * i64::from(node),
            last_fetch_timestamp: if version >= 1 { 200 } else { -1 },
            last_caught_up_timestamp: if version >= 1 { 100 } else { -1 },
        };
        let expected = PartitionResponse {
            leader_id: 2,
            leader_epoch: 5,
            high_watermark: 20,
            current_voters: vec![state(1), state(2)],
            observers: vec![state(3)],
            ..Default::default()
        };
        assert_eq!(front.call(version, &of_metadata()).topics[0].partitions, [expected]);
    }
    let nodes = front.call(2, &of_metadata()).nodes;
    let other = Listener { name: "OTHER".into(), host: "host2".into(), port: 9094 };
    assert_eq!((nodes.len(), nodes[1].node_id, &nodes[1].listeners[1]), (2, 2, &other));
}

#[test]
fn a_standby_names_the_leader_and_no_other_partition_has_a_quorum() {
    let response = Front::standby().call(2, &of_metadata());
    let part = &response.topics[0].partitions[0];
    let found = (part.error_code, part.leader_id, part.leader_epoch, response.nodes[0].node_id);
    assert_eq!(found, (ErrorCode::NotLeaderOrFollower, 2, 5, 2));
    for request in [of("t", 0), of("__cluster_metadata", 1)] {
        let response = Front::standby().call(2, &request);
        assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::UnknownTopicOrPartition);
    }
}

#[test]
fn describe_cluster_lists_the_voters_on_the_listener_of_the_request() {
    let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
    for (listener, port) in [(0, 9093), (1, 9094), (2, 9093)] {
        let response = Front { listener, ..Front::standby() }.call(2, &request);
        let nodes = response.brokers.iter().map(|one| (one.broker_id, &*one.host, one.port));
        assert_eq!(nodes.collect::<Vec<_>>(), [(1, "host1", port), (2, "host2", port)]);
        let found = (&*response.cluster_id, response.controller_id, response.endpoint_type);
        assert_eq!(found, ("cluster", 2, 2));
    }
    for (front, version, endpoint_type, expected) in [
        (Front::standby(), 0, 1, ErrorCode::InvalidRequest),
        (Front::standby(), 1, 1, ErrorCode::MismatchedEndpointType),
        (Front::standby(), 1, 3, ErrorCode::UnsupportedEndpointType),
        (Front::unformed(), 1, 2, ErrorCode::UnsupportedVersion),
    ] {
        let request = DescribeClusterRequest { endpoint_type, ..Default::default() };
        assert_eq!(front.call(version, &request).error_code, expected);
    }
}

#[test]
fn describe_cluster_waits_a_second_for_an_election() {
    let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
    // The end of the election; then the named controller, and the wait.
    for (end_ms, controller, wait_ms) in [(0, 2, 0), (230, 2, 230), (60_000, -1, 1_000)] {
        let front = Front::standby();
        *front.quorum.election_end.lock().unwrap() = Instant(0).plus_ms(end_ms);
        assert_eq!(front.call(2, &request).controller_id, controller, "{end_ms}");
        assert_eq!(front.quorum.now(), Instant(0).plus_ms(wait_ms), "{end_ms}");
    }
}
