//! ACLs, metadata records and their image, placement and balance. No I/O, no clock.

pub mod acl;
pub mod balance;
pub mod metadata;
pub mod mirror;
pub mod placement;
pub mod tiered;

use corelog_base::{big_endian, file, id, record, sorted};
