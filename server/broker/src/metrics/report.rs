//! How the broker is at one moment: the bodies of `/readyz` and `/status`.

use serde::{Deserialize, Serialize};

/// What is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Check {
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
}

impl Check {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Check::Running => "running",
            Check::Shards => "shards",
            Check::Directories => "directories",
            Check::Disk => "disk",
            Check::Partitions => "partitions",
        }
    }
}

/// A check that fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Problem {
    pub(crate) check: Check,
    pub(crate) reason: String,
    pub(crate) remedy: String,
}

impl Problem {
    pub(super) fn new(check: Check, reason: impl Into<String>, remedy: &str) -> Problem {
        Problem { check, reason: reason.into(), remedy: remedy.to_owned() }
    }
}

/// The result of the checks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Health {
    pub(crate) healthy: bool,
    pub(crate) problems: Vec<Problem>,
}

impl Health {
    pub(crate) fn of(problems: Vec<Problem>) -> Health {
        Health { healthy: problems.is_empty(), problems }
    }
}

/// The body of `/status`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Status {
    #[serde(flatten)]
    pub(crate) health: Health,
    /// `None` while the shards cannot be asked.
    pub(crate) broker: Option<Summary>,
}

/// Which broker it is, and what it has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) version: String,
    pub(crate) cluster_id: String,
    pub(crate) node_id: i32,
    /// Where Kafka's protocol is served.
    pub(crate) addresses: Vec<String>,
    pub(crate) uptime_seconds: f64,
    pub(crate) topics: u64,
    pub(crate) partitions: u64,
    pub(crate) groups: u64,
    pub(crate) directories: Vec<Directory>,
    /// The groups that are furthest behind in records, the furthest first.
    pub(crate) lag: Vec<GroupLag>,
}

/// A data directory of the settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Directory {
    pub(crate) path: String,
    pub(crate) online: bool,
    /// `None` if the file system does not say.
    pub(crate) space: Option<Space>,
}

/// Of a file system.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Space {
    pub(crate) free_bytes: u64,
    pub(crate) total_bytes: u64,
}

/// How far a group is behind.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct GroupLag {
    pub(crate) group: String,
    pub(crate) has_members: bool,
    /// In all its partitions.
    pub(crate) records: u64,
    /// The age of the oldest unread batch that was looked at.
    pub(crate) seconds: Option<f64>,
}
