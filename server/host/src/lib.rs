//! The host as `/sys` and `/proc` describe it.
//!
//! Any file may be missing or unreadable, as in a container: that is `None` or an empty list, never
//! an error. This crate changes nothing.

mod block;
mod cgroup;
pub mod core_list;
mod cores;
mod host;
mod interrupts;
mod memory;
mod mounts;
mod processes;

pub use block::{BlockDevice, Disk};
pub use cgroup::CgroupLimit;
pub use host::Host;
pub use interrupts::{Interrupt, NetworkInterface};
pub use mounts::Mount;

#[cfg(test)]
mod tests;
