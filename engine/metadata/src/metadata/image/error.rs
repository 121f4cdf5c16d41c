//! Why records do not add up to an image.

use std::fmt;
use std::sync::Arc;

use crate::id::{Offset, ProducerId, TopicId};
use crate::metadata::image::METADATA_VERSIONS;
use crate::metadata::record::{DecodeError, Fault};

/// A record that contradicts those before it: the log is damaged, or of a newer program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplayError {
    /// A second topic of one name.
    TopicNameTaken {
        /// The name.
        name: Arc<str>,
    },
    /// A second topic of one id.
    TopicIdTaken {
        /// The id.
        id: TopicId,
        /// The topic that has it.
        by: Arc<str>,
    },
    /// A partition or the removal of a topic that does not exist.
    UnknownTopicId(TopicId),
    /// A record names a topic that does not exist.
    UnknownTopicName(String),
    /// A change of a partition that does not exist.
    PartitionGap {
        /// The topic.
        id: TopicId,
        /// The partition's number.
        index: u32,
        /// How many partitions the topic has.
        partitions: u32,
    },
    /// Producer ids that were given away before, or none at all.
    ProducerIdsGivenTwice {
        /// The first that was not given away yet.
        current: ProducerId,
        /// What the record says is the first from now on.
        next: ProducerId,
    },
    /// A level of `metadata.version` outside [`METADATA_VERSIONS`].
    MetadataVersion(i16),
    /// A transaction within another, or the end of none.
    Transaction,
    /// A change of a broker that is not registered, or with another epoch.
    NotRegistered,
}

impl fmt::Display for ReplayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplayError::TopicNameTaken { name } => write!(f, "a second topic named '{name}'"),
            ReplayError::TopicIdTaken { id, by } => {
                write!(f, "a second topic with the id {id}, which '{by}' has")
            }
            ReplayError::UnknownTopicId(id) => write!(f, "there is no topic with the id {id}"),
            ReplayError::UnknownTopicName(name) => write!(f, "there is no topic named '{name}'"),
            ReplayError::PartitionGap { id, index, partitions } => {
                write!(f, "partition {index} of the topic {id}, which has only {partitions}")
            }
            ReplayError::ProducerIdsGivenTwice { current, next } => {
                write!(f, "producer ids start at {} again, after {}", next.0, current.0)
            }
            ReplayError::MetadataVersion(level) => write!(
                f,
                "metadata.version {level} is not among {} to {}, which this program reads; start \
                 the one that wrote it",
                METADATA_VERSIONS.start(),
                METADATA_VERSIONS.end()
            ),
            ReplayError::Transaction => write!(f, "a transaction in another, or the end of none"),
            ReplayError::NotRegistered => write!(f, "no such broker is registered with that epoch"),
        }
    }
}

impl std::error::Error for ReplayError {}

/// The metadata log cannot be loaded further.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadError {
    /// The offset of the record at which loading stopped.
    pub offset: Offset,
    /// Why.
    pub fault: LoadFault,
}

/// Why a stored record was not replayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadFault {
    /// It is not the next one.
    Order {
        /// The offset of the next one.
        expected: u64,
    },
    /// Its bytes are no metadata record.
    Malformed(DecodeError),
    /// It contradicts those before it.
    Contradiction(ReplayError),
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "metadata log, offset {}: ", self.offset)?;
        match &self.fault {
            LoadFault::Order { expected } => write!(f, "expected offset {expected}"),
            LoadFault::Malformed(DecodeError {
                fault: Fault::RecordVersion { key, version },
                ..
            }) => write!(
                f,
                "version {version} of record type {key} is not of metadata.version {}, the newest \
                 that this program reads; use the one that wrote it",
                METADATA_VERSIONS.end()
            ),
            LoadFault::Malformed(error) => error.fmt(f),
            LoadFault::Contradiction(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for LoadError {}
