//! The controller of a cluster, as one voter of its quorum runs it. The consensus library orders
//! the batches; this machine decides them, replays the committed ones, and serves them to brokers.
//!
//! Modules, lowest first:
//!
//! - [`voters`], [`request`], [`notice`], [`io`]: the machine's inputs and outputs
//! - [`forming`]: the search for a quorum and its leader
//! - `fitness`: declined leaderships and broken links, as the brokers report them
//! - [`draft`]: the records of one decision, and the image after them
//! - [`partitions`]: leaders, ISRs and reassignments
//! - [`admin`]: topics and their placement, configs, quotas and features
//! - `records`: the records about brokers and controllers; `control`: those about the quorum
//! - [`foundation`]: the snapshot with which a quorum begins
//! - [`migration`]: the foundation from the logs of another kind of controllers
//! - [`machine`]: activation, sessions, commits and the log for observers

pub mod admin;
mod control;
pub mod draft;
mod fitness;
pub mod forming;
pub mod foundation;
pub mod io;
pub mod machine;
pub mod migration;
pub mod notice;
pub mod partitions;
mod records;
pub mod request;
pub mod voters;

pub use machine::QuorumController;
