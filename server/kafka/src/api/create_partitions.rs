//! CreatePartitions. Rules: Kafka's `ControllerApis.createPartitions`.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::io::request::Reply;
use corelog_core::metadata::command::{CreatePartitions, Growth, Mode, TopicRef};
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Command, Outcome};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::call::Call;
use crate::cost::{ADMIN_ELEMENTS, ElementLimit};
use crate::mirror_rules::check_growth;
use crate::quotas::mutations::Mutations;
use crate::topic_creation;
use crate::translate::{self, ApiError};

impl Handler for CreatePartitionsRequest {
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ADMIN_ELEMENTS,
        code: ErrorCode::PolicyViolation,
        refuse: |request, _, error| {
            let topics = request.topics.into_iter();
            let results = topics.map(|topic| result(topic.name, Some(error.clone()))).collect();
            CreatePartitionsResponse { results, ..Default::default() }
        },
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let shard = &call.broker.shard;
        let mut times = BTreeMap::<Str, usize>::new();
        for topic in &self.topics {
            shard.yield_if_needed().await;
            *times.entry(topic.name.clone()).or_default() += 1;
        }
        let mut once = Vec::with_capacity(times.len());
        for topic in self.topics {
            shard.yield_if_needed().await;
            if times.get(&topic.name) == Some(&1) {
                once.push(growth(topic));
            }
        }
        let (mut results, named_twice) = (Vec::with_capacity(times.len()), named_twice());
        for (name, count) in times {
            shard.yield_if_needed().await;
            if count > 1 {
                results.push(result(name, Some(named_twice.clone())));
            }
        }
        let mut mutations = Mutations::begin(&call.client.throttle, call.header.version >= 3);
        let access = call.access();
        let mut topics = Vec::with_capacity(once.len());
        let mut names = Vec::with_capacity(once.len());
        for topic in once {
            shard.yield_if_needed().await;
            let cost = |now| added(&topic, now);
            let allowed = access
                .require(Operation::Alter, ResourceType::Topic, &topic.name)
                .and_then(|()| check_growth(&call, &call.broker.image(), &topic.name));
            let name = TopicRef::ByName(topic.name.clone());
            if let Err(error) = allowed.and_then(|()| mutations.admit(name, cost)) {
                results.push(result(Str::from(topic.name.to_string()), Some(error)));
                continue;
            }
            names.push(topic.name.clone());
            topics.push(topic);
        }
        if !topics.is_empty() {
            let mode = if self.validate_only { Mode::ValidateOnly } else { Mode::Apply };
            let command =
                CreatePartitions { topics, mode, limits: topic_creation::limits(&call.broker) };
            shard.map(grow(&call, names, command).await, |grown| results.push(grown)).await;
        }
        mutations.end().await;
        call.respond(CreatePartitionsResponse { results, ..Default::default() }).await
    }
}

/// Has the controller add partitions; a result for each topic.
async fn grow(
    call: &Call,
    names: Vec<Arc<str>>,
    command: CreatePartitions,
) -> Vec<CreatePartitionsTopicResult> {
    let shard = &call.broker.shard;
    let (grown, failure) = match call.change_metadata(Command::CreatePartitions(command)).await {
        Reply::Metadata(Ok(Outcome::Grown(grown))) => (grown, None),
        Reply::Metadata(Err(error)) => (Vec::new(), Some(translate::metadata(&error))),
        _ => (Vec::new(), Some(ApiError::from(ErrorCode::UnknownServerError))),
    };
    let mut grown = grown.into_iter();
    let finish = |name: Arc<str>| {
        let refusal = grown.next().and_then(Result::err);
        let error = refusal.as_ref().map(translate::grow).or_else(|| failure.clone());
        result(Str::from(name.to_string()), error)
    };
    shard.map(names, finish).await
}

/// The error of a topic that a request names more than once.
pub(crate) fn named_twice() -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, "Name each topic once.")
}

/// The new partitions of a topic that has so many, which are 0 if it does not exist.
pub(crate) fn added(topic: &Growth, now: u32) -> u32 {
    let wanted = u32::try_from(topic.partitions).unwrap_or(0);
    if now > 0 { wanted.saturating_sub(now) } else { 0 }
}

pub(crate) fn growth(topic: CreatePartitionsTopic) -> Growth {
    let brokers = |ids: Vec<i32>| ids.into_iter().map(BrokerId).collect();
    Growth {
        name: Arc::from(&topic.name[..]),
        partitions: topic.count,
        assignments: topic.assignments.map(|assignments| {
            assignments.into_iter().map(|assignment| brokers(assignment.broker_ids)).collect()
        }),
    }
}

pub(crate) fn result(name: Str, error: Option<ApiError>) -> CreatePartitionsTopicResult {
    let (error_code, error_message) = ApiError::fields(error);
    CreatePartitionsTopicResult { name, error_code, error_message }
}
