//! The steps that only a cluster's restore to an earlier time has.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_base::id::{PartitionIndex, Timestamp, TopicId, TopicPartition};
use corelog_metadata::metadata::Image;
use corelog_metadata::tiered;
use corelog_remote::cluster::{ClusterObject, SnapshotRef, TopicObject};
use corelog_remote::keys;
use corelog_remote::past::TopicPast;

use super::archive::Archive;
use super::bucket::Bucket;
use super::catalog;
use super::context::{Context, all};
use crate::error::{Error, Result};
use crate::plan::as_of::{Fates, REWINDS, Rewind, check_rewinds};
use crate::plan::time;
use crate::plan::topics::Saved;
use crate::report::Report;

/// The metadata of a time.
pub(super) struct Earlier {
    pub(super) saved: Saved,
    pub(super) topics: Vec<(TopicId, TopicObject)>,
    /// The topics that existed last, but not then.
    pub(super) later: BTreeMap<TopicId, String>,
}

/// `newest` has the last metadata, and `former` is the store's previous owner.
pub(super) async fn metadata(
    cx: &Context,
    cluster: &ClusterObject,
    (newest, former): (&Saved, &str),
    as_of: Timestamp,
) -> Result<Earlier> {
    if cx.node.backup_interval_ms.is_none() {
        let why =
            "a restore to a time needs remote.log.backup.interval.ms, to keep the later states";
        return Err(Error::Final(why.to_owned()));
    }
    let (snapshot, at) = catalog::snapshot_at(cx, cluster, as_of).await?;
    let (revision, taken) = (at.snapshot.revision, at.snapshot.taken);
    let changed = newest.objects.iter().filter(|(_, object)| object.revision > revision);
    let objects = changed.map(|(id, _)| topic_at(cx, *id, (&snapshot, at.snapshot), as_of));
    let objects = all(objects).await?.into_iter().flatten().collect();
    let saved = Saved { snapshot, revision, objects, ..Saved::default() };
    let (image, deleted) = (cx.image().await?, catalog::deleted(cx).await?);
    let ended = catalog::deleted_by(cx, tiered::owner(&saved.snapshot).unwrap_or_default()).await?;
    let live = newest.topics(former, &image, &mut Report::default());
    let fates = Fates {
        live: live.into_iter().map(|(id, object)| (id, object.name)).collect(),
        kept: deleted.iter().filter_map(|one| Some((one.id, one.deleted?))).collect(),
        ended: ended.iter().filter_map(|one| Some((one.id, one.deleted?))).collect(),
        flagged: newest.flags.iter().map(|(id, _)| *id).collect(),
    };
    let report = &mut *cx.report.borrow_mut();
    report.metadata_ms = Some(taken.0);
    let mut topics = saved.topics(former, &image, report);
    let later = fates.choose(&mut topics, (taken, as_of), report);
    if !at.is_exact {
        report.lost.insert(format!(
            "new empty topics, quotas, and the configs of the cluster and of groups, after {}: the \
             store keeps no snapshot closer to that time",
            time(taken)
        ));
    }
    Ok(Earlier { saved, topics, later })
}

/// A topic that has changed since a snapshot. The reading of the newest metadata has dealt with
/// damage.
async fn topic_at(
    cx: &Context,
    id: TopicId,
    (image, snapshot): (&Image, SnapshotRef),
    as_of: Timestamp,
) -> Result<Option<(TopicId, TopicObject)>> {
    let found = Bucket(cx).get(&keys::topic(id)).await?;
    let past = found.and_then(|bytes| TopicPast::decode(id, &bytes.ok()?).ok());
    let Some(mut object) = past.and_then(|past| past.at(as_of)) else { return Ok(None) };
    // Ids and epochs leap once for each generation since that time.
    if object.revision.generation > snapshot.revision.generation {
        object.revision = snapshot.revision;
        object.revision.offset = snapshot.revision.offset.saturating_add(1);
    }
    // The time of a creation is only a lower bound, and a restore may have revived a topic. So one
    // that the snapshot lacks counts if it was saved after that snapshot.
    let mut exists = image.topic_by_id(id).is_some();
    for index in (0..object.partitions).map(PartitionIndex) {
        if exists {
            break;
        }
        let partition = TopicPartition { topic: id, index };
        let log = Archive::open(cx, &object.name, partition).await?.try_copy(as_of).await?;
        exists = log.is_ok_and(|log| log.saved >= snapshot.taken);
    }
    Ok(exists.then_some((id, object)))
}

/// Reports that the store has no changes after the end of its backups.
pub(super) fn note_end(ended: Timestamp, as_of: Option<Timestamp>, report: &mut Report) {
    let when = time(ended);
    report.changed.insert(format!(
        "backups were turned off at {when}, so users and ACLs that were removed later are back"
    ));
    if as_of.is_none() {
        report.lost.insert(format!(
            "the records of untiered topics, the schemas and the positions, since backups were \
             turned off at {when}; an earlier --as-of has them, with all that was deleted later"
        ));
    }
}

async fn rewinds(cx: &Context) -> Result<Vec<Rewind>> {
    Ok(Bucket(cx).list(REWINDS).await?.keys().filter_map(|key| Rewind::parse(key)).collect())
}

/// See [`check_rewinds`].
pub(super) async fn check(
    cx: &Context,
    as_of: Option<Timestamp>,
    snapshot: u32,
    own: u32,
) -> Result<()> {
    check_rewinds(&rewinds(cx).await?, as_of, snapshot, own).map_err(Error::Final)
}

/// Comes before the first change of a manifest.
pub(super) async fn announce(cx: &Context, generation: u32, as_of: Timestamp) -> Result<()> {
    if rewinds(cx).await?.iter().any(|one| one.generation == generation) {
        return Ok(());
    }
    let key = Rewind { generation, began: cx.host.now(), as_of }.key();
    let content = |found: Option<Bytes>| Ok(found.is_none().then(|| Bytes::from("rewind\n")));
    Bucket(cx).update(&key, content).await
}
