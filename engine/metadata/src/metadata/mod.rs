//! Cluster metadata: topics, partitions, configs, features and producer ids, as the records of
//! `__cluster_metadata`-0 in Kafka's own KRaft formats.
//!
//! Decide, then replay. A [`Command`] is decided against the [`Image`]: that makes records and an
//! [`Outcome`], and changes nothing. The records are appended as one batch, and only replaying them
//! once they are durable changes the image; the outcome is answered after that. Loading after a
//! restart is the same replay. Shard 0 runs the [`Controller`] and publishes every change as a
//! [`Delta`]; everyone else reads the image that it carries.
//!
//! A start reads the newest snapshot, and the log behind it (docs/design/metadata.md).
//!
//! Modules, lowest first:
//!
//! - [`record`]: the metadata records
//! - [`name`]: which topic names are allowed
//! - [`image`]: what the records so far add up to; [`group_config`]: a group's configs in it
//! - [`batch`]: records as the batch that the log stores; [`snapshot`]: an image as a file
//! - [`changes`]: the list of who has changed what
//! - [`security`]: changes of ACLs, SCRAM credentials and delegation tokens
//! - [`holds`]: held leaders of tiered partitions; [`tiering`]: the brokers' own commands
//! - [`protection`]: the topics that must not be deleted; [`holding`]: those that have a target
//! - [`command`]: what may be asked, and the answers; [`refusal`]: the answers that are no
//! - [`replica_defaults`]: the replicas and the minimum ISR where no setting says
//! - `placer`: the brokers of new partitions; `clear_elr`: the record that clears ELRs
//! - `create`, `delete`, `grow`: what becomes of a request to create topics, to delete them, or to
//!   give them more partitions; `alter`, `quotas`, `features`: of one to change configs, quotas of
//!   clients, or levels of features
//! - [`registration`]: what the broker says of itself; `elect`: the leader epochs of its start
//! - `directories`: which directory a partition gets
//! - [`delta`]: what a replay has changed; [`replay`]: the replay of fetched records, as a job
//! - [`controller`]: decides and replays; [`job`]: the same apart from it, for a helper thread

pub mod alter;
pub mod batch;
pub mod changes;
pub mod clear_elr;
pub mod command;
pub mod controller;
pub mod create;
pub mod delete;
pub mod delta;
mod directories;
mod elect;
pub mod features;
pub mod group_config;
pub mod grow;
pub mod holding;
pub mod holds;
pub mod image;
pub mod job;
pub mod name;
pub mod placer;
pub mod protection;
pub mod quotas;
pub mod record;
pub mod recorded;
pub mod refusal;
pub mod registration;
pub mod replay;
pub mod replica_defaults;
pub mod security;
pub mod snapshot;
pub mod tiering;

#[cfg(test)]
mod tests;

pub use command::{Command, Outcome};
pub use controller::{Controller, Decision};
pub use delta::Delta;
pub use image::{Image, Topic};
pub use placer::first_state;
pub use record::Record;
pub use refusal::Refusal;
