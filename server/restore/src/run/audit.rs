//! Verifies what only the history has: earlier snapshots, retired objects and deleted topics.

use corelog_base::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_remote::keys;
use corelog_remote::manifest::{ObjectRef, RemoteLog, RemoteManifest};

use super::archive::Archive;
use super::bucket::Bucket;
use super::context::{Context, all};
use super::objects::{Object, Source};
use super::{catalog, listing, survey};
use crate::error::Result;

/// Damage counts as a loss. What has expired during the check does not.
pub(super) async fn history(cx: &Context) -> Result<()> {
    let (image, folders) = (cx.image().await?, Bucket(cx).folders("").await?);
    let deleted = catalog::deleted(cx).await?;
    let live = folders.iter().filter_map(|name| image.topic_by_id(TopicId::parse(name)?));
    let mut topics = Vec::from_iter(live.map(|it| (it.id, &*it.name, it.partitions, true)));
    for one in deleted.iter().filter(|one| image.topic_by_id(one.id).is_none()) {
        topics.push((one.id, one.name.as_str(), one.past.current.partitions, false));
    }
    cx.step("verifying the history", 0);
    let partitions = topics.iter().flat_map(|&(topic, name, count, is_live)| {
        let own =
            (0..count).map(move |index| TopicPartition { topic, index: PartitionIndex(index) });
        own.map(move |one| partition(cx, name, one, is_live))
    });
    let read = all(partitions).await?;
    let (kept, image) = (catalog::deleted(cx).await?, cx.image().await?);
    for (id, _, _, is_live) in topics {
        let stays = if is_live {
            image.topic_by_id(id).is_some()
        } else {
            kept.iter().any(|it| it.id == id)
        };
        if !stays {
            forget(cx, &id.to_string());
        }
    }
    snapshots(cx).await?;
    let report = &mut *cx.report.borrow_mut();
    report.verified = Some(read.iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1)));
    Ok(())
}

fn forget(cx: &Context, key: &str) {
    cx.report.borrow_mut().lost.retain(|loss| !loss.contains(key));
}

/// Returns the number of the objects that it has read, and their bytes.
async fn partition(
    cx: &Context,
    name: &str,
    partition: TopicPartition,
    is_live: bool,
) -> Result<(usize, u64)> {
    // A leader verifies its manifest, and the objects of its log.
    if is_live && !has_history(cx, partition).await? {
        return Ok((0, 0));
    }
    let mut archive = Archive::open(cx, name, partition).await?;
    let (mut objects, faults) = archive.objects().await?;
    faults.into_iter().try_for_each(|fault| archive.accept(fault))?;
    let has =
        |all: &[ObjectRef], one: &ObjectRef| all.binary_search_by_key(&one.name, |it| it.name);
    if let Some(log) = archive.current().filter(|_| is_live) {
        let current = Source { cx, name, partition, log }.objects().await?;
        objects.retain(|one| has(&current, one).is_err());
    }
    let (log, mut read) = (&RemoteLog::default(), (0, 0));
    let count = async |object: Object| {
        read = (read.0 + 1, read.1 + object.batches.len() as u64);
        Ok(())
    };
    Source { cx, name, partition, log }.download(&objects, count).await?;
    if read.0 < objects.len() {
        let (listed, _) = Archive::open(cx, name, partition).await?.objects().await?;
        let expired = objects.iter().filter(|one| has(&listed, one).is_err());
        expired.for_each(|one| forget(cx, &keys::object(partition, one.name)));
    }
    Ok(read)
}

async fn has_history(cx: &Context, partition: TopicPartition) -> Result<bool> {
    let found = Bucket(cx).get(&keys::manifest(partition)).await?;
    let manifest = found.and_then(|bytes| RemoteManifest::decode(partition, &bytes.ok()?).ok());
    Ok(manifest.is_some_and(|manifest| !manifest.history.is_empty()))
}

async fn snapshots(cx: &Context) -> Result<()> {
    let kept = async || -> Result<Vec<_>> {
        let cluster = listing::read_cluster(cx).await?;
        Ok(cluster.into_iter().flat_map(|it| it.kept).map(|one| one.snapshot).collect())
    };
    let mut damaged = Vec::new();
    for one in kept().await? {
        damaged.extend(survey::read_snapshot(cx, one).await?.is_none().then_some(one));
    }
    let still = kept().await?;
    damaged.retain(|one| !still.contains(one));
    damaged.iter().for_each(|one| forget(cx, &keys::snapshot(one)));
    Ok(())
}
