//! Why the scheduler of a partition must start again from its stored checkpoint.

use corelog_client::nonblocking;
use corelog_wire::error_code::ErrorCode;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}: {1}")]
    Client(&'static str, nonblocking::Error),
    #[error("its log cannot be read: {} ({})", .0.message(), .0.name())]
    Log(ErrorCode),
    #[error("the batch at offset {0} cannot be read: {1}")]
    Batch(i64, String),
    #[error("its progress is damaged, or was stored by a later release")]
    Checkpoint,
    #[error("another node has stored progress in the later leader epoch {0}")]
    Deposed(i32),
    #[error("the target has refused a record, and the holding topic does not take it back: {0}")]
    Retry(String),
}

impl Error {
    /// Whether other offsets of the log may be readable, as with damage or a missing object store.
    pub(crate) fn concerns_some_offsets(&self) -> bool {
        use ErrorCode::{CorruptMessage, KafkaStorageError, OffsetNotAvailable};
        matches!(self, Error::Log(CorruptMessage | KafkaStorageError | OffsetNotAvailable))
    }
}

/// Names what has failed, for `map_err`.
pub(crate) fn failed(what: &'static str) -> impl Fn(nonblocking::Error) -> Error {
    move |error| Error::Client(what, error)
}
