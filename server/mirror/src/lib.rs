//! Copies topics, offsets and ACLs from another Kafka-protocol cluster. `docs/design/mirroring.md`
//! describes the design.

pub mod assignment;
pub mod catalog;
pub mod report;
pub mod threads;

pub mod batches;

pub mod credentials;
pub mod source;

pub mod copy;

pub mod sync;
