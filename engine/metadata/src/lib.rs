//! ACLs, metadata records and their image, placement and balance. No I/O, no clock.

pub mod acl;
pub mod balance;
pub mod metadata;
pub mod mirror;
pub mod placement;

use corelog_base::{big_endian, file, id, record, sorted};
pub use metadata::image::tiered;
