//! Makes sure that a transaction includes the partitions that a Produce of it appends to. Facts:
//! Kafka's `ReplicaManager.handleProduceAppend` and `AddPartitionsToTxnManager`.

use std::collections::BTreeSet;
use std::mem;

use corelog_core::io::request::Append;
use corelog_core::producer::Decision;
use corelog_core::transaction::request::{Missing, TransactionError};
use corelog_wire::error_code::ErrorCode;

use crate::call::Call;
use crate::transactions::{self, Producer};
use crate::translate::{self, ApiError};

/// From this version on clients know `TRANSACTION_ABORTABLE` (KIP-890).
const ABORTABLE_FROM: i16 = 11;
/// From this version on nobody has said before which partitions a transaction writes to.
const ADDS_FROM: i16 = 12;

/// Has the coordinator decide whether the batches are part of an open transaction. Takes out those
/// that are not, and returns their places, ascending, each with the reason.
pub(crate) async fn decide(
    call: &Call,
    transactional_id: Option<&str>,
    appends: &mut Vec<Append>,
) -> Vec<(usize, ApiError)> {
    let transactional = |append: &Append| append.header.is_transactional();
    let places: Vec<usize> =
        (0..).zip(&*appends).filter(|(_, one)| transactional(one)).map(|(at, _)| at).collect();
    if places.is_empty() {
        return Vec::new();
    }
    let missing = match ask(call, transactional_id, appends, &places).await {
        Ok(missing) if missing.is_empty() => return Vec::new(),
        Ok(missing) => missing,
        Err(error) => {
            // Kafka refuses the whole request.
            let all = mem::take(appends);
            return (0..all.len()).map(|place| (place, error.clone())).collect();
        }
    };
    let code = match call.header.version >= ABORTABLE_FROM {
        true => ErrorCode::TransactionAbortable,
        false => ErrorCode::InvalidTxnState,
    };
    let why = "The partition was not added to the transaction.";
    let refused: BTreeSet<usize> = missing.into_iter().map(|at| places[at as usize]).collect();
    let mut place = 0..;
    appends.retain(|_| place.next().is_some_and(|place| !refused.contains(&place)));
    refused.into_iter().map(|place| (place, ApiError::new(code, why))).collect()
}

/// Notes with the batches at `places` when their partitions were part of the transaction, and
/// returns which are not. If the coordinator cannot say now, all batches are put off.
async fn ask(
    call: &Call,
    transactional_id: Option<&str>,
    appends: &mut [Append],
    places: &[usize],
) -> Result<Vec<u32>, ApiError> {
    let Some(transactional_id) = transactional_id else {
        let why =
            "The batches are part of a transaction, and the request names no transactional id.";
        return Err(ApiError::new(ErrorCode::TransactionalIdAuthorizationFailed, why));
    };
    let producers: BTreeSet<_> = places
        .iter()
        .map(|place| &appends[*place].header)
        .filter_map(|header| header.producer())
        .map(|producer| (producer.id, producer.epoch))
        .collect();
    let (Some((id, epoch)), 1) = (producers.first(), producers.len()) else {
        let why = "The batches of one transaction are those of one producer.";
        return Err(ApiError::new(ErrorCode::InvalidProducerIdMapping, why));
    };
    let producer = Producer { transactional_id, id: id.0, epoch: epoch.0 };
    let image = call.broker.image();
    let names = places.iter().map(|place| {
        let partition = appends[*place].partition;
        let topic = image.topic_by_id(partition.topic)?;
        Some((topic.name.clone(), i32::try_from(partition.index.0).ok()?))
    });
    let names: Option<Vec<_>> = names.collect();
    let names = names.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let raises_epoch = call.header.version >= ADDS_FROM;
    let missing = if raises_epoch { Missing::Added { raises_epoch } } else { Missing::Told };
    let added = match transactions::add(&call.broker, producer, names, missing).await {
        Ok(added) => added,
        Err(error) if is_put_off(error, raises_epoch) => {
            // Their partitions refuse them, and so know which sequences to wait for.
            appends.iter_mut().for_each(|append| append.decided.is_put_off = true);
            return Ok(Vec::new());
        }
        Err(error) => return Err(translate::transaction(error, false).into()),
    };
    let decided = Decision { at: added.at, raises_epoch, ..Decision::default() };
    places.iter().for_each(|place| appends[*place].decided = decided);
    Ok(added.missing)
}

/// Whether a coordinator's error passes, and is none that producers know of.
fn is_put_off(error: TransactionError, knows_concurrent: bool) -> bool {
    match error {
        TransactionError::Concurrent => !knows_concurrent,
        TransactionError::NotCoordinator
        | TransactionError::LoadInProgress
        | TransactionError::NotAvailable => true,
        _ => false,
    }
}
