//! Has one mirror's topics, configs, offsets and ACLs follow the source.
//!
//! `plan` decides. `task` schedules the rounds, whose parts are `topics`, `groups` and `acls`.

mod plan;
mod problems;

mod commits;
mod configs;
mod coordinator;
mod members;
mod peer;

mod acls;
mod bounds;
mod context;
mod copiers;
mod defaults;
mod deletions;
mod groups;
mod idle;
mod marks;
mod queues;
mod round;
mod task;
mod topics;
mod unlisted;

mod adoption;
mod check;

pub use check::check;
pub use task::Syncer;
