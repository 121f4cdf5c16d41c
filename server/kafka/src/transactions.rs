//! Finds and asks the coordinators of transactions: each partition of `__transaction_state` has
//! one.

use std::sync::Arc;

use corelog_core::group::name::partition_of;
use corelog_core::id::{PartitionIndex, ProducerEpoch, ProducerId, TopicPartition};
use corelog_core::io::request::{Reply, Request, TransactionCall};
use corelog_core::metadata::name::TRANSACTION_STATE;
use corelog_core::metadata::{Image, Topic};
use corelog_core::record::TransactionEnd;
use corelog_core::transaction::request::{
    AddRequest, Added, Missing, PartitionName, Reply as Answer, Request as Question,
    TransactionError,
};
use corelog_core::transaction::state::{Stage, TransactionalId};

use crate::broker::Broker;
use crate::internal_topics;

/// A producer as it names itself.
#[derive(Clone, Copy)]
pub(crate) struct Producer<'a> {
    pub(crate) transactional_id: &'a str,
    pub(crate) id: i64,
    pub(crate) epoch: i16,
}

/// That topic, if it exists.
pub(crate) fn topic(image: &Image) -> Option<&Arc<Topic>> {
    image.topic(TRANSACTION_STATE)
}

/// Creates it, unless it exists.
pub(crate) async fn create_topic(broker: &Broker) {
    internal_topics::create(broker, TRANSACTION_STATE, broker.config.transactions.topic).await;
}

/// An id as the engine has it.
pub(crate) fn id(name: &str) -> TransactionalId {
    TransactionalId(name.into())
}

/// Asks the coordinator of a transactional id: now, not when the future is first polled.
pub(crate) fn ask(
    broker: &Broker,
    id: &str,
    question: Question,
) -> impl Future<Output = Result<Answer, TransactionError>> + use<> {
    let pending = topic(&broker.image()).map(|topic| {
        // As with groups: `TransactionStateManager.partitionFor`.
        let index = PartitionIndex(partition_of(id, topic.partitions));
        ask_partition(broker, TopicPartition { topic: topic.id, index }, question)
    });
    async move { pending.ok_or(TransactionError::NotCoordinator)?.await }
}

/// All that have a coordinator.
pub(crate) fn partitions(image: &Image) -> Vec<TopicPartition> {
    topic(image).into_iter().flat_map(|topic| topic.partitions_from(0)).collect()
}

/// Asks the coordinator of a partition.
pub(crate) fn ask_partition(
    broker: &Broker,
    partition: TopicPartition,
    question: Question,
) -> impl Future<Output = Result<Answer, TransactionError>> + use<> {
    let image = broker.image();
    let call = Box::new(TransactionCall { partition, image, request: question });
    let pending = broker.shard.submit(Request::Transaction(call));
    async move {
        match pending.await {
            Reply::Transaction(answer) => answer,
            _ => Err(TransactionError::Unknown),
        }
    }
}

/// Has a transaction include partitions, or looks whether it does.
pub(crate) fn add(
    broker: &Broker,
    producer: Producer<'_>,
    partitions: Vec<PartitionName>,
    missing: Missing,
) -> impl Future<Output = Result<Added, TransactionError>> + use<> {
    let question = Question::Add(AddRequest {
        id: id(producer.transactional_id),
        producer: ProducerId(producer.id),
        epoch: ProducerEpoch(producer.epoch),
        partitions,
        missing,
    });
    let pending = ask(broker, producer.transactional_id, question);
    async move {
        match pending.await? {
            Answer::Added(added) => added,
            _ => Err(TransactionError::Unknown),
        }
    }
}

/// Kafka's name of a transaction's state.
pub(crate) fn state_name(stage: Stage) -> &'static str {
    match stage {
        Stage::Empty => "Empty",
        Stage::Ongoing => "Ongoing",
        Stage::Ending(TransactionEnd::Committed) => "PrepareCommit",
        Stage::Ending(TransactionEnd::Aborted) => "PrepareAbort",
        Stage::Ended(TransactionEnd::Committed) => "CompleteCommit",
        Stage::Ended(TransactionEnd::Aborted) => "CompleteAbort",
    }
}
