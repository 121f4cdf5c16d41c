//! The pure core of Corelog: records, log, journal, recovery, metadata, groups. No I/O, no clock.

mod answers;
pub mod boot;
mod channel;
pub mod cleaner;
pub mod connection;
mod controller;
mod coordinate;
mod delivery;
mod home;
pub mod io;
pub mod journal;
mod lanes;
mod lifecycle;
pub mod log;
pub mod manifest;
mod map;
mod observer;
mod partition;
mod publisher;
mod queue;
pub mod quorum;
mod remote_reads;
mod repair;
pub mod replica;
pub mod rewrite;
pub mod scrub;
mod sealing;
pub mod shard;
mod storage;
mod tiering;

use corelog_base::{big_endian, invariant, little_endian};
pub use corelog_base::{file, finding, id, limits, position, producer, record, steady_time};
pub use corelog_coordinator::{group, share, transaction};
pub use corelog_metadata::{
    acl, autopilot, balance, metadata, mirror, placement, schedule, settings, tiered,
};
pub use corelog_remote as remote;
