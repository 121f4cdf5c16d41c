//! `corelog topic create`

use std::fmt;

use clap::Args;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
};
use serde::Serialize;

use super::TIMEOUT_MS;
use crate::client::{Changes, ClientArguments, Cluster, Topic, connect, plain_value};
use crate::failure::{Failure, check};
use crate::holding;
use crate::output::{counted, print, print_warning};
use crate::separator::pair;

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// Letters, digits, `.`, `_` and `-`
    name: String,
    #[command(flatten)]
    shape: Shape,
    /// Succeed if the topic exists, and leave it as it is
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Shape {
    /// How many partitions [default: num.partitions of the node or the controllers]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) partitions: Option<i32>,
    /// How many brokers have a copy [default: default.replication.factor of the node or the
    /// controllers]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub(crate) replication_factor: Option<i16>,
    /// A setting of the topic, such as retention.ms=7d or segment.bytes=1GiB; may be repeated
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) configs: Vec<(String, String)>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Created {
    pub(crate) name: String,
    /// Brokers older than Kafka 2.8 do not tell.
    id: Option<String>,
    pub(crate) partitions: Option<i32>,
    pub(crate) replication_factor: Option<i16>,
    /// Only with `--if-not-exists`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) existed: Option<bool>,
}

pub(super) fn run(arguments: &CreateArguments) -> Result<(), Failure> {
    let CreateArguments { name, shape, if_not_exists, client } = arguments;
    let request = request(name, shape)?;
    let mut cluster = connect(&client.bootstrap)?;
    let done = create(&mut cluster, &request, *if_not_exists)?;
    let existed = done.existed == Some(true);
    if let Some(config) = unused_local_retention(&shape.configs).filter(|_| !existed) {
        print_warning(format_args!("{config} has no effect without remote.storage.enable=true"));
    }
    if existed && !shape.configs.is_empty() {
        print_warning(
            "the topic exists, so the given configs were neither applied nor compared; \
             `corelog topic alter` changes them",
        );
    } else {
        let changes = Changes::new(&shape.configs, &[])?;
        holding::warn_of_missing_target(&mut cluster, &changes);
        holding::warn_of_idle_configs(&mut cluster, name, &changes);
    }
    print(client.output, &done)
}

/// What a [`request`] would create.
pub(crate) fn validate(
    cluster: &mut Cluster,
    request: &CreateTopicsRequest,
) -> Result<Created, Failure> {
    let request = CreateTopicsRequest { validate_only: true, ..request.clone() };
    let name: &str = &request.topics[0].name;
    let done = cluster.retrying(|cluster| created(name, cluster.controller()?.call(&request)?))?;
    Ok(Created { id: None, existed: Some(false), ..done })
}

/// Sends a [`request`], and waits until the brokers know the topic.
pub(crate) fn create(
    cluster: &mut Cluster,
    request: &CreateTopicsRequest,
    if_not_exists: bool,
) -> Result<Created, Failure> {
    let name: &str = &request.topics[0].name;
    cluster.brokers()?;
    let is_new = cluster.has_several_brokers() && matches!(cluster.find_topic(name), Ok(None));
    let done = cluster.changing(
        |failure| is_new && failure.has_code(ErrorCode::TopicAlreadyExists),
        |cluster| created(name, cluster.controller()?.call(request)?),
    );
    let existed = if_not_exists
        && done.as_ref().is_err_and(|failure| failure.has_code(ErrorCode::TopicAlreadyExists));
    let done = if existed { None } else { done? };
    cluster.await_topic(name, |topic| topic.is_some());
    let mut done = match done {
        Some(done) => done,
        None => Created::found(cluster.topic(name)?),
    };
    done.existed = if_not_exists.then_some(existed);
    Ok(done)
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
pub(crate) fn request(name: &str, shape: &Shape) -> Result<CreateTopicsRequest, Failure> {
    let config = |(name, value): &(String, String)| {
        let value = Some(plain_value(name, value)?.as_str().into());
        Ok(CreatableTopicConfig { name: name.as_str().into(), value })
    };
    Ok(CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.into(),
            num_partitions: shape.partitions.unwrap_or(-1),
            replication_factor: shape.replication_factor.unwrap_or(-1),
            assignments: Vec::new(),
            configs: shape.configs.iter().map(config).collect::<Result<_, Failure>>()?,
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
    pub(crate) fn found(topic: Topic) -> Created {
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
