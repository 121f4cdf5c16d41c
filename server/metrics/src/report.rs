//! How the broker is at one moment: the bodies of `/readyz` and `/status`.

use corelog_core::finding::INTERNAL_TOPICS;
use corelog_core::io::remote::RemoteFacts;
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
    /// The controller of a node without a broker responds.
    Controller,
    /// That controller knows the leader of its quorum.
    Quorum,
    /// Since the start, all replicas were once in sync. Only checked on request.
    Replicas,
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
            Check::Controller => "controller",
            Check::Quorum => "quorum",
            Check::Replicas => "replicas",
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
    /// Whether a coordinator, a leader or a disk has not responded, so that `lag` may lack groups.
    #[serde(default)]
    pub is_lag_partial: bool,
    /// `None` on a single node.
    #[serde(default)]
    pub replication: Option<Replication>,
    /// `None` without an object store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote: Option<RemoteLogs>,
}

/// What the object store has of partitions that this broker leads. A figure is `None` while the
/// remote manifest of one partition is unread.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RemoteLogs {
    /// Of the same partitions on this broker's disks.
    pub local_bytes: u64,
    /// Of their current records.
    pub bytes: Option<u64>,
    /// Of all objects, and of those that only the history needs. The keeper adds the deleted topics
    /// and the snapshots of the metadata.
    pub stored_bytes: Option<u64>,
    pub history_bytes: Option<u64>,
    /// Only on the keeper: the deleted topics that the store keeps.
    pub deleted_topics: u64,
    pub deleted_bytes: u64,
    pub objects: Option<u64>,
    /// What is due for upload, and the longest wait.
    pub lag_bytes: Option<u64>,
    pub lag_ms: u64,
    /// The age of the oldest change that the backup lacks; 0 without backups.
    pub unsaved_ms: u64,
}

impl RemoteLogs {
    pub(crate) const EMPTY: RemoteLogs = RemoteLogs {
        local_bytes: 0,
        bytes: Some(0),
        stored_bytes: Some(0),
        history_bytes: Some(0),
        deleted_topics: 0,
        deleted_bytes: 0,
        objects: Some(0),
        lag_bytes: Some(0),
        lag_ms: 0,
        unsaved_ms: 0,
    };

    pub(crate) fn add(&mut self, local_bytes: u64, facts: &RemoteFacts) {
        let plus =
            |sum: Option<u64>, more: u64| facts.end.and(sum).map(|sum| sum.saturating_add(more));
        self.local_bytes += local_bytes;
        self.bytes = plus(self.bytes, facts.bytes);
        self.stored_bytes = plus(self.stored_bytes, facts.stored_bytes);
        self.history_bytes = plus(self.history_bytes, facts.history_bytes);
        self.objects = plus(self.objects, facts.objects);
        self.lag_bytes = plus(self.lag_bytes, facts.lag_bytes);
        self.lag_ms = self.lag_ms.max(facts.lag_ms);
        self.unsaved_ms = self.unsaved_ms.max(facts.unsaved_ms);
    }
}

/// The broker's part in its cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Replication {
    /// The address of the active controller; `None` without contact.
    pub controller: Option<String>,
    /// The offset of the last metadata record that was applied.
    pub metadata_offset: Option<i64>,
    pub is_fenced: bool,
    /// The number of unfenced brokers.
    pub brokers: u64,
    /// The ids of the others that are registered.
    pub fenced_brokers: Vec<i32>,
    /// Partitions that are assigned to this broker.
    pub replicas: u64,
    /// Partitions that it leads.
    pub leaders: u64,
    /// Of those: with fewer in-sync replicas than their replication factor.
    pub under_replicated: Affected,
    /// With fewer than `min.insync.replicas`.
    pub under_min_isr: Affected,
    /// With exactly that many.
    pub at_min_isr: u64,
    /// With a reassignment in progress.
    pub reassigning: u64,
    /// Partitions of the whole cluster without a leader.
    pub leaderless: Affected,
    /// Followers that have had a fault, and no progress since.
    pub failed_followers: u64,
    /// The most offsets by which a follower here is below its leader's high watermark.
    pub max_follower_lag: u64,
    /// Leaders from which one shard cannot fetch; the most of any shard.
    pub unreachable_leaders: u64,
    /// Bytes of batches that its followers have received since the start.
    pub bytes_in: u64,
    /// Bytes of batches that it has sent to followers.
    pub bytes_out: u64,
    /// Truncations of its followers' logs.
    pub truncations: u64,
}

/// The partitions that are in some state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Affected {
    pub count: u64,
    /// One of them, as `TOPIC-PARTITION`.
    pub example: Option<String>,
}

impl Affected {
    pub(super) fn add(&mut self, topic: &str, partition: u32) {
        self.count += 1;
        keep_example(&mut self.example, topic, partition);
    }
}

/// Whether `TOPIC-PARTITION` names a partition of an internal topic.
#[must_use]
pub fn is_internal_partition(name: &str) -> bool {
    name.rsplit_once('-').is_some_and(|(topic, _)| INTERNAL_TOPICS.contains(&topic))
}

/// Keeps the first partition of a user's topic, or else the first partition.
pub(super) fn keep_example(example: &mut Option<String>, topic: &str, partition: u32) {
    let gives_way = |kept: &str| is_internal_partition(kept) && !INTERNAL_TOPICS.contains(&topic);
    if example.as_deref().is_none_or(gives_way) {
        *example = Some(format!("{topic}-{partition}"));
    }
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
    /// The age of the oldest unread record that was looked at.
    pub seconds: Option<f64>,
    /// Whether `records` lacks a partition: its end is unknown, or it has records and no commit.
    #[serde(default)]
    pub is_partial: bool,
    /// The partitions in which the group is behind, and which `seconds` does not cover.
    #[serde(default)]
    pub unknown_ages: u64,
    /// A share group's records that wait for another delivery, if all its coordinators tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<u64>,
}

impl GroupLag {
    /// Whether `seconds` is a lower bound.
    #[must_use]
    pub fn is_age_partial(&self) -> bool {
        self.is_partial || self.unknown_ages > 0
    }
}
