//! CreateTopics, CreatePartitions and DeleteTopics, within the client's mutation quota.

use std::collections::BTreeMap;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::metadata::command::{CreatePartitions, CreateResult, Limits, TopicRef};
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse,
};
use corelog_wire::messages::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use corelog_wire::messages::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use corelog_wire::text::Str;

use crate::api::{create_partitions, create_topics, delete_topics};
use crate::controller::admin::{decide, live_config, mode, yield_now};
use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::forwarding::refusals::Refuse;
use crate::mirror_rules::check_growth;
use crate::protection::deletion::check_at_controller;
use crate::quotas::controller::ControllerMutations;
use crate::quotas::mutations::partitions;
use crate::topic_creation::{self, PARTITIONS};
use crate::translate::{self, ApiError};

impl ControllerHandler for CreateTopicsRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<CreateTopicsResponse, ApiError> {
        let image = call.image().await?;
        let (config, names) = (live_config(call, &image), create_topics::count_names(self));
        let mut quota = mutations(call, &image, 6);
        let (access, mut admitted, mut refused) = (call.access(), Vec::new(), Vec::new());
        for wanted in &self.topics {
            yield_now().await;
            let id = topic_creation::topic_id_from(|| call.quorum.random());
            let checked = access
                .check_topic_creation(&wanted.name)
                .and_then(|()| create_topics::check(call, &config, &image, &names, wanted, id));
            match checked.and_then(|(topic, cost)| quota.admit(cost).map(|()| topic)) {
                Ok(topic) => admitted.push(topic),
                Err(error) => refused.push(create_topics::failed(wanted.name.clone(), error)),
            }
        }
        let (limits, mode) = (Limits::of(PARTITIONS), mode(self.validate_only));
        let command = topic_creation::command_within(&config, limits, admitted, mode);
        let results = match decide(call, command).await? {
            Outcome::Topics(results) => results,
            other => unreachable!("CreateTopics has the outcome {other:?}"),
        };
        let created = |one: &CreateResult| one.result.as_ref().map_or(0, |new| new.partitions);
        let created: u32 = if self.validate_only { 0 } else { results.iter().map(created).sum() };
        let throttle_time_ms = quota.end(u64::from(created), call.quorum.now());
        let mut topics = Vec::with_capacity(results.len() + refused.len());
        let mut describer = create_topics::describer(&config);
        for result in results {
            yield_now().await;
            let mut topic = create_topics::answer(&mut describer, Ok(result));
            access.hide_configs(&mut topic);
            topics.push(topic);
        }
        topics.append(&mut refused);
        Ok(CreateTopicsResponse { throttle_time_ms, topics })
    }

    fn refusal(self, error: ApiError) -> CreateTopicsResponse {
        self.refuse(error)
    }
}

impl ControllerHandler for CreatePartitionsRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<CreatePartitionsResponse, ApiError> {
        let image = call.image().await?;
        let mut quota = mutations(call, &image, 3);
        let (access, mut counts) = (call.access(), BTreeMap::<&Str, usize>::new());
        self.topics.iter().for_each(|topic| *counts.entry(&topic.name).or_default() += 1);
        let (mut results, mut topics, mut admitted) = (Vec::new(), Vec::new(), Vec::new());
        for wanted in &self.topics {
            yield_now().await;
            let Some(count) = counts.remove(&wanted.name) else { continue };
            let growth = create_partitions::growth(wanted.clone());
            let present = partitions(&image, &TopicRef::ByName(growth.name.clone()));
            let cost = create_partitions::added(&growth, present);
            let allowed = match count {
                1 => access
                    .require(Operation::Alter, ResourceType::Topic, &wanted.name)
                    .and_then(|()| check_growth(call, &image, &wanted.name)),
                _ => Err(create_partitions::named_twice()),
            };
            match allowed.and_then(|()| quota.admit(cost)) {
                Ok(()) => {
                    topics.push(growth);
                    admitted.push((wanted.name.clone(), cost));
                }
                Err(error) => {
                    results.push(create_partitions::result(wanted.name.clone(), Some(error)));
                }
            }
        }
        let (limits, mode) = (Limits::of(PARTITIONS), mode(self.validate_only));
        let command = Command::CreatePartitions(CreatePartitions { topics, mode, limits });
        let grown = match decide(call, command).await? {
            Outcome::Grown(grown) => grown,
            other => unreachable!("CreatePartitions has the outcome {other:?}"),
        };
        let mut added = 0;
        for ((name, cost), result) in admitted.into_iter().zip(grown) {
            if result.is_ok() && !self.validate_only {
                added += u64::from(cost);
            }
            let error = result.err().as_ref().map(translate::grow);
            results.push(create_partitions::result(name, error));
        }
        let throttle_time_ms = quota.end(added, call.quorum.now());
        Ok(CreatePartitionsResponse { throttle_time_ms, results })
    }

    fn refusal(self, error: ApiError) -> CreatePartitionsResponse {
        self.refuse(error)
    }
}

impl ControllerHandler for DeleteTopicsRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<DeleteTopicsResponse, ApiError> {
        let image = call.image().await?;
        if !call.config.topics.delete {
            return Err(delete_topics::disabled(call.version, "the active controller"));
        }
        let mut quota = mutations(call, &image, 5);
        let (topics, mut refused) = delete_topics::wanted(self.clone());
        let (access, mut responses, mut deleted) = (call.access(), Vec::new(), 0);
        let mut topics = access.deletable(&image, topics, &mut refused);
        check_at_controller(&image, call.is_forwarded, &mut topics, &mut refused);
        for mut portion in delete_topics::portions(&image, topics) {
            portion.retain(|topic| {
                let admitted = quota.admit(partitions(&image, topic));
                admitted.map_err(|error| refused.push(delete_topics::failed(topic, &error))).is_ok()
            });
            match decide(call, Command::DeleteTopics(portion.clone())).await {
                Ok(Outcome::Deleted(results)) => {
                    for result in results {
                        if let (Some(id), Ok(())) = (result.id, &result.result) {
                            deleted += u64::from(partitions(&image, &TopicRef::ById(id)));
                        }
                        responses.push(delete_topics::answer(result));
                    }
                }
                Ok(other) => unreachable!("DeleteTopics has the outcome {other:?}"),
                Err(error) if responses.is_empty() => return Err(error),
                // A retry of the whole request would report the deleted topics as unknown.
                Err(error) => {
                    refused.extend(portion.iter().map(|one| delete_topics::failed(one, &error)));
                }
            }
        }
        responses.append(&mut refused);
        let throttle_time_ms = quota.end(deleted, call.quorum.now());
        Ok(DeleteTopicsResponse { throttle_time_ms, responses })
    }

    fn refusal(self, error: ApiError) -> DeleteTopicsResponse {
        self.refuse(error)
    }
}

/// The quota of a request whose API has THROTTLING_QUOTA_EXCEEDED from this version on.
fn mutations(call: &ControllerCall, image: &Image, strict_version: i16) -> ControllerMutations {
    let client = (call.principal.name(), &call.client_id[..]);
    call.limits.mutations(image, client, call.version >= strict_version, call.quorum.now())
}
