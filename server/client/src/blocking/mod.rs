//! A small blocking Kafka client: one connection per broker, one request at a time on each.
//!
//! - `connection`: credentials, deadlines and progress
//! - `dialer`: connections that act for the caller of a service
//! - `cluster`: which broker to ask
//! - `coordinator`: which broker to ask about a group or a transactional id
//! - `configs`: settings of topics, brokers and groups; `config_details`: with their defaults
//! - `features`: the cluster's feature levels
//! - `offsets`: where a partition begins and ends
//! - `producers`: who has written to it
//! - `fetch`, `send`: its records
//! - `share`: a worker of a share group
//! - `propagation`: when all brokers know of a change
//! - `retries`: how long to retry
//! - `units`: config values such as `7d`

mod cluster;
mod config_details;
mod configs;
mod connection;
mod coordinator;
mod dialer;
mod features;
mod fetch;
mod offsets;
mod producers;
mod propagation;
mod retries;
mod send;
mod share;
mod units;

pub use cluster::{Cluster, topics_at};
pub use config_details::ConfigDetails;
pub use configs::{Changes, Config, Resource, ResourceType, Setting};
pub use connection::Context;
pub use dialer::{Dialer, THIS_NODE};
pub use features::feature_levels;
pub use fetch::{Fetched, committed_at};
pub use offsets::{Found, log_end_offsets, replica_offsets};
pub use producers::{Producers, producers_at};
pub use retries::Retries;
pub use send::{Sender, Written, new_producer_id, producer_id};
pub use share::{Acknowledgement, Acquired, Delivery, ShareConsumer, ShareOptions};
pub use units::plain_value;
