//! ACLs, metadata records and their image, placement, balance, the autopilot and settings. No I/O,
//! no clock.

pub mod acl;
pub mod autopilot;
pub mod balance;
pub mod metadata;
pub mod mirror;
pub mod placement;
pub mod schedule;
pub mod settings;

use corelog_base::{big_endian, file, finding, id, limits, record, sorted, steady_time};
pub use metadata::image::tiered;
