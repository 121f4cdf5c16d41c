//! The share coordinator: the start offsets and delivery states that one partition of
//! `__share_group_state` stores. Facts: Kafka's `ShareCoordinatorShard`.
//!
//! - [`request`]: requests and replies
//! - [`record`]: the records of the topic, in Kafka's format
//! - `batches`: how ranges of delivery states are merged
//! - `table`: the states, as the records leave them
//! - `decide`: the reply to a request, and its record
//! - `history`: where the epochs of a leader's log end
//! - `loss`: states whose log, or whose own records, are partly lost
//! - [`coordinator`]: batches in flight, cold snapshots and pruning
//! - `backup`: the states for the restore of a cluster

mod backup;
mod batches;
pub mod coordinator;
mod decide;
mod history;
mod loss;
pub mod record;
pub mod request;
mod table;
#[cfg(test)]
mod tests;

pub use backup::Backup;
pub use coordinator::StateCoordinator;
pub use decide::MAX_BATCHES;
pub use history::LogHistory;
pub use loss::Loss;
pub use request::{DeliveryState, NO_START, Reply, Request, StateBatch, StateError};
