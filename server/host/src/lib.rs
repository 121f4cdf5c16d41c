//! The host as `/sys` and `/proc` describe it.
//!
//! Any file may be missing or unreadable, as in a container: that is `None` or an empty list, never
//! an error. This crate changes nothing.

mod block;
pub mod core_list;
mod cores;
mod host;
mod mounts;

pub use block::{BlockDevice, Disk};
pub use host::Host;
pub use mounts::Mount;
