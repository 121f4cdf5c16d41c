//! Creates the topics of `KAFKA_CREATE_TOPICS` before the node reports that it is ready.

use std::net::{Ipv4Addr, SocketAddr};
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::{Connection, Options};
use corelog_config::broker::Config;
use corelog_config::settings::InitialTopic;
use corelog_drive::Stop;
use corelog_security::protocol::SecurityProtocol;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};

use crate::probe::retry_pause;

/// The time for enough brokers to join a cluster.
const PATIENCE: Duration = Duration::from_secs(60);
const TIMEOUT_MS: u16 = 10_000;

/// `addresses` are those of the node's listeners.
pub(crate) fn create(config: &Config, addresses: &[SocketAddr], stop: &Stop) {
    let topics = &config.settings().initial.topics;
    if topics.is_empty() {
        return;
    }
    let mut listeners = config.security.listeners.iter();
    let open = listeners.position(|one| one.protocol == SecurityProtocol::Plaintext);
    let mut address = addresses[open.expect("topics are refused without a PLAINTEXT listener")];
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let started = Instant::now();
    while let Err(why) = request(address, topics) {
        if config.cluster.is_none() || started.elapsed() > PATIENCE || stop.is_requested() {
            return tracing::error!("KAFKA_CREATE_TOPICS: {why}; use `corelog topic create`");
        }
        thread::park_timeout(retry_pause(started.elapsed()));
    }
}

fn request(address: SocketAddr, topics: &[InitialTopic]) -> Result<(), String> {
    let request = CreateTopicsRequest {
        topics: topics.iter().map(creatable).collect(),
        timeout_ms: TIMEOUT_MS.into(),
        validate_only: false,
    };
    let options = Options::new("corelog", Duration::from_millis(TIMEOUT_MS.into()));
    let response = Connection::open(&address.to_string(), options)
        .and_then(|mut connection| connection.call(&request))
        .map_err(|error| error.to_string())?;
    let exists = [ErrorCode::None, ErrorCode::TopicAlreadyExists];
    match response.topics.iter().find(|topic| !exists.contains(&topic.error_code)) {
        Some(topic) => {
            let why = topic.error_message.as_deref().unwrap_or_default();
            Err(format!("topic {} was not created: {why}", topic.name))
        }
        None => Ok(()),
    }
}

fn creatable(topic: &InitialTopic) -> CreatableTopic {
    let config = |policy: &String| CreatableTopicConfig {
        name: "cleanup.policy".into(),
        value: Some(policy.as_str().into()),
    };
    CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partitions,
        replication_factor: topic.replicas,
        assignments: Vec::new(),
        configs: topic.cleanup_policy.iter().map(config).collect(),
    }
}
