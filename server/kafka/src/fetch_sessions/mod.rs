//! Fetch sessions (KIP-227): a client that reads many partitions names them once, and is told only
//! of those that have changed.
//!
//! Each shard has sessions of its own, for the connections that it serves. A session moves with its
//! connection. A request for a session of another shard is answered as if that had been evicted,
//! and the client makes a new one.
//!
//! Everything here is data: whoever asks passes the time, and lets others run between two calls.

mod cache;
mod count;
mod memory;
mod partitions;
mod session;
#[cfg(test)]
mod tests;

pub(crate) use cache::{MovedFetchSession, SessionCache, SessionLimits, SharedSession};
pub(crate) use count::SessionCount;
pub(crate) use memory::SessionMemory;
pub(crate) use partitions::{Idle, Place};
pub(crate) use session::{FetchSession, TooLarge, TopicNaming};
