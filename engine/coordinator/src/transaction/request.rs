//! What may be asked of a coordinator of transactions, and what it answers: Kafka's APIs without
//! their versions.

use corelog_metadata::mirror::mirror_of;

pub use crate::group::request::Asker;
use crate::id::{ProducerEpoch, ProducerId, Timestamp};
use crate::metadata::Image;
use crate::record::TransactionEnd;
pub use crate::transaction::state::{PartitionName, TransactionError};
use crate::transaction::state::{Stage, Transaction, TransactionalId};

/// One request.
#[derive(Clone, Debug)]
pub enum Request {
    /// A producer begins: whoever had the id before is fenced, and its transaction aborted.
    Init(InitRequest),
    /// A transaction is about to write to partitions.
    Add(AddRequest),
    /// A transaction is to end.
    End(EndRequest),
    /// What is known of an id?
    Describe(TransactionalId),
    /// Which ids are there behind this one? At most [`LISTED`](super::coordinator::LISTED).
    List {
        /// See above.
        after: TransactionalId,
    },
}

/// See [`Request::Init`].
#[derive(Clone, Debug)]
pub struct InitRequest {
    /// Whose.
    pub id: TransactionalId,
    /// After which an open transaction is aborted.
    pub timeout_ms: i32,
    /// What the client has had until now, if it goes on after an error (KIP-360).
    pub had: Option<(ProducerId, ProducerEpoch)>,
}

/// See [`Request::Add`].
#[derive(Clone, Debug)]
pub struct AddRequest {
    /// Whose.
    pub id: TransactionalId,
    /// The producer.
    pub producer: ProducerId,
    /// Its incarnation.
    pub epoch: ProducerEpoch,
    /// Which partitions.
    pub partitions: Vec<PartitionName>,
    /// What to do with those that are not part of it.
    pub missing: Missing,
}

impl AddRequest {
    /// Whether a leader asks to write to a topic that is mirrored in `image`. It has to ask again:
    /// until a coordinator sees the seal, it takes the topic for one that needs no marker.
    pub(super) fn opens_mirrored(&self, image: &Image) -> bool {
        let is_leaders = self.missing != Missing::Added { raises_epoch: false };
        let mut topics = self.partitions.iter().filter_map(|(name, _)| image.topic(name));
        is_leaders && topics.any(|topic| mirror_of(topic).is_some())
    }
}

/// What becomes of partitions that are not part of a transaction yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    /// They are from now on; whether the producer's epoch rises with each end (KIP-890).
    Added {
        /// See above.
        raises_epoch: bool,
    },
    /// They are told: the client should have added them before.
    Told,
}

/// See [`Request::End`].
#[derive(Clone, Debug)]
pub struct EndRequest {
    /// Whose.
    pub id: TransactionalId,
    /// The producer.
    pub producer: ProducerId,
    /// Its incarnation.
    pub epoch: ProducerEpoch,
    /// How.
    pub end: TransactionEnd,
    /// Whether the producer goes on in the next epoch (KIP-890).
    pub raises_epoch: bool,
}

/// One answer.
#[derive(Clone, Debug)]
pub enum Reply {
    /// To [`Request::Init`] and [`Request::End`]: what the producer goes on with.
    Producer(Result<(ProducerId, ProducerEpoch), TransactionError>),
    /// To [`Request::Add`].
    Added(Result<Added, TransactionError>),
    /// To [`Request::Describe`].
    Described(Result<Box<Transaction>, TransactionError>),
    /// To [`Request::List`].
    Listed(Vec<Listing>),
}

/// Partitions that are part of an open transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Added {
    /// Those that are not, by their places in the request.
    pub missing: Vec<u32>,
}

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// Its name.
    pub id: TransactionalId,
    /// Its producer.
    pub producer: ProducerId,
    /// How far its transaction is.
    pub stage: Stage,
    /// When that began.
    pub started: Timestamp,
}

impl Request {
    /// Bytes that it holds while it waits.
    pub fn weight(&self) -> usize {
        let names = match self {
            Request::Add(add) => add.partitions.iter().map(|(topic, _)| topic.len() + 48).sum(),
            _ => 0,
        };
        size_of::<Request>() + names
    }

    /// What it is, for whoever watches how long it takes.
    pub fn kind(&self) -> &'static str {
        match self {
            Request::Init(_) => "an InitProducerId",
            Request::Add(_) => "partitions of a transaction",
            Request::End(_) => "an EndTxn",
            Request::Describe(_) => "a DescribeTransactions",
            Request::List { .. } => "a ListTransactions",
        }
    }

    /// The answer that it fails with.
    pub(crate) fn refused(&self, error: TransactionError) -> Reply {
        match self {
            Request::Init(_) | Request::End(_) => Reply::Producer(Err(error)),
            Request::Add(_) => Reply::Added(Err(error)),
            Request::Describe(_) => Reply::Described(Err(error)),
            Request::List { .. } => Reply::Listed(Vec::new()),
        }
    }
}
