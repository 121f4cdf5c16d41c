//! Reads and changes the settings of topics, brokers and groups.

use std::fmt;

use clap::{Args, ValueEnum};
use corelog_config::security::is_secret;
use corelog_wire::messages::describe_cluster::DescribeClusterRequest;
use corelog_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse,
};
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use corelog_wire::text::Str;
use serde::Serialize;

use super::cluster::Cluster;
use super::units::plain_value;
use crate::connection::Connection;
use crate::escape::Escaped;
use crate::failure::{Failure, Fault, check};

/// Kafka's numbers for what is done to a setting.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// The source of a value that nobody has set.
pub(super) const DEFAULT: &str = "default";

/// The kinds of things that have settings. The number is the one on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum ResourceType {
    /// A topic
    Topic = 2,
    /// A broker, or all of them
    Broker = 4,
    /// The log levels of a broker
    Logger = 8,
    /// A consumer group, which need not exist yet
    Group = 32,
}

/// Something that has settings.
#[derive(Debug, Args, Serialize)]
pub struct Resource {
    /// What has the settings
    #[arg(value_enum)]
    pub(super) kind: ResourceType,
    /// A topic's or group's name, a broker's number, or `all` for all brokers
    name: String,
}

/// A setting of a resource.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Config {
    /// Such as `retention.ms`.
    pub name: String,
    /// Null when it is secret, or has none.
    value: Option<String>,
    source: &'static str,
    read_only: bool,
    sensitive: bool,
}

/// A value that a setting is to have.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Setting {
    /// Such as `retention.ms`.
    pub name: String,
    /// Without a unit.
    pub value: String,
}

/// What is to change of a resource's settings; the others stay.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Changes {
    /// The new values.
    pub set: Vec<Setting>,
    /// The names that are to have their defaults.
    pub unset: Vec<String>,
}

impl<E: Fault> Cluster<E> {
    /// All settings of a resource, by name.
    pub fn configs(&mut self, resource: &Resource) -> Result<Vec<Config>, E> {
        self.retrying(|cluster| Ok(configs_at(cluster.broker_for(resource)?, resource)?))
    }

    /// Makes all of the changes, or none.
    pub fn alter_configs(
        &mut self,
        resource: &Resource,
        changes: &Changes,
        validate_only: bool,
    ) -> Result<(), E> {
        let resources = vec![AlterConfigsResource {
            resource_type: resource.kind as i8,
            resource_name: resource.wire_name(),
            configs: changes.operations(),
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only };
        let what = || format!("{resource} cannot be altered");
        self.retrying(|cluster| {
            match cluster.broker_for(resource)?.call(&request)?.responses.into_iter().next() {
                Some(answer) => Ok(check(answer.error_code, answer.error_message, what)?),
                None => Err(Failure::NoAnswer { what: what() }.into()),
            }
        })?;
        if !validate_only && resource.kind != ResourceType::Logger {
            let is_own = resource.kind == ResourceType::Broker && !resource.is_all_brokers();
            self.await_brokers(|node, broker| {
                let is_unconcerned = is_own && resource.name.parse() != Ok(node);
                Ok(is_unconcerned || changes.show_in(resource, &configs_at(broker, resource)?))
            });
        }
        Ok(())
    }

    /// Only a broker itself knows its own settings; any broker knows the others.
    pub(super) fn broker_for(&mut self, resource: &Resource) -> Result<&mut Connection, E> {
        match resource.kind {
            ResourceType::Topic => {
                // For its words: a broker refuses a topic that does not exist too.
                self.topic(&resource.name)?;
                Ok(self.any()?)
            }
            ResourceType::Broker | ResourceType::Logger if !resource.is_all_brokers() => {
                let brokers = self.brokers()?;
                match resource.name.parse().ok() {
                    Some(node) if brokers.contains(&node) => Ok(self.broker(node)?),
                    Some(node) if is_fenced(self.any()?, node) => Err(Failure::Fenced(node).into()),
                    _ => Err(Failure::NoBroker { name: resource.name.clone(), brokers }.into()),
                }
            }
            _ => Ok(self.any()?),
        }
    }
}

/// Metadata omit a fenced broker. A broker before Kafka 4.0 cannot list those.
fn is_fenced(broker: &mut Connection, node: i32) -> bool {
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let mut listed = broker.call(&request).into_iter().flat_map(|cluster| cluster.brokers);
    listed.any(|one| one.broker_id == node && one.is_fenced)
}

fn configs_at(broker: &mut Connection, resource: &Resource) -> Result<Vec<Config>, Failure> {
    Ok(results_at(broker, resource, false)?.into_iter().map(Config::from).collect())
}

/// The settings as a broker describes them, by name.
pub(super) fn results_at(
    broker: &mut Connection,
    resource: &Resource,
    include_synonyms: bool,
) -> Result<Vec<DescribeConfigsResourceResult>, Failure> {
    let resources = vec![DescribeConfigsResource {
        resource_type: resource.kind as i8,
        resource_name: resource.wire_name(),
        configuration_keys: None,
    }];
    let request = DescribeConfigsRequest { resources, include_synonyms, ..Default::default() };
    described(resource, broker.call(&request)?)
}

fn described(
    resource: &Resource,
    response: DescribeConfigsResponse,
) -> Result<Vec<DescribeConfigsResourceResult>, Failure> {
    let what = || format!("settings of {resource}");
    let Some(result) = response.results.into_iter().next() else {
        return Err(Failure::NoAnswer { what: what() });
    };
    check(result.error_code, result.error_message, what)?;
    let mut configs = result.configs;
    configs.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(configs)
}

impl Resource {
    /// Whether it is a broker, or all of them.
    pub fn is_broker(&self) -> bool {
        self.kind == ResourceType::Broker
    }

    /// The topic of this name.
    pub fn topic(name: &str) -> Resource {
        Resource { kind: ResourceType::Topic, name: name.to_owned() }
    }

    /// The group of this name.
    pub fn group(name: &str) -> Resource {
        Resource { kind: ResourceType::Group, name: name.to_owned() }
    }

    /// The broker of this id.
    pub fn broker(node: i32) -> Resource {
        Resource { kind: ResourceType::Broker, name: node.to_string() }
    }

    /// The defaults of all brokers.
    pub fn all_brokers() -> Resource {
        Resource { kind: ResourceType::Broker, name: "all".to_owned() }
    }

    /// What kind of thing it is.
    pub fn kind(&self) -> ResourceType {
        self.kind
    }

    /// Its name, a broker's number, or `all`.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn is_all_brokers(&self) -> bool {
        self.kind == ResourceType::Broker && self.name == "all"
    }

    fn wire_name(&self) -> Str {
        Str::from(if self.is_all_brokers() { "" } else { self.name.as_str() })
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Escaped(&self.name);
        match self.kind {
            ResourceType::Topic => write!(f, "topic `{name}`"),
            ResourceType::Broker if self.is_all_brokers() => f.write_str("all brokers"),
            ResourceType::Broker => write!(f, "broker {name}"),
            ResourceType::Logger => write!(f, "the loggers of broker {name}"),
            ResourceType::Group => write!(f, "group `{name}`"),
        }
    }
}

impl Config {
    /// The value, which is empty for null. `None` if the broker hides it.
    pub fn text(&self) -> Option<&str> {
        (!self.sensitive).then(|| self.value.as_deref().unwrap_or_default())
    }

    /// Whether a topic or a group sets it, rather than inheriting it.
    pub fn is_own(&self) -> bool {
        matches!(self.source, "topic" | "group")
    }

    /// Whether nobody has set it.
    pub fn is_default(&self) -> bool {
        self.source == DEFAULT
    }
}

/// The words for Kafka's number of a source.
pub(super) fn source_name(source: i8) -> &'static str {
    match source {
        1 => "topic",
        2 => "broker, dynamic",
        3 => "all brokers, dynamic",
        4 => "broker, static",
        5 => DEFAULT,
        6 => "logger",
        8 => "group",
        _ => "other",
    }
}

impl From<DescribeConfigsResourceResult> for Config {
    fn from(config: DescribeConfigsResourceResult) -> Config {
        let source = source_name(config.config_source);
        Config {
            name: config.name.into(),
            value: config.value.filter(|_| !config.is_sensitive).map(String::from),
            source,
            read_only: config.read_only,
            sensitive: config.is_sensitive,
        }
    }
}

impl fmt::Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let missing = if self.sensitive { "(hidden)" } else { "(none)" };
        let value = self.value.as_deref().unwrap_or(missing);
        write!(f, "{} = {}  ({})", Escaped(&self.name), Escaped(value), self.source)
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {}", Escaped(&self.name), Escaped(&self.value))
    }
}

impl Changes {
    /// Of names with their new values, and names that are to have none.
    ///
    /// # Errors
    /// A value has an invalid unit.
    pub fn new(set: &[(String, String)], unset: &[String]) -> Result<Changes, Failure> {
        let setting = |(name, value): &(String, String)| {
            plain_value(name, value).map(|value| Setting { name: name.clone(), value })
        };
        Ok(Changes {
            set: set.iter().map(setting).collect::<Result<_, _>>()?,
            unset: unset.to_vec(),
        })
    }

    /// The same for printing, without passwords and keys.
    pub fn hiding_secrets(mut self) -> Changes {
        for setting in self.set.iter_mut().filter(|setting| is_secret(&setting.name)) {
            setting.value = "(hidden)".to_owned();
        }
        self
    }

    /// Whether a broker that reports these configs has applied the changes.
    fn show_in(&self, resource: &Resource, configs: &[Config]) -> bool {
        let source = match resource.kind {
            ResourceType::Topic => "topic",
            ResourceType::Broker if resource.is_all_brokers() => "all brokers, dynamic",
            ResourceType::Broker => "broker, dynamic",
            ResourceType::Logger => "logger",
            ResourceType::Group => "group",
        };
        let own = |name: &str| configs.iter().find(|one| one.name == name && one.source == source);
        let plain = |value: &str| value.replace(' ', "").to_lowercase();
        let is_set = |Setting { name, value }: &Setting| {
            own(name)
                .is_some_and(|one| one.value.as_ref().is_none_or(|is| plain(is) == plain(value)))
        };
        self.set.iter().all(is_set) && self.unset.iter().all(|name| own(name).is_none())
    }

    fn operations(&self) -> Vec<AlterableConfig> {
        let set = self.set.iter().map(|Setting { name, value }| AlterableConfig {
            name: name.as_str().into(),
            config_operation: SET,
            value: Some(value.as_str().into()),
        });
        let unset = self.unset.iter().map(|name| AlterableConfig {
            name: name.as_str().into(),
            config_operation: DELETE,
            value: None,
        });
        set.chain(unset).collect()
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::error_code::ErrorCode;
    use corelog_wire::messages::describe_configs::DescribeConfigsResult;

    use super::*;

    #[test]
    fn a_changed_password_is_not_printed() {
        let names = ["listener.name.ssl.ssl.keystore.password", "cleanup.policy"];
        let set = names.map(|name| (name.to_owned(), "compact".to_owned()));
        let changes = Changes::new(&set, &[]).unwrap().hiding_secrets();
        let values = Vec::from_iter(changes.set.iter().map(|setting| setting.value.as_str()));
        assert_eq!(values, ["(hidden)", "compact"]);
    }

    #[test]
    fn all_is_a_name_like_any_other_but_for_brokers() {
        for (kind, name, on_the_wire, words) in [
            (ResourceType::Broker, "all", "", "all brokers"),
            (ResourceType::Broker, "1", "1", "broker 1"),
            (ResourceType::Topic, "all", "all", "topic `all`"),
            (ResourceType::Group, "all", "all", "group `all`"),
        ] {
            let resource = Resource { kind, name: name.to_owned() };
            assert_eq!(String::from(resource.wire_name()), on_the_wire);
            assert_eq!(resource.to_string(), words);
        }
    }

    #[test]
    fn a_refusal_is_told() {
        let error_code = ErrorCode::TopicAuthorizationFailed;
        let results = vec![DescribeConfigsResult { error_code, ..Default::default() }];
        let response = DescribeConfigsResponse { results, ..Default::default() };
        let text = described(&Resource::topic("t"), response).expect_err("refused").to_string();
        assert!(text.starts_with("settings of topic `t`: "), "{text}");
    }
}
