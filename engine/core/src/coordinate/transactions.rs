//! The coordinators of transactions, one for each partition of `__transaction_state`.

use std::sync::Arc;

use crate::coordinate::{Coordinator, NewBatch, Output, Place, Refusal};
use crate::group::coordinator::BatchNumber;
use crate::group::request::Asker;
use crate::id::{Instant, Now, Offset, TopicPartition};
use crate::io::message::Answer;
use crate::io::request::AppendError;
use crate::metadata::Image;
use crate::metadata::command::ProducerIdBlock;
use crate::record::BatchHeader;
use crate::transaction::coordinator::{self as transaction, EndingNumber, Marked};
use crate::transaction::record::Record;
use crate::transaction::request::{Request, TransactionError};
use crate::transaction::state::TransactionalId;
use crate::transaction::{TransactionCoordinator, TransactionSettings};

/// Milliseconds that a producer's next request waits for markers in a cluster. A leader's
/// verification that waits here delays the other transactions on its connection.
const MARKER_WAIT_MS: u64 = 100;

impl Coordinator for TransactionCoordinator {
    type Settings = TransactionSettings;
    type Request = Request;

    const ACTS_ALONE: bool = true;

    fn new(settings: &TransactionSettings, place: Place) -> TransactionCoordinator {
        let marker_wait_ms = place.is_in_cluster.then_some(MARKER_WAIT_MS);
        TransactionCoordinator::new(settings.clone(), place.epoch, marker_wait_ms)
    }

    fn weight(request: &Request) -> usize {
        request.weight()
    }

    fn refuse(refusal: Refusal) -> Answer {
        Answer::Transaction(Err(match refusal {
            Refusal::NotHere => TransactionError::NotCoordinator,
            Refusal::Loading => TransactionError::LoadInProgress,
            Refusal::TimedOut => TransactionError::NotAvailable,
        }))
    }

    fn learn(&mut self, image: &Arc<Image>) {
        self.learn(image);
    }

    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        _: &BatchHeader,
        _: Now,
    ) -> Result<(), String> {
        let read = Record::decode(key, value).map_err(|error| error.to_string())?;
        read.into_iter().for_each(|record| self.replay(record));
        Ok(())
    }

    fn skipped(&mut self, _: Offset) {
        self.skipped();
    }

    fn loaded(&mut self, now: Now) -> Output {
        self.loaded(now).into()
    }

    fn request(&mut self, now: Now, asker: Asker, request: Request) -> Output {
        self.request(now, asker, request).into()
    }

    fn drop_requests(&mut self, last: Asker) {
        self.drop_requests(last);
    }

    #[cfg(test)]
    fn requests_behind_batches(&self) -> usize {
        self.requests_behind_batches()
    }

    fn durable(&mut self, now: Now, number: BatchNumber) -> Output {
        self.durable(now, number).into()
    }

    fn failed(&mut self, now: Now, number: BatchNumber, error: &AppendError) -> Output {
        self.failed(now, number, why(error)).into()
    }

    fn marked(
        &mut self,
        now: Now,
        ending: (&TransactionalId, EndingNumber),
        results: Vec<(TopicPartition, Marked)>,
    ) -> Output {
        self.marked(now, ending, results).into()
    }

    fn take_ids(&mut self, now: Now, ids: Option<ProducerIdBlock>) -> Output {
        self.take_ids(now, ids).into()
    }

    fn tick(&mut self, now: Now) -> Output {
        self.tick(now).into()
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.next_deadline()
    }

    fn check_all(&self) {
        self.check_all();
    }
}

impl From<transaction::Output> for Output {
    fn from(output: transaction::Output) -> Output {
        let transaction::Output { batch, replies, markers, wants_ids, limits } = output;
        let batch = batch.map(|(number, records)| {
            let records = records.iter().map(Record::encode).collect();
            NewBatch { number, records, within: None }
        });
        Output {
            answers: replies
                .into_iter()
                .map(|(asker, reply)| (asker, Answer::Transaction(Ok(reply))))
                .collect(),
            batch,
            markers,
            wants_ids,
            limits,
            ..Output::default()
        }
    }
}

/// Kafka's errors of writes, as producers are told them
/// (`TransactionStateManager.appendTransactionToLog`).
fn why(error: &AppendError) -> TransactionError {
    match error {
        AppendError::UnknownPartition
        | AppendError::Moved
        | AppendError::NotLeader
        | AppendError::Offline => TransactionError::NotCoordinator,
        AppendError::Busy
        | AppendError::DiskFull
        | AppendError::NotEnoughReplicas
        | AppendError::NotEnoughReplicasAfterAppend
        | AppendError::TimedOut
        | AppendError::Undecided
        | AppendError::TooManyProducers
        | AppendError::Unconfirmed => TransactionError::NotAvailable,
        AppendError::TooLarge { .. }
        | AppendError::CoordinatorFenced
        | AppendError::Misplaced { .. }
        | AppendError::Conflict { .. }
        | AppendError::Mirror(_)
        | AppendError::Unchecked
        | AppendError::NotRecompressed
        | AppendError::NotInTransaction
        | AppendError::Unverified(_)
        | AppendError::OutOfOrder { .. }
        | AppendError::Fenced { .. } => TransactionError::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Any other error makes a client give up, though its commit may be on the disk.
    #[test]
    fn a_producer_asks_again_if_its_coordinator_could_not_write() {
        for (error, told) in [
            (AppendError::Offline, TransactionError::NotCoordinator),
            (AppendError::Moved, TransactionError::NotCoordinator),
            (AppendError::UnknownPartition, TransactionError::NotCoordinator),
            (AppendError::NotLeader, TransactionError::NotCoordinator),
            (AppendError::NotEnoughReplicas, TransactionError::NotAvailable),
            (AppendError::Busy, TransactionError::NotAvailable),
            (AppendError::DiskFull, TransactionError::NotAvailable),
        ] {
            assert_eq!(why(&error), told, "{error:?}");
        }
    }
}
