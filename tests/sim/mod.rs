//! The core under a seed: shards in virtual time on simulated disks, clients, crashes at every
//! effect, and a shadow model that knows what was promised.
//!
//! - [`scenario`]: what a seed draws
//! - [`disk`]: the disk, and everything it may do to bytes
//! - [`world`]: the queue of events; shards, effects, restarts
//! - [`workload`]: the clients
//! - `queue`: the workers of a share-partition, their group and their ledger
//! - `mirror`: the copier of a mirrored partition, its source and its ledger
//! - `tiers`: the object store, its faults and its audit
//! - [`model`]: what may be answered; `batch`: the facts of a batch that audits compare
//! - [`excuse`]: the known situations in which a check does not fail, and their shares of seeds
//! - [`cluster`]: several brokers under Corelog's controllers, or a model of Kafka's
//! - [`scale`]: the cost of a million partitions for a controller
//! - [`trace`]: a run as one number; [`rng`]: where chance comes from

mod batch;
pub mod cluster;
pub mod disk;
pub mod excuse;
mod mirror;
pub mod model;
mod queue;
#[cfg(test)]
mod regressions;
pub mod rng;
pub mod scale;
pub mod scenario;
mod tiers;
pub mod trace;
pub mod workload;
pub mod world;

pub use mirror::MirrorPath;
pub use tiers::{Fate, TierPath};
