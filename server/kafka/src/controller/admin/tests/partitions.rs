//! Elections and reassignments.

use corelog_core::id::PartitionIndex;
use corelog_core::metadata::record::{BrokerId, Record};
use corelog_core::quorum::request::{Election, Request};
use corelog_wire::error_code::ErrorCode as Code;
use corelog_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use corelog_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
};

use super::{Cluster, create};

const UNKNOWN: Code = Code::UnknownTopicOrPartition;

/// Only partitions 0 and 1 of `t` exist.
const NAMED: [(&str, &[i32]); 2] = [("none", &[0]), ("t", &[-1, 1, 2, 0])];

#[test]
fn election_results_keep_the_order_of_the_request() {
    const FAILED: Code = Code::PreferredLeaderNotAvailable;
    let named = NAMED.map(|(topic, partitions)| TopicPartitions {
        topic: topic.into(),
        partitions: partitions.to_vec(),
    });
    // The type, whether partitions are named, the election, and the errors by topic.
    for (election_type, is_named, election, expected) in [
        (
            0,
            true,
            Some(Election::Preferred),
            [vec![UNKNOWN], vec![UNKNOWN, FAILED, UNKNOWN, Code::None]],
        ),
        (1, false, Some(Election::Unclean), [vec![], vec![Code::None, FAILED]]),
        (2, true, None, [vec![Code::InvalidRequest], vec![Code::InvalidRequest; 4]]),
    ] {
        let cluster = Cluster::with("");
        cluster.send(create("a", 1, 1));
        let topic_partitions = is_named.then(|| named.to_vec());
        let request = ElectLeadersRequest { election_type, topic_partitions, timeout_ms: 1 };
        let topics = cluster.send(request).replica_election_results.into_iter();
        let codes =
            topics.map(|one| Vec::from_iter(one.partition_result.iter().map(|one| one.error_code)));
        assert_eq!(Vec::from_iter(codes), expected, "{election_type}");
        let asked = match cluster.state().last {
            Some(Request::ElectLeaders(election, _)) => Some(election),
            _ => None,
        };
        assert_eq!(asked, election);
    }
}

#[test]
fn reassignment_results_keep_the_order_of_the_request() {
    let target = |index: &i32| ReassignablePartition {
        partition_index: *index,
        replicas: (*index == 0).then(|| vec![3, 1]),
    };
    let topics = NAMED.map(|(name, partitions)| ReassignableTopic {
        name: name.into(),
        partitions: partitions.iter().map(target).collect(),
    });
    let cluster = Cluster::with("");
    let response = cluster.send(AlterPartitionReassignmentsRequest {
        topics: topics.into(),
        allow_replication_factor_change: false,
        timeout_ms: 1,
        rate: 7,
    });
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let codes = Vec::from_iter(partitions.map(|one| one.error_code));
    assert_eq!(codes, [UNKNOWN, UNKNOWN, Code::InvalidReplicaAssignment, UNKNOWN, Code::None]);
    let Some(Request::Reassign(asked)) = cluster.state().last.take() else { panic!("not asked") };
    let targets = Vec::from_iter(asked.targets.into_iter().map(|(one, to)| (one.index.0, to)));
    assert_eq!(targets, [(1, None), (0, Some(vec![BrokerId(3), BrokerId(1)]))]);
    assert!(!asked.may_change_factor && !response.allow_replication_factor_change);
    // These brokers lack the autopilot's feature.
    assert_eq!((asked.rate, response.applies_rate), (Some(7), false));
}

#[test]
fn only_ongoing_reassignments_are_listed() {
    let cluster = Cluster::with("");
    cluster.send(create("a", 1, 1));
    let image = cluster.image();
    let id = image.topic("t").unwrap().id;
    let state = image.records().find_map(|record| match record {
        Record::Partition(state) if (state.topic, state.index) == (id, PartitionIndex(1)) => {
            Some(state)
        }
        _ => None,
    });
    let mut state = state.unwrap();
    state.removing = vec![BrokerId(2)];
    cluster.state().image.replay(&Record::Partition(state)).unwrap();
    for (named, is_listed) in
        [(None, true), (Some(&NAMED[..]), true), (Some(&[("t", &[0][..])][..]), false)]
    {
        let topic = |&(name, indexes): &(&str, &[i32])| ListPartitionReassignmentsTopics {
            name: name.into(),
            partition_indexes: indexes.to_vec(),
        };
        let topics = named.map(|named| named.iter().map(topic).collect());
        let response = cluster.send(ListPartitionReassignmentsRequest { topics, timeout_ms: 1 });
        assert_eq!(response.topics.len(), usize::from(is_listed), "{named:?}");
        for topic in response.topics {
            let [one] = &topic.partitions[..] else { panic!("{topic:?}") };
            let found = (&*topic.name, one.partition_index, one.replicas.len());
            assert_eq!((found, &one.removing_replicas[..]), (("t", 1, 3), &[2][..]));
        }
    }
}
