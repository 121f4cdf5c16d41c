//! DescribeConfigs: the settings of topics, groups, subscriptions and this broker, with sources.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::acl::Operation;
use corelog_core::id::PartitionIndex;
use corelog_core::metadata::protection::PROTECTION;
use corelog_core::metadata::replica_defaults;
use corelog_core::metadata::{Image, name};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Access;
use crate::call::Call;
use crate::config_resource::{
    BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC, check_subscription, unknown_type,
};
use crate::cost::{Cost, ExtraMemory};
use crate::logger_configs;
use crate::node_report;
use crate::protection::guarded_schemas;
use crate::translate::ApiError;
use corelog_config::broker::Config;
use corelog_config::describe::{
    ConfigEntry, SynonymValue, TopicDescriber, describe_broker, describe_client_metrics,
    describe_cluster, describe_group, describe_mirrors, show_default_min_isr,
};
use corelog_config::origin::Origin;

/// Up to so many resources and names of settings are described on the shard's thread.
const FEW: usize = 10;

/// Bytes for the settings of a topic, a broker and a group.
const TOPIC_SETTINGS: u64 = 12 << 10;
const BROKER_SETTINGS: u64 = 144 << 10;
const GROUP_SETTINGS: u64 = 4 << 10;

type Topics<'a> = TopicDescriber<'a, DescribeConfigsResourceResult>;

impl Handler for DescribeConfigsRequest {
    const COST: Cost<Self> = Cost { extra: settings, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        if self.report_part != 0 && self.resources.is_empty() {
            return Box::pin(node_report::answer(call, self.report_part)).await;
        }
        let (config, image) = (call.broker.live_config(), call.broker.image());
        let access = call.access();
        let keys = |resource: &DescribeConfigsResource| {
            resource.configuration_keys.as_ref().map_or(0, Vec::len)
        };
        let asked = self.resources.len() + self.resources.iter().map(keys).sum::<usize>();
        // The lists of a subscription may have thousands of items, and a broker has hundreds of
        // settings.
        let is_long = |resource: &DescribeConfigsResource| match resource.resource_type {
            BROKER => keys(resource) == 0,
            other => other == CLIENT_METRICS,
        };
        match asked <= FEW && !self.resources.iter().any(is_long) {
            true => call.respond(describe(&config, &image, &access, &self)).await,
            false => {
                call.respond_offloaded(move || describe(&config, &image, &access, &self)).await
            }
        }
    }
}

/// As if all settings were asked for.
pub(crate) fn settings(_: &Image, request: &DescribeConfigsRequest) -> ExtraMemory {
    let of = |resource: &DescribeConfigsResource| match resource.resource_type {
        TOPIC => TOPIC_SETTINGS,
        BROKER | CLIENT_METRICS => BROKER_SETTINGS,
        _ => GROUP_SETTINGS,
    };
    ExtraMemory { request: request.resources.iter().map(of).sum(), state: 0 }
}

fn describe(
    config: &Arc<Config>,
    image: &Image,
    access: &Access,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let mut topics = describer(config, request);
    let results = request.resources.iter().map(|one| {
        match access.check_configs(
            Operation::DescribeConfigs,
            one.resource_type,
            &one.resource_name,
        ) {
            Ok(()) => describe_resource(config, image, request, one, &mut topics),
            Err(error) => refused(one, error),
        }
    });
    let results = results.collect();
    DescribeConfigsResponse { results, ..DescribeConfigsResponse::default() }
}

/// The result for a resource that is not described.
pub(crate) fn refused(
    resource: &DescribeConfigsResource,
    error: ApiError,
) -> DescribeConfigsResult {
    DescribeConfigsResult {
        error_code: error.code,
        error_message: error.message,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        configs: Vec::new(),
    }
}

/// Describes the topics of a request.
pub(crate) fn describer<'a>(config: &'a Config, request: &'a DescribeConfigsRequest) -> Topics<'a> {
    TopicDescriber::new(config, |entry| shown(request, entry))
}

/// The result for one resource of a request.
pub(crate) fn describe_resource(
    config: &Arc<Config>,
    image: &Image,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
    topics: &mut Topics<'_>,
) -> DescribeConfigsResult {
    let keys = resource.configuration_keys.as_ref().filter(|keys| !keys.is_empty());
    let keys: Option<BTreeSet<&str>> = keys.map(|keys| keys.iter().map(|key| &**key).collect());
    let is_wanted = |name: &str| keys.as_ref().is_none_or(|keys| keys.contains(name));
    let found = match resource.resource_type {
        TOPIC => topic(topics, config, image, &resource.resource_name, &is_wanted),
        _ => find(config, image, resource).map(|entries| {
            let wanted = entries.into_iter().filter(|entry| is_wanted(&entry.name));
            wanted.map(|entry| shown(request, entry)).collect()
        }),
    };
    let (error, mut configs) = match found {
        Ok(configs) => (None, configs),
        Err(error) => (Some(error), Vec::new()),
    };
    let (error_code, error_message) = ApiError::fields(error);
    if config.cluster.is_some()
        && resource.resource_type == BROKER
        && resource.resource_name.is_empty()
    {
        let stored = image.broker_configs(None);
        let is_wanted = |name: &&str| is_wanted(name);
        let is_foreign = |name: &&str| configs.iter().all(|one| *one.name != **name);
        let foreign = stored.keys().map(String::as_str).filter(is_wanted).filter(is_foreign);
        configs.append(&mut foreign.map(foreign_default).collect());
    }
    DescribeConfigsResult {
        error_code,
        error_message,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        configs,
    }
}

/// The settings of anything but a topic.
fn find(
    config: &Arc<Config>,
    image: &Image,
    resource: &DescribeConfigsResource,
) -> Result<Vec<ConfigEntry>, ApiError> {
    match resource.resource_type {
        BROKER => broker(config, image, &resource.resource_name),
        BROKER_LOGGER => logger_configs::describe(config.node_id, &resource.resource_name),
        GROUP => group(config, image, &resource.resource_name),
        CLIENT_METRICS => {
            check_subscription(&resource.resource_name)?;
            let own = image.client_metrics().get(&*resource.resource_name);
            Ok(describe_client_metrics(&own.cloned().unwrap_or_default()))
        }
        other => Err(unknown_type(other)),
    }
}

fn topic(
    topics: &mut Topics<'_>,
    config: &Config,
    image: &Image,
    topic: &str,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
    name::check(topic)
        .map_err(|fault| ApiError::new(ErrorCode::InvalidTopicException, fault.to_string()))?;
    let topic =
        image.topic(topic).ok_or_else(|| ApiError::from(ErrorCode::UnknownTopicOrPartition))?;
    let first = topic.partition(PartitionIndex(0));
    let min_isr = first.as_ref().map_or(1, replica_defaults::min_isr_of);
    let mut entries = topics.describe(&topic.configs, min_isr, is_wanted);
    // Internal topics never cache.
    for entry in entries.iter_mut().filter(|it| &*it.name == "write.caching" && topic.is_internal())
    {
        entry.value = Some("false".into());
    }
    // Whether it holds schemas is looked up only for a request that would delete some.
    if guarded_schemas(config, image).is_some_and(|it| it.id == topic.id) && is_wanted(PROTECTION) {
        let at = entries.partition_point(|entry| *entry.name < *PROTECTION);
        entries.splice(at..at, topics.describe_as_on(PROTECTION));
    }
    Ok(entries)
}

/// The settings of a group of this name, whether or not it exists.
fn group(config: &Arc<Config>, image: &Image, group: &str) -> Result<Vec<ConfigEntry>, ApiError> {
    if group.is_empty() {
        return Err(ApiError::new(ErrorCode::InvalidRequest, "No group is named; name one."));
    }
    let own = image.group_configs(group).cloned().unwrap_or_default();
    Ok(describe_group(config, &own))
}

fn broker(config: &Arc<Config>, image: &Image, name: &str) -> Result<Vec<ConfigEntry>, ApiError> {
    if name.is_empty() {
        let stored = image.broker_configs(None);
        return Ok(describe_cluster(config).into_iter().chain(describe_mirrors(&stored)).collect());
    }
    if name.parse() == Ok(config.node_id) {
        let mut entries = describe_broker(config);
        // That of a topic with the default number of replicas.
        let replicas = image.brokers().count().min(config.topics.replication_factor as usize);
        show_default_min_isr(&mut entries, replica_defaults::min_isr(replicas));
        return Ok(entries);
    }
    let why = format!("This is broker {}; ask broker '{name}' for its settings.", config.node_id);
    Err(ApiError::new(ErrorCode::InvalidRequest, why))
}

fn shown(request: &DescribeConfigsRequest, entry: ConfigEntry) -> DescribeConfigsResourceResult {
    let synonyms = entry.synonyms.into_iter().map(synonym);
    DescribeConfigsResourceResult {
        name: shared_name(entry.name),
        value: entry.value.map(Str::from),
        read_only: entry.read_only,
        config_source: entry.source as i8,
        is_sensitive: entry.sensitive,
        synonyms: if request.include_synonyms { synonyms.collect() } else { Vec::new() },
        config_type: entry.config_type as i8,
        documentation: request.include_documentation.then(|| Str::from(entry.documentation)),
    }
}

/// A cluster-wide config that only other brokers apply. As in Kafka, the value of an unknown config
/// is withheld, since it may be a secret.
fn foreign_default(name: &str) -> DescribeConfigsResourceResult {
    DescribeConfigsResourceResult {
        name: name.into(),
        read_only: true,
        config_source: Origin::DynamicDefault.source() as i8,
        is_sensitive: true,
        ..DescribeConfigsResourceResult::default()
    }
}

pub(super) fn shared_name(name: Cow<'static, str>) -> Str {
    match name {
        Cow::Borrowed(name) => Str::from_static(name),
        Cow::Owned(name) => Str::from(name),
    }
}

fn synonym(synonym: SynonymValue) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym {
        name: shared_name(synonym.name),
        value: synonym.value.map(Str::from),
        source: synonym.source as i8,
    }
}
