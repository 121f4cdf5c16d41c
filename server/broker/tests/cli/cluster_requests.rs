//! Requests about replicas and who leads them, which one broker can answer.

use corelog_wire::messages::acls::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use corelog_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use corelog_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use corelog_wire::messages::alter_user_scram_credentials::AlterUserScramCredentialsRequest;
use corelog_wire::messages::delegation_tokens::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use corelog_wire::messages::describe_quorum::{
    DescribeQuorumRequest, PartitionRequest, TopicRequest,
};
use corelog_wire::messages::describe_topic_partitions::{
    self as described, Cursor, DescribeTopicPartitionsRequest,
};
use corelog_wire::messages::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use corelog_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
};
use corelog_wire::messages::unregister_broker::UnregisterBrokerRequest;
use corelog_wire::messages::unregister_controller::UnregisterControllerRequest;
use corelog_wire::text::Str;

use crate::answers::Asker;
use crate::{features, quotas};

const METADATA: Str = Str::from_static("__cluster_metadata");

pub(crate) fn ask_everything(asker: &mut Asker, names: &[Str]) {
    for name in names.iter().chain([&METADATA]) {
        for partition_index in [0, 1, 9, -1] {
            let partitions = vec![PartitionRequest { partition_index }];
            let topics = vec![TopicRequest { topic_name: name.clone(), partitions }];
            asker.ask_all(&DescribeQuorumRequest { topics, ..Default::default() });
        }
    }
    asker.ask_all(&DescribeQuorumRequest::default());
    elections(asker, names);
    reassignments(asker, names);
    moves(asker, names);
    administration(asker, names);
    let cursors = names.iter().flat_map(|name| [0, 1, -1].map(|index| Some((name.clone(), index))));
    for cursor in cursors.chain([None]) {
        for response_partition_limit in [-1, 1, i32::MAX] {
            let cursor = cursor.clone();
            let topic = |name: &Str| described::TopicRequest { name: name.clone() };
            asker.ask_all(&DescribeTopicPartitionsRequest {
                topics: names.iter().map(topic).collect(),
                response_partition_limit,
                cursor: cursor
                    .map(|(topic_name, index)| Cursor { topic_name, partition_index: index }),
            });
        }
    }
    asker.ask_all(&DescribeTopicPartitionsRequest::default());
}

fn administration(asker: &mut Asker, names: &[Str]) {
    for name in names {
        for entity in [format!("client-id={name}"), format!("ip={name}"), name.to_string()] {
            asker.ask_all(&quotas::alter(&entity, "producer_byte_rate", Some(1.0)));
            asker.ask_all(&quotas::alter(&entity, name, Some(1.0)));
            asker.ask_all(&quotas::describe(&entity, false));
        }
    }
    for level in [-1, 0, 1] {
        asker.ask_all(&features::update(&[("group", level, 1)]));
        asker.ask_all(&UnregisterBrokerRequest { broker_id: level.into() });
        asker.ask_all(&UnregisterControllerRequest { controller_id: level.into() });
    }
    asker.ask_all(&DescribeAclsRequest::default());
    asker.ask_all(&CreateAclsRequest { creations: vec![Default::default()] });
    asker.ask_all(&DeleteAclsRequest { filters: vec![Default::default()] });
    asker.ask_all(&DescribeUserScramCredentialsRequest { users: Some(vec![Default::default()]) });
    let (deletions, upsertions) = (vec![Default::default()], vec![Default::default()]);
    asker.ask_all(&AlterUserScramCredentialsRequest { deletions, upsertions });
    asker.ask_all(&CreateDelegationTokenRequest::default());
    asker.ask_all(&RenewDelegationTokenRequest::default());
    asker.ask_all(&ExpireDelegationTokenRequest::default());
    asker.ask_all(&DescribeDelegationTokenRequest::default());
}

fn elections(asker: &mut Asker, names: &[Str]) {
    let topic = |topic: &Str| TopicPartitions { topic: topic.clone(), partitions: vec![0, 9, -1] };
    let topics: Vec<_> = names.iter().map(topic).collect();
    for topic_partitions in [None, Some(Vec::new()), Some(topics)] {
        for election_type in [0, 1, 7] {
            let topic_partitions = topic_partitions.clone();
            asker.ask_all(&ElectLeadersRequest { election_type, topic_partitions, timeout_ms: 1 });
        }
    }
}

fn reassignments(asker: &mut Asker, names: &[Str]) {
    for replicas in [None, Some(Vec::new()), Some(vec![1]), Some(vec![1, 1]), Some(vec![2, 1])] {
        let partition =
            |index| ReassignablePartition { partition_index: index, replicas: replicas.clone() };
        let topic = |name: &Str| ReassignableTopic {
            name: name.clone(),
            partitions: vec![partition(0), partition(9)],
        };
        asker.ask_all(&AlterPartitionReassignmentsRequest {
            topics: names.iter().map(topic).collect(),
            ..AlterPartitionReassignmentsRequest::default()
        });
    }
    let topic = |name: &Str| ListPartitionReassignmentsTopics {
        name: name.clone(),
        partition_indexes: vec![0, 9],
    };
    for topics in [None, Some(names.iter().map(topic).collect())] {
        asker.ask_all(&ListPartitionReassignmentsRequest { timeout_ms: 1, topics });
    }
}

fn moves(asker: &mut Asker, names: &[Str]) {
    let mut described = asker.ask(4, &DescribeLogDirsRequest::default()).expect("an answer");
    let topic =
        |name: &Str| AlterReplicaLogDirTopic { name: name.clone(), partitions: vec![0, 0, 9, -1] };
    for path in [described.results.remove(0).log_dir, "/nowhere".into(), "".into()] {
        let topics = names.iter().chain([&METADATA]).map(topic).collect();
        let dirs = vec![AlterReplicaLogDir { path, topics }];
        asker.ask_all(&AlterReplicaLogDirsRequest { dirs });
    }
    asker.ask_all(&AlterReplicaLogDirsRequest::default());
}
