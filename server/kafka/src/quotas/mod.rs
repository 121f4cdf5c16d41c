//! Quotas of clients. The metadata say which are set (`kind`, `entity`). What is used of one is
//! counted in a `bucket`, which the connections of all shards share (`buckets`). A connection that
//! overdraws one is told for how long, and muted (`throttle`). `mutations` and `stopwatch` measure
//! what is not bytes. The broker's limits of `connections` are held here, too. In a
//! cluster the `controller` counts mutations.

mod bucket;
pub(crate) mod buckets;
mod connections;
pub(crate) mod controller;
pub(crate) mod entity;
pub(crate) mod kind;
pub(crate) mod mutations;
mod mute;
pub(crate) mod registry;
pub(crate) mod stopwatch;
pub(crate) mod throttle;
