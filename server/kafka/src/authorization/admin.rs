//! The checks of admin requests that a single node and a controller share.

use std::collections::BTreeMap;

use corelog_config::alteration::AlterOp;
use corelog_config::group::DEAD_LETTER_TOPIC;
use corelog_core::acl::ResourceType::{Cluster, Group, Topic};
use corelog_core::acl::{CLUSTER, Operation};
use corelog_core::metadata::Image;
use corelog_core::metadata::command::TopicRef;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::CreatableTopicResult;
use corelog_wire::messages::delete_topics::DeletableTopicResult;
use corelog_wire::text::Str;

use super::Access;
use crate::config_changes::{Changes, ResourceChanges};
use crate::config_resource::{GROUP, TOPIC};
use crate::topics::failed_deletion as failed;
use crate::translate::{ApiError, invalid_request};

impl Access {
    /// Checks that the client may create a topic.
    pub(crate) fn check_topic_creation(&self, name: &str) -> Result<(), ApiError> {
        match self.allows_cluster_quietly(Operation::Create) {
            true => Ok(()),
            false => self.require(Operation::Create, Topic, name),
        }
    }

    /// Removes the settings of a created topic, unless the client may describe them.
    pub(crate) fn hide_configs(&self, result: &mut CreatableTopicResult) {
        if result.error_code == ErrorCode::None
            && !self.allows_quietly(Operation::DescribeConfigs, Topic, &result.name)
        {
            *result = CreatableTopicResult {
                name: result.name.clone(),
                topic_id: result.topic_id,
                topic_config_error_code: ErrorCode::TopicAuthorizationFailed,
                configs: Some(Vec::new()),
                ..CreatableTopicResult::default()
            };
        }
    }

    /// The topics that the client may delete. The results of the others are added to `refused`.
    pub(crate) fn deletable(
        &self,
        image: &Image,
        mut topics: Vec<TopicRef>,
        refused: &mut Vec<DeletableTopicResult>,
    ) -> Vec<TopicRef> {
        if self.allows_cluster_quietly(Operation::Delete) {
            return topics;
        }
        let mut denied = BTreeMap::new();
        topics.retain(|topic| {
            let Some(result) = self.deletion_refusal(image, topic) else { return true };
            let twice = || failed(topic, &invalid_request("Name each topic once."));
            denied.entry(topic.clone()).and_modify(|known| *known = twice()).or_insert(result);
            false
        });
        refused.extend(denied.into_values());
        topics
    }

    /// Only a client that may describe a topic learns that it is missing, or the name for its id.
    fn deletion_refusal(&self, image: &Image, topic: &TopicRef) -> Option<DeletableTopicResult> {
        let refusal = |code: ErrorCode| failed(topic, &code.into());
        match topic {
            TopicRef::ByName(name) => {
                if !self.allows(Operation::Describe, Topic, name) {
                    return Some(refusal(ErrorCode::TopicAuthorizationFailed));
                }
                if image.topic(name).is_none() {
                    return Some(refusal(ErrorCode::UnknownTopicOrPartition));
                }
                let is_allowed = self.allows(Operation::Delete, Topic, name);
                (!is_allowed).then(|| refusal(ErrorCode::TopicAuthorizationFailed))
            }
            TopicRef::ById(id) => {
                let Some(name) = image.topic_by_id(*id).map(|topic| &*topic.name) else {
                    return Some(refusal(ErrorCode::UnknownTopicId));
                };
                if self.allows(Operation::Delete, Topic, name) {
                    return None;
                }
                let is_visible = self.allows_quietly(Operation::Describe, Topic, name);
                let name = is_visible.then(|| Str::from(name));
                Some(DeletableTopicResult { name, ..refusal(ErrorCode::TopicAuthorizationFailed) })
            }
        }
    }

    /// Checks Write on a group's new dead-letter topic, since brokers write there for the group.
    pub(crate) fn check_dead_letter_topic(
        &self,
        image: &Image,
        resource: &ResourceChanges,
    ) -> Result<(), ApiError> {
        let group = &*resource.resource_name;
        let wanted = match (resource.resource_type, &resource.changes) {
            (GROUP, Ok(Changes::All(all))) => {
                all.iter().find(|(name, _)| name == DEAD_LETTER_TOPIC).map(|(_, value)| value)
            }
            (GROUP, Ok(Changes::Some(some))) => some.iter().find_map(|change| match change {
                (name, AlterOp::Set(value)) if name == DEAD_LETTER_TOPIC => Some(value),
                _ => None,
            }),
            _ => None,
        };
        let topic = wanted.map_or("", |topic| topic.trim());
        let current = image.group_configs(group).and_then(|all| all.get(DEAD_LETTER_TOPIC));
        if topic.is_empty() || current.is_some_and(|current| current.trim() == topic) {
            return Ok(());
        }
        self.require(Operation::AlterConfigs, Group, group)?;
        self.require(Operation::Write, Topic, topic).map_err(|_| {
            let why = "Setting a group's dead-letter topic needs WRITE on that topic.";
            ApiError::new(ErrorCode::TopicAuthorizationFailed, why)
        })
    }

    /// Checks DescribeConfigs or AlterConfigs on a config resource. Brokers, loggers, metrics
    /// subscriptions and unknown types count as the cluster.
    pub(crate) fn check_configs(
        &self,
        operation: Operation,
        resource_type: i8,
        name: &str,
    ) -> Result<(), ApiError> {
        match resource_type {
            TOPIC => self.require(operation, Topic, name),
            GROUP => self.require(operation, Group, name),
            _ => self.require(operation, Cluster, CLUSTER),
        }
    }
}
