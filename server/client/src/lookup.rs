//! The requests that find leaders and coordinators, and what their responses say.

use std::fmt;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use corelog_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};

use crate::failure::{Failure, check};
use crate::topic::Topic;

/// The first version that can name several keys.
const SEVERAL_FROM: i16 = 4;

/// What has a coordinator.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Key<'a> {
    Group(&'a str),
    TransactionalId(&'a str),
}

/// For these topics, or all. It `creates` missing ones if the broker allows that.
pub(crate) fn metadata_request(topics: Option<&[&str]>, creates: bool) -> MetadataRequest {
    let wanted =
        |name: &&str| MetadataRequestTopic { name: Some((*name).into()), ..Default::default() };
    let topics = topics.map(|names| names.iter().map(wanted).collect());
    MetadataRequest { topics, allow_auto_topic_creation: creates, ..Default::default() }
}

/// The one topic of a response; `None` if it does not exist.
pub(crate) fn named(name: &str, response: MetadataResponse) -> Result<Option<Topic>, Failure> {
    let what = || format!("topic `{name}`");
    match response.topics.into_iter().next() {
        Some(topic) if topic.error_code == ErrorCode::UnknownTopicOrPartition => Ok(None),
        Some(topic) => check(topic.error_code, None, what).map(|()| Some(Topic::new(topic))),
        None => Err(Failure::NoAnswer { what: what() }),
    }
}

pub(crate) fn coordinator_request(key: Key<'_>, version: i16) -> FindCoordinatorRequest {
    let (key_type, name) = match key {
        Key::Group(name) => (0, name.into()),
        Key::TransactionalId(name) => (1, name.into()),
    };
    match version {
        SEVERAL_FROM.. => {
            FindCoordinatorRequest { key_type, coordinator_keys: vec![name], ..Default::default() }
        }
        _ => FindCoordinatorRequest { key_type, key: name, ..Default::default() },
    }
}

pub(crate) fn coordinator(
    key: Key<'_>,
    response: FindCoordinatorResponse,
) -> Result<Coordinator, Failure> {
    let FindCoordinatorResponse { error_code, error_message, node_id, host, port, .. } = response;
    let only = Coordinator { node_id, host, port, error_code, error_message, ..Default::default() };
    let found = response.coordinators.into_iter().next().unwrap_or(only);
    let words = found.error_message.clone().filter(|words| !words.is_empty());
    check(found.error_code, words, || format!("coordinator of {key}"))?;
    Ok(found)
}

impl fmt::Display for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Group(name) => write!(f, "group `{name}`"),
            Key::TransactionalId(name) => write!(f, "transactional id `{name}`"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_wire::header::encode_request;

    #[test]
    fn every_version_can_name_what_it_has_coordinators_of() {
        for version in 0..=6 {
            for key in [Key::Group("name"), Key::TransactionalId("name")] {
                let Ok(frame) =
                    encode_request(version, 0, None, &coordinator_request(key, version))
                else {
                    // There were no transactions.
                    assert_eq!((version, &*key.to_string()), (0, "transactional id `name`"));
                    continue;
                };
                let bytes = frame.into_bytes().expect("no holes");
                assert!(bytes.windows(4).any(|bytes| bytes == b"name"), "{key} {version}");
            }
        }
    }

    #[test]
    fn old_and_new_answers_are_read() {
        let only = FindCoordinatorResponse { node_id: 3, ..Default::default() };
        let named = Coordinator { node_id: 3, ..Default::default() };
        let several = FindCoordinatorResponse { coordinators: vec![named], ..Default::default() };
        for response in [only, several] {
            assert_eq!(coordinator(Key::Group("g"), response).expect("found").node_id, 3);
        }
        let code = ErrorCode::GroupAuthorizationFailed;
        let old = FindCoordinatorResponse { error_code: code, ..Default::default() };
        let refusal =
            Coordinator { error_code: code, error_message: Some("".into()), ..Default::default() };
        let new = FindCoordinatorResponse { coordinators: vec![refusal], ..Default::default() };
        for response in [old, new] {
            let text = coordinator(Key::Group("g"), response).expect_err("refused").to_string();
            let ours = code.message();
            let told = format!("coordinator of group `g`: {ours} (GROUP_AUTHORIZATION_FAILED)");
            assert_eq!(text, told);
        }
    }
}
