//! The reports of the restores of a group and of subjects.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// What the restore of a group has set, or would.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct GroupRestored {
    /// Nothing was written.
    pub dry_run: bool,
    /// The time that was asked for.
    pub as_of_ms: Option<i64>,
    /// Its name.
    pub group: String,
    /// Whether it is a share group.
    pub is_queue: bool,
    /// When the latest of these positions was stored.
    pub time_ms: i64,
    /// By topic and partition.
    pub partitions: Vec<PositionReport>,
    /// How the group differs from that time.
    pub changed: BTreeSet<String>,
    /// What is missing.
    pub lost: BTreeSet<String>,
}

/// A committed offset, or a queue's start offset.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PositionReport {
    /// The topic's present name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// Before the restore.
    pub before: Option<i64>,
    /// At the earlier time.
    pub saved: i64,
    /// The same within the log's present range.
    pub after: i64,
    /// When the group's coordinator stored it.
    pub time_ms: i64,
}

/// The subjects that a broker has found in the history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SubjectsFound {
    /// In the format of `corelog schema export`.
    pub export: serde_json::Value,
    /// What was skipped as damaged.
    pub lost: BTreeSet<String>,
}

impl GroupRestored {
    pub(crate) fn add(&mut self, position: PositionReport) {
        if position.after != position.saved {
            let topic = &position.topic;
            self.changed.insert(format!("positions are moved into the present range of {topic}"));
        }
        self.time_ms = self.time_ms.max(position.time_ms);
        self.partitions.push(position);
    }
}
