//! The coordinators of groups, share state and transactions. No I/O, no clock.

pub mod group;
pub mod share;
pub mod transaction;

use corelog_base::{big_endian, id, limits, little_endian, position, producer, record};
use corelog_metadata::{acl, metadata};
