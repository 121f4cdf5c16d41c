//! The orders and the reports of `corelog topic history` and `corelog topic purge`.

use serde::{Deserialize, Serialize};

/// Whose history is deleted: that of all topics with this name and this id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PurgeOrder {
    /// Their name.
    pub name: Option<String>,
    /// The id of one.
    pub id: Option<String>,
    /// How long the job waits for the objects to go. The purge goes on without it.
    pub timeout_ms: u64,
}

/// What can be restored.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct History {
    /// How long the store keeps what is deleted now; null without backups.
    pub keep_ms: Option<u64>,
    /// By name, and then oldest first.
    pub topics: Vec<TopicHistory>,
    /// The number of topics that did not fit.
    pub omitted: usize,
    /// What holds for all of them.
    pub notes: Vec<String>,
}

/// What the store has of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicHistory {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: String,
    /// Null if it is older than the history.
    pub created_ms: Option<i64>,
    /// Null for a live topic.
    pub deleted_ms: Option<i64>,
    /// When a deleted topic leaves the store.
    pub expires_ms: Option<i64>,
    /// The number of its partitions.
    pub partitions: u32,
    /// The earliest time that can be restored; null if no record is saved.
    pub from_ms: Option<i64>,
    /// Its last upload, or else `from_ms`. A live topic with backups has any later time too.
    pub until_ms: Option<i64>,
    /// Of all its objects.
    pub bytes: u64,
    /// Of those that only the history needs.
    pub history_bytes: u64,
    /// What a restore would lack.
    pub notes: Vec<String>,
}

/// What a purge has deleted, or would.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Purged {
    /// Nothing was written.
    pub dry_run: bool,
    /// The topics as they were before.
    pub topics: Vec<TopicHistory>,
    /// What is not deleted yet. The brokers go on with it.
    pub pending: Vec<String>,
    /// What a purge does not delete.
    pub stays: Vec<String>,
}
