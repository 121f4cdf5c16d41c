//! How the broker is at one moment: the bodies of `/readyz` and `/status`.

use serde::{Deserialize, Serialize};

/// What is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Check {
    /// Recovery is done, and no stop has begun.
    Running,
    /// Each shard answers.
    Shards,
    /// Each data directory is online.
    Directories,
    /// There is room for what producers send.
    Disk,
    /// Each partition is online.
    Partitions,
    /// The controller has not fenced the broker.
    Unfenced,
}

impl Check {
    pub fn name(self) -> &'static str {
        match self {
            Check::Running => "running",
            Check::Shards => "shards",
            Check::Directories => "directories",
            Check::Disk => "disk",
            Check::Partitions => "partitions",
            Check::Unfenced => "unfenced",
        }
    }
}

/// A check that fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub check: Check,
    pub reason: String,
    pub remedy: String,
}

impl Problem {
    pub(super) fn new(check: Check, reason: impl Into<String>, remedy: &str) -> Problem {
        Problem { check, reason: reason.into(), remedy: remedy.to_owned() }
    }
}

/// The result of the checks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Health {
    pub healthy: bool,
    pub problems: Vec<Problem>,
}

impl Health {
    pub fn of(problems: Vec<Problem>) -> Health {
        Health { healthy: problems.is_empty(), problems }
    }
}

/// The body of `/status`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    #[serde(flatten)]
    pub health: Health,
    /// `None` while the shards cannot be asked.
    pub broker: Option<Summary>,
}

/// Which broker it is, and what it has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Summary {
    pub version: String,
    pub cluster_id: String,
    pub node_id: i32,
    /// Where Kafka's protocol is served.
    pub addresses: Vec<String>,
    pub uptime_seconds: f64,
    pub topics: u64,
    pub partitions: u64,
    pub groups: u64,
    pub directories: Vec<Directory>,
    /// The groups that are furthest behind in records, the furthest first.
    pub lag: Vec<GroupLag>,
}

/// A data directory of the settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Directory {
    pub path: String,
    pub online: bool,
    /// `None` if the file system does not say.
    pub space: Option<Space>,
}

/// Of a file system.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Space {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

/// How far a group is behind.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GroupLag {
    pub group: String,
    pub has_members: bool,
    /// Older brokers do not report it.
    #[serde(default)]
    pub members: u64,
    /// In all its partitions.
    pub records: u64,
    /// The age of the oldest unread batch that was looked at.
    pub seconds: Option<f64>,
}
