//! What both producers share: the choice of a partition, batches, and the meaning of responses.

mod batches;
mod partitioner;
mod request;

pub(crate) use batches::RECORD_OVERHEAD;
pub use batches::{Batch, Batches, record_len};
pub use partitioner::Partitioner;
pub use request::Acks;
pub(crate) use request::{Verdict, request, verdict};
