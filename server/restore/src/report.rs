//! What a broker answers to an order, as JSON.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// A broker's answer. `R` is the report of the order's task.
#[derive(Debug, Serialize, Deserialize)]
pub enum Answer<R = Report> {
    /// Only this other broker runs a restore.
    Elsewhere(i32),
    /// The restore runs.
    Working(Progress),
    /// The restore has stopped, for this reason.
    Failed(String),
    /// The restore, or its dry run, is complete.
    Done(R),
}

/// How far a restore is.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Progress {
    /// The current step.
    pub step: String,
    /// Its finished work.
    pub done: u64,
    /// All its work, or 0.
    pub total: u64,
    /// A failure that is being retried.
    pub obstacle: Option<String>,
}

/// What a restore has brought back, or would.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// Nothing was written.
    pub dry_run: bool,
    /// An earlier command has completed the restore.
    pub was_complete: bool,
    /// When the previous owner last renewed its ownership; -1 if that is unknown.
    pub last_seen_ms: i64,
    /// The time to which the cluster has gone back.
    #[serde(default)]
    pub as_of_ms: Option<i64>,
    /// When the metadata snapshot was taken.
    pub metadata_ms: Option<i64>,
    /// All but the coordinators' topics, by name.
    pub topics: Vec<TopicReport>,
    /// The number of SCRAM users.
    pub users: usize,
    /// The number of ACLs.
    pub acls: usize,
    /// The number of entities with quotas.
    pub quotas: usize,
    /// The number of groups with offsets.
    pub groups: usize,
    /// The number of share groups.
    pub queues: usize,
    /// The groups that start over at the first record of some partition.
    #[serde(default)]
    pub restarted_groups: Names,
    /// The queues that start over where they began in some partition.
    #[serde(default)]
    pub restarted_queues: Names,
    /// Of a verification: the sound objects that only the history has, and their bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified: Option<(usize, u64)>,
    /// How the cluster differs from the lost one.
    pub changed: BTreeSet<String>,
    /// What is lost besides the changes after the times above.
    pub lost: BTreeSet<String>,
}

/// A list of bounded size.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Names {
    /// The first names, in order.
    pub names: Vec<String>,
    /// The number of those that did not fit.
    pub omitted: usize,
}

impl Names {
    /// The most bytes that the names of one list have together.
    const BYTES: usize = 1 << 20;

    pub(crate) fn of(all: &BTreeSet<String>) -> Names {
        let mut bytes = 0;
        let fitting = all.iter().take_while(|name| {
            bytes += name.len();
            bytes <= Names::BYTES
        });
        let names = Vec::from_iter(fitting.cloned());
        Names { omitted: all.len() - names.len(), names }
    }
}

/// A restored topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicReport {
    /// Its name.
    pub name: String,
    /// Its id, as before.
    pub id: String,
    /// Its records stay in the store.
    pub tiered: bool,
    /// In this cluster.
    pub replication_factor: u16,
    /// In the lost cluster.
    pub former_replication_factor: u16,
    /// In order.
    pub partitions: Vec<PartitionReport>,
}

/// A restored partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PartitionReport {
    /// Its index.
    pub partition: u32,
    /// Its log start offset.
    pub start_offset: i64,
    /// The first offset that the store lacks.
    pub end_offset: i64,
    /// The size of its batches.
    pub bytes: u64,
    /// The time up to which its last upload has saved it.
    pub saved_ms: Option<i64>,
}

/// What the restore of one topic has brought back, or would.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TopicRestored {
    /// Nothing was written.
    pub dry_run: bool,
    /// The new topic's name.
    pub name: String,
    /// Its id, which a dry run lacks.
    pub id: Option<String>,
    /// The name of the topic whose records it has.
    pub source: String,
    /// That topic's id.
    pub source_id: String,
    /// The time that was asked for.
    pub as_of_ms: Option<i64>,
    /// Of the new topic.
    pub replication_factor: u16,
    /// Of the new topic.
    pub configs: BTreeMap<String, String>,
    /// In order.
    pub partitions: Vec<PartitionReport>,
    /// The groups that have their offsets in the new topic.
    pub groups: Vec<String>,
    /// How the new topic differs from its source.
    pub changed: BTreeSet<String>,
    /// What is missing.
    pub lost: BTreeSet<String>,
}
