//! FindCoordinator: the leader of the key's partition. Creates the topic that the coordinators
//! write when it is first needed.

use std::sync::Arc;

use corelog_core::acl::{CLUSTER, Operation, ResourceType};
use corelog_core::group::name::partition_of;
use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::metadata::Topic;
use corelog_core::metadata::name::SHARE_GROUP_STATE;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use corelog_wire::messages::shared::NodeEndpoint;
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Access;
use crate::broker::Broker;
use crate::call::Call;
use crate::cluster_view::ClusterView;
use crate::{groups, share_state, transactions};

/// Kafka's `CoordinatorType`.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;
const SHARE_FROM_VERSION: i16 = 6;

/// From this version on a request can name several keys.
const SEVERAL_FROM: i16 = 4;

const NO_SHARE_KEY: &str = "The key of a share coordinator is group:topicId:partition.";
const NOT_NOW: &str = "The topic that the coordinators write cannot be made now; try again.";
const NO_LEADER: &str = "The coordinator's partition has no leader on this listener; try again.";

type Refusal = (ErrorCode, &'static str);

/// The topic that the coordinators write, or why there is none.
type Found = Result<Arc<Topic>, Refusal>;

impl Handler for FindCoordinatorRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (version, key_type, access) = (call.header.version, self.key_type, call.access());
        let keys = if version < SEVERAL_FROM { vec![self.key] } else { self.coordinator_keys };
        let check = |key: Str| (authorize(&access, version, key_type, &key), key);
        let keys = call.broker.shard.map(keys, check).await;
        // A client without a right does not cause the creation of the topic.
        let found = match keys.iter().any(|(allowed, _)| allowed.is_ok())
            || (keys.is_empty() && !access.is_enforced() && key_type != SHARE)
        {
            true => find(version, &call.broker, key_type).await,
            false => Err((ErrorCode::CoordinatorNotAvailable, NOT_NOW)),
        };
        let response = answer(&call, keys, found).await;
        call.respond(response).await
    }
}

fn authorize(access: &Access, version: i16, key_type: i8, key: &str) -> Result<(), Refusal> {
    let checked = match key_type {
        GROUP => access.require(Operation::Describe, ResourceType::Group, key),
        TRANSACTION => access.require(Operation::Describe, ResourceType::TransactionalId, key),
        SHARE if version >= SHARE_FROM_VERSION => {
            access.require(Operation::ClusterAction, ResourceType::Cluster, CLUSTER)
        }
        _ => Ok(()),
    };
    checked.map_err(|error| (error.code, error.code.message()))?;
    match key_type == SHARE && version >= SHARE_FROM_VERSION && !share_state::is_key(key) {
        true => Err((ErrorCode::InvalidRequest, NO_SHARE_KEY)),
        false => Ok(()),
    }
}

async fn find(version: i16, broker: &Broker, key_type: i8) -> Found {
    let unavailable = ErrorCode::CoordinatorNotAvailable;
    match key_type {
        GROUP => {
            if groups::topic(&broker.image()).is_none() {
                groups::create_topic(broker).await;
            }
            groups::topic(&broker.image()).cloned().ok_or((unavailable, NOT_NOW))
        }
        TRANSACTION => {
            if transactions::topic(&broker.image()).is_none() {
                transactions::create_topic(broker).await;
            }
            transactions::topic(&broker.image()).cloned().ok_or((unavailable, NOT_NOW))
        }
        SHARE if version >= SHARE_FROM_VERSION => {
            share_state::ensure_topic(broker).await;
            broker.image().topic(SHARE_GROUP_STATE).cloned().ok_or((unavailable, NOT_NOW))
        }
        _ => Err((ErrorCode::InvalidRequest, "There are key types 0, 1 and 2.")),
    }
}

/// The leader of the partition that stores a key.
fn leader(view: &ClusterView, topic: &Topic, key: &str) -> Result<NodeEndpoint, Refusal> {
    let index = (topic.partitions > 0).then(|| PartitionIndex(partition_of(key, topic.partitions)));
    let leader =
        index.and_then(|index| view.leader_endpoint(TopicPartition { topic: topic.id, index }));
    leader.ok_or((ErrorCode::CoordinatorNotAvailable, NO_LEADER))
}

async fn answer(
    call: &Call,
    mut keys: Vec<(Result<(), Refusal>, Str)>,
    found: Found,
) -> FindCoordinatorResponse {
    let (view, own) = (call.cluster_view(), call.own_endpoint());
    let coordinator = |(allowed, key): (Result<(), Refusal>, Str)| {
        let endpoint = allowed.and_then(|()| match (&found, &view) {
            (Ok(topic), Some(view)) => leader(view, topic, &key),
            (Ok(_), None) => Ok(own.clone()),
            (Err(refusal), _) => Err(*refusal),
        });
        let ((node_id, host, port), (error_code, why)) = match endpoint {
            Ok(at) => ((at.node_id, at.host, at.port), (ErrorCode::None, "")),
            Err(refusal) => ((-1, Str::new(), -1), refusal),
        };
        let error_message = Some(Str::from_static(why));
        Coordinator { key, node_id, host, port, error_code, error_message }
    };
    if call.header.version < SEVERAL_FROM {
        let Coordinator { node_id, host, port, error_code, error_message, .. } =
            coordinator(keys.remove(0));
        // Kafka says "NONE" where there is no error.
        let why = error_message.filter(|why| !why.is_empty());
        return FindCoordinatorResponse {
            error_code,
            error_message: Some(why.unwrap_or(Str::from_static("NONE"))),
            node_id,
            host,
            port,
            ..FindCoordinatorResponse::default()
        };
    }
    let coordinators = call.broker.shard.map(keys, coordinator).await;
    FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() }
}
