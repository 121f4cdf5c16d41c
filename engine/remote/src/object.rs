//! An object of a log: Kafka batches, their [`Index`], and the [`EndState`] of their producers.

mod builder;
mod index;
mod state;

pub use self::builder::{Builder, Built, INTERVAL_BYTES, Settings};
pub use self::index::{Index, Interval};
pub use self::state::{EndState, Outcome};
use crate::frame::Malformed;
use crate::manifest::ObjectRef;

/// Verifies a whole object. Its first `object.bytes` bytes are the batches.
pub fn verify(object: &ObjectRef, bytes: &[u8]) -> Result<(Index, EndState), Malformed> {
    if bytes.len() as u64 != object.total_len() {
        return Err(Malformed::Checksum);
    }
    let (batches, rest) = bytes.split_at(object.bytes as usize);
    let (index, state) = rest.split_at(object.index_bytes as usize);
    let index = Index::decode(object, index)?;
    index.verify(0..index.intervals().len(), batches)?;
    Ok((index, EndState::decode(object, state)?))
}
