//! What a catalog reports, each with its remedy.

use std::fmt;

use corelog_base::id::TopicId;
use corelog_metadata::settings::cluster::HISTORY_LEVEL;

use crate::frame::Malformed;
use crate::store::{Outage, StoreError, StoreResult};

const NO_HISTORY: &str = "The backups keep no history, so a deletion cannot be undone";

/// A finding about the store as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// Requests fail repeatedly.
    Store(StoreError),
    /// The store has accepted a write whose condition did not hold.
    IgnoresConditions,
    /// The cluster with this id owns the store.
    Foreign(String),
    /// `cluster` has vanished. With the key of the adoption object.
    Missing(String),
    /// `cluster` is damaged. With the key of the adoption object.
    Damaged(String),
    /// `cluster` has a mark that the metadata lack. With the key of the adoption object.
    Forked(String),
    /// The store has newer metadata than the keeper. With the key of the adoption object.
    Behind(String),
    /// A later release has written an object.
    Newer(Malformed),
    /// No broker writes `cluster`.
    NoKeeper,
    /// A config change or a snapshot has failed for this reason.
    Metadata(String),
    /// The number of prefixes that belong to no topic and have no flag, and the first of them.
    Unknown(usize, TopicId),
    /// The topic of this name exists, and has the deletion flag with this key.
    Revived(String, String),
    /// The bucket keeps the earlier versions of its objects.
    Versioned,
    /// The cluster lacks the feature level of the history, for this reason.
    NoHistory(String),
    /// An operator has lowered that level.
    Lowered,
    /// Backups are turned off, and their objects stay for up to so many hours.
    Ended(u64),
    /// The number of topics whose ended backups are overdue, and the first of them.
    Leftovers(usize, TopicId),
    /// The record of a deleted topic with this key is damaged.
    DamagedRecord(String),
    /// This topic was deleted before its purge had ended, and is kept.
    Unpurged(TopicId),
}

impl Problem {
    /// Whether uploads or backups suffer.
    #[must_use]
    pub fn is_fault(&self) -> bool {
        use Problem::{DamagedRecord, Ended, Leftovers, Lowered, NoHistory, Unknown, Versioned};
        let is_about_history =
            matches!(self, NoHistory(_) | Lowered | Ended(_) | Leftovers(..) | DamagedRecord(_));
        !is_about_history && !matches!(self, Unknown(..) | Versioned | Problem::Unpurged(_))
    }

    pub(super) fn of(result: &StoreResult) -> Problem {
        Problem::Store(match result {
            Err(error) => error.clone(),
            Ok(_) => StoreError::Unavailable(Outage::Unreachable, "an unexpected response".into()),
        })
    }

    /// What is wrong.
    #[must_use]
    pub fn summary(&self) -> String {
        match self {
            Problem::Store(StoreError::Unavailable(_, text)) => {
                format!("Requests to the remote store fail: {text}")
            }
            Problem::Store(StoreError::Conflict) => {
                "The remote store refuses valid conditional writes".into()
            }
            Problem::Store(StoreError::TooLong(excess, _)) => {
                format!("An object of the remote store has {excess}")
            }
            Problem::Store(_) => "The remote store does not find its objects".into(),
            Problem::IgnoresConditions => {
                "The remote store ignores conditional writes, so nothing is uploaded".into()
            }
            Problem::Foreign(id) => {
                format!("The remote store belongs to another cluster (id {id:?})")
            }
            Problem::Missing(_) => {
                "The remote store lacks the object `cluster`, which this cluster wrote".into()
            }
            Problem::Damaged(_) => "The remote object `cluster` is damaged".into(),
            Problem::Forked(_) => {
                "The remote store was written from another copy of this cluster's files".into()
            }
            Problem::Behind(_) => "The remote store has newer metadata than this broker".into(),
            Problem::Newer(what) => format!("The remote store has {what}"),
            Problem::NoKeeper => "No broker writes the remote object `cluster`".into(),
            Problem::Metadata(why) => {
                format!("The metadata of the remote store cannot be saved: {why}")
            }
            Problem::Unknown(count, first) => {
                format!("The remote store has folders of unknown topics: {count}, first {first}")
            }
            Problem::Revived(name, _) => {
                format!("The remote store lists topic {name:?} as deleted, so a restore skips it")
            }
            Problem::Versioned => "The bucket keeps replaced and deleted objects as versions, and \
                some stores stop accepting an object that has 10,000 of them"
                .into(),
            Problem::NoHistory(why) => format!("{NO_HISTORY}: {why}"),
            Problem::Lowered => format!("{NO_HISTORY}: corelog.version was lowered"),
            Problem::Ended(hours) => format!(
                "Backups are turned off, and their objects stay for up to {hours} h, with the \
                 records that are deleted meanwhile"
            ),
            Problem::Leftovers(count, first) => {
                format!("Ended backups have left the folders of topics: {count}, first {first}")
            }
            Problem::Unpurged(id) => {
                format!("The topic {id} was deleted before its purge had ended, and is kept")
            }
            Problem::DamagedRecord(key) => {
                format!("The remote object `{key}`, which keeps a deleted topic, is damaged")
            }
        }
    }

    /// What to do.
    #[must_use]
    pub fn remedy(&self) -> String {
        match self {
            Problem::Store(StoreError::Unavailable(outage, _)) => remedy_of(*outage).into(),
            Problem::Store(_) | Problem::IgnoresConditions => {
                "Use a store that supports If-Match and If-None-Match on PUT".into()
            }
            Problem::Foreign(_) => "Give this cluster its own remote.log.storage.url, or run \
                `corelog cluster restore` on an empty cluster"
                .into(),
            Problem::Missing(key) => format!(
                "Check remote.log.storage.url and the mount. If the store is lost for good, \
                 create an empty object `{key}` under that URL"
            ),
            Problem::Damaged(key) => {
                format!("If the store is this cluster's, create an empty object `{key}` in it")
            }
            Problem::Forked(key) => format!(
                "Check that this broker reaches the controllers. Give a copy its own \
                 remote.log.storage.url. To continue from these files instead, stop any other \
                 copy, and create an empty object `{key}` in the store"
            ),
            Problem::Behind(key) => format!(
                "If the cluster was recovered from older files, run `corelog cluster restore` on \
                 an empty cluster, or create an empty object `{key}` in the store to replace the \
                 newer metadata"
            ),
            Problem::Newer(_) => "Upgrade this broker".into(),
            Problem::NoKeeper => {
                "Check remote.log.storage.url and the clock of the broker with the lowest id".into()
            }
            Problem::Metadata(_) => {
                "Check that the controllers run, and that all nodes are upgraded".into()
            }
            Problem::Unknown(..) => "Delete the folders if their records are not needed".into(),
            Problem::Revived(_, key) => {
                format!("Delete the topic again, or delete the object `{key}` to keep the topic")
            }
            Problem::Versioned => "Make sure that a lifecycle rule expires noncurrent versions; \
                brokers cannot see that rule"
                .into(),
            Problem::NoHistory(_) => {
                "Upgrade and start every broker and controller; the history then begins".into()
            }
            Problem::Lowered => {
                format!("Run `corelog feature upgrade corelog.version={HISTORY_LEVEL}`")
            }
            Problem::Ended(_) => "Set remote.log.backup.interval.ms on every node to resume them, \
                or delete a topic's objects now with `corelog topic purge`"
                .into(),
            Problem::Leftovers(..) => "Check that their partitions have leaders, and that no node \
                still has remote.log.backup.interval.ms"
                .into(),
            Problem::Unpurged(id) => {
                format!("To erase all of it now, run `corelog topic purge --id={id}`")
            }
            Problem::DamagedRecord(_) => "Put back a sound version, restore the topic with \
                --skip-damaged, or delete it for good with `corelog topic purge`"
                .into(),
        }
    }
}

fn remedy_of(outage: Outage) -> &'static str {
    match outage {
        Outage::NotConfigured | Outage::Unverified => "Check remote.log.storage.url",
        Outage::Unreachable | Outage::Slow => "Check the store, its endpoint and the network",
        Outage::Denied => "Check the keys, and their rights to get, put, list and delete",
        Outage::NoCredentials => "Check the broker's role or identity, and the service for it",
        Outage::Inaccessible => {
            "Mount the directory read-write, and let the broker's user read and write it"
        }
        Outage::Rejected => "Change the setting of the bucket that the store's response names",
        Outage::Unordered => {
            "Use a bucket that lists keys in order, unlike a directory bucket of S3 Express, and \
             restart the broker"
        }
        Outage::NoBucket => "Create the bucket or directory, or correct remote.log.storage.url",
        Outage::Full => "Free space in the store, or raise its quota",
        Outage::Corrupt => "Check the store's disks, and any proxy before it",
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}.", self.summary(), self.remedy())
    }
}
