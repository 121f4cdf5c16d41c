//! The steps that only a cluster's restore to an earlier time has.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_base::id::{Timestamp, TopicId};
use corelog_remote::cluster::{ClusterObject, Revision, TopicObject};
use corelog_remote::keys;
use corelog_remote::past::TopicPast;

use super::bucket::Bucket;
use super::catalog;
use super::context::{Context, all};
use crate::error::{Error, Result};
use crate::plan::as_of::{Fates, REWINDS, Rewind, check_rewinds, is_new};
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
    if !cx.node.has_backups {
        let why =
            "a restore to a time needs remote.log.backup.interval.ms, to keep the later states";
        return Err(Error::Final(why.to_owned()));
    }
    let (snapshot, at) = catalog::snapshot_at(cx, cluster, as_of).await?;
    let (revision, taken) = (at.snapshot.revision, at.snapshot.taken);
    let changed = newest.objects.iter().filter(|(_, object)| object.revision > revision);
    let (pasts, rewinds) = (all(changed.map(|(id, _)| past(cx, *id))).await?, rewinds(cx).await?);
    let objects = pasts.into_iter().flatten().filter_map(|(id, past)| {
        let object = match snapshot.topic_by_id(id) {
            Some(_) => past.at(as_of),
            None => past.at(as_of).filter(|_| is_new(past.created, (taken, as_of), &rewinds)),
        };
        // Ids and epochs leap once for each generation since that time.
        let revision = Revision { offset: revision.offset.saturating_add(1), ..revision };
        let is_earlier = past.current.revision.generation > revision.generation;
        Some((id, if is_earlier { TopicObject { revision, ..object? } } else { object? }))
    });
    let objects = objects.collect();
    let saved = Saved { snapshot, revision, objects, ..Saved::default() };
    let (image, deleted) = (cx.image().await?, catalog::deleted(cx).await?);
    let live = newest.topics(former, &image, &mut Report::default());
    let fates = Fates {
        live: live.into_iter().map(|(id, object)| (id, object.name)).collect(),
        kept: deleted.iter().filter_map(|one| Some((one.id, one.deleted?))).collect(),
        flagged: newest.flags.iter().map(|(id, _)| *id).collect(),
    };
    let report = &mut *cx.report.borrow_mut();
    report.metadata_ms = Some(taken.0);
    let mut topics = saved.topics(former, &image, report);
    let later = fates.choose(&mut topics, (taken, as_of), report);
    if !at.is_exact {
        report.lost.insert(format!(
            "changes of quotas, and of the cluster's and the groups' configs, after {}: the store \
             keeps no snapshot closer to that time",
            time(taken)
        ));
    }
    Ok(Earlier { saved, topics, later })
}

/// The reading of the newest metadata has dealt with damage.
async fn past(cx: &Context, id: TopicId) -> Result<Option<(TopicId, TopicPast)>> {
    let found = Bucket(cx).get(&keys::topic(id)).await?;
    let past = found.and_then(|bytes| TopicPast::decode(id, &bytes.ok()?).ok());
    Ok(past.map(|past| (id, past)))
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
