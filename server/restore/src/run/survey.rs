//! Reads the metadata and the manifests in the store.

use std::iter::repeat;

use bytes::Bytes;
use corelog_base::id::{PartitionIndex, Timestamp, TopicId, TopicPartition};
use corelog_base::record::BatchHeader;
use corelog_metadata::metadata::{Image, snapshot};
use corelog_metadata::tiered;
use corelog_remote::Malformed;
use corelog_remote::cluster::{ClusterObject, Revision, SnapshotRef, TopicObject};
use corelog_remote::keys::{self, Key};
use corelog_remote::manifest::{RemoteLog, RemoteManifest};
use corelog_remote::store::Operation;

use super::archive::Archive;
use super::bucket::Bucket;
use super::context::{Context, all};
use super::objects::Source;
use crate::error::{Error, Result};
use crate::plan::as_of::When;
use crate::plan::topics::{Destination, Planned, Saved};

pub(super) async fn cluster(cx: &Context) -> Result<ClusterObject> {
    let bucket = Bucket(cx);
    let found = bucket.get(keys::CLUSTER).await?;
    let fault = match found.map(|bytes| ClusterObject::decode(&bytes?)) {
        Some(Ok(cluster)) => return Ok(cluster),
        failed => failed.and_then(Result::err),
    };
    let snapshots = bucket.list(keys::SNAPSHOTS).await?;
    let newest = snapshots.keys().filter_map(|key| snapshot_name(key)).max();
    let has_topics = bucket.folders("").await?.iter().any(|name| TopicId::parse(name).is_some());
    if newest.is_none() && !has_topics {
        return Err(nothing_to_restore(cx));
    }
    bucket.damaged(keys::CLUSTER, fault, "the time when the cluster was last seen")?;
    rebuild_cluster(cx, newest).await
}

/// The revision and the nonce in a snapshot's key.
fn snapshot_name(key: &str) -> Option<(Revision, u64)> {
    let Key::Snapshot(revision) = keys::parse(key)? else { return None };
    let nonce = key.rsplit(['-', '.']).nth(1)?;
    Some((revision, u64::from_str_radix(nonce, 16).ok()?))
}

/// What the other objects say of the owner, which counts as running.
async fn rebuild_cluster(cx: &Context, newest: Option<(Revision, u64)>) -> Result<ClusterObject> {
    let (cluster_id, renewed) = ("(unknown)".to_owned(), Timestamp::NONE);
    let mut cluster = ClusterObject { cluster_id, renewed, renew_ms: 60_000, ..Default::default() };
    if let Some((revision, nonce)) = newest {
        let named = SnapshotRef { revision, nonce, taken: renewed, bytes: 0, checksum: 0 };
        let found = Bucket(cx).get(&keys::snapshot(&named)).await?;
        let bytes = found.clone().and_then(Result::ok).unwrap_or_default();
        let taken = BatchHeader::parse(&bytes).map_or(renewed, |first| first.max_timestamp);
        let checksum = crc32c::crc32c(&bytes);
        let bytes = match found {
            Some(Err(Malformed::TooLong(excess))) => excess.most,
            _ => bytes.len() as u64,
        };
        cluster.snapshot = Some(SnapshotRef { taken, bytes, checksum, ..named });
    }
    let saved = metadata(cx, &cluster).await?;
    let writers = saved.objects.values().map(|object| (object.revision, &*object.owner));
    let latest = writers.chain(tiered::owner(&saved.snapshot).map(|it| (saved.revision, it))).max();
    let (revision, owner) = latest.ok_or_else(|| nothing_to_restore(cx))?;
    Ok(ClusterObject { revision, owner: owner.to_owned(), ..cluster })
}

pub(super) fn nothing_to_restore(cx: &Context) -> Error {
    Error::Final(format!(
        "{} has no other cluster to restore; start an empty cluster with the lost one's \
         remote.log.storage.url",
        cx.node.url
    ))
}

pub(super) async fn metadata(cx: &Context, cluster: &ClusterObject) -> Result<Saved> {
    cx.step("reading the metadata", 0);
    let (bucket, mut saved, mut taken) = (Bucket(cx), Saved::default(), None);
    for one in [cluster.snapshot, cluster.previous].into_iter().flatten() {
        if let Some(image) = read_snapshot(cx, one).await? {
            (saved.snapshot, saved.revision, taken) = (image, one.revision, Some(one.taken.0));
            break;
        }
    }
    cx.report.borrow_mut().metadata_ms = taken;
    if taken.is_none() {
        let loss = "users, ACLs, quotas and the cluster's configs, and all that is not listed: the \
                    store has no snapshot, which needs remote.log.backup.interval.ms";
        cx.report.borrow_mut().lost.insert(loss.to_owned());
    }
    for key in bucket.list(keys::DELETED).await?.keys() {
        if let Some(Key::Deleted(id, owner)) = keys::parse(key) {
            saved.flags.insert((id, owner.to_owned()));
        }
    }
    for key in bucket.list(keys::KEPT).await?.keys() {
        if let Some(Key::Kept(id, _)) = keys::parse(key) {
            saved.kept.insert(id);
        }
    }
    let folders = bucket.folders("").await?;
    let ids = folders.iter().filter_map(|name| TopicId::parse(name));
    let objects = all(ids.map(|id| topic_object(cx, &saved, id))).await?;
    saved.objects.extend(objects.into_iter().flatten());
    Ok(saved)
}

pub(super) async fn read_snapshot(cx: &Context, one: SnapshotRef) -> Result<Option<Image>> {
    let (key, loss) = (keys::snapshot(&one), "the admin changes that only this snapshot has");
    let decode = |bytes: Bytes| {
        one.verify(&bytes)?;
        snapshot::decode(None, &bytes).map_err(|_| Malformed::Invalid)
    };
    Bucket(cx).read(Operation::get_whole(key, one.bytes), loss, decode).await
}

/// Reads the objects of a running cluster that belong to no partition. Damage counts as a loss.
pub(super) async fn verify(cx: &Context) -> Result<()> {
    cx.report.borrow_mut().lost.clear();
    let (bucket, named) = (Bucket(cx), named_snapshots(cx).await?);
    for one in &named {
        if read_snapshot(cx, *one).await?.is_none() && named_snapshots(cx).await? != named {
            return Err(Error::Transient("the snapshots keep changing".to_owned()));
        }
    }
    let (folders, image) = (bucket.folders("").await?, cx.image().await?);
    let topics = folders.iter().filter_map(|name| image.topic_by_id(TopicId::parse(name)?));
    let reads = topics.map(|topic| async move {
        let (key, loss) = (keys::topic(topic.id), format!("the settings of topic {}", topic.name));
        let found = bucket.get(&key).await?;
        match found.map(|bytes| TopicObject::decode(topic.id, &bytes?)) {
            Some(Err(fault)) => bucket.damaged(&key, Some(fault), &loss),
            // A snapshot describes each other topic.
            None if tiered::is_tiered(topic) => bucket.damaged(&key, None, &loss),
            _ => Ok(()),
        }
    });
    all(reads).await.map(drop)
}

async fn named_snapshots(cx: &Context) -> Result<Vec<SnapshotRef>> {
    let decode = |bytes: Bytes| ClusterObject::decode(&bytes);
    let get = Operation::get(keys::CLUSTER.to_owned(), None);
    let cluster = Bucket(cx).read(get, "the store's owner", decode).await?;
    Ok(cluster.into_iter().flat_map(|it| [it.snapshot, it.previous]).flatten().collect())
}

async fn topic_object(
    cx: &Context,
    saved: &Saved,
    id: TopicId,
) -> Result<Option<(TopicId, TopicObject)>> {
    let (key, known) = (keys::topic(id), saved.snapshot.topic_by_id(id));
    let is_deleted = saved.snapshot.was_removed(id) || saved.is_flagged(id);
    let loss = match known {
        Some(topic) => format!("the changes of topic {} since the snapshot", topic.name),
        None => format!("the topic with the id {id}"),
    };
    match Bucket(cx).get(&key).await?.map(|bytes| TopicObject::decode(id, &bytes?)) {
        Some(Ok(object)) => return Ok(Some((id, object))),
        Some(Err(fault)) if !is_deleted => Bucket(cx).damaged(&key, Some(fault), &loss)?,
        // Leaders may write before the topic's object exists.
        None if !is_deleted && known.is_none() => {
            cx.report.borrow_mut().lost.insert(format!("{loss}, whose name was never saved"));
        }
        _ => {}
    }
    Ok(None)
}

/// The topics with their manifests.
pub(super) async fn topics(
    cx: &Context,
    topics: Vec<(TopicId, TopicObject)>,
    to: Destination,
    when: When,
) -> Result<Vec<Planned>> {
    cx.step("reading the manifests", topics.iter().map(|one| u64::from(one.1.partitions)).sum());
    let reads = topics.iter().flat_map(|(id, saved)| {
        let partition = move |n| TopicPartition { topic: *id, index: PartitionIndex(n) };
        (0..saved.partitions).map(move |n| state(cx, saved, partition(n), when))
    });
    let mut manifests = all(reads).await?.into_iter();
    let planned = topics.into_iter().map(|topic| {
        let own = manifests.by_ref().take(topic.1.partitions as usize).collect();
        Planned::new(topic, own, to)
    });
    Ok(planned.collect())
}

/// A partition's manifest, with the log that is restored.
async fn state(
    cx: &Context,
    topic: &TopicObject,
    partition: TopicPartition,
    when: When,
) -> Result<Option<RemoteManifest>> {
    let mut archive = Archive::open(cx, &topic.name, partition).await?;
    cx.advance(1);
    let Some(mut manifest) = archive.manifest.clone() else { return Ok(None) };
    let is_ended = manifest.is_ended();
    // The plan holds all manifests at once.
    manifest.history = Default::default();
    let empty = RemoteLog::starting_at(manifest.log.end);
    let log = match when.as_of {
        Some(time) => archive.resolve(time).await?.map_or(empty, |state| state.log),
        None if when.replaces(tiered::is_true(topic.configs.get(tiered::ENABLE))) => empty,
        None => {
            let (name, index) = (&topic.name, partition.index.0);
            let loss = || {
                format!(
                    "all records of {name}-{index}: its backups had been turned off, and no later \
                     copy is complete; for the earlier copy, {}",
                    archive.other_times()
                )
            };
            cx.report.borrow_mut().lost.extend((is_ended && !when.is_ended).then(loss));
            return Ok(Some(manifest));
        }
    };
    Ok(Some(RemoteManifest { log, ..manifest }))
}

pub(super) async fn manifest(
    cx: &Context,
    name: &str,
    partition: TopicPartition,
) -> Result<Option<RemoteManifest>> {
    let (bucket, key) = (Bucket(cx), keys::manifest(partition));
    let found = bucket.get(&key).await?;
    match found.map(|bytes| RemoteManifest::decode(partition, &bytes?)) {
        Some(Ok(manifest)) => Ok(Some(manifest)),
        // A leader writes the manifest before any object.
        None if bucket.list(&keys::folder(partition)).await?.is_empty() => Ok(None),
        _ => {
            let loss = format!("all records of {name}-{}", partition.index.0);
            let get = Operation::get(key, None);
            bucket.read(get, &loss, |bytes| RemoteManifest::decode(partition, &bytes)).await
        }
    }
}

/// Checks the objects of all topics, and shortens the logs whose ends are skipped. Returns those.
pub(super) async fn check(
    cx: &Context,
    topics: &mut [Planned],
) -> Result<Vec<(TopicPartition, RemoteLog)>> {
    cx.step("checking the objects", topics.iter().map(|topic| topic.logs.len() as u64).sum());
    let sources = topics.iter().flat_map(|topic| Source::all(cx, topic).zip(repeat(topic)));
    let checks = sources.map(|(one, topic)| async move {
        one.check(topic.is_tiered).await.inspect(|_| cx.advance(1))
    });
    let shortened = Vec::from_iter(all(checks).await?.into_iter().flatten());
    for (partition, log) in &shortened {
        let topic = topics.iter_mut().find(|topic| topic.id == partition.topic);
        topic.expect("it was checked").logs[partition.index.0 as usize] = log.clone();
    }
    Ok(shortened)
}
