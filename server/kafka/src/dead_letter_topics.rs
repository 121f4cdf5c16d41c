//! Creates the dead-letter topics that the engine misses, if the broker's settings allow that.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use corelog_core::io::dead_letters::DeadLetterFault;
use corelog_core::io::effect::Notice;
use corelog_core::io::request::Request;
use corelog_core::metadata::command::{Mode, NewTopic};
use corelog_core::share::settings::DEAD_LETTER_TOPIC_CONFIG;
use corelog_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};

use crate::broker::Broker;
use crate::forwarding::Origin;
use crate::{auto_creation, topic_creation};

/// The configs that Kafka gives such a topic.
const CONFIGS: [(&str, &str); 2] =
    [(DEAD_LETTER_TOPIC_CONFIG, "true"), ("message.timestamp.type", "CreateTime")];

/// The topics that a shard has yet to create. The engine asks again if a creation fails.
#[derive(Default)]
pub(crate) struct DeadLetterTopics {
    wanted: RefCell<BTreeSet<Arc<str>>>,
    task: Cell<Option<Waker>>,
}

impl DeadLetterTopics {
    /// Notes the topic of a notice that asks for one.
    pub(crate) fn notice(&self, notice: &Notice) {
        if let Notice::DeadLetters(notice) = notice
            && notice.fault == DeadLetterFault::ToBeCreated
        {
            self.wanted.borrow_mut().insert(notice.topic.clone());
            self.task.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Creates the noted topics, one at a time. Never returns.
    pub(crate) async fn run(&self, broker: &Broker) {
        loop {
            let next = poll_fn(|cx| {
                self.task.set(Some(cx.waker().clone()));
                self.wanted.borrow_mut().pop_first().map_or(Poll::Pending, Poll::Ready)
            });
            let name = next.await;
            Box::pin(create(broker, &name)).await;
        }
    }
}

/// Creates a topic with the default numbers of partitions and replicas.
async fn create(broker: &Broker, name: &str) {
    if broker.is_clustered() {
        let config = |(name, value): (&str, &str)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
        };
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: Vec::new(),
            configs: CONFIGS.map(config).into(),
        };
        let id = broker.id().to_string();
        let client = (id.as_str(), Origin::own(broker));
        return auto_creation::create(broker, vec![topic], client, "default.replication.factor")
            .await;
    }
    let configs = CONFIGS.iter().map(|&(name, value)| (name.to_owned(), Some(value.to_owned())));
    let topic = NewTopic {
        name: name.into(),
        id: topic_creation::topic_id(broker),
        partitions: -1,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: configs.collect(),
    };
    let command = topic_creation::command(broker, vec![topic], Mode::Apply);
    broker.shard.submit(Request::Metadata(command)).await;
}
