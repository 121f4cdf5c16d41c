//! Counters of the audit log, which the shards and the controller of a process share.

use std::sync::atomic::AtomicU64;

/// Rights that the authorizer has denied.
pub static DENIALS: AtomicU64 = AtomicU64::new(0);

/// Lines that the audit log has left out because of its rate limits.
pub static SUPPRESSED: AtomicU64 = AtomicU64::new(0);
