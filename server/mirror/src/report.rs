//! A command's queries to a node's copier, and the answers: JSON in a tagged field of
//! DescribeLogDirs. Nodes of different releases exchange these, so fields are only ever added.

use std::collections::BTreeMap;

use corelog_client::shell;
use corelog_metadata::schedule::PAUSED;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use serde::{Deserialize, Serialize};

/// A question or an order. It may hold credentials, and so has no `Debug`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Query {
    /// The node's part of one mirror, or of all.
    Status(Option<String>),
    /// Tries a mirror's settings, and changes nothing.
    Check(Check),
    /// Has the syncing node run a whole round that begins after this query.
    Sync(Round),
    /// Asks the syncing node which offsets of this mirror it no longer holds back.
    Released(String),
}

impl Query {
    /// The request that carries it, and describes no log.
    pub(crate) fn request(&self) -> DescribeLogDirsRequest {
        let mirrors = Some(serde_json::to_vec(self).expect("a query is JSON").into());
        DescribeLogDirsRequest { topics: Some(Vec::new()), mirrors, ..Default::default() }
    }
}

/// A mirror that a command is about to create or update.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Check {
    /// The mirror's name.
    pub mirror: String,
    /// Changes to the stored cluster configs.
    pub changes: Vec<(String, Option<String>)>,
    /// Whether existing local topics are to be compared with the source's, instead of refused.
    pub adopts: bool,
    /// Whether an adoption is to find the last records that the source lacks, instead of refusing.
    pub sets_aside: bool,
}

/// What becomes of existing local topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Adopts {
    /// They are refused.
    Nothing,
    /// They are continued if the source has all their records.
    Continued,
    /// Also if their last records have to be set aside.
    Diverged,
}

impl Check {
    /// What the flags ask for.
    #[must_use]
    pub fn adoption(&self) -> Adopts {
        match (self.adopts, self.sets_aside) {
            (false, _) => Adopts::Nothing,
            (true, false) => Adopts::Continued,
            (true, true) => Adopts::Diverged,
        }
    }
}

/// A round of the sync that a command waits for.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Round {
    /// The mirror's name.
    pub mirror: String,
    /// The topics that are about to be promoted.
    pub promoted: Vec<String>,
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// By the mirror's name.
    Status(BTreeMap<String, NodeReport>),
    /// The settings work.
    Checked(Checked),
    /// The round has ended, with these obstacles to a promotion.
    Synced(Vec<Problem>),
    /// No offset is held back that the source had so many milliseconds ago, if that is known.
    Released(Option<u64>),
    /// Another node runs the sync, or this one does not know the mirror yet.
    NotSyncing,
    /// The query has failed.
    Failed(Problem),
}

/// A condition and its remedy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    /// A stable name, for programs.
    pub kind: String,
    /// Whether something that should follow the source does not.
    pub is_fault: bool,
    /// What is wrong.
    pub problem: String,
    /// What the operator should do.
    pub remedy: String,
}

impl Problem {
    /// A condition that makes the cluster unhealthy.
    pub fn fault(kind: &str, problem: impl Into<String>, remedy: impl Into<String>) -> Problem {
        let (kind, problem, remedy) = (kind.to_owned(), problem.into(), remedy.into());
        Problem { kind, is_fault: true, problem, remedy }
    }

    /// A condition that the operator should know of.
    pub fn note(kind: &str, problem: impl Into<String>, remedy: impl Into<String>) -> Problem {
        Problem { is_fault: false, ..Problem::fault(kind, problem, remedy) }
    }

    /// What hinders a promotion while a holding topic sends at the source with these addresses.
    #[must_use]
    pub fn sending(topic: &str, source: &str) -> Problem {
        let flags = format!("--config {PAUSED}=true {}", shell::flag("bootstrap", source));
        let problem = format!("holding topic `{topic}` is not paused at the source");
        let remedy = format!("run `{}`", shell::command("topic alter", topic, &flags));
        Problem::fault("schedule_running", problem, remedy)
    }
}

/// What a check has found at the source.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Checked {
    /// The source's cluster id.
    pub cluster_id: String,
    /// The selected topics, each with its number of partitions.
    pub topics: BTreeMap<String, u32>,
    /// The local topics that can be adopted, each with its value of `mirror.source`.
    pub adoptable: BTreeMap<String, String>,
    /// What has to be set aside before those topics, or mirrored ones, can follow.
    pub tails: Vec<Tail>,
    /// What will not follow.
    pub notes: Vec<Problem>,
}

/// The last records of a local log, from where it may differ from the source's.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Tail {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The first offset.
    pub from: i64,
    /// The log's end.
    pub end: i64,
}

/// One node's part of a mirror.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    /// All topics that the mirror writes, by this node's metadata.
    pub topics: BTreeMap<String, TopicReport>,
    /// The topics that the mirror has sealed, each with `Seal::name`.
    pub sealed: BTreeMap<String, String>,
    /// The problems of no single partition, such as an unreachable broker.
    pub problems: Vec<Problem>,
    /// The bytes that this process has copied.
    pub copied_bytes: u64,
    /// From the syncing node only.
    pub sync: Option<SyncReport>,
}

/// One node's part of a topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicReport {
    /// The number of local partitions.
    pub partitions: u32,
    /// The partitions that the node leads.
    pub led: Vec<PartitionReport>,
}

/// What a partition's copier does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CopyState {
    /// The copy has passed the comparison, and follows.
    Copying,
    /// The copier looks for the log end, or compares.
    #[default]
    Starting,
    /// The mirror is paused or sealed.
    Paused,
    /// The local log has refused appends for some time, or the copier does not respond.
    Blocked,
    /// The source has not served the partition for some time.
    Unreachable,
    /// The copy cannot continue the source's log.
    Stopped,
}

/// A partition, as its leader's copier sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionReport {
    /// The partition's index.
    pub partition: i32,
    /// The local leader epoch. Of two reports, that with the higher one counts.
    pub leader_epoch: i32,
    /// What the copier does.
    pub state: CopyState,
    /// The offset up to which the copy is committed.
    pub end: Option<i64>,
    /// The offset before which the source has deleted records that the copy has yet to delete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted_before: Option<i64>,
    /// The source's last known high watermark.
    pub source_end: Option<i64>,
    /// The source's last stable offset at that time.
    pub source_stable: Option<i64>,
    /// Whether the copy has a transaction that may be open here alone.
    pub has_open_transaction: bool,
    /// The time since the request that brought those two offsets was sent.
    pub contact_age_ms: Option<u64>,
    /// How far the copy may be behind: 0 while the source confirms that nothing is missing.
    pub lag_ms: Option<u64>,
    /// Why the partition does not follow, unless [`NodeReport::problems`] says so.
    pub problem: Option<Problem>,
}

/// The sync of topics, configs, offsets and ACLs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SyncReport {
    /// The time since the last complete round began, or the age of the offsets that it held back.
    pub age_ms: Option<u64>,
    /// The groups and queues whose offsets follow.
    pub groups: u64,
    /// The ACLs that follow.
    pub acls: u64,
    /// What failed, was skipped or was omitted.
    pub problems: Vec<Problem>,
    /// The holding topics that are not paused at the source, each with its target.
    pub sending: BTreeMap<String, String>,
}
