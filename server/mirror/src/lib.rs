//! Copies topics, offsets and ACLs from another Kafka-protocol cluster. `docs/design/mirroring.md`
//! describes the design.

pub mod assignment;
pub mod batches;
pub mod catalog;
pub mod copy;
pub mod credentials;
pub mod report;
pub mod source;
pub mod sync;
pub mod threads;
