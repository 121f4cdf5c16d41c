//! The suite's topics: created under unique names, and deleted at the end or on a signal.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use corelog_client::Connection;
use corelog_measure::address::Address;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use corelog_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use corelog_wire::text::Str;

use super::cluster::{Setup, SuiteError, open};
use crate::held::stop_signals;

/// How long a controller may take. The connection waits a little longer.
const TIMEOUT_MS: i32 = 30_000;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);
/// The first version of DeleteTopics that has `topics` in place of `topic_names`.
const DELETE_BY_STATE: i16 = 6;
/// Records have no keys, and those of a topic that `kill -9` leaves behind expire in an hour.
const CONFIGS: [(&str, &str); 2] = [("cleanup.policy", "delete"), ("retention.ms", "3600000")];

#[derive(Debug)]
pub(super) struct Topics {
    /// With the controller first, since clusters on ZooKeeper do not forward requests to it.
    brokers: Vec<Address>,
    prefix: String,
    replication_factor: i16,
    /// The topics that may exist. Locked during each request, and for good after a signal.
    created: Mutex<Vec<String>>,
}

impl Topics {
    pub(super) fn new(brokers: Vec<Address>, setup: &Setup) -> Topics {
        let (prefix, replication_factor) = (setup.topic_prefix.clone(), setup.replication_factor);
        Topics { brokers, prefix, replication_factor, created: Mutex::default() }
    }

    /// The first signal deletes the topics and ends the process. A second one ends it at once.
    pub(super) fn delete_on_signals(topics: &Arc<Topics>, warn: fn(&str)) -> io::Result<()> {
        let (mut signals, topics) = (stop_signals()?, Arc::clone(topics));
        thread::Builder::new().spawn(move || {
            let mut signals = signals.forever();
            let Some(signal) = signals.next() else { return };
            let pattern = format!("`{}-*`", topics.prefix);
            warn(&format!("interrupted; deleting the topics {pattern}"));
            thread::spawn(move || {
                let mut created = topics.lock();
                if let Err(error) = topics.delete(&mut created) {
                    warn(&error.to_string());
                }
                std::process::exit(128 + signal);
            });
            signals.next();
            warn(&format!("interrupted again; the topics {pattern} may be left in the cluster"));
            std::process::exit(128 + signal);
        })?;
        Ok(())
    }

    /// Creates a topic, and returns its full name.
    pub(super) fn create(&self, suffix: &str, partitions: u32) -> Result<String, SuiteError> {
        let name = format!("{}-{suffix}", self.prefix);
        let configs = CONFIGS.map(|(name, value)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
        });
        let topics = vec![CreatableTopic {
            name: name.as_str().into(),
            num_partitions: i32::try_from(partitions).expect("the suite has few partitions"),
            replication_factor: self.replication_factor,
            configs: configs.into(),
            ..CreatableTopic::default()
        }];
        let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };
        let mut created = self.lock();
        let mut connection = self.connect()?;
        // A request without a response, or one that times out, may still create the topic.
        created.push(name.clone());
        let results = connection.call(&request)?.topics;
        let Some(refused) = results.into_iter().find(|one| one.error_code != ErrorCode::None)
        else {
            return Ok(name);
        };
        if refused.error_code != ErrorCode::RequestTimedOut {
            created.pop();
        }
        let context = format!("topic `{name}` cannot be created: ");
        Err(refusal(&context, refused.error_code, refused.error_message))
    }

    /// Deletes the topics that were created here, and no others.
    pub(super) fn delete_all(&self) -> Result<(), SuiteError> {
        self.delete(&mut self.lock())
    }

    fn delete(&self, created: &mut Vec<String>) -> Result<(), SuiteError> {
        while let Some(topic) = created.last() {
            self.delete_one(topic)
                .map_err(|why| SuiteError::Leftover { topic: topic.clone(), why: why.into() })?;
            created.pop();
        }
        Ok(())
    }

    fn delete_one(&self, topic: &str) -> Result<(), SuiteError> {
        let mut connection = self.connect()?;
        let mut request = DeleteTopicsRequest { timeout_ms: TIMEOUT_MS, ..Default::default() };
        if connection.version::<DeleteTopicsRequest>()? >= DELETE_BY_STATE {
            request.topics =
                vec![DeleteTopicState { name: Some(topic.into()), ..Default::default() }];
        } else {
            request.topic_names = vec![topic.into()];
        }
        let is_gone = |code| matches!(code, ErrorCode::None | ErrorCode::UnknownTopicOrPartition);
        let mut results = connection.call(&request)?.responses.into_iter();
        match results.find(|one| !is_gone(one.error_code)) {
            Some(refused) => Err(refusal("", refused.error_code, refused.error_message)),
            None => Ok(()),
        }
    }

    fn connect(&self) -> Result<Connection, SuiteError> {
        let (first, others) = self.brokers.split_first().expect("the cluster has a broker");
        let mut connection = others.iter().fold(open(&first.to_string()), |opened, broker| {
            opened.or_else(|_| open(&broker.to_string()))
        })?;
        connection.set_timeout(RESPONSE_TIMEOUT)?;
        Ok(connection)
    }

    fn lock(&self) -> MutexGuard<'_, Vec<String>> {
        self.created.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn refusal(context: &str, code: ErrorCode, message: Option<Str>) -> SuiteError {
    let message = message.as_deref().unwrap_or(code.message());
    let text = format!("{context}{message} ({})", code.name());
    match code {
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed
        | ErrorCode::TopicDeletionDisabled => SuiteError::Denied(text),
        _ => SuiteError::Refused(text),
    }
}
