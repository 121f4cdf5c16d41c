//! Asks one node for one file of a bundle.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_metrics::node_report::Part;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResult,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::redact;
use crate::client::{Connection, Partition, topics_at};
use crate::cluster::configs::{Kind, RESOURCES_PER_REQUEST};
use crate::escape;
use crate::failure::{Failure, check};

/// Kafka's number of the source of a topic's own config.
const OF_TOPIC: i8 = 1;

pub(super) const VERSION_FILE: &str = "version.json";

/// What the command reads of a node's [`Part::Version`].
#[derive(Deserialize)]
pub(super) struct Version {
    pub(super) node: i32,
    pub(super) version: String,
}

impl Version {
    pub(super) fn parse(json: &[u8]) -> Option<Version> {
        serde_json::from_slice(json).ok()
    }
}

pub(super) fn json(value: &impl Serialize) -> Vec<u8> {
    let text = serde_json::to_string_pretty(value).expect("its keys are text");
    (escape::json(&text) + "\n").into()
}

/// `None` from Apache Kafka and from earlier releases, which ignore the question.
pub(super) fn part(node: &mut Connection, part: Part) -> Result<Option<Bytes>, Failure> {
    let request = DescribeConfigsRequest { report_part: part as i8, ..Default::default() };
    let Some(report) = node.call(&request)?.report else { return Ok(None) };
    check(report.error_code, report.error_message, || format!("the report of {}", node.address()))?;
    Ok(Some(report.content))
}

/// The versions of the APIs and features, which also tell the release of a Kafka node.
pub(super) fn apis(node: &mut Connection) -> Result<Vec<u8>, Failure> {
    let response = node.api_versions()?;
    let name = |key| ApiKey::from_i16(key).map_or(format!("key {key}"), |api| api.name().into());
    let range = |least: i16, most: i16| format!("{least}-{most}");
    let apis = response.api_keys.iter();
    let apis = apis.map(|one| (name(one.api_key), range(one.min_version, one.max_version)));
    let supported = response.supported_features.iter();
    let supported = supported.map(|one| (&*one.name, range(one.min_version, one.max_version)));
    let levels = response.finalized_features.iter().map(|one| (&*one.name, one.max_version_level));
    Ok(json(&json!({
        "apis": BTreeMap::from_iter(apis),
        "supported_features": BTreeMap::from_iter(supported),
        "features": BTreeMap::from_iter(levels),
    })))
}

/// The settings of the node with this id, by their source. Without an id, those of all brokers.
pub(super) fn settings(node: &mut Connection, id: Option<i32>) -> Result<Vec<u8>, Failure> {
    let name = id.map(|id| id.to_string()).unwrap_or_default();
    let what = || "the settings".to_owned();
    let result = describe(node, Kind::Broker, &[&name])?.pop();
    let result = result.ok_or_else(|| Failure::NoAnswer { what: what() })?;
    check(result.error_code, result.error_message, what)?;
    let mut by_source: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for entry in &result.configs {
        let source = match entry.config_source {
            2 => "dynamic",
            3 => "dynamic_default",
            4 => "static",
            5 => "default",
            _ => "other",
        };
        let is_unset = source == "default" && entry.value.is_none();
        let value = redact::setting(entry).filter(|_| !is_unset);
        by_source.entry(source).or_default().insert(&*entry.name, value);
    }
    Ok(json(&by_source))
}

#[derive(Serialize)]
struct Topic {
    /// The configs that it sets itself; null if they were refused.
    configs: Option<BTreeMap<String, Option<String>>>,
    /// A line for each, which keeps the file of a large cluster short.
    partitions: Vec<String>,
}

/// The topics that the user may describe, with their replicas and their own configs.
pub(super) fn topics(broker: &mut Connection) -> Result<Vec<u8>, Failure> {
    let (listed, mut topics) = (topics_at(broker, None)?, BTreeMap::new());
    for some in listed.chunks(RESOURCES_PER_REQUEST) {
        let names = Vec::from_iter(some.iter().map(|topic| topic.name.as_str()));
        let results = describe(broker, Kind::Topic, &names)?;
        let described = results.iter().filter(|result| result.error_code == ErrorCode::None);
        let described = BTreeMap::from_iter(described.map(|it| (&*it.resource_name, &it.configs)));
        for topic in some {
            let configs = described.get(topic.name.as_str()).map(|configs| own_configs(configs));
            let partitions = topic.partitions.iter().map(partition_line).collect();
            topics.insert(topic.name.as_str(), Topic { configs, partitions });
        }
    }
    Ok(json(&topics))
}

fn own_configs(all: &[DescribeConfigsResourceResult]) -> BTreeMap<String, Option<String>> {
    let own = all.iter().filter(|entry| entry.config_source == OF_TOPIC);
    own.map(|entry| (entry.name.to_string(), redact::setting(entry))).collect()
}

fn partition_line(partition: &Partition) -> String {
    let Partition { index, leader, replicas, in_sync, .. } = partition;
    let leader = leader.map_or("none".to_owned(), |id| id.to_string());
    format!("{index}: leader {leader}, replicas {replicas:?}, isr {in_sync:?}")
}

fn describe(
    node: &mut Connection,
    kind: Kind,
    names: &[&str],
) -> Result<Vec<DescribeConfigsResult>, Failure> {
    let resource = |name: &&str| DescribeConfigsResource {
        resource_type: kind as i8,
        resource_name: (*name).into(),
        configuration_keys: None,
    };
    let resources = names.iter().map(resource).collect();
    Ok(node.call(&DescribeConfigsRequest { resources, ..Default::default() })?.results)
}
