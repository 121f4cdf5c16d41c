//! CreateTopics: checks the settings; the metadata controller checks the rest.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::TopicId;
use corelog_core::io::request::Reply;
use corelog_core::metadata::command::{
    Assignment, CreateResult, Created, Mode, NewTopic, TopicRef,
};
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::refusal::CreateRefusal;
use corelog_core::metadata::{Image, Outcome, name};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
    CreateTopicsResponse,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::api::describe_configs::shared_name;
use crate::call::Call;
use crate::config_changes::{MOST_CONFIGS, check_count};
use crate::cost::{Cost, ExtraMemory};
use crate::limits::LogLimit;
use crate::mirror_rules::{self, Sender};
use crate::quotas::mutations::Mutations;
use crate::schedule_rules;
use crate::tiering_rules;
use crate::topic_creation;
use crate::translate::{self, ApiError};
use corelog_config::broker::Config;
use corelog_config::describe::{ConfigEntry, TopicDescriber};
use corelog_config::topic::{TopicConfig, without_nulls};
use corelog_core::metadata::replica_defaults;

/// Memory for the settings of a created topic.
const SETTINGS: u64 = 6_400;

type Describer<'a> = TopicDescriber<'a, CreatableTopicConfigs>;

impl Handler for CreateTopicsRequest {
    /// The response lists the settings of every topic.
    const COST: Cost<Self> = Cost {
        extra: |_, request| ExtraMemory {
            request: request.topics.len() as u64 * SETTINGS,
            state: 0,
        },
        ..Cost::DEFAULT
    };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let mut mutations = Mutations::begin(&call.client.throttle, call.header.version >= 6);
        let (results, refused) = create(&call, self, &mut mutations).await;
        mutations.end().await;
        let (config, access) = (call.broker.live_config(), call.access());
        call.respond_offloaded(move || {
            let mut describer = describer(&config);
            let answered = results.into_iter().map(|result| {
                let mut topic = answer(&mut describer, result);
                access.hide_configs(&mut topic);
                topic
            });
            let topics = answered.chain(refused).collect();
            CreateTopicsResponse { topics, ..CreateTopicsResponse::default() }
        })
        .await
    }
}

/// The controller's result for a topic, or the topic's name with the error of the whole command.
pub(crate) type Decision = Result<CreateResult, (Arc<str>, ApiError)>;

/// Creates the topics whose settings are valid. Returns the controller's results, and the responses
/// for the other topics.
pub(crate) async fn create(
    call: &Call,
    request: CreateTopicsRequest,
    mutations: &mut Mutations<'_>,
) -> (Vec<Decision>, Vec<CreatableTopicResult>) {
    let (broker, access) = (&call.broker, call.access());
    let mode = if request.validate_only { Mode::ValidateOnly } else { Mode::Apply };
    let mut refused = Vec::new();
    let mut topics = Vec::new();
    let mut names = BTreeMap::<Str, usize>::new();
    for wanted in &request.topics {
        broker.shard.yield_if_needed().await;
        *names.entry(wanted.name.clone()).or_default() += 1;
    }
    for wanted in request.topics {
        broker.shard.yield_if_needed().await;
        let (config, image) = (broker.live_config(), broker.image());
        let id = topic_creation::topic_id(broker);
        let allowed = access.check_topic_creation(&wanted.name);
        let checked = allowed.and_then(|()| check(call, &config, &image, &names, &wanted, id));
        let admitted = checked.and_then(|(topic, cost)| {
            mutations.admit(TopicRef::ByName(topic.name.clone()), |_| cost).map(|()| topic)
        });
        match admitted {
            Ok(topic) => topics.push(topic),
            Err(error) => refused.push(failed(wanted.name, error)),
        }
    }
    let names: Vec<Arc<str>> = topics.iter().map(|topic| topic.name.clone()).collect();
    let command = topic_creation::command(broker, topics, mode);
    let results: Vec<Decision> = match call.change_metadata(command).await {
        Reply::Metadata(Ok(Outcome::Topics(results))) => results.into_iter().map(Ok).collect(),
        Reply::Metadata(Err(error)) => {
            let error = translate::metadata(&error);
            names.into_iter().map(|name| Err((name, error.clone()))).collect()
        }
        other => unreachable!("a command for topics has the reply {other:?}"),
    };
    (results, refused)
}

/// How often a request has each name.
pub(crate) fn count_names(request: &CreateTopicsRequest) -> BTreeMap<Str, usize> {
    let mut names = BTreeMap::<Str, usize>::new();
    request.topics.iter().for_each(|wanted| *names.entry(wanted.name.clone()).or_default() += 1);
    names
}

/// The topic for the controller, and the partitions that count against the mutation quota.
pub(crate) fn check(
    call: &impl Sender,
    config: &Config,
    image: &Image,
    names: &BTreeMap<Str, usize>,
    wanted: &CreatableTopic,
    id: TopicId,
) -> Result<(NewTopic, u32), ApiError> {
    // An invalid name is reported before invalid settings, and by the controller.
    let named = names.get(&wanted.name) == Some(&1) && name::check(&wanted.name).is_ok();
    let exists = image.topic(&wanted.name).is_some();
    let checked = check_configs(call, config, wanted)
        .and_then(|valid| tiering_rules::check(config, image, &wanted.name, valid.tiering))
        .and_then(|()| schedule_rules::check_creation(call, wanted));
    match checked.and_then(|()| mirror_rules::check_creation(call, image, wanted)) {
        // Kafka reports that a topic exists before it reports invalid settings. The controller
        // is not asked, since the topic could be deleted by then.
        Err(_) if named && exists => Err(translate::create(&CreateRefusal::Exists)),
        Err(error) if named => Err(error),
        _ => {
            let topic = new_topic(id, wanted);
            let cost = if named && !exists { partitions(config, &topic) } else { 0 };
            Ok((topic, cost))
        }
    }
}

/// Checks the settings of a new topic.
fn check_configs(
    call: &impl LogLimit,
    config: &Config,
    wanted: &CreatableTopic,
) -> Result<TopicConfig, ApiError> {
    let invalid = |error: corelog_config::topic::TopicConfigError| {
        ApiError::new(ErrorCode::InvalidConfig, error.to_string())
    };
    check_count(call, wanted.configs.len(), ErrorCode::InvalidConfig)?;
    let configs = without_nulls(&configs(wanted)).map_err(invalid)?;
    TopicConfig::validate(config, &configs).map_err(invalid)
}

fn configs(wanted: &CreatableTopic) -> BTreeMap<String, Option<String>> {
    let configs = wanted.configs.iter().take(MOST_CONFIGS);
    configs.map(|c| (c.name.to_string(), c.value.as_ref().map(ToString::to_string))).collect()
}

fn new_topic(id: TopicId, wanted: &CreatableTopic) -> NewTopic {
    let assignments = wanted.assignments.iter().map(|assignment| Assignment {
        partition: assignment.partition_index,
        brokers: assignment.broker_ids.iter().map(|id| BrokerId(*id)).collect(),
    });
    NewTopic {
        name: Arc::from(&wanted.name[..]),
        id,
        partitions: wanted.num_partitions,
        replication_factor: wanted.replication_factor,
        assignments: assignments.collect(),
        configs: configs(wanted),
    }
}

/// How many partitions a new topic would have.
fn partitions(config: &Config, topic: &NewTopic) -> u32 {
    match (topic.assignments.len(), topic.partitions) {
        (0, -1) => config.topics.num_partitions,
        (0, wanted) => u32::try_from(wanted).unwrap_or(0),
        (assigned, _) => u32::try_from(assigned).unwrap_or(u32::MAX),
    }
}

/// Describes the settings of the topics that a request has created.
pub(crate) fn describer(config: &Config) -> Describer<'_> {
    TopicDescriber::new(config, |entry: ConfigEntry| CreatableTopicConfigs {
        name: shared_name(entry.name),
        value: entry.value.map(Str::from),
        read_only: entry.read_only,
        config_source: entry.source as i8,
        is_sensitive: entry.sensitive,
    })
}

pub(crate) fn answer(describer: &mut Describer<'_>, decision: Decision) -> CreatableTopicResult {
    let result = match decision {
        Ok(result) => result,
        Err((name, error)) => return failed(Str::from(name.to_string()), error),
    };
    let name = Str::from(result.name.to_string());
    match result.result {
        Ok(created) => created_topic(describer, name, &created),
        Err(refusal) => failed(name, translate::create(&refusal)),
    }
}

fn created_topic(
    describer: &mut Describer<'_>,
    name: Str,
    created: &Created,
) -> CreatableTopicResult {
    let min_isr = replica_defaults::min_isr(created.replication_factor.into());
    let configs = describer.describe(&created.configs, min_isr, |_| true);
    let clamped = created.clamped_from.map(|factor| {
        let now = created.replication_factor;
        Str::from(format!(
            "Replication factor {factor} was lowered to {now}: there are no more brokers."
        ))
    });
    CreatableTopicResult {
        name,
        topic_id: Uuid(created.id.0),
        error_message: clamped,
        num_partitions: created.partitions as i32,
        replication_factor: created.replication_factor as i16,
        configs: Some(configs),
        ..CreatableTopicResult::default()
    }
}

pub(crate) fn failed(name: Str, mut error: ApiError) -> CreatableTopicResult {
    // Clients raise one exception for all topics of a request, and scripts look for these words.
    if error.code == ErrorCode::TopicAlreadyExists {
        error = ApiError::new(error.code, format!("Topic '{name}' already exists."));
    }
    CreatableTopicResult {
        name,
        error_code: error.code,
        error_message: error.message,
        configs: Some(Vec::new()),
        ..CreatableTopicResult::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_config::table;

    #[test]
    fn settings_are_charged_for() {
        // An allocation takes at least 32 bytes; a name and a value some fifty when encoded.
        let setting = size_of::<CreatableTopicConfigs>() + 32 + 50;
        // The others are described only if the request has them, and is charged for them.
        let described = table::topic().filter(|row| !table::is_described_only_when_set(row.name));
        let settings = described.count() * setting;
        assert!(settings as u64 <= SETTINGS, "{settings}");
    }
}
