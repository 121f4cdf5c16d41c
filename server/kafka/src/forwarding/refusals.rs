//! The response of each forwarded API when the controller's is missing: the error for every
//! element, as Kafka's `getErrorResponse` gives it.

use corelog_wire::api::Request;
use corelog_wire::messages::acls::{DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse};
use corelog_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntryResult,
};
use corelog_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use corelog_wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
};
use corelog_wire::messages::create_topics::{
    CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use corelog_wire::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse,
};
use corelog_wire::messages::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use corelog_wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use corelog_wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use corelog_wire::messages::unregister_controller::{
    UnregisterControllerRequest, UnregisterControllerResponse,
};
use corelog_wire::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use corelog_wire::uuid::Uuid;

use crate::translate::ApiError;

/// A request that can fail as a whole.
pub(crate) trait Refuse: Request {
    fn refuse(self, error: ApiError) -> Self::Response;
}

/// A struct with an error's code and message, these fields, and defaults.
macro_rules! failed {
    ($name:ident, $error:ident $(, $field:ident: $value:expr)*) => {{
        let mut failed = $name::default();
        (failed.error_code, failed.error_message) = ($error.code, $error.message.clone());
        $(failed.$field = $value;)*
        failed
    }};
}

impl Refuse for CreateTopicsRequest {
    fn refuse(self, error: ApiError) -> CreateTopicsResponse {
        let topics = self.topics.into_iter().map(|topic| {
            failed!(CreatableTopicResult, error, name: topic.name, configs: Some(Vec::new()))
        });
        CreateTopicsResponse { topics: topics.collect(), throttle_time_ms: 0 }
    }
}

impl Refuse for DeleteTopicsRequest {
    fn refuse(self, error: ApiError) -> DeleteTopicsResponse {
        let named = self.topic_names.into_iter().map(|name| (Some(name), Uuid::ZERO));
        let topics = self.topics.into_iter().map(|topic| (topic.name, topic.topic_id)).chain(named);
        let results =
            topics.map(|(name, id)| failed!(DeletableTopicResult, error, name: name, topic_id: id));
        DeleteTopicsResponse { responses: results.collect(), throttle_time_ms: 0 }
    }
}

impl Refuse for CreatePartitionsRequest {
    fn refuse(self, error: ApiError) -> CreatePartitionsResponse {
        let names = self.topics.into_iter().map(|topic| topic.name);
        let results = names.map(|name| failed!(CreatePartitionsTopicResult, error, name: name));
        CreatePartitionsResponse { results: results.collect(), throttle_time_ms: 0 }
    }
}

impl Refuse for DeleteAclsRequest {
    fn refuse(self, error: ApiError) -> DeleteAclsResponse {
        let filter_results = vec![failed!(DeleteAclsFilterResult, error); self.filters.len()];
        DeleteAclsResponse { filter_results, throttle_time_ms: 0 }
    }
}

impl Refuse for ElectLeadersRequest {
    fn refuse(self, error: ApiError) -> ElectLeadersResponse {
        let partition = |id| failed!(PartitionResult, error, partition_id: id);
        let topics = self.topic_partitions.into_iter().flatten().map(|one| ReplicaElectionResult {
            topic: one.topic,
            partition_result: one.partitions.into_iter().map(partition).collect(),
        });
        let replica_election_results = topics.collect();
        ElectLeadersResponse {
            error_code: error.code,
            replica_election_results,
            throttle_time_ms: 0,
        }
    }
}

impl Refuse for AlterPartitionReassignmentsRequest {
    fn refuse(self, error: ApiError) -> AlterPartitionReassignmentsResponse {
        let partition = |at| failed!(ReassignablePartitionResponse, error, partition_index: at);
        let topics = self.topics.into_iter().map(|topic| ReassignableTopicResponse {
            name: topic.name,
            partitions: topic.partitions.iter().map(|one| partition(one.partition_index)).collect(),
        });
        failed!(AlterPartitionReassignmentsResponse, error, responses: topics.collect())
    }
}

impl Refuse for ListPartitionReassignmentsRequest {
    fn refuse(self, error: ApiError) -> ListPartitionReassignmentsResponse {
        failed!(ListPartitionReassignmentsResponse, error)
    }
}

impl Refuse for AlterClientQuotasRequest {
    fn refuse(self, error: ApiError) -> AlterClientQuotasResponse {
        let entities = self.entries.into_iter().map(|entry| entry.entity);
        let entries = entities.map(|entity| failed!(EntryResult, error, entity: entity));
        AlterClientQuotasResponse { entries: entries.collect(), throttle_time_ms: 0 }
    }
}

impl Refuse for UpdateFeaturesRequest {
    fn refuse(self, error: ApiError) -> UpdateFeaturesResponse {
        failed!(UpdateFeaturesResponse, error)
    }
}

impl Refuse for UnregisterControllerRequest {
    fn refuse(self, error: ApiError) -> UnregisterControllerResponse {
        failed!(UnregisterControllerResponse, error)
    }
}

impl Refuse for UnregisterBrokerRequest {
    fn refuse(self, error: ApiError) -> UnregisterBrokerResponse {
        failed!(UnregisterBrokerResponse, error)
    }
}

impl Refuse for DescribeQuorumRequest {
    fn refuse(self, error: ApiError) -> DescribeQuorumResponse {
        failed!(DescribeQuorumResponse, error)
    }
}
