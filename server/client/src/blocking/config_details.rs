//! Settings with their defaults, and with what Corelog's table says about them.

use std::fmt;

use corelog_config::setting::{Kind, Scope, Setting, Unit};
use corelog_config::table;
use corelog_wire::messages::describe_configs::{
    DescribeConfigsResourceResult, DescribeConfigsSynonym,
};
use serde::Serialize;

use super::cluster::Cluster;
use super::configs::{Config, DEFAULT, Resource, ResourceType, results_at, source_name};
use crate::escape::Escaped;
use crate::failure::Fault;

/// A setting of a resource, with the value that it has if the resource sets none.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct ConfigDetails {
    /// The current value.
    #[serde(flatten)]
    pub config: Config,
    /// Null when it is secret, or there is none.
    default: Option<String>,
    default_source: &'static str,
    /// The rest is null for a setting that Corelog does not have.
    unit: Option<&'static str>,
    allowed: Option<String>,
    documentation: Option<String>,
}

impl<E: Fault> Cluster<E> {
    /// All settings of a resource, by name.
    pub fn config_details(&mut self, resource: &Resource) -> Result<Vec<ConfigDetails>, E> {
        let results = self
            .retrying(|cluster| Ok(results_at(cluster.broker_for(resource)?, resource, true)?))?;
        Ok(results.into_iter().map(|result| ConfigDetails::new(resource, result)).collect())
    }
}

impl ConfigDetails {
    fn new(resource: &Resource, result: DescribeConfigsResourceResult) -> ConfigDetails {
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
            Some(synonym) => (in_unit_of(setting, synonym), source_name(synonym.source)),
            None => (setting.and_then(|one| one.default).map(str::to_owned), DEFAULT),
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

/// `log.retention.hours` gives `retention.ms` its value in another unit.
fn in_unit_of(setting: Option<&Setting>, synonym: &DescribeConfigsSynonym) -> Option<String> {
    let value = synonym.value.as_deref()?;
    let synonyms = match setting.map(|setting| setting.scope) {
        Some(Scope::Topic(synonyms) | Scope::Group(synonyms)) => synonyms,
        _ => &[],
    };
    let factor = synonyms.iter().find(|one| *one.name == *synonym.name).map_or(1, |one| one.factor);
    Some(match value.parse::<i64>() {
        // A negative number means no limit, in any unit.
        Ok(number) if number > 0 => number.saturating_mul(factor).to_string(),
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
    use super::*;

    #[test]
    fn the_default_is_what_applies_without_the_topics_own_value() {
        let (hours, unlimited) =
            (("log.retention.hours", "2", 4), ("log.retention.hours", "-1", 3));
        for (name, config_source, is_sensitive, inherited, default, source) in [
            ("retention.ms", 1, false, Some(hours), Some("7200000"), "broker, static"),
            ("retention.ms", 1, false, Some(unlimited), Some("-1"), "all brokers, dynamic"),
            ("retention.ms", 1, false, None, Some("604800000"), "default"),
            ("retention.ms", 4, false, Some(hours), Some("5"), "broker, static"),
            ("retention.ms", 1, true, Some(hours), None, "broker, static"),
            ("only.in.kafka", 1, false, None, None, "default"),
        ] {
            let own = (config_source == 1).then_some((name, "5", 1));
            let synonym = |(name, value, source): (&str, &str, i8)| DescribeConfigsSynonym {
                name: name.into(),
                value: Some(value.into()),
                source,
            };
            let result = DescribeConfigsResourceResult {
                name: name.into(),
                value: Some("5".into()),
                config_source,
                is_sensitive,
                synonyms: own.into_iter().chain(inherited).map(synonym).collect(),
                ..Default::default()
            };
            let found = ConfigDetails::new(&Resource::topic("t"), result);
            assert_eq!((found.default.as_deref(), found.default_source), (default, source));
            assert_eq!(found.unit, (name == "retention.ms").then_some("milliseconds"));
        }
    }
}
