//! The journal: durability of every acknowledgement.

pub mod commit;
pub mod entry;
pub mod old_bytes;
pub mod rescue;
pub mod ring;
pub mod scan;
