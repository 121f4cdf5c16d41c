//! The client on tokio, for services that act for many callers at once. All futures are `Send`.
//!
//! A [`Connector`] opens a [`Connection`] for an [`Identity`]. A [`Pool`] keeps connections, and
//! gives a [`Client`] for each identity, which routes, retries and produces. A [`Fetcher`] reads,
//! and a [`Transactional`] writes in transactions.
//!
//! `view`, `producer::delivery` and `fetcher::reading` decide, and have no I/O.

mod calls;
mod client;
mod committed;
mod connection;
mod connector;
mod error;
mod fetcher;
pub mod member;
mod offsets;
mod pool;
mod producer;
mod record;
mod routing;
mod session;
mod view;
mod wait;

pub use client::Client;
pub use connection::Connection;
pub use connector::{Broker, Caller, Connector, Direct, Identity};
pub use error::Error;
pub use fetcher::{FetchOptions, Fetched, Fetcher, PartitionError};
pub use futures_util::future::BoxFuture;
pub use pool::{Dedicated, Pool};
pub use producer::{Commit, Transactional};
pub use record::{Produced, ProducerRecord, Record, Refused};
pub use routing::Target;

pub use crate::fetch::{EARLIEST, LATEST};
pub use crate::topic::{Partition, Topic};

#[cfg(test)]
mod tests;
