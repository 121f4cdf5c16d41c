//! In a cluster, has the controller create the topics that clients and coordinators need.
//!
//! A topic has one request in flight on the whole broker, and a pause after a failure. The client
//! waits a short time for it, and otherwise gets a retriable error, as it always does in Kafka.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use corelog_config::origin::Origin;
use corelog_core::id::Instant;
use corelog_core::io::peer::PeerFailure;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest,
};
use corelog_wire::text::Str;

use crate::broker::{AT_ONCE, Broker};
use crate::call::Call;
use crate::forwarding;
use crate::response::ResponseHeader;

/// Every KRaft controller serves this version of CreateTopics.
const VERSION: i16 = 7;

/// Milliseconds that a client waits for the controller.
const WAIT_MS: u64 = 2_000;

/// Milliseconds until the next request for a topic: after a response, and without one.
const PAUSE_MS: u64 = 500;
const IN_FLIGHT_MS: u64 = 10_000;

/// Topics that are in flight or paused. Further ones wait for the client's retry.
const MOST: usize = 5 * AT_ONCE;

/// For each topic, the time before which it is not requested again. Shared by all shards.
#[derive(Default)]
pub(crate) struct Creations(Mutex<BTreeMap<String, Instant>>);

impl Creations {
    /// Keeps the topics that may be requested now, and notes them as in flight.
    fn begin(&self, now: Instant, topics: &mut Vec<CreatableTopic>) {
        let mut held = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        held.retain(|_, until| *until > now);
        topics.retain(|topic| {
            let is_free = held.len() < MOST && !held.contains_key(&*topic.name);
            if is_free {
                held.insert(topic.name.to_string(), now.plus_ms(IN_FLIGHT_MS));
            }
            is_free
        });
    }

    /// Notes the controller's response. A topic that it has created may be deleted and requested
    /// again at once.
    fn end(&self, now: Instant, results: &[CreatableTopicResult]) {
        let mut held = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for result in results {
            let pause_ms = if result.error_code == ErrorCode::None { 0 } else { PAUSE_MS };
            if let Some(until) = held.get_mut(&*result.name) {
                *until = now.plus_ms(pause_ms);
            }
        }
    }
}

/// Creates topics for a client. As in Kafka, the controller's defaults apply unless this broker has
/// been given its own.
pub(crate) async fn create_topics(call: &Call, names: Vec<Arc<str>>) {
    let config = &call.broker.config;
    let own = |name, value: u32| match config.settings().origin(name) {
        Origin::Default => -1,
        _ => i32::try_from(value).unwrap_or(i32::MAX),
    };
    let num_partitions = own("num.partitions", config.topics.num_partitions);
    let factor = own("default.replication.factor", config.topics.replication_factor);
    let topic = |name: &Arc<str>| CreatableTopic {
        name: Str::from(&**name),
        num_partitions,
        replication_factor: i16::try_from(factor).unwrap_or(i16::MAX),
        ..CreatableTopic::default()
    };
    let topics = names.iter().take(AT_ONCE).map(topic).collect();
    call.broker.shard.free(names).await;
    let client = (&*call.client_id, call.client.peer.ip());
    create(&call.broker, topics, client, "default.replication.factor").await;
}

/// Creates topics on behalf of a client id and address. `factor` names the setting that their
/// replication factor comes from.
pub(crate) async fn create(
    broker: &Broker,
    mut topics: Vec<CreatableTopic>,
    (client_id, client): (&str, IpAddr),
    factor: &str,
) {
    let shard = &broker.shard;
    broker.creations.begin(shard.instant(), &mut topics);
    let Some(first) = topics.first().map(|topic| topic.name.clone()) else { return };
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let header = ResponseHeader { version: VERSION, correlation_id: 0 };
    let frame = forwarding::encode(header, client_id, &request).expect("the names are valid");
    let sent = forwarding::send(broker, frame, client);
    let reply = shard.until(shard.instant().plus_ms(WAIT_MS), sent).await;
    let decode = move || {
        let frame = reply.unwrap_or(Err(PeerFailure::TimedOut))?;
        let mut results = forwarding::decode::<CreateTopicsRequest>(frame, VERSION)?.topics;
        results.iter_mut().for_each(|result| result.configs = None);
        Ok::<_, PeerFailure>(results)
    };
    let results = match shard.offload(decode).await {
        Ok(results) => results,
        Err(failure) => return warn(broker, &first, &failure.to_string(), "check the controllers"),
    };
    let exists = |result: &&CreatableTopicResult| {
        matches!(result.error_code, ErrorCode::None | ErrorCode::TopicAlreadyExists)
    };
    if let Some(refused) = results.iter().find(|result| !exists(result)) {
        let remedy = match refused.error_code {
            ErrorCode::InvalidReplicationFactor => {
                &format!("start more brokers, or lower {factor}")
            }
            _ => "create it with an admin client",
        };
        let why = refused.error_message.as_deref().unwrap_or(refused.error_code.name());
        warn(broker, &refused.name, why, remedy);
    }
    if let Some(last) = results.iter().rfind(exists) {
        forwarding::await_image(broker, |image| image.topic(&last.name).is_some()).await;
    }
    broker.creations.end(shard.instant(), &results);
}

fn warn(broker: &Broker, topic: &str, why: &str, remedy: &str) {
    if let Some(suppressed) = broker.creation_log.admit(broker.shard.instant()) {
        tracing::warn!(topic, why, suppressed, "cannot create a topic automatically; {remedy}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_has_one_request_in_flight_and_a_pause_after_a_refusal() {
        let refused = Some(ErrorCode::InvalidReplicationFactor);
        // The response to the first request, the time of the second, and whether that is sent.
        for (response, later_ms, is_sent) in [
            (None, 0, false),
            (None, IN_FLIGHT_MS - 1, false),
            (None, IN_FLIGHT_MS, true),
            (refused, PAUSE_MS - 1, false),
            (refused, PAUSE_MS, true),
            (Some(ErrorCode::None), 0, true),
        ] {
            let creations = Creations::default();
            let begin = |ms, names: &[&str]| {
                let topic =
                    |name: &&str| CreatableTopic { name: (*name).into(), ..Default::default() };
                let mut topics: Vec<_> = names.iter().map(topic).collect();
                creations.begin(Instant(0).plus_ms(ms), &mut topics);
                topics.iter().map(|topic| topic.name.to_string()).collect::<Vec<_>>()
            };
            assert_eq!(begin(0, &["a"]), ["a"]);
            if let Some(error_code) = response {
                let result =
                    CreatableTopicResult { name: "a".into(), error_code, ..Default::default() };
                creations.end(Instant(0), &[result]);
            }
            let expected = &["a", "b"][usize::from(!is_sent)..];
            assert_eq!(begin(later_ms, &["a", "b"]), expected, "{response:?} {later_ms}");
        }
    }
}
