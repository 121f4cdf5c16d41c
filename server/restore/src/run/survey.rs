//! Reads the metadata and the manifests in the store.

use corelog_core::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_core::metadata::snapshot;
use corelog_core::remote::Malformed;
use corelog_core::remote::cluster::{ClusterObject, TopicObject};
use corelog_core::remote::keys::{self, Key};
use corelog_core::remote::manifest::{Manifest, RemoteLog};

use super::bucket::Bucket;
use super::context::{Context, all};
use super::objects::Source;
use crate::error::{Error, Result};
use crate::plan::topics::{Destination, Planned, Saved};

pub(super) async fn cluster(cx: &Context) -> Result<ClusterObject> {
    decode_cluster(cx, Bucket(cx).get(keys::CLUSTER, None).await?.unzip().0.as_deref())
}

pub(super) fn decode_cluster(cx: &Context, bytes: Option<&[u8]>) -> Result<ClusterObject> {
    match bytes.map(ClusterObject::decode) {
        Some(Ok(cluster)) => Ok(cluster),
        Some(Err(fault)) => Err(Error::Final(format!(
            "the object `cluster` in {} cannot be read: {fault}; put back a sound version",
            cx.node.url
        ))),
        None => Err(nothing_to_restore(cx)),
    }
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
        let (key, loss) = (keys::snapshot(&one), "the admin changes that only this snapshot has");
        let read = bucket.read((&key, None), loss, |bytes| {
            one.verify(&bytes)?;
            snapshot::decode(None, &bytes).map_err(|_| Malformed::Invalid)
        });
        if let Some(image) = read.await? {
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
    let folders = bucket.folders("").await?;
    let ids = folders.iter().filter_map(|name| TopicId::parse(name));
    let objects = all(ids.map(|id| topic_object(cx, &saved, id))).await?;
    saved.objects.extend(objects.into_iter().flatten());
    Ok(saved)
}

async fn topic_object(
    cx: &Context,
    saved: &Saved,
    id: TopicId,
) -> Result<Option<(TopicId, TopicObject)>> {
    let (key, known) = (keys::topic(id), saved.snapshot.topic_by_id(id));
    let is_deleted = saved.snapshot.was_removed(id)
        || saved.flags.range((id, String::new())..).next().is_some_and(|flag| flag.0 == id);
    let loss = match known {
        Some(topic) => format!("the changes of topic {} since the snapshot", topic.name),
        None => format!("the topic with the id {id}"),
    };
    match Bucket(cx).get(&key, None).await?.map(|(bytes, _)| TopicObject::decode(id, &bytes)) {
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
) -> Result<Vec<Planned>> {
    cx.step("reading the manifests", topics.iter().map(|one| u64::from(one.1.partitions)).sum());
    let reads = topics.iter().flat_map(|(id, saved)| {
        let partition = move |n| TopicPartition { topic: *id, index: PartitionIndex(n) };
        (0..saved.partitions).map(move |n| manifest(cx, &saved.name, partition(n)))
    });
    let mut manifests = all(reads).await?.into_iter();
    let planned = topics.into_iter().map(|topic| {
        let own = manifests.by_ref().take(topic.1.partitions as usize).collect();
        Planned::new(topic, own, to)
    });
    Ok(planned.collect())
}

async fn manifest(cx: &Context, name: &str, partition: TopicPartition) -> Result<Option<Manifest>> {
    let (bucket, key) = (Bucket(cx), keys::manifest(partition));
    let found = bucket.get(&key, None).await?;
    cx.advance(1);
    match found.map(|(bytes, _)| Manifest::decode(partition, &bytes)) {
        Some(Ok(manifest)) => Ok(Some(manifest)),
        // A leader writes the manifest before any object.
        None if bucket.list(&keys::folder(partition)).await?.is_empty() => Ok(None),
        _ => {
            let loss = format!("all records of {name}-{}", partition.index.0);
            bucket.read((&key, None), &loss, |bytes| Manifest::decode(partition, &bytes)).await
        }
    }
}

/// Checks the objects of all topics, and shortens the logs whose ends are skipped. Returns those.
pub(super) async fn check(
    cx: &Context,
    topics: &mut [Planned],
) -> Result<Vec<(TopicPartition, RemoteLog)>> {
    cx.step("checking the objects", topics.iter().map(|topic| topic.logs.len() as u64).sum());
    let sources = topics.iter().flat_map(|topic| Source::all(cx, topic));
    let checks = sources.map(|one| async move { one.check().await.inspect(|_| cx.advance(1)) });
    let shortened = Vec::from_iter(all(checks).await?.into_iter().flatten());
    for (partition, log) in &shortened {
        let topic = topics.iter_mut().find(|topic| topic.id == partition.topic);
        topic.expect("it was checked").logs[partition.index.0 as usize] = log.clone();
    }
    Ok(shortened)
}
