//! Share sessions (KIP-932): the partitions that a share group's member fetches from this broker.
//!
//! As in Kafka, a session is named by its group and member, so any connection may continue or
//! replace it, and one table serves all shards. It ends with the connection that opened it.

mod owned;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use owned::{OwnedSessions, Registration, release};
pub(crate) use table::{
    Changes, Entry, FINAL_EPOCH, INITIAL_EPOCH, Member, Name, PartitionKey, SessionError,
    SessionTable,
};
