//! Share groups (KIP-932): the durable state of share-partitions, and the decisions of their
//! leaders. Membership is in `group`.

pub mod key;
pub mod partition;
pub mod state;

pub use key::ShareKey;
pub use state::request::{DeliveryState, StateBatch};
pub mod settings;
