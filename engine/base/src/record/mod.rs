//! Record batches, format v2 (magic 2): the only Kafka bytes that the engine knows.
//!
//! A producer's batch is checked whole by [`validate()`], then stored as it came but for the few
//! header fields a broker writes; nothing is compressed again. Modules, lowest first:
//!
//! - [`batch`]: the header, the frame, what the leader stamps
//! - [`compress`]: the five codecs, read under a cap
//! - [`builder`]: batches made here
//! - `parse`, `walk`: the fields of a record, and all records of a batch in bounded memory
//! - [`schema_ids`]: the schemas that the records of a batch name
//! - [`validate`](mod@validate): what a client may append
//! - [`records`]: reading and searching what was appended
//! - [`retain`](mod@retain): batches that lose some of their records
//! - [`marker`](mod@marker): how a transaction has ended
//! - [`copied`]: the batches of a log that copies another

pub mod batch;
pub mod builder;
pub mod compress;
pub mod copied;
pub mod marker;
mod parse;
mod recompress;
pub mod records;
pub mod retain;
pub mod schema_ids;
mod sequence;
pub mod stale;
pub mod validate;
pub(crate) mod varint;
mod walk;

pub use batch::{BatchHeader, FrameError, ProducerFields, TimestampType, split};
pub use builder::{BatchBuilder, NewRecord};
pub use compress::{Codec, Compression};
pub use marker::{Marker, TransactionEnd};
pub use parse::RecordFault;
pub use recompress::recompress;
pub use records::{Record, Records};
pub use sequence::Sequence;
pub use validate::{Invalid, Rules, TimestampRule, Validated, validate};
pub use walk::RecordsError;

#[cfg(test)]
mod tests;
