//! The autopilot, which keeps a cluster replicated, even and fast (docs/design/autopilot.md).
//!
//! - [`settings`]: the cluster's configs for it
//! - [`slow`]: finds and sidelines a slow broker
//! - [`report`]: what each broker measures
//! - [`gauge`]: the load of one replica
//! - [`room`]: the brokers against their mean, and their room for new partitions
//! - [`history`]: the lines that say what it does, and why
//! - [`disks`]: evens out the directories of one broker
//! - [`voters`]: the replacement of a dead voter, as the metadata record it
//! - [`round`]: the input and the output of the planner
//! - [`space`], [`figures`]: the reports as disk space, and as the input of `balance`
//! - [`planner`]: decides which replicas and leaderships move between brokers

pub mod disks;
pub mod figures;
pub mod gauge;
pub mod history;
pub mod planner;
pub mod report;
pub mod room;
pub mod round;
pub mod settings;
pub mod slow;
pub mod space;
pub mod voters;
