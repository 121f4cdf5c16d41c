//! AlterConfigs and IncrementalAlterConfigs. The configs of topics, groups and subscriptions are
//! checked as on a single node. Those of brokers are not: the forwarding broker has checked them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_config::broker::Config;
use corelog_config::client_metrics::Subscription;
use corelog_config::table;
use corelog_core::acl::{CLUSTER, Operation, ResourceType};
use corelog_core::metadata::command::{AlterConfigs, Alteration, Configured, Mode};
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Command, Image, Outcome};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_configs::{
    AlterConfigsRequest, AlterConfigsResourceResponse, AlterConfigsResponse,
};
use corelog_wire::messages::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};

use crate::api::{alter_configs, incremental_alter_configs};
use crate::authorization::Access;
use crate::config_changes::{self, Changes, GROUPS, ResourceChanges, response};
use crate::config_resource::{BROKER, BROKER_LOGGER, CLIENT_METRICS};
use crate::controller::admin::{decide, live_config, mode, yield_now};
use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::mirror_rules::check_alteration;
use crate::protection::configs::check_at_controller;
use crate::schedule_rules;
use crate::translate::{ApiError, invalid_request};

const CORDONED_DIRS: &str = "cordoned.log.dirs";

/// The result of a resource; `None` until it is decided.
type Decided = Option<Result<(), ApiError>>;

impl ControllerHandler for AlterConfigsRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<AlterConfigsResponse, ApiError> {
        let mut resources = Vec::with_capacity(self.resources.len());
        for resource in &self.resources {
            yield_now().await;
            resources.push(alter_configs::resource_changes(call, resource.clone()));
        }
        let responses = alter(call, resources, mode(self.validate_only)).await?;
        Ok(AlterConfigsResponse { responses, throttle_time_ms: 0 })
    }

    fn refusal(self, error: ApiError) -> AlterConfigsResponse {
        alter_configs::refuse(self, error)
    }
}

impl ControllerHandler for IncrementalAlterConfigsRequest {
    async fn answer(
        &self,
        call: &ControllerCall,
    ) -> Result<IncrementalAlterConfigsResponse, ApiError> {
        let mut resources = Vec::with_capacity(self.resources.len());
        for resource in &self.resources {
            yield_now().await;
            resources.push(incremental_alter_configs::resource_changes(call, resource.clone()));
        }
        let responses = alter(call, resources, mode(self.validate_only)).await?;
        Ok(IncrementalAlterConfigsResponse { responses, throttle_time_ms: 0 })
    }

    fn refusal(self, error: ApiError) -> IncrementalAlterConfigsResponse {
        incremental_alter_configs::refuse(self, error)
    }
}

/// A response for each resource. Loggers need no active controller.
async fn alter(
    call: &ControllerCall,
    resources: Vec<ResourceChanges>,
    mode: Mode,
) -> Result<Vec<AlterConfigsResourceResponse>, ApiError> {
    let mut counts = BTreeMap::<_, usize>::new();
    for resource in &resources {
        *counts.entry((resource.resource_type, resource.resource_name.clone())).or_default() += 1;
    }
    let (access, mut results) = (call.access(), Vec::with_capacity(resources.len()));
    let mut changed = Vec::new();
    for resource in &resources {
        yield_now().await;
        let is_twice = counts[&(resource.resource_type, resource.resource_name.clone())] > 1;
        let allowed = authorize(call, &access, resource);
        let result = match allowed.and_then(|()| broker_id(resource)) {
            Ok(id) => {
                let id = id.map_or(call.config.node_id, |id| id.0);
                config_changes::local_result(call, id, resource, is_twice, (mode, &mut changed))
            }
            Err(error) => Some(Err(error)),
        };
        results.push(result);
    }
    call.record_changes(changed).await;
    while results.contains(&None) {
        attempt(call, &resources, mode, &mut results).await?;
    }
    let respond = |(one, result): (ResourceChanges, Result<(), ApiError>)| {
        response(one.resource_type, one.resource_name, result.err())
    };
    Ok(resources.into_iter().zip(results.into_iter().flatten()).map(respond).collect())
}

/// As in Kafka, the loggers of a controller need CLUSTER_ACTION.
fn authorize(call: &ControllerCall, access: &Access, of: &ResourceChanges) -> Result<(), ApiError> {
    match (call.api, of.resource_type) {
        (ApiKey::IncrementalAlterConfigs, BROKER_LOGGER) => {
            access.require(Operation::ClusterAction, ResourceType::Cluster, CLUSTER)
        }
        (_, kind) => access.check_configs(Operation::AlterConfigs, kind, &of.resource_name),
    }
}

/// The broker that a resource names; `None` for all brokers and for other types of resources.
fn broker_id(resource: &ResourceChanges) -> Result<Option<BrokerId>, ApiError> {
    let name = &*resource.resource_name;
    if resource.resource_type != BROKER || name.is_empty() {
        return Ok(None);
    }
    match name.parse::<i32>() {
        Ok(id @ 0..) if id.to_string() == name => Ok(Some(BrokerId(id))),
        _ => Err(invalid_request(format!(
            "'{name}' is not a node id; give one, or an empty name for all brokers."
        ))),
    }
}

/// Changes the undecided resources. One that another request changes meanwhile stays undecided.
async fn attempt(
    call: &ControllerCall,
    resources: &[ResourceChanges],
    mode: Mode,
    results: &mut [Decided],
) -> Result<(), ApiError> {
    let image = call.image().await?;
    let config = live_config(call, &image);
    let (mut places, mut alterations) = (Vec::new(), Vec::new());
    for (place, resource) in resources.iter().enumerate() {
        if results[place].is_some() {
            continue;
        }
        yield_now().await;
        let wanted = alteration(call, &config, &image, resource).await;
        let wanted = wanted.and_then(|wanted| check_alteration(call, &image, wanted));
        let wanted = wanted.and_then(|wanted| schedule_rules::check_alteration(call, wanted));
        let check =
            |wanted| check_at_controller(call, (&config, &image), call.is_forwarded, wanted);
        match wanted.and_then(check) {
            Ok(alteration) => {
                places.push(place);
                alterations.push(alteration);
            }
            Err(error) => results[place] = Some(Err(error)),
        }
    }
    let command = Command::AlterConfigs(AlterConfigs { alterations, mode, max_groups: GROUPS });
    let altered = match decide(call, command).await? {
        Outcome::Altered(altered) => altered,
        other => unreachable!("AlterConfigs has the outcome {other:?}"),
    };
    for (place, altered) in places.into_iter().zip(altered) {
        results[place] = config_changes::result_of(altered);
    }
    Ok(())
}

async fn alteration(
    call: &ControllerCall,
    config: &Config,
    image: &Image,
    resource: &ResourceChanges,
) -> Result<Alteration, ApiError> {
    let name: Arc<str> = Arc::from(&resource.resource_name[..]);
    let changes = resource.changes.as_ref().map_err(ApiError::clone)?;
    match resource.resource_type {
        BROKER => {
            let id = broker_id(resource)?;
            if let Some(id) = id {
                check_node(call, image, id).await?;
            }
            broker_alteration(call, image, id, changes)
        }
        CLIENT_METRICS => {
            let alteration = config_changes::unchecked_subscription(image, name, changes)?;
            let parsed = Subscription::parse(&alteration.to).map(|_| alteration);
            parsed.map_err(|error| config_changes::refuse_subscription(call, &error))
        }
        other => {
            call.access().check_dead_letter_topic(image, resource)?;
            config_changes::topic_or_group_alteration(config, image, other, name, changes)
        }
    }
}

/// Only a registered broker or a controller can have configs of its own.
async fn check_node(call: &ControllerCall, image: &Image, id: BrokerId) -> Result<(), ApiError> {
    if image.broker(id).is_some() || image.controller(id).is_some() {
        return Ok(());
    }
    if call.status().await?.voters.iter().any(|voter| voter.id.node == id) {
        return Ok(());
    }
    let why = format!("Node {} is not registered; start it, or name another node.", id.0);
    Err(ApiError::new(ErrorCode::BrokerIdNotRegistered, why))
}

fn broker_alteration(
    call: &ControllerCall,
    image: &Image,
    id: Option<BrokerId>,
    changes: &Changes,
) -> Result<Alteration, ApiError> {
    // Only a Java broker knows the type of its own configs, so they count as lists without a
    // default, like the cordoned directories.
    let find = |name: &str| table::find_broker(name).or_else(|| table::find_broker(CORDONED_DIRS));
    let from = image.broker_configs(id);
    let to = config_changes::after(find, &from, changes)?;
    let is_new = |name: &&String| from.get(*name) != to.get(*name);
    let fixed = to.keys().filter(is_new).find(|name| corelog_config::security::is_static(name));
    if let Some(name) = fixed.filter(|_| !call.is_forwarded) {
        let why = format!("{name} cannot be changed while a node runs; set it in the node's file.");
        return Err(ApiError::new(ErrorCode::InvalidConfig, why));
    }
    if !call.is_forwarded && !cordoned(&to).is_subset(&cordoned(&from)) {
        let why = "A controller cannot check a broker's paths; add to cordoned.log.dirs through \
                   that broker.";
        return Err(ApiError::new(ErrorCode::InvalidConfig, why));
    }
    Ok(Alteration { of: Configured::Broker(id), from, to: Arc::new(to) })
}

fn cordoned(configs: &BTreeMap<String, String>) -> BTreeSet<&str> {
    let paths = configs.get(CORDONED_DIRS).map_or("", String::as_str).split(',');
    paths.map(str::trim).filter(|path| !path.is_empty()).collect()
}
