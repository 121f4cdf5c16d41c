//! `corelog topic delete`

use std::fmt;

use clap::Args;
use corelog_core::metadata::protection::SCHEMAS;
use corelog_core::mirror::RESTORE;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_topics::{
    DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use serde::Serialize;

use super::TIMEOUT_MS;
use crate::client::{ClientArguments, Resource, connect};
use crate::confirm::confirm;
use crate::escape::Escaped;
use crate::failure::{Failure, check};
use crate::holding;
use crate::mirror::topics::mirror_of;
use crate::output::print;
use crate::stakes::{Stakes, check_protection, is_attended};

/// The first version that lists states in place of names.
const STATES: i16 = 6;

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// The topic's name
    name: String,
    /// Only show how many records would go, and whether a backup has them
    #[arg(long)]
    dry_run: bool,
    /// Do not ask on a terminal. A script needs this only for `_schemas`
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Preview<'a> {
    name: &'a str,
    dry_run: bool,
    loss: Stakes,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct DeletedTopic {
    name: String,
    /// The mirror that wrote the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<String>,
}

pub(super) fn run(arguments: &DeleteArguments) -> Result<(), Failure> {
    let DeleteArguments { name, dry_run, yes, client } = arguments;
    let mut cluster = connect(&client.bootstrap)?;
    // For its words: a broker refuses a topic that does not exist too.
    let topic = cluster.topic(name)?;
    if *dry_run || !yes && is_attended(client.output) {
        let configs = cluster.configs(&Resource::topic(name)).unwrap_or_default();
        check_protection(name, &configs, ErrorCode::TopicDeletionDisabled, refused(name))?;
        let targets = holding::known_targets(&mut cluster);
        let loss = Stakes::of_deletion(&mut cluster, &topic, &configs, &targets);
        if *dry_run {
            return print(client.output, &Preview { name, dry_run: true, loss });
        }
        loss.ask("the topic")?;
    } else if name == SCHEMAS && !yes {
        let object = "all schemas of the registry, without which their records cannot be decoded";
        confirm(client.output, "delete", object)?;
    }
    let (id, mirror) = (topic.id, mirror_of(&mut cluster, &topic).filter(|name| name != RESTORE));
    cluster.changing(
        |failure| matches!(failure, Failure::NoTopic(_)),
        |cluster| {
            let controller = cluster.controller()?;
            let version = controller.version::<DeleteTopicsRequest>()?;
            let result = deleted(name, controller.call(&request(name, version))?);
            // Kafka calls it retriable, but the controller's metadata are never stale.
            result.map_err(|failure| match failure.has_code(ErrorCode::UnknownTopicOrPartition) {
                true => Failure::NoTopic(name.to_owned()),
                false => failure,
            })
        },
    )?;
    cluster.await_topic(name, |topic| topic.is_none_or(|topic| topic.id != id));
    print(client.output, &DeletedTopic { name: name.to_owned(), mirror })
}

fn request(name: &str, version: i16) -> DeleteTopicsRequest {
    let state = DeleteTopicState { name: Some(name.into()), ..Default::default() };
    let (topics, topic_names) = match version {
        STATES.. => (vec![state], Vec::new()),
        _ => (Vec::new(), vec![name.into()]),
    };
    DeleteTopicsRequest { topics, topic_names, timeout_ms: TIMEOUT_MS }
}

fn refused(name: &str) -> String {
    format!("topic `{name}` cannot be deleted")
}

fn deleted(name: &str, response: DeleteTopicsResponse) -> Result<DeletedTopic, Failure> {
    let what = || refused(name);
    let Some(topic) = response.responses.into_iter().next() else {
        return Err(Failure::NoAnswer { what: what() });
    };
    check(topic.error_code, topic.error_message, what)?;
    Ok(DeletedTopic { name: name.to_owned(), mirror: None })
}

impl fmt::Display for Preview<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n\nnothing was changed (--dry-run)", self.loss)
    }
}

impl fmt::Display for DeletedTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "deleted `{}`", self.name)?;
        self.mirror.iter().map(Escaped).try_for_each(|mirror| {
            write!(f, "; it will be copied again while mirror `{mirror}` selects it at the source")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_wire::error_code::ErrorCode;
    use corelog_wire::header::encode_request;
    use corelog_wire::messages::delete_topics::DeletableTopicResult;

    #[test]
    fn every_version_can_say_the_name() {
        for version in 1..=6 {
            let frame = encode_request(version, 0, None, &request("name", version));
            let bytes = frame.expect("encodes").into_bytes().expect("no holes");
            assert!(bytes.windows(4).any(|bytes| bytes == b"name"), "version {version}");
        }
    }

    #[test]
    fn outcomes_are_told() {
        let answer = |error_code| {
            let result = DeletableTopicResult { error_code, ..Default::default() };
            deleted("t", DeleteTopicsResponse { responses: vec![result], ..Default::default() })
        };
        let done = answer(ErrorCode::None).expect("deleted");
        assert_eq!(done.to_string(), "deleted `t`");
        assert_eq!(serde_json::to_string(&done).expect("serializes"), r#"{"name":"t"}"#);
        let refused = answer(ErrorCode::TopicDeletionDisabled).expect_err("refused");
        let text = refused.to_string();
        assert!(text.starts_with("topic `t` cannot be deleted: "), "{text}");
        assert!(text.ends_with(" (TOPIC_DELETION_DISABLED)"), "{text}");
    }
}
