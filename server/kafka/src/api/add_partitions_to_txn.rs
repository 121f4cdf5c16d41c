//! AddPartitionsToTxn: has a transaction include partitions, all of a request or none.

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::metadata::{Image, name};
use corelog_core::transaction::request::{Missing, PartitionName};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
};

use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::transactions::{self, Producer};
use crate::{topics, translate};

/// From this version on there is `PRODUCER_FENCED`.
const FENCED_FROM: i16 = 2;
/// From this version on brokers ask, for several transactions at once.
pub(crate) const BROKERS_FROM: i16 = 4;
/// Transactions of a request that wait for their coordinators at the same time.
const TOGETHER: usize = 200;

impl Handler for AddPartitionsToTxnRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (broker, version) = (&call.broker, call.header.version);
        let mut response = AddPartitionsToTxnResponse::default();
        if version < BROKERS_FROM {
            let producer = Producer {
                transactional_id: &self.v3_and_below_transactional_id,
                id: self.v3_and_below_producer_id,
                epoch: self.v3_and_below_producer_epoch,
            };
            let missing = Missing::Added { raises_epoch: false };
            let topics = self.v3_and_below_topics;
            let (id, knows_fenced) = (producer.transactional_id, version >= FENCED_FROM);
            let is_allowed = call.check_transactional_id(id).is_ok()
                && call.allows(Operation::Write, ResourceType::TransactionalId, id);
            let codes = match is_allowed {
                true => add(&call, producer, &topics, missing, knows_fenced).await.await,
                false => {
                    let count = topics.iter().map(|topic| topic.partitions.len()).sum();
                    vec![ErrorCode::TransactionalIdAuthorizationFailed; count]
                }
            };
            response.results_by_topic_v3_and_below = respond(broker, topics, codes).await;
            return call.respond(response).await;
        }
        if !call.allows_cluster_action() {
            broker.shard.free(self.transactions).await;
            response.error_code = ErrorCode::ClusterAuthorizationFailed;
            return call.respond(response).await;
        }
        // A leader sends the transactions of all its producers; they are replicated together.
        let mut rest = self.transactions.into_iter().peekable();
        while rest.peek().is_some() {
            let mut asked = Vec::new();
            for transaction in rest.by_ref().take(TOGETHER) {
                broker.shard.yield_if_needed().await;
                let producer = Producer {
                    transactional_id: &transaction.transactional_id,
                    id: transaction.producer_id,
                    epoch: transaction.producer_epoch,
                };
                let missing = match transaction.verify_only {
                    true => Missing::Told,
                    false => Missing::Added { raises_epoch: true },
                };
                let codes = add(&call, producer, &transaction.topics, missing, true).await;
                asked.push((transaction.transactional_id, transaction.topics, codes));
            }
            for (transactional_id, topics, codes) in asked {
                let topic_results = respond(broker, topics, codes.await).await;
                let result = AddPartitionsToTxnResult { transactional_id, topic_results };
                response.results_by_transaction.push(result);
            }
        }
        call.respond(response).await
    }
}

/// Asks the coordinator. Returns the future error code of each partition.
async fn add(
    call: &Call,
    producer: Producer<'_>,
    topics: &[AddPartitionsToTxnTopic],
    missing: Missing,
    knows_fenced: bool,
) -> impl Future<Output = Vec<ErrorCode>> + use<> {
    let broker = &call.broker;
    let (names, mut codes) = check(call, topics).await;
    let all_exist = codes.iter().all(|code| *code == ErrorCode::None);
    let mut pending = None;
    if all_exist && producer.transactional_id.is_empty() {
        broker.shard.free(names).await;
        codes.fill(ErrorCode::InvalidRequest);
    } else if all_exist {
        pending = Some(transactions::add(broker, producer, names, missing));
    } else {
        broker.shard.free(names).await;
        // The others are not added either.
        for code in codes.iter_mut().filter(|code| **code == ErrorCode::None) {
            *code = ErrorCode::OperationNotAttempted;
        }
    }
    async move {
        let Some(pending) = pending else { return codes };
        match pending.await {
            Ok(added) => {
                for place in added.missing {
                    codes[place as usize] = ErrorCode::TransactionAbortable;
                }
            }
            Err(error) => codes.fill(translate::transaction(error, knows_fenced)),
        }
        codes
    }
}

/// The partitions that are named, and whether each exists.
async fn check(
    call: &Call,
    topics: &[AddPartitionsToTxnTopic],
) -> (Vec<PartitionName>, Vec<ErrorCode>) {
    let (broker, image) = (&call.broker, call.broker.image());
    let (mut names, mut codes) = (Vec::new(), Vec::new());
    for topic in topics {
        broker.shard.yield_if_needed().await;
        let is_allowed = may_add(call, &topic.name);
        for index in &topic.partitions {
            broker.shard.yield_if_needed().await;
            match find(&image, topic, *index) {
                _ if !is_allowed => codes.push(ErrorCode::TopicAuthorizationFailed),
                Ok(name) => {
                    names.push(name);
                    codes.push(ErrorCode::None);
                }
                Err(code) => codes.push(code),
            }
        }
    }
    (names, codes)
}

/// A broker has authorized the producer's write before it asks.
fn may_add(call: &Call, topic: &str) -> bool {
    !call.has_authorizer()
        || call.header.version >= BROKERS_FROM
        || (!name::is_internal(topic) && call.allows(Operation::Write, ResourceType::Topic, topic))
}

fn find(
    image: &Image,
    topic: &AddPartitionsToTxnTopic,
    index: i32,
) -> Result<PartitionName, ErrorCode> {
    let topic = image.topic(&topic.name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    topics::partition(topic, index)?;
    Ok((topic.name.clone(), index))
}

async fn respond(
    broker: &Broker,
    topics: Vec<AddPartitionsToTxnTopic>,
    codes: Vec<ErrorCode>,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let mut codes = codes.into_iter();
    let mut results = Vec::with_capacity(topics.len());
    for AddPartitionsToTxnTopic { name, partitions } in topics {
        broker.shard.yield_if_needed().await;
        let mut results_by_partition = Vec::with_capacity(partitions.len());
        for (partition_index, partition_error_code) in partitions.into_iter().zip(codes.by_ref()) {
            broker.shard.yield_if_needed().await;
            let result =
                AddPartitionsToTxnPartitionResult { partition_index, partition_error_code };
            results_by_partition.push(result);
        }
        results.push(AddPartitionsToTxnTopicResult { name, results_by_partition });
    }
    results
}
