//! Names the transaction of a Produce's batches, which the engine verifies with its coordinator.
//! Facts: Kafka's `ReplicaManager.handleProduceAppend` and `AddPartitionsToTxnManager`.

use std::mem;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::io::request::{Append, AppendError};
use corelog_core::producer::Unverified;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::ProduceRequest;

use crate::call::Call;
use crate::transactions;
use crate::translate::{self, ApiError};

/// From this version on clients know `TRANSACTION_ABORTABLE` (KIP-890).
const ABORTABLE_FROM: i16 = 11;
/// From this version on nobody has said before which partitions a transaction writes to.
const ADDS_FROM: i16 = 12;

/// The byte of a batch that has the flag for transactions, and that flag.
const FLAGS_AT: usize = 22;
const TRANSACTIONAL: u8 = 0x10;

/// Whether a request has no transactional batch, or may write with its transactional id. Reads one
/// byte of each batch, before any is validated.
pub(crate) fn may_write_transaction(call: &Call, request: &ProduceRequest) -> bool {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let mut flags = partitions.filter_map(|partition| partition.records.as_ref()?.get(FLAGS_AT));
    let is_allowed = |id| call.allows(Operation::Write, ResourceType::TransactionalId, id);
    flags.all(|flags| flags & TRANSACTIONAL == 0)
        || request.transactional_id.as_deref().is_some_and(is_allowed)
}

/// Gives the transactional batches their transactional id. If they have no single transaction,
/// takes all batches out, as Kafka refuses the whole request, and returns their places with the
/// reason.
pub(crate) fn decide(
    call: &Call,
    transactional_id: Option<&str>,
    appends: &mut Vec<Append>,
) -> Vec<(usize, ApiError)> {
    let headers = appends.iter().map(|one| &one.header).filter(|one| one.is_transactional());
    let mut producers = headers.map(|header| (header.producer_id, header.producer_epoch));
    let Some(first) = producers.next() else { return Vec::new() };
    let is_one = first.0.0 >= 0 && producers.all(|other| other == first);
    let error = match transactional_id {
        Some(id) if call.check_transactional_id(id).is_err() => ApiError::new(
            ErrorCode::TransactionalIdAuthorizationFailed,
            "The transactional id is reserved for the brokers' scheduler; use another.",
        ),
        Some(id) if is_one => {
            let id = transactions::id(id);
            for append in appends.iter_mut().filter(|one| one.header.is_transactional()) {
                append.transaction = Some(id.clone());
                append.decided.raises_epoch = call.header.version >= ADDS_FROM;
            }
            return Vec::new();
        }
        Some(_) => ApiError::new(
            ErrorCode::InvalidProducerIdMapping,
            "The batches of one transaction are those of one producer.",
        ),
        None => ApiError::new(
            ErrorCode::TransactionalIdAuthorizationFailed,
            "The batches are part of a transaction, and the request names no transactional id.",
        ),
    };
    (0..mem::take(appends).len()).map(|place| (place, error.clone())).collect()
}

/// The error of a batch, as this version of Produce knows it.
pub(crate) fn refusal(call: &Call, error: &AppendError) -> ApiError {
    let refusal = translate::append(error);
    match error {
        AppendError::Unverified(Unverified::NotAdded) if call.header.version < ABORTABLE_FROM => {
            ApiError { code: ErrorCode::InvalidTxnState, ..refusal }
        }
        _ => refusal,
    }
}
