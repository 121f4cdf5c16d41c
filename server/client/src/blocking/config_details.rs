//! Settings with their defaults, and with what Corelog's table says about them.

use std::fmt;

use corelog_config::setting::{Kind, Scope, Setting, Synonym, Unit};
use corelog_config::table;
use corelog_wire::messages::describe_configs::DescribeConfigsResourceResult as Described;
use serde::Serialize;

use super::cluster::Cluster;
use super::configs::{Config, DEFAULT, Resource, ResourceType, results_at, source_name};
use super::units::plain_value;
use crate::escape::Escaped;
use crate::failure::Fault;

/// A setting of a resource, with the value that it has if the resource sets none.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct ConfigDetails {
    /// The current value.
    #[serde(flatten)]
    pub config: Config,
    /// Null when it is secret, unknown, or there is none.
    default: Option<String>,
    default_source: &'static str,
    /// The rest is null for a setting that Corelog does not have.
    unit: Option<&'static str>,
    allowed: Option<String>,
    documentation: Option<String>,
}

/// The source of a default that the user may not see.
const UNKNOWN: &str = "unknown";

impl<E: Fault> Cluster<E> {
    /// All settings of a resource, by name.
    pub fn config_details(&mut self, resource: &Resource) -> Result<Vec<ConfigDetails>, E> {
        let results = self
            .retrying(|cluster| Ok(results_at(cluster.broker_for(resource)?, resource, true)?))?;
        let inherits = matches!(resource.kind, ResourceType::Topic | ResourceType::Group);
        let broker = inherits.then(|| self.results_of_a_broker()).flatten();
        let details = |result| ConfigDetails::new(resource, result, broker.as_deref());
        Ok(results.into_iter().map(details).collect())
    }

    /// `None` without the right to describe the cluster's configs.
    fn results_of_a_broker(&mut self) -> Option<Vec<Described>> {
        let node = *self.brokers().ok()?.first()?;
        results_at(self.broker(node).ok()?, &Resource::broker(node), false).ok()
    }
}

impl ConfigDetails {
    /// The value that applies if the resource sets none, if that value is known.
    pub fn value_if_unset(&self) -> Option<&str> {
        self.default.as_deref()
    }

    fn new(resource: &Resource, result: Described, broker: Option<&[Described]>) -> ConfigDetails {
        // Kafka's number for the source of what is set on the resource itself.
        let (own_source, setting) = match resource.kind {
            ResourceType::Topic => (1, table::find_topic(&result.name)),
            ResourceType::Broker if resource.is_all_brokers() => {
                (3, table::find_broker(&result.name))
            }
            ResourceType::Broker => (2, table::find_broker(&result.name)),
            ResourceType::Logger => (6, None),
            ResourceType::Group => (8, table::find_group(&result.name)),
        };
        let inherited = result.synonyms.iter().find(|synonym| synonym.source != own_source);
        let (default, default_source) = match inherited {
            _ if result.config_source != own_source => {
                (result.value.as_deref().map(str::to_owned), source_name(result.config_source))
            }
            Some(one) => {
                (in_unit_of(setting, &one.name, one.value.as_deref()), source_name(one.source))
            }
            None => setting.map_or((None, DEFAULT), |setting| unlisted_default(setting, broker)),
        };
        ConfigDetails {
            default: default.filter(|_| !result.is_sensitive),
            default_source,
            unit: setting.and_then(unit),
            allowed: setting.map(Setting::allowed),
            documentation: setting.map(Setting::documentation),
            config: Config::from(result),
        }
    }
}

/// A response lists no synonym of `retention.ms` unless `log.retention.ms` is set, although
/// `log.retention.hours` then counts. Only the broker's own settings tell.
fn unlisted_default(
    setting: &Setting,
    broker: Option<&[Described]>,
) -> (Option<String>, &'static str) {
    let synonyms = synonyms_of(setting);
    if synonyms.len() > 1 && broker.is_none() {
        return (None, UNKNOWN);
    }
    let with_value = |synonym: &Synonym| {
        broker?.iter().find(|one| *one.name == *synonym.name && one.value.is_some())
    };
    match synonyms.iter().find_map(with_value) {
        Some(one) => (
            in_unit_of(Some(setting), &one.name, one.value.as_deref()),
            source_name(one.config_source),
        ),
        None => (setting.default.and_then(|text| plain_value(setting.name, text).ok()), DEFAULT),
    }
}

fn synonyms_of(setting: &Setting) -> &'static [Synonym] {
    match setting.scope {
        Scope::Topic(synonyms) | Scope::Group(synonyms) => synonyms,
        _ => &[],
    }
}

/// The value of the broker's setting `name`, which may have another unit.
fn in_unit_of(setting: Option<&Setting>, name: &str, value: Option<&str>) -> Option<String> {
    let synonym = setting.and_then(|one| synonyms_of(one).iter().find(|it| it.name == name));
    let value = value?;
    Some(match (synonym, value.parse::<i64>()) {
        (Some(synonym), Ok(number)) if number > 0 => {
            number.saturating_mul(synonym.factor).to_string()
        }
        // A negative number means no limit, in any unit.
        _ => value.to_owned(),
    })
}

fn unit(setting: &Setting) -> Option<&'static str> {
    match setting.kind {
        Kind::Number(number) if number.unit == Unit::Millis => Some("milliseconds"),
        Kind::Number(number) if number.unit == Unit::Bytes => Some("bytes"),
        _ => None,
    }
}

impl fmt::Display for ConfigDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let default = Escaped(self.default.as_deref().unwrap_or("(none)"));
        write!(f, "{}\n    if unset: {default}  ({})", self.config, self.default_source)?;
        if let Some((allowed, text)) = self.allowed.as_ref().zip(self.documentation.as_ref()) {
            write!(f, "; allowed: {allowed}\n    {text}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::describe_configs::DescribeConfigsSynonym;

    use super::*;

    fn described(name: &str, value: &str, config_source: i8) -> Described {
        let (name, value) = (name.into(), Some(value.into()));
        Described { name, value, config_source, ..Default::default() }
    }

    #[test]
    fn the_default_is_what_applies_without_the_topics_own_value() {
        let own = || described("retention.ms", "5", 1);
        let synonym = |name: &str, value: &str, source| DescribeConfigsSynonym {
            name: name.into(),
            value: Some(value.into()),
            source,
        };
        let synonyms = vec![synonym("retention.ms", "5", 1), synonym("log.retention.ms", "9", 3)];
        let listed = Described { synonyms, ..own() };
        let secret = Described { is_sensitive: true, ..listed.clone() };
        let hours = |value| Some(vec![described("log.retention.hours", value, 4)]);
        for (result, broker, default, source) in [
            (listed, hours("2"), Some("9"), "all brokers, dynamic"),
            (secret, None, None, "all brokers, dynamic"),
            (own(), hours("2"), Some("7200000"), "broker, static"),
            (own(), hours("-1"), Some("-1"), "broker, static"),
            (own(), Some(Vec::new()), Some("604800000"), "default"),
            (own(), None, None, "unknown"),
            (described("retention.ms", "5", 4), None, Some("5"), "broker, static"),
            (described("only.in.kafka", "5", 1), None, None, "default"),
        ] {
            let found = ConfigDetails::new(&Resource::topic("t"), result, broker.as_deref());
            assert_eq!((found.default.as_deref(), found.default_source), (default, source));
        }
    }
}
