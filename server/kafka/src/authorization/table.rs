//! The one table of APIs and their rights, as in Kafka's `KafkaApis` and `ControllerApis`.

use corelog_core::acl::Operation::{
    self, Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
    DescribeConfigs, DescribeTokens, IdempotentWrite, Read, Write,
};
use corelog_core::acl::ResourceType::{
    self, Cluster, DelegationToken, Group, Topic, TransactionalId, User,
};
use corelog_wire::api::ApiKey;

/// An operation on a type of resource.
pub(super) type Right = (Operation, ResourceType);

/// The rights of one API.
#[derive(Clone, Copy)]
pub(super) struct Row {
    /// A request needs each of these, in this order, before its handler runs.
    pub(super) request: &'static [Right],
    /// An operation on the cluster that replaces them.
    pub(super) alternative: Option<Operation>,
    /// The rights that the handler asks for, by version or for each element.
    pub(super) elements: &'static [Right],
    /// An operation on the cluster that a request also needs on a controller listener.
    pub(super) controller: Option<Operation>,
}

impl Row {
    /// Whether the row has this right in any column.
    pub(super) fn has(&self, right: Right) -> bool {
        let mut of_cluster = self.alternative.into_iter().chain(self.controller);
        self.request.contains(&right)
            || self.elements.contains(&right)
            || of_cluster.any(|operation| (operation, Cluster) == right)
    }
}

const OPEN: Row = Row { request: &[], alternative: None, elements: &[], controller: None };

/// The first is Kafka's. The others are for Corelog's own fields: to verify a replica, to be told
/// the names in a broker's activity, to see a share group's queues, to check or sync a mirror, and
/// for a node's commands about tiered storage. The last three are for the list of changes.
const OF_LOG_DIRS: &[Right] = &[
    (Describe, Cluster),
    (Read, Topic),
    (Describe, Topic),
    (Describe, Group),
    (Alter, Cluster),
    (DescribeConfigs, Cluster),
    (AlterConfigs, Cluster),
    (ClusterAction, Cluster),
    (DescribeConfigs, Topic),
    (DescribeConfigs, Group),
    (Describe, DelegationToken),
];

const fn request(request: &'static [Right]) -> Row {
    Row { request, ..OPEN }
}

const fn elements(elements: &'static [Right]) -> Row {
    Row { elements, ..OPEN }
}

/// The row of an API. There is no `_` arm, so a new API does not compile without a row.
#[rustfmt::skip]
pub(super) const fn row(api: ApiKey) -> Row {
    use ApiKey as A;
    match api {
        A::ApiVersions | A::SaslHandshake | A::SaslAuthenticate | A::GetTelemetrySubscriptions
        | A::PushTelemetry | A::RenewDelegationToken | A::ExpireDelegationToken => OPEN,
        A::Produce => elements(&[(Write, TransactionalId), (Write, Topic)]),
        A::Fetch => FETCH,
        A::ListOffsets | A::DescribeTopicPartitions => elements(&[(Describe, Topic)]),
        A::Metadata => METADATA,
        A::OffsetForLeaderEpoch => elements(&[(ClusterAction, Cluster), (Describe, Topic)]),
        A::DescribeProducers => elements(&[(Read, Topic)]),
        A::FindCoordinator => FIND_COORDINATOR,
        A::JoinGroup | A::SyncGroup | A::Heartbeat | A::LeaveGroup => request(&[(Read, Group)]),
        A::ConsumerGroupHeartbeat | A::ShareGroupHeartbeat => HEARTBEAT,
        A::OffsetCommit | A::AlterShareGroupOffsets | A::ShareFetch
        | A::ShareAcknowledge => both(&[(Read, Group)], &[(Read, Topic)]),
        A::StreamsGroupHeartbeat => STREAMS_HEARTBEAT,
        A::StreamsGroupDescribe => DESCRIBE_GROUP_TOPICS,
        A::StreamsGroupTopologyDescriptionUpdate => request(&[(Read, Group)]),
        A::OffsetDelete | A::DeleteShareGroupOffsets => both(&[(Delete, Group)], &[(Read, Topic)]),
        A::OffsetFetch | A::ConsumerGroupDescribe => DESCRIBE_GROUP_TOPICS,
        A::ShareGroupDescribe | A::DescribeShareGroupOffsets => DESCRIBE_GROUP_TOPICS,
        A::DescribeGroups => elements(&[(Describe, Group)]),
        A::ListGroups => elements(&[(Describe, Cluster), (Describe, Group)]),
        A::DeleteGroups => elements(&[(Delete, Group)]),
        A::InitProducerId => INIT_PRODUCER_ID,
        A::AddPartitionsToTxn => ADD_PARTITIONS_TO_TXN,
        A::AddOffsetsToTxn => request(TRANSACTION_AND_GROUP),
        A::TxnOffsetCommit => both(TRANSACTION_AND_GROUP, &[(Read, Topic)]),
        A::EndTxn => request(&[(Write, TransactionalId)]),
        A::InitializeShareGroupState | A::ReadShareGroupState | A::WriteShareGroupState
        | A::DeleteShareGroupState | A::ReadShareGroupStateSummary => BETWEEN_NODES,
        A::WriteTxnMarkers => Row { alternative: Some(Alter), ..BETWEEN_NODES },
        A::DescribeTransactions => elements(&[(Describe, TransactionalId), (Describe, Topic)]),
        A::ListTransactions => elements(&[(Describe, TransactionalId)]),
        A::CreateTopics => CREATE_TOPICS,
        A::DeleteTopics => elements(&[(Delete, Cluster), (Describe, Topic), (Delete, Topic)]),
        A::DeleteRecords => elements(&[(Delete, Topic)]),
        A::CreatePartitions => elements(&[(Alter, Topic)]),
        A::DescribeConfigs => DESCRIBE_CONFIGS,
        A::AlterConfigs => ALTER_CONFIGS,
        A::IncrementalAlterConfigs => INCREMENTAL_ALTER_CONFIGS,
        A::DescribeClientQuotas | A::ListConfigResources => request(&[(DescribeConfigs, Cluster)]),
        A::AlterClientQuotas => request(&[(AlterConfigs, Cluster)]),
        A::DescribeCluster => Row { controller: Some(Alter), ..elements(&[(Describe, Cluster)]) },
        A::CreateDelegationToken => elements(&[(CreateTokens, User)]),
        A::DescribeDelegationToken => DESCRIBE_TOKENS,
        A::DescribeLogDirs => elements(OF_LOG_DIRS),
        A::DescribeAcls | A::DescribeQuorum | A::DescribeUserScramCredentials
        | A::ListPartitionReassignments => request(&[(Describe, Cluster)]),
        A::CreateAcls | A::DeleteAcls | A::AlterUserScramCredentials | A::AlterReplicaLogDirs
        | A::ElectLeaders | A::AlterPartitionReassignments | A::UpdateFeatures | A::UnregisterBroker
        | A::UnregisterController | A::AddRaftVoter | A::RemoveRaftVoter => ALTER_CLUSTER,
        A::AlterPartition | A::Envelope | A::FetchSnapshot | A::BrokerRegistration
        | A::BrokerHeartbeat | A::AllocateProducerIds | A::AssignReplicasToDirs => BETWEEN_NODES,
        A::LeaderAndIsr | A::StopReplica | A::UpdateMetadata | A::ControlledShutdown | A::Vote
        | A::BeginQuorumEpoch | A::EndQuorumEpoch | A::ControllerRegistration
        | A::UpdateRaftVoter => NOT_SERVED,
    }
}

const fn both(request: &'static [Right], elements: &'static [Right]) -> Row {
    Row { request, elements, ..OPEN }
}

const BETWEEN_NODES: Row = request(&[(ClusterAction, Cluster)]);

/// An API that gets a handler is closed to clients until it also gets its own row.
const NOT_SERVED: Row = BETWEEN_NODES;

const TRANSACTION_AND_GROUP: &[Right] = &[(Write, TransactionalId), (Read, Group)];

const FETCH: Row =
    Row { controller: Some(ClusterAction), ..elements(&[(ClusterAction, Cluster), (Read, Topic)]) };
const METADATA: Row =
    elements(&[(Describe, Topic), (Create, Cluster), (Create, Topic), (Describe, Cluster)]);
const FIND_COORDINATOR: Row =
    elements(&[(Describe, Group), (Describe, TransactionalId), (ClusterAction, Cluster)]);
const HEARTBEAT: Row = both(&[(Read, Group)], &[(Describe, Topic)]);
const ALTER_CLUSTER: Row = request(&[(Alter, Cluster)]);
const DESCRIBE_GROUP_TOPICS: Row = elements(&[(Describe, Group), (Describe, Topic)]);
const STREAMS_HEARTBEAT: Row =
    both(&[(Read, Group)], &[(Describe, Topic), (Create, Cluster), (Create, Topic)]);
const INIT_PRODUCER_ID: Row =
    elements(&[(Write, TransactionalId), (IdempotentWrite, Cluster), (Write, Topic)]);
const ADD_PARTITIONS_TO_TXN: Row =
    elements(&[(Write, TransactionalId), (Write, Topic), (ClusterAction, Cluster)]);
const CREATE_TOPICS: Row =
    elements(&[(Create, Cluster), (Create, Topic), (DescribeConfigs, Topic)]);
const DESCRIBE_CONFIGS: Row = elements(&[
    (DescribeConfigs, Topic),
    (DescribeConfigs, Group),
    (DescribeConfigs, Cluster),
    // For a node's report.
    (Alter, Cluster),
]);
/// Write is for a group's dead-letter topic.
const ALTER_CONFIGS: Row = elements(&[
    (AlterConfigs, Topic),
    (AlterConfigs, Group),
    (AlterConfigs, Cluster),
    (Write, Topic),
]);
/// ClusterAction is for the loggers of a controller.
const INCREMENTAL_ALTER_CONFIGS: Row = elements(&[
    (AlterConfigs, Topic),
    (AlterConfigs, Group),
    (AlterConfigs, Cluster),
    (Write, Topic),
    (ClusterAction, Cluster),
]);
const DESCRIBE_TOKENS: Row = elements(&[(Describe, DelegationToken), (DescribeTokens, User)]);
