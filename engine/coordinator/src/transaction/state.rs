//! One transactional id: its producer, and how far its last transaction is. Each function gives
//! what it becomes, and changes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::id::{ProducerEpoch, ProducerId, Timestamp};
use crate::record::TransactionEnd;

/// A client's name for what its producers have in common (`transactional.id`).
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionalId(pub Arc<str>);

/// A partition as transactions name it: by its topic's name.
pub type PartitionName = (Arc<str>, i32);

/// Why not. Named after Kafka's errors, which the front maps them to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionError {
    /// Not here.
    NotCoordinator,
    /// The partition is being read, or there is no producer id at the moment.
    LoadInProgress,
    /// Not now.
    NotAvailable,
    /// The id has another producer, or none.
    InvalidProducerIdMapping,
    /// Another incarnation of the producer has begun.
    ProducerFenced,
    /// The transaction is still ending.
    Concurrent,
    /// It cannot end like this.
    InvalidState,
    /// Outside of what the operator allows.
    InvalidTimeout,
    /// No such id.
    NotFound,
    /// It cannot be written.
    Unknown,
}

/// No producer, or none before.
pub const NO_PRODUCER: ProducerId = ProducerId(-1);
/// Kafka's `RecordBatch.NO_PRODUCER_EPOCH`.
pub const NO_EPOCH: ProducerEpoch = ProducerEpoch(-1);
/// The last epoch that a client gets: the one behind it ends its transaction.
const LAST_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// How far a transaction is (Kafka's `TransactionState`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// There was none yet with this producer.
    #[default]
    Empty,
    /// It is open.
    Ongoing,
    /// How it ends is decided.
    Ending(TransactionEnd),
    /// Its partitions know.
    Ended(TransactionEnd),
}

/// What is known of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Its producer.
    pub producer: ProducerId,
    /// The producer before the last change.
    pub previous_producer: ProducerId,
    /// Who follows once the transaction has ended, if the epochs of this one are used up.
    pub next_producer: ProducerId,
    /// The producer's incarnation.
    pub epoch: ProducerEpoch,
    /// The one before, if its client may have missed that it has ended. Not stored.
    pub last_epoch: ProducerEpoch,
    /// After which an open transaction is aborted.
    pub timeout_ms: i32,
    /// How far its last transaction is.
    pub stage: Stage,
    /// The partitions that this has written to, or may have.
    pub partitions: BTreeSet<PartitionName>,
    /// When it began.
    pub started: Timestamp,
    /// When anything changed.
    pub updated: Timestamp,
    /// Whether its epoch rises with each end (KIP-890).
    pub raises_epoch: bool,
}

/// Whether no client gets an epoch behind this one.
fn is_last(epoch: ProducerEpoch) -> bool {
    epoch >= LAST_EPOCH
}

impl Transaction {
    /// Of an id that nobody has had.
    #[must_use]
    pub fn new(producer: ProducerId, timeout_ms: i32, now: Timestamp) -> Transaction {
        Transaction {
            producer,
            previous_producer: producer,
            next_producer: NO_PRODUCER,
            epoch: ProducerEpoch(0),
            last_epoch: NO_EPOCH,
            timeout_ms,
            stage: Stage::Empty,
            partitions: BTreeSet::new(),
            started: Timestamp::NONE,
            updated: now,
            raises_epoch: false,
        }
    }

    /// Whether its producer needs another id to go on.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        is_last(self.epoch)
    }

    /// Whether a producer follows this one once the transaction has ended. Its client may know of
    /// it before.
    #[must_use]
    pub fn is_followed_by(&self, producer: ProducerId) -> bool {
        producer != NO_PRODUCER && producer == self.next_producer
    }

    /// Whether a client that names its producer and epoch is not an earlier one
    /// (`TransactionCoordinator.isValidProducerId`).
    #[must_use]
    pub fn knows(&self, (producer, epoch): (ProducerId, ProducerEpoch)) -> bool {
        producer == self.producer
            || self.is_followed_by(producer)
            || (producer == self.previous_producer && is_last(epoch))
    }

    /// A client begins, or goes on after an error with what it had. `id` is for when the epochs are
    /// used up.
    ///
    /// # Errors
    /// [`TransactionError::ProducerFenced`]: another client has begun since.
    pub fn initialized(
        &self,
        timeout_ms: i32,
        had: Option<ProducerEpoch>,
        id: Option<ProducerId>,
        now: Timestamp,
    ) -> Result<Transaction, TransactionError> {
        let last_epoch = had.map_or(NO_EPOCH, |_| self.epoch);
        let (producer, epoch, last_epoch) = match id {
            Some(id) => (id, ProducerEpoch(0), last_epoch),
            None if had.is_none_or(|had| had == self.epoch) && !self.is_exhausted() => {
                (self.producer, ProducerEpoch(self.epoch.0 + 1), last_epoch)
            }
            // It has not heard of the answer.
            None if had == Some(self.last_epoch) => (self.producer, self.epoch, self.last_epoch),
            None => return Err(TransactionError::ProducerFenced),
        };
        Ok(Transaction {
            producer,
            previous_producer: self.producer,
            epoch,
            last_epoch,
            timeout_ms,
            stage: Stage::Empty,
            partitions: BTreeSet::new(),
            started: Timestamp::NONE,
            updated: now,
            ..self.clone()
        })
    }

    /// It writes to these partitions, too.
    #[must_use]
    pub fn with(
        &self,
        partitions: &[PartitionName],
        raises_epoch: bool,
        now: Timestamp,
    ) -> Transaction {
        let is_open = self.stage == Stage::Ongoing;
        let mut next = Transaction {
            previous_producer: self.producer,
            stage: Stage::Ongoing,
            started: if is_open { self.started } else { now },
            updated: now,
            raises_epoch,
            ..self.clone()
        };
        next.partitions.extend(partitions.iter().cloned());
        next
    }

    /// It is to end. `next` follows this producer if its epochs are used up.
    #[must_use]
    pub fn ending(
        &self,
        end: TransactionEnd,
        raises_epoch: bool,
        next: Option<ProducerId>,
        now: Timestamp,
    ) -> Transaction {
        let (epoch, last_epoch) = match raises_epoch {
            true => (ProducerEpoch(self.epoch.0.saturating_add(1)), self.epoch),
            false => (self.epoch, self.last_epoch),
        };
        Transaction {
            previous_producer: self.producer,
            next_producer: next.unwrap_or(NO_PRODUCER),
            epoch,
            last_epoch,
            stage: Stage::Ending(end),
            // One that nobody has begun ends all the same.
            started: if self.stage == Stage::Ongoing { self.started } else { now },
            updated: now,
            raises_epoch,
            ..self.clone()
        }
    }

    /// It has ended.
    #[must_use]
    pub fn ended(&self, end: TransactionEnd, now: Timestamp) -> Transaction {
        let (producer, epoch) = match self.next_producer {
            NO_PRODUCER => (self.producer, self.epoch),
            next => (next, ProducerEpoch(0)),
        };
        Transaction {
            producer,
            previous_producer: self.producer,
            next_producer: NO_PRODUCER,
            epoch,
            stage: Stage::Ended(end),
            partitions: BTreeSet::new(),
            updated: now,
            ..self.clone()
        }
    }
}
