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
        let once = |topic: CreatePartitionsTopic| {
            (times.get(&topic.name) == Some(&1)).then(|| growth(topic))
        };
        let topics: Vec<Growth> =
            shard.map(self.topics, once).await.into_iter().flatten().collect();
        let named_twice = named_twice();
        let twice = times.into_iter().filter(|(_, count)| *count > 1);
        let refused = |(name, _)| result(name, Some(named_twice.clone()));
        let mut results = shard.map(twice.collect(), refused).await;
        let mut mutations = Mutations::begin(&call.client.throttle, call.header.version >= 3);
        let access = call.access();
        let admit = |topic: Growth| {
            let cost = |now| added(&topic, now);
            let allowed = access.require(Operation::Alter, ResourceType::Topic, &topic.name);
            let name = TopicRef::ByName(topic.name.clone());
            if let Err(error) = allowed.and_then(|()| mutations.admit(name, cost)) {
                results.push(result(Str::from(topic.name.to_string()), Some(error)));
                return None;
            }
            Some(topic)
        };
        let topics: Vec<Growth> = shard.map(topics, admit).await.into_iter().flatten().collect();
        if !topics.is_empty() {
            let names = topics.iter().map(|topic| topic.name.clone()).collect();
            let mode = if self.validate_only { Mode::ValidateOnly } else { Mode::Apply };
            let command =
                CreatePartitions { topics, mode, limits: topic_creation::limits(&call.broker) };
            results.append(&mut grow(&call, names, command).await);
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
    let (shard, access, mode) = (&call.broker.shard, call.access(), command.mode);
    let errors = match call.change_metadata(Command::CreatePartitions(command)).await {
        Reply::Metadata(Ok(Outcome::Grown(grown))) => {
            shard.map(grown, |grown| grown.err().as_ref().map(translate::grow)).await
        }
        Reply::Metadata(Err(error)) => vec![Some(translate::metadata(&error)); names.len()],
        _ => vec![Some(ApiError::from(ErrorCode::UnknownServerError)); names.len()],
    };
    let results = names.into_iter().zip(errors).collect();
    let finish = |(name, error): (Arc<str>, Option<ApiError>)| {
        if error.is_none() && mode == Mode::Apply {
            access.audit_change(format_args!("added partitions to topic {name}"));
        }
        result(Str::from(name.to_string()), error)
    };
    shard.map(results, finish).await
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
