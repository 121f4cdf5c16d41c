//! A broker with memory for few replicas.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

use super::links::configure;
use super::nodes::{Cluster, eventually, has};
use crate::broker::BrokerProcess;
use crate::waits::wait_until;
use crate::wire::RawConnection;
use crate::{printed, refused};

/// Reassigns the topic's first partition.
pub(super) fn reassign(broker: &BrokerProcess, topic: &'static str, replicas: &[i32]) -> ErrorCode {
    let replicas = Some(replicas.to_vec());
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas }];
    let topics = vec![ReassignableTopic { name: topic.into(), partitions }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    RawConnection::open(broker.address()).call(0, &request).responses[0].partitions[0].error_code
}

#[test]
fn new_replicas_must_fit_and_assigned_ones_are_served() {
    let cluster = Cluster::new();
    configure(&cluster, 1, "");
    configure(&cluster, 2, "replica.memory.bytes=480KiB");
    let [mut large, small] = cluster.start([1, 2]);
    let create = |name, count, factor| {
        large.ask(&["topic", "create", name, "--partitions", count, "--replication-factor", factor])
    };
    refused(&create("t", "9000", "2"), 1, &["broker 1 would need", "has 98304 KiB"]);
    let words = ["broker 2 would need 492 KiB", "has 480 KiB", "replica.memory.bytes"];
    refused(&create("t", "41", "2"), 1, &words);
    printed(create("deleted", "40", "2"));
    printed(large.ask(&["topic", "delete", "deleted"]));
    printed(create("t", "40", "2"));
    refused(&create("more", "1", "2"), 1, &words);
    refused(&large.ask(&["topic", "grow", "t", "--partitions", "41"]), 1, &words);
    // All go to the broker that has room.
    printed(create("single", "4", "1"));
    assert_eq!(reassign(&large, "single", &[1, 2]), ErrorCode::PolicyViolation);
    assert_eq!(reassign(&large, "t", &[1]), ErrorCode::None);
    wait_until("room", || reassign(&large, "single", &[1, 2]) == ErrorCode::None);
    large.logged_after("replica-memory");
    let status = || eventually(|| large.ask(&["cluster", "status"]));
    assert!(!status().contains("replica.memory.bytes"));

    assert!(small.terminate().0.success());
    configure(&cluster, 2, "replica.memory.bytes=1KiB");
    let [small] = cluster.start([2]);
    eventually(|| small.feed(&["produce", "t", "--partition", "7"], b"t"));
    has(&small, "t");
    assert!(status().contains("need 480 KiB, and replica.memory.bytes is 1 KiB"), "{}", status());
}
