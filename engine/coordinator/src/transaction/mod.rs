//! The transaction coordinator: what one partition of `__transaction_state` knows of its
//! transactional ids, and what becomes of a request to them. Facts: Kafka's
//! `TransactionCoordinator` and `TransactionMetadata` (KIP-98, KIP-890).
//!
//! As the coordinator of groups it decides, appends what it has decided, and answers once that is
//! durable. A transaction that is to end is one that will: then markers go to its partitions, and
//! only when all of them are durable is it over, and whoever asked to end it is answered. So nobody
//! who waits for an answer ever meets a transaction that is still ending.
//!
//! - [`record`]: the records of `__transaction_state`, in Kafka's format
//! - [`request`]: what may be asked, and the answers
//! - [`state`]: one transactional id, and what it can become
//! - [`coordinator`]: all of them

pub mod coordinator;
pub mod record;
pub mod request;
pub mod state;

#[cfg(test)]
mod tests;

pub use coordinator::{TransactionCoordinator, TransactionSettings};
