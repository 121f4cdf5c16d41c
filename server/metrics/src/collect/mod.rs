//! Gathers reports on the control thread, by many small questions to the shards.

mod ages;
mod averages;
mod collector;
mod commit;
mod controller;
mod counters;
mod disk;
mod groups;
mod health;
mod largest;
mod leaders;
mod logs;
mod process;
mod recorder;
mod rejoin;
mod replication;
mod request_times;
mod rotation;
mod unattended;

pub(super) use averages::Average;
pub use collector::{Collector, NodeScrape, Scrape};
pub(super) use controller::ClusterCounts;
pub(super) use groups::{PartitionLag, TopicLag};
pub(super) use logs::{PartitionLog, TopicLogs};
pub use recorder::{RANKED_GROUPS, Recorder};
pub(super) use replication::Leadership;
pub(super) use request_times::Times;
