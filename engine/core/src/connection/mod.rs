//! The decisions that depend on what else has happened on a client's or a peer's connection.

pub mod late_requests;
pub mod pipelined_refusals;
