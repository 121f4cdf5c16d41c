//! What becomes of a request to change configs. The rules are those of Kafka's
//! `ConfigurationControlManager`, but that the new configs are made and checked by the caller, who
//! knows what each config means: they hold only if nobody else has changed them meanwhile.

use crate::metadata::command::{AlterConfigs, Alteration, Altered, Configured};
use crate::metadata::holding::{Roles, target_in};
use crate::metadata::holds;
use crate::metadata::image::{Configs, Image, tiered};
use crate::metadata::record::{ConfigRecord, ConfigResource, MAX_STRING, Record};
use crate::metadata::refusal::AlterRefusal;

/// Subscriptions to metrics of clients: each push is matched with all of them, and their compiled
/// patterns are not charged to a memory budget.
const MAX_SUBSCRIPTIONS: usize = 256;

/// Records that change the configs which can be, and what became of each resource. `check` has
/// the caller's own rules.
pub fn decide(
    image: &Image,
    command: &AlterConfigs,
    check: impl Fn(&Alteration) -> Result<(), AlterRefusal>,
) -> (Vec<Record>, Vec<Result<Altered, AlterRefusal>>) {
    let mut records = Vec::new();
    // Those that have configs, with those that get their first ones here.
    let mut groups = image.configured_group_count();
    let mut subscriptions = image.client_metrics().len();
    let mut roles = Roles::of(image);
    let results = command.alterations.iter().map(|alteration| {
        check_lengths(&alteration.to)?;
        if *alteration.from != *present(image, &alteration.of)? {
            return Ok(Altered::Overtaken);
        }
        check_reserved(alteration)?;
        check(alteration)?;
        if let Some((topic, target)) = new_target(alteration) {
            roles.admit(topic, target).map_err(AlterRefusal::Target)?;
        }
        let is_new = alteration.from.is_empty() && !alteration.to.is_empty();
        if is_new && matches!(alteration.of, Configured::ClientMetrics(_)) {
            subscriptions += 1;
            if subscriptions > MAX_SUBSCRIPTIONS {
                return Err(AlterRefusal::TooManySubscriptions(MAX_SUBSCRIPTIONS));
            }
        }
        if is_new && matches!(alteration.of, Configured::Group(_)) {
            groups += 1;
            if groups > command.max_groups {
                return Err(AlterRefusal::TooManyGroups(command.max_groups));
            }
        }
        if let Configured::Topic(name) = &alteration.of
            && let Some(topic) = image.topic(name)
            && tiered::is_tiered(topic) != tiered::is_true(alteration.to.get(tiered::ENABLE))
        {
            records.extend(holds::clear_marks(topic));
        }
        records.extend(changes(alteration));
        Ok(Altered::Done)
    });
    let results = results.collect();
    (records, results)
}

/// The topic of an alteration and its target, if that is a new one.
#[must_use]
pub fn new_target(Alteration { of, from, to }: &Alteration) -> Option<(&str, &str)> {
    let Configured::Topic(topic) = of else { return None };
    let target = target_in(to).filter(|target| target_in(from) != Some(*target))?;
    Some((&**topic, target))
}

fn check_reserved(Alteration { of, to, .. }: &Alteration) -> Result<(), AlterRefusal> {
    if *of == Configured::Broker(None) && to.keys().any(|name| tiered::is_reserved(name)) {
        let why = "are set only by the brokers; leave them out";
        return Err(AlterRefusal::ClusterRule("remote.log.storage.{owner,deleted,restoring}", why));
    }
    Ok(())
}

fn check_lengths(configs: &Configs) -> Result<(), AlterRefusal> {
    let lengths = configs.iter().map(|(name, value)| name.len().max(value.len()));
    match lengths.max() {
        Some(length) if length > MAX_STRING => Err(AlterRefusal::TooLong { length }),
        _ => Ok(()),
    }
}

fn present(image: &Image, of: &Configured) -> Result<Configs, AlterRefusal> {
    match of {
        Configured::Topic(name) => match image.topic(name) {
            Some(topic) => Ok(topic.configs.clone()),
            None => Err(AlterRefusal::UnknownTopic(name.clone())),
        },
        Configured::Group(name) => Ok(image.group_configs(name).cloned().unwrap_or_default()),
        Configured::ClientMetrics(name) => {
            Ok(image.client_metrics().get(&**name).cloned().unwrap_or_default())
        }
        Configured::Broker(broker) => Ok(image.broker_configs(*broker)),
    }
}

/// A record for each config that becomes another or goes.
fn changes(Alteration { of, from, to }: &Alteration) -> impl Iterator<Item = Record> {
    let (resource, resource_name) = match of {
        Configured::Topic(name) => (ConfigResource::Topic, name.to_string()),
        Configured::Group(name) => (ConfigResource::Group, name.to_string()),
        Configured::ClientMetrics(name) => (ConfigResource::ClientMetrics, name.to_string()),
        Configured::Broker(None) => (ConfigResource::Broker, String::new()),
        Configured::Broker(Some(id)) => (ConfigResource::Broker, id.0.to_string()),
    };
    let record = move |config: &String, value: Option<&String>| {
        Record::Config(ConfigRecord {
            resource,
            resource_name: resource_name.clone(),
            name: config.clone(),
            value: value.cloned(),
        })
    };
    let gone = from.keys().filter(|config| !to.contains_key(*config));
    let others = to.iter().filter(|(config, value)| from.get(*config) != Some(value));
    let others = others.map(|(config, value)| (config, Some(value)));
    gone.map(|config| (config, None))
        .chain(others)
        .map(move |(config, value)| record(config, value))
}
