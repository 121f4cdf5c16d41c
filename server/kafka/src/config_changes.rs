//! Changes the settings of topics, groups, subscriptions and brokers, for IncrementalAlterConfigs
//! and AlterConfigs. Rules: Kafka's `ConfigAdminManager` and `ControllerConfigurationValidator`.
//!
//! The new settings are computed and checked here, from those in the metadata image. The controller
//! only accepts them if nobody has changed those meanwhile; else they are computed again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_core::acl::Operation;
use corelog_core::io::request::Reply;
use corelog_core::metadata::changes::Change;
use corelog_core::metadata::command::{AlterConfigs, Alteration, Altered, Configured, Mode};
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::refusal::AlterRefusal;
use corelog_core::metadata::{Command, Image, Outcome, name};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_configs::AlterConfigsResourceResponse;
use corelog_wire::text::Str;

use crate::broker::Broker;
use crate::call::Call;
use crate::certificates;
pub(crate) use crate::changes::{Changes, after};
use crate::config_resource::{
    BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC, check_broker, check_subscription,
    unknown_type,
};
use crate::limits::{Limit, LogLimit};
use crate::logger_configs;
use crate::mirror_rules::{check_alteration, check_forwarded};
use crate::protection;
use crate::schedule_rules;
use crate::tiering_rules;
use crate::translate::{self, ApiError, invalid_request};
use corelog_config::broker::Config;
use corelog_config::client_metrics::{self, Subscription, SubscriptionError};
use corelog_config::topic::{self, TopicConfig};
use corelog_config::{group, mirror, table};

/// Groups that may have settings of their own. They need not exist, so nothing else limits them.
pub(crate) const GROUPS: usize = 100_000;

/// Configs of one resource in a request; fewer exist.
pub(crate) const MOST_CONFIGS: usize = 1_000;

/// Changes of a broker's settings that are checked in one step; fewer settings are dynamic.
const BROKER_CHANGES: usize = 100;

/// A resource with the changes that are asked for.
pub(crate) struct ResourceChanges {
    pub(crate) resource_type: i8,
    pub(crate) resource_name: Str,
    /// Or why they are invalid.
    pub(crate) changes: Result<Changes, ApiError>,
}

/// Changes the settings of each resource for which that is possible; a response for each.
pub(crate) async fn alter(
    call: &Call,
    resources: Vec<ResourceChanges>,
    mode: Mode,
) -> Vec<AlterConfigsResourceResponse> {
    let broker = &call.broker;
    let mut results = decide_locally(call, &resources, mode).await;
    while results.iter().any(Option::is_none) {
        attempt(call, &resources, mode, &mut results).await;
    }
    for (resource, result) in resources.iter().zip(&results) {
        if let (BROKER, Mode::Apply, Ok(changes), Some(Ok(()))) =
            (resource.resource_type, mode, &resource.changes, result)
        {
            changes.warn_of_no_effect();
        }
    }
    let mut responses = Vec::with_capacity(resources.len());
    for (resource, result) in resources.into_iter().zip(results.into_iter().flatten()) {
        broker.shard.yield_if_needed().await;
        responses.push(response(resource.resource_type, resource.resource_name, result.err()));
    }
    responses
}

/// The results that need no controller: refusals, and changes of logger levels.
async fn decide_locally(
    call: &Call,
    resources: &[ResourceChanges],
    mode: Mode,
) -> Vec<Option<Result<(), ApiError>>> {
    let twice = named_twice(&call.broker, resources).await;
    let (mut results, access) = (Vec::with_capacity(resources.len()), call.access());
    let mut changed = Vec::new();
    for resource in resources {
        call.broker.shard.yield_if_needed().await;
        let is_twice = twice.contains(&(resource.resource_type, &resource.resource_name[..]));
        let ResourceChanges { resource_type, resource_name, changes } = resource;
        // A cluster's controller authorizes the resources that this broker does not look at.
        let is_own =
            !call.broker.is_clustered() || matches!(*resource_type, BROKER | BROKER_LOGGER);
        if is_own
            && !is_twice
            && changes.is_ok()
            && let Err(denied) =
                access.check_configs(Operation::AlterConfigs, *resource_type, resource_name)
        {
            results.push(Some(Err(denied)));
            continue;
        }
        let id = call.broker.id();
        let result = match local_result(call, id, resource, is_twice, (mode, &mut changed)) {
            // Also in a cluster, whose controller may be Apache Kafka's.
            None if *resource_type == GROUP => {
                access.check_dead_letter_topic(&call.broker.image(), resource).err().map(Err)
            }
            None => check_certificates(call, resource).await.err().map(Err),
            result => result,
        };
        results.push(result);
    }
    call.record_changes(changed).await;
    results
}

/// Refuses this broker's new configs if a listener could not load the stores that they name.
async fn check_certificates(call: &Call, resource: &ResourceChanges) -> Result<(), ApiError> {
    let (BROKER, false, Ok(changes)) =
        (resource.resource_type, resource.resource_name.is_empty(), &resource.changes)
    else {
        return Ok(());
    };
    let (config, image) = (call.broker.live_config(), call.broker.image());
    let own = broker_alteration(&config, &image, Some(BrokerId(config.node_id)), changes)?.to;
    let names = changes.names().into_iter().map(str::to_owned).collect();
    certificates::validate(call, config.restore_dynamic(&image.broker_configs(None), &own).0, names)
        .await
}

/// The same for one resource. A broker or its loggers must be those of the node `id`. New levels
/// of loggers are added to `changed`.
pub(crate) fn local_result(
    call: &impl LogLimit,
    id: i32,
    resource: &ResourceChanges,
    is_twice: bool,
    (mode, changed): (Mode, &mut Vec<Change>),
) -> Option<Result<(), ApiError>> {
    if is_twice {
        return Some(Err(invalid_request("Each resource must appear at most once.")));
    }
    match check(call, id, resource) {
        Err(error) => Some(Err(error)),
        Ok(()) => (resource.resource_type == BROKER_LOGGER).then(|| {
            let before = logger_configs::levels();
            alter_loggers(resource, mode)?;
            changed.extend(logger_configs::change_since(id, &before));
            Ok(())
        }),
    }
}

/// A resource of a request in a cluster.
pub(crate) struct LocalResult {
    pub(crate) resource_type: i8,
    pub(crate) resource_name: Str,
    /// `None` if the controller decides.
    pub(crate) result: Option<Result<(), ApiError>>,
}

/// A broker's checks before it forwards changes. The controller does not check broker configs.
pub(crate) async fn check_in_cluster(
    call: &Call,
    resources: Vec<ResourceChanges>,
    mode: Mode,
) -> Vec<LocalResult> {
    let mut results = decide_locally(call, &resources, mode).await;
    for (resource, result) in resources.iter().zip(&mut results).filter(|(_, it)| it.is_none()) {
        call.broker.shard.yield_if_needed().await;
        if let ResourceChanges { resource_type, resource_name, changes: Ok(changes) } = resource {
            let of = (*resource_type, &**resource_name);
            *result = protection::configs::check_forwarded(call, of, changes).await.err().map(Err);
        }
    }
    let mut results = results.into_iter();
    let (config, image) = (call.broker.live_config(), call.broker.image());
    let local = |ResourceChanges { resource_type, resource_name, changes }| {
        let mut result = results.next().flatten();
        if let (TOPIC, None, Ok(changes)) = (resource_type, &result, &changes) {
            let set = changes.assignments().into_iter();
            result = tiering_rules::check_forwarded(&image, &resource_name, set).err().map(Err);
        }
        if let (BROKER, None, Ok(mut changes)) = (resource_type, &result, changes) {
            let id = (!resource_name.is_empty()).then_some(BrokerId(config.node_id));
            let is_ours =
                |name: &str| mirror::split_key(name).is_some() || !table::is_for_java_brokers(name);
            match &mut changes {
                _ if id.is_some() => {}
                Changes::Some(some) => some.retain(|(name, _)| is_ours(name)),
                Changes::All(all) => all.retain(|(name, _)| is_ours(name)),
            }
            let wanted = broker_alteration(&config, &image, id, &changes);
            result = wanted.and_then(|it| check_forwarded(call, &image, &it)).err().map(Err);
        }
        LocalResult { resource_type, resource_name, result }
    };
    call.broker.shard.map(resources, local).await
}

async fn named_twice<'a>(
    broker: &Broker,
    resources: &'a [ResourceChanges],
) -> BTreeSet<(i8, &'a str)> {
    let (mut seen, mut twice) = (BTreeSet::new(), BTreeSet::new());
    for resource in resources {
        broker.shard.yield_if_needed().await;
        let key = (resource.resource_type, &resource.resource_name[..]);
        if !seen.insert(key) {
            twice.insert(key);
        }
    }
    twice
}

/// Refuses a resource with more configs than are checked in one step.
pub(crate) fn check_count(
    call: &impl LogLimit,
    configs: usize,
    code: ErrorCode,
) -> Result<(), ApiError> {
    if configs > MOST_CONFIGS {
        let why = format!("A resource has no more than {MOST_CONFIGS} configs; send fewer.");
        return Err(call.refuse(Limit::Configs, code, why));
    }
    Ok(())
}

/// Refuses settings without a value.
pub(crate) fn refuse_nulls(names: &[&str]) -> Result<(), ApiError> {
    match names {
        [] => Ok(()),
        names => Err(invalid_request(format!("No value for {}; give each one.", names.join(", ")))),
    }
}

/// Levels of loggers are not in the metadata: they last until the broker stops, as in Kafka.
fn alter_loggers(resource: &ResourceChanges, mode: Mode) -> Result<(), ApiError> {
    match &resource.changes {
        Ok(Changes::Some(changes)) => logger_configs::alter(changes, mode),
        _ => Err(invalid_request(
            "Loggers cannot be replaced as a whole; use IncrementalAlterConfigs.",
        )),
    }
}

/// Checks what does not depend on the current settings.
fn check(call: &impl LogLimit, id: i32, resource: &ResourceChanges) -> Result<(), ApiError> {
    let names = resource.changes.as_ref().map_err(ApiError::clone)?.names();
    let distinct: BTreeSet<_> = names.iter().collect();
    if distinct.len() < names.len() {
        return Err(invalid_request("Name each config once."));
    }
    let resource_name = &resource.resource_name;
    match resource.resource_type {
        TOPIC if resource_name.is_empty() => {
            Err(invalid_request("No topic is named; defaults are configs of the broker."))
        }
        TOPIC => name::check(resource_name)
            .map_err(|fault| ApiError::new(ErrorCode::InvalidTopicException, fault.to_string())),
        GROUP if resource_name.is_empty() => {
            Err(invalid_request("No group is named; defaults are configs of the broker."))
        }
        GROUP => Ok(()),
        BROKER | BROKER_LOGGER if names.len() > BROKER_CHANGES => {
            let why = format!("Change at most {BROKER_CHANGES} configs of a broker at once.");
            Err(call.refuse(Limit::Configs, ErrorCode::InvalidRequest, why))
        }
        BROKER if resource_name.is_empty() => Ok(()),
        BROKER | BROKER_LOGGER => check_broker(id, resource_name),
        CLIENT_METRICS => check_subscription(resource_name),
        other => Err(unknown_type(other)),
    }
}

/// Tries to change the resources that have no result yet, from the current image on. Those that
/// somebody else has changed meanwhile still have none after that.
async fn attempt(
    call: &Call,
    resources: &[ResourceChanges],
    mode: Mode,
    results: &mut [Option<Result<(), ApiError>>],
) {
    let (broker, image) = (&call.broker, call.broker.image());
    let (mut places, mut alterations) = (Vec::new(), Vec::new());
    for (place, resource) in resources.iter().enumerate() {
        if results[place].is_some() {
            continue;
        }
        broker.shard.yield_if_needed().await;
        let wanted = alteration(call, &image, resource).await;
        let wanted = wanted.and_then(|wanted| check_alteration(call, &image, wanted));
        let wanted = wanted.and_then(|wanted| schedule_rules::check_alteration(call, wanted));
        match protection::configs::check(call, wanted).await {
            Ok(alteration) => {
                places.push(place);
                alterations.push(alteration);
            }
            Err(error) => results[place] = Some(Err(error)),
        }
    }
    if places.is_empty() {
        return;
    }
    let command = AlterConfigs { alterations, mode, max_groups: GROUPS };
    let command = Command::AlterConfigs(command);
    match call.change_metadata(command).await {
        Reply::Metadata(Ok(Outcome::Altered(altered))) => {
            for (place, altered) in places.into_iter().zip(altered) {
                broker.shard.yield_if_needed().await;
                results[place] = result_of(altered);
            }
        }
        Reply::Metadata(Err(error)) => {
            let error = translate::metadata(&error);
            places.into_iter().for_each(|place| results[place] = Some(Err(error.clone())));
        }
        _ => {
            let error = ApiError::from(ErrorCode::UnknownServerError);
            places.into_iter().for_each(|place| results[place] = Some(Err(error.clone())));
        }
    }
}

/// The result of a resource; `None` if its configs must be computed again.
pub(crate) fn result_of(altered: Result<Altered, AlterRefusal>) -> Option<Result<(), ApiError>> {
    match altered {
        Ok(Altered::Done) => Some(Ok(())),
        Ok(Altered::Overtaken) => None,
        Err(refusal) => Some(Err(translate::alter(&refusal))),
    }
}

async fn alteration(
    call: &Call,
    image: &Image,
    resource: &ResourceChanges,
) -> Result<Alteration, ApiError> {
    let name: Arc<str> = Arc::from(&resource.resource_name[..]);
    let changes = resource.changes.as_ref().map_err(ApiError::clone)?;
    let config = &call.broker.live_config();
    if resource.resource_type == BROKER {
        let id = (!name.is_empty()).then_some(BrokerId(config.node_id));
        return broker_alteration(config, image, id, changes);
    }
    if resource.resource_type == CLIENT_METRICS {
        let alteration = unchecked_subscription(image, name, changes)?;
        let parse = move || Subscription::parse(&alteration.to).map(|_| alteration);
        let parsed = call.broker.shard.offload(parse).await;
        return parsed.map_err(|error| refuse_subscription(call, &error));
    }
    topic_or_group_alteration(config, image, resource.resource_type, name, changes)
}

/// The new configs of a subscription, which [`Subscription::parse`] has yet to check.
pub(crate) fn unchecked_subscription(
    image: &Image,
    name: Arc<str>,
    changes: &Changes,
) -> Result<Alteration, ApiError> {
    let from = image.client_metrics().get(&*name).cloned().unwrap_or_default();
    let to = Arc::new(after(client_metrics::find, &from, changes)?);
    Ok(Alteration { of: Configured::ClientMetrics(name), from, to })
}

/// The checked new configs of a topic or a group.
pub(crate) fn topic_or_group_alteration(
    config: &Config,
    image: &Image,
    resource_type: i8,
    name: Arc<str>,
    changes: &Changes,
) -> Result<Alteration, ApiError> {
    let refused = |why: String| ApiError::new(ErrorCode::InvalidConfig, why);
    let (of, from, to) = if resource_type == GROUP {
        let from = image.group_configs(&name).cloned().unwrap_or_default();
        let to = after(table::find_group, &from, changes)?;
        let counting = counting(&to, changes, |name, value| group::accepts(config, name, value));
        group::validate(config, &counting).map_err(|error| refused(error.to_string()))?;
        (Configured::Group(name), from, to)
    } else {
        // The controller reports a missing topic. Invalid settings are reported before that.
        let from = image.topic(&name).map(|topic| topic.configs.clone()).unwrap_or_default();
        let to = after(table::find_topic, &from, changes)?;
        let counting = counting(&to, changes, topic::accepts);
        let valid =
            TopicConfig::validate(config, &counting).map_err(|error| refused(error.to_string()))?;
        tiering_rules::check(config, image, &name, valid.tiering)?;
        (Configured::Topic(name), from, to)
    };
    Ok(Alteration { of, from, to: Arc::new(to) })
}

pub(crate) fn refuse_subscription(call: &impl LogLimit, error: &SubscriptionError) -> ApiError {
    let why = error.to_string();
    match error {
        SubscriptionError::UnknownName(_) | SubscriptionError::OutOfBounds(_) => {
            invalid_request(why)
        }
        SubscriptionError::TooLong(_)
        | SubscriptionError::Pattern(regex::Error::CompiledTooBig(_)) => {
            call.refuse(Limit::Configs, ErrorCode::InvalidConfig, why)
        }
        _ => ApiError::new(ErrorCode::InvalidConfig, why),
    }
}

/// Of this broker's own settings, or without an id of those for all. Kafka has INVALID_REQUEST for
/// whatever is wrong with them.
fn broker_alteration(
    config: &Config,
    image: &Image,
    id: Option<BrokerId>,
    changes: &Changes,
) -> Result<Alteration, ApiError> {
    let from = image.broker_configs(id);
    let to = after(table::find_dynamic, &from, changes)?;
    let accepts = |name: &str, value: &str| config.accepts_dynamic(name, value);
    let stored = |id| counting(&image.broker_configs(id), &Changes::Some(Vec::new()), accepts);
    let (all, this) = match id {
        Some(_) => (stored(None), counting(&to, changes, accepts)),
        None => (counting(&to, changes, accepts), stored(Some(BrokerId(config.node_id)))),
    };
    config.with_dynamic(&all, &this).map_err(|problems| {
        let told = problems.iter().map(|one| format!("{}; {}.", one.wrong, one.wrong.remedy()));
        invalid_request(told.collect::<Vec<_>>().join(" "))
    })?;
    Ok(Alteration { of: Configured::Broker(id), from, to: Arc::new(to) })
}

/// The settings to check: all but those that are not changed by the request and are invalid now,
/// though they were accepted once. They have no effect, and must not prevent other changes.
fn counting(
    to: &BTreeMap<String, String>,
    changes: &Changes,
    accepts: impl Fn(&str, &str) -> bool,
) -> BTreeMap<String, String> {
    let touched = changes.names();
    let counts = |name: &str, value: &str| touched.contains(&name) || accepts(name, value);
    let pairs = to.iter().filter(|(name, value)| counts(name, value));
    pairs.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// The part of a response that is about one resource.
pub(crate) fn response(
    resource_type: i8,
    resource_name: Str,
    error: Option<ApiError>,
) -> AlterConfigsResourceResponse {
    let (error_code, error_message) = ApiError::fields(error);
    AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
}
