//! The share coordinator: the start offsets and delivery states that one partition of
//! `__share_group_state` stores. Facts: Kafka's `ShareCoordinatorShard`.

pub mod request;

pub use request::{DeliveryState, NO_START, Reply, Request, StateBatch, StateError};
