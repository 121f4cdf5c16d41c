//! DescribeTransactions: what is known of transactional ids.

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::transaction::request::{Reply, Request, TransactionError};
use corelog_core::transaction::state::Transaction;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData, TransactionState,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::{transactions, translate};

/// Memory for a partition, without its topic's name.
const PARTITION: usize = 128;

impl Handler for DescribeTransactionsRequest {
    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let mut transaction_states = Vec::with_capacity(self.transactional_ids.len());
        let access = call.access();
        for id in self.transactional_ids {
            call.broker.shard.yield_if_needed().await;
            let is_allowed = access.allows(Operation::Describe, ResourceType::TransactionalId, &id);
            let found = match call.may_grow() {
                _ if !is_allowed => Err(ErrorCode::TransactionalIdAuthorizationFailed),
                true => describe(&call.broker, &id).await,
                false => Err(ErrorCode::CoordinatorLoadInProgress),
            };
            let mut state = match found {
                Ok(transaction) => {
                    call.grow(size(&transaction)).await;
                    transaction_state(*transaction)
                }
                Err(error_code) => TransactionState { error_code, ..TransactionState::default() },
            };
            for topic in std::mem::take(&mut state.topics) {
                call.broker.shard.yield_if_needed().await;
                if access.allows_quietly(Operation::Describe, ResourceType::Topic, &topic.topic) {
                    state.topics.push(topic);
                }
            }
            transaction_states.push(TransactionState { transactional_id: id, ..state });
        }
        let response = DescribeTransactionsResponse { transaction_states, ..Default::default() };
        call.respond(response).await
    }
}

async fn describe(broker: &Broker, id: &str) -> Result<Box<Transaction>, ErrorCode> {
    if id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    let described =
        match transactions::ask(broker, id, Request::Describe(transactions::id(id))).await {
            Ok(Reply::Described(described)) => described,
            Ok(_) => Err(TransactionError::Unknown),
            Err(error) => Err(error),
        };
    described.map_err(|error| translate::transaction(error, true))
}

/// Memory for the partitions of a transaction: from the engine, in the response, and encoded.
fn size(transaction: &Transaction) -> u64 {
    let names = transaction.partitions.iter().map(|(topic, _)| PARTITION + 3 * topic.len());
    names.sum::<usize>() as u64
}

fn transaction_state(transaction: Transaction) -> TransactionState {
    let mut topics: Vec<TopicData> = Vec::new();
    for (topic, partition) in &transaction.partitions {
        match topics.last_mut().filter(|last| *last.topic == **topic) {
            Some(last) => last.partitions.push(*partition),
            None => {
                topics.push(TopicData { topic: Str::from(&**topic), partitions: vec![*partition] })
            }
        }
    }
    TransactionState {
        transaction_state: Str::from_static(transactions::state_name(transaction.stage)),
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_start_time_ms: transaction.started.0,
        producer_id: transaction.producer.0,
        producer_epoch: transaction.epoch.0,
        topics,
        ..TransactionState::default()
    }
}
