//! Authorization on a broker's connection.

use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType, host_text};
use corelog_core::id::TopicId;
use corelog_core::metadata::{Image, Topic};
use corelog_core::mirror::CLIENT_ID;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::access::{Access, Authorizer};
use super::audit::audit_denial;
use crate::broker::Broker;
use crate::call::Call;
use crate::client::Client;
use crate::grants::Grant;
use crate::topics;

/// ClusterAction is no operation on topics, so the id does not matter.
const CLUSTER_ACTION: Grant = (TopicId([0; 16]), Operation::ClusterAction as i8);

impl Access {
    /// For a request on a broker's connection.
    pub(crate) fn of(broker: &Broker, client: &Client, api: ApiKey) -> Access {
        let address = client.peer.ip().to_canonical();
        let policy = broker.config.security.authorizer.as_ref().filter(|_| !client.is_node());
        let authorizer = policy.map(|policy| Authorizer {
            policy: policy.clone(),
            acls: broker.image().acls().clone(),
            host: client.grants.host.get_or_init(|| host_text(address).into()).clone(),
        });
        Access { authorizer, principal: client.principal(), address, api }
    }
}

/// Whether a client may act as a broker. A denial is not logged.
pub(crate) fn is_broker(broker: &Broker, client: &Client) -> bool {
    let access = || Access::of(broker, client, ApiKey::Fetch);
    let decide = || access().allows_cluster_quietly(Operation::ClusterAction);
    broker.config.security.authorizer.is_none()
        || client.grants.check(broker.shard.image_version(), CLUSTER_ACTION, decide)
}

impl Call {
    /// The client's rights, by the shard's current ACLs.
    pub(crate) fn access(&self) -> Access {
        Access::of(&self.broker, &self.client, self.meter.api())
    }

    /// To be called before an admin change is submitted. The change takes effect even if the client
    /// hangs up, so the handler must then still record it.
    pub(crate) fn begin_change(&self) {
        self.client.liveness.finish_request();
    }

    /// Whether the broker has an authorizer.
    pub(crate) fn has_authorizer(&self) -> bool {
        self.broker.config.security.authorizer.is_some()
    }

    /// As [`Access::allows`], at no cost without an authorizer.
    pub(crate) fn allows(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        !self.has_authorizer() || self.access().allows(operation, kind, name)
    }

    /// Whether the client may act as a broker. A denial goes to the audit log.
    pub(crate) fn allows_cluster_action(&self) -> bool {
        is_broker(&self.broker, &self.client)
            || self.access().allows_cluster(Operation::ClusterAction)
    }

    /// Checks a request's replica id against `node.principals`. A negative one names no node. A
    /// denial goes to the audit log, and has the error of a follower without ClusterAction.
    pub(crate) fn check_replica_id(&self, id: i32) -> Result<(), ErrorCode> {
        if id < 0 || !self.has_authorizer() {
            return Ok(());
        }
        let principal = self.client.principal();
        self.broker.config.security.nodes.check(&principal, id).map_err(|why| {
            audit_denial((&principal, self.client.peer.ip()), self.meter.api(), &why);
            ErrorCode::TopicAuthorizationFailed
        })
    }

    /// During a restore, only followers and the restore itself may use topics.
    pub(crate) fn is_shut_out(&self) -> bool {
        let is_restore = || *self.client_id == *CLIENT_ID && self.client.is_node();
        self.broker.is_restoring() && !self.broker.serves_followers && !is_restore()
    }

    /// The result of a search for a topic, if the client has a right on it. A missing topic is
    /// authorized by the requested name, so that a denial does not tell whether it exists.
    pub(crate) fn authorized<T: AsRef<Topic>>(
        &self,
        operation: Operation,
        found: Result<T, ErrorCode>,
        name: &str,
    ) -> Result<T, ErrorCode> {
        if self.is_shut_out() {
            return Err(match self.meter.api() {
                ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit => {
                    ErrorCode::CoordinatorLoadInProgress
                }
                _ => ErrorCode::NotLeaderOrFollower,
            });
        }
        if !self.has_authorizer() {
            return found;
        }
        let is_allowed = match &found {
            Ok(topic) => {
                let (topic, version) = (topic.as_ref(), self.broker.shard.image_version());
                let decide = || self.allows(operation, ResourceType::Topic, &topic.name);
                self.client.grants.check(version, (topic.id, operation as i8), decide)
            }
            // As in Kafka, ids are no secret.
            Err(ErrorCode::UnknownTopicId) if name.is_empty() => true,
            Err(_) => self.allows(operation, ResourceType::Topic, name),
        };
        if is_allowed { found } else { Err(ErrorCode::TopicAuthorizationFailed) }
    }

    /// As [`topics::find`], for a client that needs a right on the topic.
    pub(crate) fn find_topic<'a>(
        &self,
        operation: Operation,
        image: &'a Image,
        id: Uuid,
        name: &Str,
    ) -> Result<&'a Arc<Topic>, ErrorCode> {
        self.authorized(operation, topics::find(image, id, name), name)
    }
}
