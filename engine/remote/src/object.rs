//! An object of a log: Kafka batches, their [`Index`], and the [`EndState`] of their producers.

mod builder;
mod cut;
mod index;
mod state;

use bytes::Bytes;
use corelog_base::id::Timestamp;
use corelog_base::record::batch::total_len;

pub use self::builder::{Builder, Built, INTERVAL_BYTES, Settings};
pub use self::cut::cut;
pub use self::index::{Index, Interval};
pub use self::state::{EndState, Outcome};
use crate::frame::Malformed;
use crate::manifest::{Name, ObjectRef};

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

/// Verifies a whole object that no manifest describes, and returns its batches.
pub fn verify_unlisted(name: Name, bytes: &Bytes) -> Result<Bytes, Malformed> {
    let object = measure(name, bytes).ok_or(Malformed::Checksum)?;
    verify(&object, bytes).map(|_| bytes.slice(..object.bytes as usize))
}

/// The end of an object and the lengths of its parts, unverified.
fn measure(name: Name, bytes: &[u8]) -> Option<ObjectRef> {
    let mut rest = bytes;
    loop {
        if let Some((end, state)) = Index::skip(rest) {
            let length = |from: &[u8], to: &[u8]| u32::try_from(from.len() - to.len()).ok();
            return Some(ObjectRef {
                name,
                end,
                bytes: length(bytes, rest)?,
                index_bytes: length(rest, state)?,
                state_bytes: length(state, &[])?,
                max_timestamp: Timestamp::NONE,
                aged_from: Timestamp::NONE,
                last_crc: 0,
            });
        }
        rest = rest.get(total_len(rest).ok()?..)?;
    }
}
