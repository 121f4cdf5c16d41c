//! The keys of all objects, relative to the URL's prefix.

use corelog_base::id::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition};

use crate::cluster::{Revision, SnapshotRef};
use crate::manifest::Name;

/// The object that names the store's owner.
pub const CLUSTER: &str = "cluster";
/// The object with the report of a restore.
pub const RESTORE: &str = "restore";
/// The folder of the metadata snapshots.
pub const SNAPSHOTS: &str = "metadata";
/// The folder of the flags of deleted topics.
pub const DELETED: &str = "deleted";
/// The folder of the records that keep deleted topics.
pub const KEPT: &str = "kept";
/// The folder of the objects with which brokers test conditional writes and listings.
pub const PROBES: &str = "probe";

/// The meaning of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key<'a> {
    /// See [`CLUSTER`].
    Cluster,
    /// See [`snapshot`].
    Snapshot(Revision),
    /// See [`deleted`].
    Deleted(TopicId, &'a str),
    /// See [`kept`].
    Kept(TopicId, &'a str),
    /// See [`topic`].
    Topic(TopicId),
    /// See [`manifest`].
    Manifest(TopicPartition),
    /// See [`object`].
    Object(TopicPartition, Name),
    /// See [`page`].
    Page(TopicPartition, Name),
    /// See [`history`].
    History(TopicPartition, Name),
}

/// A metadata snapshot.
#[must_use]
pub fn snapshot(snapshot: &SnapshotRef) -> String {
    let Revision { generation, offset } = snapshot.revision;
    format!("{SNAPSHOTS}/{generation}-{offset:020}-{:016x}.snapshot", snapshot.nonce)
}

/// The permanent flag which says that this owner has deleted the topic.
#[must_use]
pub fn deleted(topic: TopicId, owner: &str) -> String {
    format!("{DELETED}/{topic}.{owner}")
}

/// The folder of the records of the deleted topics that had this name, or one with the same hash.
/// The name itself might be no valid file name.
#[must_use]
pub fn kept_folder(name: &str) -> String {
    format!("{KEPT}/{:016x}", twox_hash::XxHash3_64::oneshot(name.as_bytes()))
}

/// The record which keeps the prefix of a topic that this owner has deleted.
#[must_use]
pub fn kept(name: &str, topic: TopicId, owner: &str) -> String {
    format!("{}/{topic}.{owner}", kept_folder(name))
}

/// The object with which an operator tells this owner to use the store as it is.
#[must_use]
pub fn adoption(owner: &str) -> String {
    format!("adopt-{owner}")
}

/// A topic's name, partition count and configs.
#[must_use]
pub fn topic(topic: TopicId) -> String {
    format!("{topic}/topic")
}

/// The folder of a partition.
#[must_use]
pub fn folder(partition: TopicPartition) -> String {
    format!("{}/{}", partition.topic, partition.index.0)
}

/// A partition's manifest. It sorts after the objects and pages, which sort by offset.
#[must_use]
pub fn manifest(partition: TopicPartition) -> String {
    format!("{}/manifest", folder(partition))
}

/// An object of batches.
#[must_use]
pub fn object(partition: TopicPartition, name: Name) -> String {
    format!("{}/{name}.log", folder(partition))
}

/// A page of a manifest.
#[must_use]
pub fn page(partition: TopicPartition, name: Name) -> String {
    format!("{}/{name}.page", folder(partition))
}

/// A page of a manifest's history.
#[must_use]
pub fn history(partition: TopicPartition, name: Name) -> String {
    format!("{}/{name}.history", folder(partition))
}

/// The most bytes of the object with this key. A reader of a snapshot or of batches usually knows
/// the exact length instead.
#[must_use]
pub fn longest(key: &str) -> u64 {
    let mib = match parse(key) {
        Some(Key::Snapshot(_) | Key::Object(..)) => 512,
        None if key == RESTORE => 64,
        Some(Key::Manifest(_) | Key::History(..)) => 16,
        Some(Key::Topic(_) | Key::Kept(..)) => 4,
        Some(Key::Cluster | Key::Page(..) | Key::Deleted(..)) | None => 1,
    };
    mib << 20
}

/// `None` for any other key.
#[must_use]
pub fn parse(key: &str) -> Option<Key<'_>> {
    match key.split_once('/') {
        None => (key == CLUSTER).then_some(Key::Cluster),
        Some((SNAPSHOTS, file)) => {
            let mut parts = file.strip_suffix(".snapshot")?.split('-');
            let (generation, offset) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            Some(Key::Snapshot(Revision { generation, offset }))
        }
        Some((DELETED, file)) => {
            let (topic, owner) = file.split_once('.')?;
            Some(Key::Deleted(TopicId::parse(topic)?, owner))
        }
        Some((KEPT, rest)) => {
            let (topic, owner) = rest.split_once('/')?.1.split_once('.')?;
            Some(Key::Kept(TopicId::parse(topic)?, owner))
        }
        Some((topic, "topic")) => TopicId::parse(topic).map(Key::Topic),
        Some((topic, rest)) => {
            let index = PartitionIndex(rest.split_once('/')?.0.parse().ok()?);
            let partition = TopicPartition { topic: TopicId::parse(topic)?, index };
            let file = key.strip_prefix(&folder(partition))?.strip_prefix('/')?;
            match file.split_once('.') {
                Some((name, "log")) => Some(Key::Object(partition, parse_name(name)?)),
                Some((name, "page")) => Some(Key::Page(partition, parse_name(name)?)),
                Some((name, "history")) => Some(Key::History(partition, parse_name(name)?)),
                _ => (file == "manifest").then_some(Key::Manifest(partition)),
            }
        }
    }
}

fn parse_name(text: &str) -> Option<Name> {
    let (base, rest) = text.split_once('-')?;
    let (epoch, nonce) = rest.rsplit_once('-')?;
    let (base, epoch) = (Offset(base.parse().ok()?), LeaderEpoch(epoch.parse().ok()?));
    let name = Name { base, epoch, nonce: u64::from_str_radix(nonce, 16).ok()? };
    (name.to_string() == text).then_some(name)
}
