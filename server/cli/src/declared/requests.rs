//! Sends steps of one phase as one request, and returns the broker's result for each.

use std::collections::BTreeMap;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData};
use corelog_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use corelog_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use corelog_wire::messages::describe_client_quotas::EntityData;
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::model::Id;
use super::read::config_codes;
use super::step::{Action, Change, Step};
use crate::acl::change;
use crate::client::{Cluster, Connection};
use crate::cluster::configs::Operation;
use crate::failure::Failure;

/// How long a broker may take to change topics.
const TIMEOUT_MS: i32 = 20_000;
/// The first version of DeleteTopics that takes ids.
const WITH_IDS: i16 = 6;

/// An error code with its message.
pub(super) type Answer = (ErrorCode, Option<Str>);

/// The answers, in the order of the steps. No request validates a deletion of topics or a change of
/// ACLs, so those then pass.
pub(super) fn send(
    cluster: &mut Cluster,
    steps: &[&Step],
    validate_only: bool,
) -> Result<Vec<Answer>, Failure> {
    let passed = || vec![(ErrorCode::None, None); steps.len()];
    let mut answers = match (&steps[0].id, steps[0].action) {
        (Id::Acl(_), _) | (Id::Topic(_), Action::Delete { .. }) if validate_only => {
            return Ok(passed());
        }
        (Id::Acl(_), _) => return acls(cluster.any()?, steps).map(|()| passed()),
        (Id::Quota(_), _) => quotas(cluster.any()?, steps, validate_only)?,
        (Id::Topic(_), Action::Create { .. }) => {
            create(cluster.controller()?, steps, validate_only)?
        }
        (Id::Topic(_), Action::Grow { .. }) => grow(cluster.controller()?, steps, validate_only)?,
        (Id::Topic(_), Action::Delete { .. }) => delete(cluster.controller()?, steps)?,
        _ => configs(cluster.any()?, steps, validate_only)?,
    };
    let answer = |step: &&Step| {
        answers.remove(&step.id).ok_or_else(|| Failure::NoAnswer { what: step.id.to_string() })
    };
    steps.iter().map(answer).collect()
}

type Answers = BTreeMap<Id, Answer>;

fn create(
    broker: &mut Connection,
    steps: &[&Step],
    validate_only: bool,
) -> Result<Answers, Failure> {
    let config = |change: &Change| CreatableTopicConfig {
        name: change.name.as_str().into(),
        value: change.new.as_deref().map(Str::from),
    };
    let topic = |step: &&Step| {
        let Action::Create { partitions, replication_factor } = step.action else { return None };
        Some(CreatableTopic {
            name: step.id.name().into(),
            num_partitions: partitions.unwrap_or(-1),
            replication_factor: replication_factor.unwrap_or(-1),
            assignments: Vec::new(),
            configs: step.changes.iter().map(config).collect(),
        })
    };
    let topics = steps.iter().filter_map(topic).collect();
    let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only };
    let results = broker.call(&request)?.topics.into_iter();
    Ok(results.map(|it| (Id::Topic(it.name.into()), (it.error_code, it.error_message))).collect())
}

fn grow(broker: &mut Connection, steps: &[&Step], validate_only: bool) -> Result<Answers, Failure> {
    let topic = |step: &&Step| {
        let Action::Grow { to, .. } = step.action else { return None };
        Some(CreatePartitionsTopic { name: step.id.name().into(), count: to, assignments: None })
    };
    let topics = steps.iter().filter_map(topic).collect();
    let request = CreatePartitionsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only };
    let results = broker.call(&request)?.results.into_iter();
    Ok(results.map(|it| (Id::Topic(it.name.into()), (it.error_code, it.error_message))).collect())
}

fn delete(broker: &mut Connection, steps: &[&Step]) -> Result<Answers, Failure> {
    let takes_ids = broker.version::<DeleteTopicsRequest>()? >= WITH_IDS;
    let mut request = DeleteTopicsRequest { timeout_ms: TIMEOUT_MS, ..Default::default() };
    let mut by_id = BTreeMap::new();
    for step in steps {
        let name = Str::from(step.id.name());
        match step.action {
            _ if !takes_ids => request.topic_names.push(name),
            Action::Delete { topic_id } if !topic_id.is_zero() => {
                by_id.insert(topic_id, &step.id);
                request.topics.push(DeleteTopicState { name: None, topic_id });
            }
            _ => request
                .topics
                .push(DeleteTopicState { name: Some(name), topic_id: Uuid::default() }),
        }
    }
    let answers = broker.call(&request)?.responses.into_iter().filter_map(|result| {
        let named = result.name.map(|name| Id::Topic(name.into()));
        let id = by_id.get(&result.topic_id).map(|id| (*id).clone()).or(named)?;
        Some((id, (result.error_code, result.error_message)))
    });
    Ok(answers.collect())
}

fn configs(
    broker: &mut Connection,
    steps: &[&Step],
    validate_only: bool,
) -> Result<Answers, Failure> {
    let config = |change: &Change| AlterableConfig {
        name: change.name.as_str().into(),
        config_operation: change.new.as_ref().map_or(Operation::Delete, |_| Operation::Set) as i8,
        value: change.new.as_deref().map(Str::from),
    };
    let resource = |step: &&Step| AlterConfigsResource {
        resource_type: config_codes(step.id.kind()).0,
        resource_name: step.id.name().into(),
        configs: step.changes.iter().map(config).collect(),
    };
    let resources = steps.iter().map(resource).collect();
    let response = broker.call(&IncrementalAlterConfigsRequest { resources, validate_only })?;
    let ids = BTreeMap::from_iter(steps.iter().map(|step| (step.id.name(), &step.id)));
    let answers = response.responses.into_iter().filter_map(|result| {
        let id = (*ids.get(&*result.resource_name)?).clone();
        Some((id, (result.error_code, result.error_message)))
    });
    Ok(answers.collect())
}

fn quotas(
    broker: &mut Connection,
    steps: &[&Step],
    validate_only: bool,
) -> Result<Answers, Failure> {
    let operation = |change: &Change| OpData {
        key: change.name.as_str().into(),
        value: change.new.as_ref().and_then(|text| text.parse().ok()).unwrap_or_default(),
        remove: change.new.is_none(),
    };
    let entry = |step: &&Step| {
        let Id::Quota(entity) = &step.id else { return None };
        let parts = entity.iter().map(|(kind, name)| EntityData {
            entity_type: kind.as_str().into(),
            entity_name: name.as_deref().map(Str::from),
        });
        Some(EntryData {
            entity: parts.collect(),
            ops: step.changes.iter().map(operation).collect(),
        })
    };
    let entries = steps.iter().filter_map(entry).collect();
    let response = broker.call(&AlterClientQuotasRequest { entries, validate_only })?;
    let part = |one: EntityData| (String::from(one.entity_type), one.entity_name.map(String::from));
    let answers = response.entries.into_iter().map(|result| {
        let id = Id::Quota(result.entity.into_iter().map(part).collect());
        (id, (result.error_code, result.error_message))
    });
    Ok(answers.collect())
}

fn acls(broker: &mut Connection, steps: &[&Step]) -> Result<(), Failure> {
    let acl = |step: &&Step| if let Id::Acl(acl) = &step.id { Some(acl.clone()) } else { None };
    let acls = Vec::from_iter(steps.iter().filter_map(acl));
    if steps[0].removes() { change::delete(broker, &acls) } else { change::create(broker, &acls) }
}
