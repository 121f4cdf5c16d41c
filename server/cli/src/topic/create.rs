//! `corelog topic create`

use std::fmt;

use clap::Args;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
};
use serde::Serialize;

use super::TIMEOUT_MS;
use crate::client::{Changes, ClientArguments, Topic, connect, plain_value};
use crate::failure::{Failure, check};
use crate::holding;
use crate::output::{counted, print, print_warning};
use crate::separator::pair;

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// Letters, digits, `.`, `_` and `-`
    name: String,
    /// How many partitions [default: num.partitions of the node or the controllers]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// How many brokers have a copy [default: default.replication.factor of the node or the
    /// controllers]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// A setting of the topic, such as retention.ms=7d or segment.bytes=1GiB; may be repeated
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = pair)]
    configs: Vec<(String, String)>,
    /// Succeed if the topic exists, and leave it as it is
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Created {
    name: String,
    /// Brokers older than Kafka 2.8 do not tell.
    id: Option<String>,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    /// Only with `--if-not-exists`.
    #[serde(skip_serializing_if = "Option::is_none")]
    existed: Option<bool>,
}

pub(super) fn run(arguments: &CreateArguments) -> Result<(), Failure> {
    let request = request(arguments)?;
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let name = arguments.name.as_str();
    cluster.brokers()?;
    let is_new = cluster.has_several_brokers() && matches!(cluster.find_topic(name), Ok(None));
    let done = cluster.changing(
        |failure| is_new && failure.has_code(ErrorCode::TopicAlreadyExists),
        |cluster| created(name, cluster.controller()?.call(&request)?),
    );
    let existed = arguments.if_not_exists
        && done.as_ref().is_err_and(|failure| failure.has_code(ErrorCode::TopicAlreadyExists));
    let done = if existed { None } else { done? };
    cluster.await_topic(name, |topic| topic.is_some());
    let mut done = match done {
        Some(done) => done,
        None => Created::found(cluster.topic(name)?),
    };
    done.existed = arguments.if_not_exists.then_some(existed);
    if let Some(config) = unused_local_retention(&arguments.configs).filter(|_| !existed) {
        print_warning(format_args!("{config} has no effect without remote.storage.enable=true"));
    }
    if existed && !arguments.configs.is_empty() {
        print_warning(
            "the topic exists, so the given configs were neither applied nor compared; \
             `corelog topic alter` changes them",
        );
    } else {
        holding::warn_of_missing_target(&mut cluster, &Changes::new(&arguments.configs, &[])?);
    }
    print(arguments.client.output, &done)
}

fn unused_local_retention(configs: &[(String, String)]) -> Option<&'static str> {
    let has = |name: &str| configs.iter().any(|(one, value)| one == name && value != "-2");
    let local = ["local.retention.ms", "local.retention.bytes"].into_iter().find(|name| has(name));
    let is_tiered = configs.iter().any(|(name, value)| {
        name == "remote.storage.enable" && value.trim().eq_ignore_ascii_case("true")
    });
    local.filter(|_| !is_tiered)
}

/// -1 leaves the choice to the broker.
fn request(arguments: &CreateArguments) -> Result<CreateTopicsRequest, Failure> {
    let config = |(name, value): &(String, String)| {
        let value = Some(plain_value(name, value)?.as_str().into());
        Ok(CreatableTopicConfig { name: name.as_str().into(), value })
    };
    Ok(CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: arguments.name.as_str().into(),
            num_partitions: arguments.partitions.unwrap_or(-1),
            replication_factor: arguments.replication_factor.unwrap_or(-1),
            assignments: Vec::new(),
            configs: arguments.configs.iter().map(config).collect::<Result<_, Failure>>()?,
        }],
        timeout_ms: TIMEOUT_MS,
        validate_only: false,
    })
}

fn created(name: &str, response: CreateTopicsResponse) -> Result<Created, Failure> {
    let what = || format!("topic `{name}` cannot be created");
    let Some(topic) = response.topics.into_iter().next() else {
        return Err(Failure::NoAnswer { what: what() });
    };
    check(topic.error_code, topic.error_message, what)?;
    Ok(Created {
        name: name.to_owned(),
        id: (!topic.topic_id.is_zero()).then(|| topic.topic_id.to_string()),
        partitions: (topic.num_partitions > 0).then_some(topic.num_partitions),
        replication_factor: (topic.replication_factor > 0).then_some(topic.replication_factor),
        existed: None,
    })
}

impl Created {
    fn found(topic: Topic) -> Created {
        Created {
            id: (!topic.id.is_zero()).then(|| topic.id.to_string()),
            partitions: topic.partitions.len().try_into().ok(),
            replication_factor: topic
                .partitions
                .first()
                .and_then(|one| one.replicas.len().try_into().ok()),
            name: topic.name,
            existed: None,
        }
    }
}

impl fmt::Display for Created {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.existed {
            Some(true) => write!(f, "`{}` exists already", self.name)?,
            _ => write!(f, "created `{}`", self.name)?,
        }
        if let (Some(partitions), Some(replicas)) = (self.partitions, self.replication_factor) {
            let partitions = counted(partitions.unsigned_abs() as usize, "partition");
            write!(f, " with {partitions}, replication factor {replicas}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_wire::error_code::ErrorCode;
    use corelog_wire::messages::create_topics::CreatableTopicResult;
    use corelog_wire::uuid::Uuid;

    fn answer(result: CreatableTopicResult) -> Result<Created, Failure> {
        created("t", CreateTopicsResponse { topics: vec![result], ..Default::default() })
    }

    #[test]
    fn a_local_retention_without_tiering_is_noticed() {
        for (words, expected) in [
            ("local.retention.ms=1h", Some("local.retention.ms")),
            ("local.retention.ms=1h remote.storage.enable=true", None),
            ("local.retention.ms=1h remote.storage.enable=false", Some("local.retention.ms")),
            ("local.retention.bytes=-2 retention.ms=1h", None),
        ] {
            let configs = Vec::from_iter(words.split(' ').map(|word| pair(word).expect("a pair")));
            assert_eq!(unused_local_retention(&configs), expected, "{words}");
        }
    }

    #[test]
    fn what_the_broker_chose_is_told() {
        let full = CreatableTopicResult {
            topic_id: Uuid([1; 16]),
            num_partitions: 3,
            replication_factor: 1,
            ..Default::default()
        };
        for (result, text, json) in [
            (
                full,
                "created `t` with 3 partitions, replication factor 1",
                "{\"name\":\"t\",\"id\":\"AQEBAQEBAQEBAQEBAQEBAQ\",\"partitions\":3,\
                 \"replication_factor\":1}",
            ),
            (
                CreatableTopicResult::default(),
                "created `t`",
                r#"{"name":"t","id":null,"partitions":null,"replication_factor":null}"#,
            ),
        ] {
            let created = answer(result).expect("created");
            assert_eq!(created.to_string(), text);
            assert_eq!(serde_json::to_string(&created).expect("serializes"), json);
        }
    }

    #[test]
    fn refusals_are_told() {
        let error_code = ErrorCode::InvalidPartitions;
        let refused = answer(CreatableTopicResult { error_code, ..Default::default() });
        let text = refused.expect_err("refused").to_string();
        assert!(text.starts_with("topic `t` cannot be created: "), "{text}");
        assert!(text.ends_with(" (INVALID_PARTITIONS)"), "{text}");
        let nothing = created("t", CreateTopicsResponse::default());
        assert!(matches!(nothing, Err(Failure::NoAnswer { .. })));
    }
}
