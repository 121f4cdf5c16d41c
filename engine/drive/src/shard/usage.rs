//! What a shard uses of the machine, for metrics.

use std::time::Duration;

use corelog_core::log::spares::SegmentsBegun;

/// A shard at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// Processor time of its thread since the start.
    pub cpu_time: Duration,
    /// The part of it spent polling for work (`poll.us`). It is wall time, so subtract it with
    /// saturation.
    pub poll_time: Duration,
    /// The segments that its logs have begun.
    pub segments: SegmentsBegun,
    /// Bytes of its unused spare files.
    pub spare_bytes: u64,
    /// Bytes of its journal that were overwritten with zeros.
    pub erased_bytes: u64,
    /// Steps that took too long.
    pub stalls: u64,
    /// Whether producers have to wait for the disk.
    pub holds_back_appends: bool,
    /// The classes of memory that connections hold.
    pub memory: [MemoryUsage; 3],
}

/// A class of memory.
#[derive(Clone, Copy, Debug)]
pub struct MemoryUsage {
    /// Its name.
    pub class: &'static str,
    /// Bytes that are charged.
    pub used: u64,
    /// Bytes of its budget.
    pub limit: u64,
}
