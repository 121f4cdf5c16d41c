//! The configs that the cluster commands read and write, many resources at a time.

use std::collections::BTreeMap;

pub(super) use corelog_core::settings::throttle::{
    TEMPORARY_THROTTLE, THROTTLED_RATES, THROTTLED_REPLICAS,
};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use corelog_wire::text::Str;

use crate::client::Connection;
use crate::failure::{Failure, check};

pub(super) const MIN_ISR: &str = "min.insync.replicas";

/// A broker reserves memory for all configs of each resource in a request.
pub(crate) const RESOURCES_PER_REQUEST: usize = 200;

/// Kafka's number of the source of a broker's own dynamic config.
const DYNAMIC_BROKER: i8 = 2;
/// The same for a dynamic config of all brokers.
const DYNAMIC_DEFAULT: i8 = 3;

/// By Kafka's numbers. The broker without a name has the defaults of all brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Topic = 2,
    Broker = 4,
    Group = 32,
}

/// By Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Set = 0,
    Delete = 1,
    Append = 2,
    Subtract = 3,
}

/// A config, and a value that [`Operation::Delete`] ignores.
pub(crate) type Change = (&'static str, Operation, String);

/// Some configs of one resource.
#[derive(Clone, Debug, Default)]
pub(crate) struct Configs(BTreeMap<String, Entry>);

#[derive(Clone, Debug)]
struct Entry {
    /// `None` if it is hidden.
    value: Option<String>,
    source: i8,
}

impl Configs {
    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.value.as_deref()
    }

    /// The items of a list.
    pub(super) fn list(&self, name: &str) -> impl Iterator<Item = &str> + use<'_> {
        let items = self.get(name).unwrap_or_default().split(',');
        items.map(str::trim).filter(|item| !item.is_empty())
    }

    /// Whether it is a dynamic config of this one broker.
    pub(super) fn is_per_broker(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|entry| entry.source == DYNAMIC_BROKER)
    }

    /// Whether its value is a dynamic config of all brokers.
    pub(super) fn is_cluster_wide(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|entry| entry.source == DYNAMIC_DEFAULT)
    }

    #[cfg(test)]
    pub(super) fn inherited(name: &str, value: &str) -> Configs {
        let entry = Entry { value: Some(value.to_owned()), source: DYNAMIC_DEFAULT };
        Configs([(name.to_owned(), entry)].into())
    }

    #[cfg(test)]
    pub(super) fn of(pairs: &[(&str, &str)]) -> Configs {
        let entry = |value: &str| Entry { value: Some(value.to_owned()), source: DYNAMIC_BROKER };
        Configs(pairs.iter().map(|(name, value)| ((*name).to_owned(), entry(value))).collect())
    }
}

/// These configs of each resource, by its name. Topics that do not exist are left out.
pub(crate) fn describe(
    node: &mut Connection,
    kind: Kind,
    names: &[&str],
    keys: &[&'static str],
) -> Result<BTreeMap<String, Configs>, Failure> {
    let Described { found, denial } = describe_allowed(node, kind, names, keys)?;
    denial.map_or(Ok(found), Err)
}

pub(crate) struct Described {
    pub(crate) found: BTreeMap<String, Configs>,
    /// That of the first topic or group whose configs the user may not see.
    pub(super) denial: Option<Failure>,
}

/// As [`describe`], but also leaves out the topics and groups that are denied.
pub(crate) fn describe_allowed(
    node: &mut Connection,
    kind: Kind,
    names: &[&str],
    keys: &[&'static str],
) -> Result<Described, Failure> {
    let resource = |name: &&str| DescribeConfigsResource {
        resource_type: kind as i8,
        resource_name: (*name).into(),
        configuration_keys: Some(keys.iter().copied().map(Str::from_static).collect()),
    };
    let (mut found, mut denial) = (BTreeMap::new(), None);
    for names in names.chunks(RESOURCES_PER_REQUEST) {
        let resources = names.iter().map(resource).collect();
        let response = node.call(&DescribeConfigsRequest { resources, ..Default::default() })?;
        for result in response.results {
            if result.error_code == ErrorCode::UnknownTopicOrPartition {
                continue;
            }
            let name = result.resource_name;
            let checked = check(result.error_code, result.error_message, || subject(kind, &name));
            if matches!(
                result.error_code,
                ErrorCode::TopicAuthorizationFailed | ErrorCode::GroupAuthorizationFailed
            ) {
                denial = denial.or(checked.err());
                continue;
            }
            checked?;
            let entries = result.configs.into_iter().map(|one| {
                let entry = Entry { value: one.value.map(String::from), source: one.config_source };
                (String::from(one.name), entry)
            });
            found.insert(String::from(name), Configs(entries.collect()));
        }
    }
    Ok(Described { found, denial })
}

/// Changes each resource atomically. Topics that do not exist are skipped.
pub(super) fn alter(
    node: &mut Connection,
    kind: Kind,
    resources: &[(&str, Vec<Change>)],
) -> Result<(), Failure> {
    submit(node, kind, resources, false)
}

/// As [`alter`], or only the check of those changes.
pub(crate) fn submit(
    node: &mut Connection,
    kind: Kind,
    resources: &[(&str, Vec<Change>)],
    validate_only: bool,
) -> Result<(), Failure> {
    let config = |(name, operation, value): &Change| AlterableConfig {
        name: Str::from_static(name),
        config_operation: *operation as i8,
        value: (*operation != Operation::Delete).then(|| value.as_str().into()),
    };
    let resource = |(name, changes): &(&str, Vec<Change>)| AlterConfigsResource {
        resource_type: kind as i8,
        resource_name: (*name).into(),
        configs: changes.iter().map(config).collect(),
    };
    for resources in resources.chunks(RESOURCES_PER_REQUEST) {
        let resources = resources.iter().map(resource).collect();
        let request = IncrementalAlterConfigsRequest { resources, validate_only };
        for one in node.call(&request)?.responses {
            if one.error_code != ErrorCode::UnknownTopicOrPartition {
                let what = || format!("{} cannot be altered", subject(kind, &one.resource_name));
                check(one.error_code, one.error_message.clone(), what)?;
            }
        }
    }
    Ok(())
}

fn subject(kind: Kind, name: &str) -> String {
    match kind {
        Kind::Topic => format!("the configs of topic `{name}`"),
        Kind::Group => format!("the configs of group `{name}`"),
        Kind::Broker if name.is_empty() => "the configs of all brokers".to_owned(),
        Kind::Broker => format!("the configs of broker {name}"),
    }
}
