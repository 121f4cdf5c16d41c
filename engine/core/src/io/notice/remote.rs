//! Notices about a partition's objects.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use crate::id::{LeaderEpoch, Offset};
use crate::remote::store::Outage;

/// What has happened to the objects of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteNotice {
    /// Uploads and deletions wait. A shard reports an outage for one partition only.
    Stalled(Stall),
    /// They continue.
    Resumed,
    /// A read has failed, and its client retries.
    ReadFailed(Stall),
    /// The leader's log was shorter than the store's, or differed. It restarts at this offset.
    Restarted(Offset),
}

/// Why a partition's uploads and deletions wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stall {
    /// The store fails.
    Store(Outage, Arc<str>),
    /// The manifest belongs to another cluster.
    Foreign,
    /// Another leader has claimed the manifest with this epoch.
    Fenced(LeaderEpoch),
    /// The log differs from the objects before this offset, or ends earlier.
    Diverged(Offset),
    /// Neither tier has these offsets.
    Uncovered(Range<Offset>),
    /// The object with this key is missing or damaged, for this reason.
    Object(String, String),
    /// The local batches from this offset on fail their check, or cannot be read.
    Unreadable(Offset),
}

impl Stall {
    /// What the operator can do.
    #[must_use]
    pub fn remedy(&self, topic: &str, index: u32) -> String {
        match self {
            Stall::Store(outage, _) => outage_remedy(*outage).to_owned(),
            Stall::Foreign => "another cluster was restored from this store; stop this cluster, \
                               or correct its remote.log.storage.url"
                .to_owned(),
            Stall::Fenced(_) | Stall::Diverged(_) => format!(
                "make sure that no copy of this cluster runs, then run `corelog topic reclaim \
                 {topic} --partition {index}`, which moves the differing local records to \
                 truncated/"
            ),
            Stall::Object(key, _) if key.ends_with("/manifest") => {
                "restore that object from a copy; or delete it, and give up the offsets below the \
                 local start with DeleteRecords"
                    .to_owned()
            }
            Stall::Uncovered(_) => {
                "check remote.log.storage.url, and restore the objects of this partition with the \
                 version of its manifest that lists those offsets; or give them up with \
                 DeleteRecords"
                    .to_owned()
            }
            Stall::Object(..) => {
                "check remote.log.storage.url and the bucket's lifecycle rules, and restore the \
                 objects that `corelog cluster verify --remote` names; or give up their offsets \
                 with DeleteRecords"
                    .to_owned()
            }
            Stall::Unreadable(_) => {
                "uploads continue after the repair; see `corelog cluster verify`".to_owned()
            }
        }
    }
}

fn outage_remedy(outage: Outage) -> &'static str {
    match outage {
        Outage::NotConfigured => {
            "set remote.log.storage.system.enable and remote.log.storage.url on this broker"
        }
        Outage::Unverified => "see what `corelog cluster status` says about the store",
        Outage::Unreachable => "check the store, remote.log.storage.endpoint and the network",
        Outage::Slow => "check the store's load and the network",
        Outage::Denied => "give the broker keys that may get, put, list and delete objects",
        Outage::NoCredentials => "check the broker's role or identity, and the service for it",
        Outage::Inaccessible => {
            "mount the directory read-write, and let the broker's user read and write it"
        }
        Outage::Rejected => "change the setting of the bucket that the store's response names",
        Outage::Unordered => "use a bucket that lists keys in order",
        Outage::NoBucket => "create or mount the store, or correct remote.log.storage.url",
        Outage::Full => "add space to the store, or lower retention.ms or retention.bytes",
        Outage::Corrupt => "check the store's disks, and any proxy in front of the store",
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stall::Store(_, text) => write!(f, "the store fails: {text}"),
            Stall::Foreign => f.write_str("the remote manifest belongs to another cluster"),
            Stall::Fenced(epoch) => {
                write!(f, "another leader has claimed the remote manifest in epoch {}", epoch.0)
            }
            Stall::Diverged(offset) => {
                write!(f, "the local log differs from the store before offset {offset}")
            }
            Stall::Uncovered(Range { start, end }) => {
                write!(f, "the remote manifest lacks the offsets {start} to {}", end.0 - 1)
            }
            Stall::Object(key, why) => write!(f, "the object {key} is unusable: {why}"),
            Stall::Unreadable(offset) => {
                write!(f, "local batches from offset {offset} on are damaged or unreadable")
            }
        }
    }
}
