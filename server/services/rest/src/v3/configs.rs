//! The configs of topics, of brokers, and of all brokers together. The path tells which.

use axum::http::StatusCode;
use corelog_http_listener::Reservation;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_configs::DescribeConfigsResourceResult as Config;
use corelog_wire::messages::incremental_alter_configs::AlterableConfig;
use serde::{Deserialize, Serialize};

use super::clusters::find_broker;
use crate::admin::configs::{self, Owner};
use crate::admin::topics;
use crate::call::{Call, Reply, no_content};
use crate::error::{Result, bad_request, brief, nested_code, not_found};
use crate::json::{self, Loose, Object};
use crate::limits;
use crate::link::{self, Link};

/// Topics in one request that describes their configs.
const AT_ONCE: usize = 100;

/// Kafka's sources of a value, by their codes.
pub(crate) const SOURCES: [&str; 9] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "UNKNOWN",
    "DYNAMIC_GROUP_CONFIG",
];

fn source(code: i8) -> &'static str {
    usize::try_from(code).ok().and_then(|code| SOURCES.get(code)).unwrap_or(&SOURCES[0])
}

async fn owner(call: &Call) -> Result<Owner<'_>> {
    if call.has("topic_name") {
        topics::check_name(call.path("topic_name"))?;
        Ok(Owner::Topic(call.path("topic_name")))
    } else if call.has("broker_id") {
        Ok(Owner::Broker(find_broker(call).await?.node_id))
    } else {
        Ok(Owner::Cluster)
    }
}

#[derive(Serialize)]
struct Synonym<'a> {
    name: &'a str,
    value: Option<&'a str>,
    source: &'static str,
}

fn describe(cluster: &Link, owner: Owner<'_>, config: &Config) -> Object {
    let name = &*config.name;
    let resource = match owner {
        Owner::Topic(topic) => {
            let link = cluster.child("topic", topic).child("config", name);
            link.resource("KafkaTopicConfig").with("topic_name", topic)
        }
        Owner::Broker(id) => {
            let link = cluster.child("broker", id).child("config", name);
            link.resource("KafkaBrokerConfig").with("broker_id", id)
        }
        Owner::Cluster => {
            let link = cluster.child("broker-config", name);
            link.resource("KafkaClusterConfig").with("config_type", "BROKER")
        }
    };
    let synonyms = config.synonyms.iter().map(|synonym| Synonym {
        name: &synonym.name,
        value: synonym.value.as_deref(),
        source: source(synonym.source),
    });
    resource
        .with("name", name)
        .with("value", config.value.as_deref())
        .with("is_default", source(config.config_source) == "DEFAULT_CONFIG")
        .with("is_read_only", config.read_only)
        .with("is_sensitive", config.is_sensitive)
        .with("source", source(config.config_source))
        .with("synonyms", Vec::from_iter(synonyms))
}

pub(crate) async fn list(call: Call) -> Reply {
    let (cluster, owner) = (call.cluster(), owner(&call).await?);
    let all = configs::describe(call.client(), owner).await?;
    let (kind, url) = match owner {
        Owner::Topic(name) => {
            ("KafkaTopicConfigList", cluster.child("topic", name).url_of("configs"))
        }
        Owner::Broker(id) => {
            ("KafkaBrokerConfigList", cluster.child("broker", id).url_of("configs"))
        }
        Owner::Cluster => ("KafkaClusterConfigList", cluster.url_of("broker-configs")),
    };
    call.ok(link::list(kind, &url, all.iter().map(|config| describe(&cluster, owner, config)))?)
}

pub(crate) async fn of_all_brokers(call: Call) -> Reply {
    let (cluster, mut data) = (call.cluster(), Vec::new());
    for broker in topics::cluster(call.client()).await?.brokers {
        let owner = Owner::Broker(broker.node_id);
        let all = configs::describe(call.client(), owner).await?;
        data.extend(all.iter().map(|config| describe(&cluster, owner, config)));
    }
    call.ok(link::list("KafkaBrokerConfigList", &cluster.url_of("brokers/-/configs"), data)?)
}

/// Leaves out the topics whose configs the caller may not describe.
pub(crate) async fn of_all_topics(call: Call) -> Reply {
    let (cluster, all) = (call.cluster(), topics::list(call.client(), false).await?);
    let public = all.iter().filter(|topic| !topic.is_internal);
    let owners = Vec::from_iter(public.map(|topic| Owner::Topic(topics::name_of(topic))));
    let (mut data, mut bytes, mut share) = (Vec::new(), 0, Reservation::default());
    for owners in owners.chunks(AT_ONCE) {
        let mut results = configs::describe_all(call.client(), owners).await?;
        results.retain(|result| result.error_code == ErrorCode::None);
        results.sort_by(|one, other| one.resource_name.cmp(&other.resource_name));
        for result in &results {
            for config in &result.configs {
                let object = describe(&cluster, Owner::Topic(&result.resource_name), config);
                bytes += object.len();
                data.push(object);
            }
        }
        share.grow_to(2 * bytes).await?;
        // The list will be refused.
        if bytes > 2 * limits::LIST {
            break;
        }
    }
    call.ok(link::list("KafkaTopicConfigList", &cluster.url_of("topics/-/configs"), data)?)
}

pub(crate) async fn get(call: Call) -> Reply {
    let (owner, name) = (owner(&call).await?, call.path("name"));
    let all = configs::describe(call.client(), owner).await?;
    call.ok(describe(&call.cluster(), owner, find(&all, owner, name)?))
}

fn find<'a>(all: &'a [Config], owner: Owner<'_>, name: &str) -> Result<&'a Config> {
    let found = all.iter().find(|config| *config.name == *name);
    found.ok_or_else(|| not_found(format!("{owner} has no config `{}`", brief(name))))
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Operation {
    #[default]
    Set,
    Delete,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    name: String,
    value: Option<Loose<String>>,
    operation: Option<Operation>,
}

/// As in Confluent, a name that the owner does not list is not found. The cluster lists only the
/// configs that are set.
async fn apply(call: &Call, owner: Owner<'_>, changes: Vec<Change>, is_trial: bool) -> Result<()> {
    let mut configs = Vec::new();
    for Change { name, value, operation } in changes {
        let (operation, value) = (operation.unwrap_or_default(), value.map(|value| value.0.into()));
        if operation == Operation::Set && value.is_none() {
            return Err(bad_request(format!(
                "give config `{}` a value, or delete it",
                brief(name)
            )));
        }
        configs.push(AlterableConfig {
            name: name.into(),
            config_operation: operation as i8,
            value,
        });
    }
    if owner != Owner::Cluster {
        let known = configs::describe(call.client(), owner).await?;
        // A broker lists the configs of schema validation and the autopilot only while set.
        let is_hidden =
            |name: &str| name.starts_with("confluent.") || name.starts_with("autopilot");
        let mut listed = configs.iter().filter(|config| !is_hidden(&config.name));
        listed.try_for_each(|config| find(&known, owner, &config.name).map(drop))?;
    }
    configs::alter(call.client(), owner, configs, is_trial).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Update {
    value: Option<Loose<String>>,
}

pub(crate) async fn update(call: Call) -> Reply {
    let value = call.body::<Update>().await?.value;
    let change = Change { name: call.path("name").to_owned(), value, operation: None };
    apply(&call, owner(&call).await?, vec![change], false).await?;
    Ok(no_content())
}

pub(crate) async fn reset(call: Call) -> Reply {
    let (owner, name) = (owner(&call).await?, call.path("name"));
    if owner == Owner::Cluster {
        find(&configs::describe(call.client(), owner).await?, owner, name)?;
    }
    let change = Change { name: name.to_owned(), value: None, operation: Some(Operation::Delete) };
    apply(&call, owner, vec![change], false).await?;
    Ok(no_content())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch<T> {
    data: Vec<T>,
    validate_only: Option<bool>,
}

pub(crate) async fn alter(call: Call) -> Reply {
    let batch = call.body::<Batch<Change>>().await?;
    apply(&call, owner(&call).await?, batch.data, batch.validate_only.unwrap_or(false)).await?;
    Ok(no_content())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TopicChanges {
    topic_name: String,
    configs: Vec<Change>,
}

/// Each topic succeeds or fails by itself.
pub(crate) async fn alter_topics(call: Call) -> Reply {
    let batch = call.body::<Batch<TopicChanges>>().await?;
    let (is_trial, mut failures) = (batch.validate_only.unwrap_or(false), Vec::new());
    for TopicChanges { topic_name, configs } in batch.data {
        let result = match topics::check_name(&topic_name) {
            Ok(()) => apply(&call, Owner::Topic(&topic_name), configs, is_trial).await,
            refusal => refusal,
        };
        if let Err(error) = result {
            let failure = Object::new().with("topic_name", topic_name);
            failures.push(
                failure.with("error_code", nested_code(&error)).with("message", error.message),
            );
        }
    }
    if failures.is_empty() {
        return Ok(no_content());
    }
    let body = Object::new().with_json("failures", &json::array(failures)?);
    call.reply(StatusCode::MULTI_STATUS, body.finish())
}
