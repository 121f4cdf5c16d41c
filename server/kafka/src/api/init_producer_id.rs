//! InitProducerId: an id for an idempotent producer, or for one with a transactional id. Each shard
//! gives out ids of blocks that the metadata log has allocated to it, so that none is given twice;
//! those of transactional ids are their coordinators' to give.

use corelog_core::acl::{CLUSTER, Operation, ResourceType};
use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::command::PRODUCER_ID_BLOCK;
use corelog_core::metadata::{Command, Outcome};
use corelog_core::schedule::TRANSACTION_PREFIX;
use corelog_core::tiered;
use corelog_core::transaction::request::{
    InitRequest, Reply as Given, Request as Question, TransactionError,
};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::transactions;
use crate::translate::{self, ApiError};

/// In place of a producer's id and of its epoch; it has both or neither.
const NONE: i64 = -1;

/// From this version on there is `PRODUCER_FENCED`.
const FENCED_FROM: i16 = 4;

impl Handler for InitProducerIdRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        if let Err(error) = authorize(&call, self.transactional_id.as_deref()) {
            return call.respond(failed(error.code)).await;
        }
        let (id, epoch) = (self.producer_id, self.producer_epoch);
        let response = match self.transactional_id.as_deref() {
            _ if (id == NONE) != (i64::from(epoch) == NONE) => failed(ErrorCode::InvalidRequest),
            _ if call.broker.is_restoring() => failed(ErrorCode::CoordinatorLoadInProgress),
            Some("") => failed(ErrorCode::InvalidRequest),
            Some(name) => {
                let knows_fenced = call.header.version >= FENCED_FROM;
                let begun = begin(&call.broker, name, &self).await;
                begun.unwrap_or_else(|e| failed(translate::transaction(e, knows_fenced)))
            }
            None => allocate(&call.broker).await,
        };
        call.respond(response).await
    }
}

/// An idempotent producer needs IdempotentWrite, or Write on some topic (KIP-679).
fn authorize(call: &Call, transactional_id: Option<&str>) -> Result<(), ApiError> {
    let access = call.access();
    match transactional_id {
        Some(id) => {
            call.check_transactional_id(id)?;
            access.require(Operation::Write, ResourceType::TransactionalId, id)
        }
        None if access.allows_any(Operation::Write, ResourceType::Topic) => Ok(()),
        None => access.require(Operation::IdempotentWrite, ResourceType::Cluster, CLUSTER),
    }
}

/// A producer begins with a transactional id: its coordinator fences whoever had it before.
async fn begin(
    broker: &Broker,
    name: &str,
    request: &InitProducerIdRequest,
) -> Result<InitProducerIdResponse, TransactionError> {
    let had = (ProducerId(request.producer_id), ProducerEpoch(request.producer_epoch));
    if tiered::predates_restore(&broker.image(), had.0) {
        return Err(TransactionError::ProducerFenced);
    }
    // An operator cannot lower the scheduler's timeout, and a refusal would stop it for good.
    let most_ms = match name.starts_with(TRANSACTION_PREFIX) {
        true => broker.config.transactions.coordinator.max_timeout_ms,
        false => i32::MAX,
    };
    let question = Question::Init(InitRequest {
        id: transactions::id(name),
        timeout_ms: request.transaction_timeout_ms.min(most_ms),
        had: (request.producer_id != NONE).then_some(had),
    });
    match transactions::ask(broker, name, question).await? {
        Given::Producer(producer) => producer.map(|(id, epoch)| given(id, epoch)),
        _ => Err(TransactionError::Unknown),
    }
}

/// Takes an id from this shard's block, or from a new one.
async fn allocate(broker: &Broker) -> InitProducerIdResponse {
    broker.producer_ids.borrow_mut().skip_to(tiered::first_producer_id(&broker.image()));
    if let Some(id) = broker.producer_ids.borrow_mut().take() {
        return given(id, ProducerEpoch(0));
    }
    let command = Command::AllocateProducerIds { count: PRODUCER_ID_BLOCK };
    match broker.shard.submit(Request::Metadata(command)).await {
        Reply::Metadata(Ok(Outcome::ProducerIds(mut block))) => {
            let id = block.take();
            *broker.producer_ids.borrow_mut() = block;
            id.map_or(failed(ErrorCode::UnknownServerError), |id| given(id, ProducerEpoch(0)))
        }
        // The controller may be away; every client retries this error, as with Kafka.
        Reply::Metadata(Err(_)) if broker.config.cluster.is_some() => {
            failed(ErrorCode::CoordinatorLoadInProgress)
        }
        Reply::Metadata(Err(error)) => failed(translate::metadata(&error).code),
        _ => failed(ErrorCode::UnknownServerError),
    }
}

fn given(id: ProducerId, epoch: ProducerEpoch) -> InitProducerIdResponse {
    InitProducerIdResponse {
        producer_id: id.0,
        producer_epoch: epoch.0,
        ..InitProducerIdResponse::default()
    }
}

fn failed(error_code: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse { error_code, producer_epoch: -1, ..InitProducerIdResponse::default() }
}
