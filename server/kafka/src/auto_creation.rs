//! In a cluster, has the controller create the topics that clients and coordinators need.
//!
//! A topic has one request in flight on the whole broker, and a pause after a failure. The client
//! waits a short time for it, and otherwise gets a retriable error, as it always does in Kafka.

use std::sync::Arc;

use corelog_config::mirror;
use corelog_config::origin::Origin;
use corelog_core::io::peer::PeerFailure;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest,
};
use corelog_wire::text::Str;

use crate::broker::{AT_ONCE, Broker};
use crate::call::Call;
use crate::response::ResponseHeader;
use crate::{forwarding, mirror_rules};

/// Every KRaft controller serves this version of CreateTopics.
pub(crate) const VERSION: i16 = forwarding::CREATION_VERSION;

/// Milliseconds that a client waits for the controller.
const WAIT_MS: u64 = 2_000;

/// Creates topics for a client. As in Kafka, the controller's defaults apply unless this broker has
/// been given its own.
pub(crate) async fn create_topics(call: &Call, names: Vec<Arc<str>>) {
    let config = &call.broker.config;
    let num_partitions = own(&call.broker, "num.partitions", config.topics.num_partitions);
    let replication_factor = replication_factor(&call.broker);
    let topic = |name: &Arc<str>| CreatableTopic {
        name: Str::from(&**name),
        num_partitions,
        replication_factor,
        ..CreatableTopic::default()
    };
    let topics = names.iter().take(AT_ONCE).map(topic).collect();
    call.broker.shard.free(names).await;
    let client = (&*call.client_id, forwarding::Origin::of(&call.client));
    create(&call.broker, topics, client, "default.replication.factor").await;
}

/// The names that no mirror selects. This also holds on a single node.
pub(crate) async fn without_mirrored(broker: &Broker, mut names: Vec<Arc<str>>) -> Vec<Arc<str>> {
    let configs = broker.image().broker_configs(None);
    if mirror::names(&configs).next().is_none() {
        return names;
    }
    let remove = move || (mirror_rules::remove_selected(&configs, &mut names), names);
    let (removed, names) = broker.shard.offload(remove).await;
    if let Some((topic, mirror)) = removed {
        let remedy = "create the topic at the source, or here with an admin client";
        warn(broker, &topic, &format!("the mirror {mirror} selects this name"), remedy);
    }
    names
}

/// The value of a setting if this broker has been given one, else -1.
fn own(broker: &Broker, name: &'static str, value: u32) -> i32 {
    match broker.config.settings().origin(name) {
        Origin::Default => -1,
        _ => i32::try_from(value).unwrap_or(i32::MAX),
    }
}

/// The replication factor to ask for where a client names none.
pub(crate) fn replication_factor(broker: &Broker) -> i16 {
    let factor = own(broker, "default.replication.factor", broker.config.topics.replication_factor);
    i16::try_from(factor).unwrap_or(i16::MAX)
}

/// Creates topics on behalf of a client id and principal. `factor` names the setting that their
/// replication factor comes from.
pub(crate) async fn create(
    broker: &Broker,
    topics: Vec<CreatableTopic>,
    client: (&str, forwarding::Origin),
    factor: &str,
) {
    try_create(broker, topics, client, factor).await;
}

/// As [`create`]. Returns the first topic that the controller has refused, with the reason.
pub(crate) async fn try_create(
    broker: &Broker,
    mut topics: Vec<CreatableTopic>,
    (client_id, client): (&str, forwarding::Origin),
    factor: &str,
) -> Option<(Str, String)> {
    let shard = &broker.shard;
    broker.creations.begin(shard.instant(), &mut topics);
    let first = topics.first()?.name.clone();
    let request = CreateTopicsRequest { topics, ..CreateTopicsRequest::default() };
    let header = ResponseHeader { version: VERSION, correlation_id: 0 };
    let frame = forwarding::encode(header, client_id, &request).expect("the names are valid");
    // The refusal is logged.
    let envelope = forwarding::envelope(broker, frame, client).ok()?;
    let sent = forwarding::send(broker, envelope);
    let reply = shard.until(shard.instant().plus_ms(WAIT_MS), sent).await;
    if reply.is_none() && !broker.creations.note_late(shard.instant()) {
        return None;
    }
    let decode = move || {
        let frame = reply.unwrap_or(Err(PeerFailure::TimedOut))?;
        let mut results = forwarding::decode::<CreateTopicsRequest>(frame, VERSION)?.topics;
        results.iter_mut().for_each(|result| result.configs = None);
        Ok::<_, PeerFailure>(results)
    };
    let results = match shard.offload(decode).await {
        Ok(results) => results,
        Err(failure) => {
            warn(broker, &first, &failure.to_string(), "check the controllers");
            return None;
        }
    };
    let exists = |result: &&CreatableTopicResult| {
        matches!(result.error_code, ErrorCode::None | ErrorCode::TopicAlreadyExists)
    };
    let refusal = results.iter().find(|result| !exists(result)).map(|refused| {
        let remedy = match refused.error_code {
            ErrorCode::InvalidReplicationFactor => {
                &format!("start more brokers, or lower {factor}")
            }
            _ => "create it with an admin client",
        };
        let why = refused.error_message.as_deref().unwrap_or(refused.error_code.name());
        warn(broker, &refused.name, why, remedy);
        (refused.name.clone(), why.to_owned())
    });
    broker.creations.end(shard.instant(), &results);
    refusal
}

fn warn(broker: &Broker, topic: &str, why: &str, remedy: &str) {
    if let Some(suppressed) = broker.creation_log.admit(broker.shard.instant()) {
        tracing::warn!(topic, why, suppressed, "cannot create a topic automatically; {remedy}");
    }
}
