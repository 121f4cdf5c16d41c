//! Finds the topics that had a name, their configs at a time, and the snapshot of a time. The
//! requests do not grow with the number of other topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_base::id::{Timestamp, TopicId};
use corelog_metadata::metadata::{Image, Topic};
use corelog_metadata::tiered::{self, purge};
use corelog_remote::cluster::{ClusterObject, SnapshotAt, TopicObject};
use corelog_remote::keys::{self, Key};
use corelog_remote::past::{DeletedTopic, TopicPast};

use super::bucket::Bucket;
use super::context::{Context, all};
use super::survey;
use crate::error::{Error, Result};
use crate::plan;
pub(super) use crate::plan::known::{Known, choose};

/// The live topic and the kept deleted ones of a name, oldest first.
pub(super) async fn named(cx: &Context, name: &str) -> Result<Vec<Known>> {
    let image = settled_image(cx, Some(name)).await?;
    let is_restorable = |id| image.topic_by_id(id).is_none() && !purge::takes_all(&image, id);
    let mut found = kept(cx, Some(name), is_restorable).await?;
    if let Some(topic) = image.topic(name) {
        found.push(live(cx, topic).await?);
    }
    Ok(found)
}

/// The deleted topics that the store keeps, whichever owner has deleted them; oldest first.
pub(super) async fn deleted(cx: &Context) -> Result<Vec<Known>> {
    kept(cx, None, |_| true).await
}

/// Those that one owner has deleted, also if another has revived them since.
pub(super) async fn deleted_by(cx: &Context, owner: &str) -> Result<Vec<Known>> {
    recorded(cx, None, |_, by| by == owner).await
}

/// This broker's metadata, once the keeper has saved the deletions of a name, or of all topics.
pub(super) async fn settled_image(cx: &Context, name: Option<&str>) -> Result<Arc<Image>> {
    let asked = cx.image().await?;
    let waited = tiered::deleted(&asked).map(tiered::deleted_key).filter(|key| {
        !tiered::is_restoring(&asked)
            && name.is_none_or(|name| asked.tiering_configs().get(key).is_some_and(|it| it == name))
    });
    let waited = Vec::from_iter(waited);
    let attempt = async || {
        let image = cx.image().await?;
        match waited.iter().find_map(|key| image.tiering_configs().get(key)) {
            Some(name) => Err(Error::Transient(format!("the store lacks the deletion of {name}"))),
            None => Ok(()),
        }
    };
    cx.retry(attempt).await.map(|()| asked)
}

/// Those deleted topics, of one name or of any, that are `wanted`; oldest first.
pub(super) async fn kept(
    cx: &Context,
    name: Option<&str>,
    wanted: impl Fn(TopicId) -> bool,
) -> Result<Vec<Known>> {
    recorded(cx, name, |id, _| wanted(id)).await
}

/// `wanted` also gets the owner that has deleted the topic.
async fn recorded(
    cx: &Context,
    name: Option<&str>,
    wanted: impl Fn(TopicId, &str) -> bool,
) -> Result<Vec<Known>> {
    let folder = name.map_or_else(|| keys::KEPT.to_owned(), keys::kept_folder);
    let listed = Bucket(cx).list(&folder).await?;
    let records = listed.keys().filter_map(|key| match keys::parse(key)? {
        Key::Kept(id, owner) if wanted(id, owner) => Some(read_deleted(cx, key, id, name)),
        _ => None,
    });
    let mut found = Vec::from_iter(all(records).await?.into_iter().flatten());
    found.retain(|one| name.is_none_or(|name| one.name == name));
    found.sort_by_key(|one| one.deleted);
    // A restored cluster may have deleted a topic again.
    let latest = BTreeMap::from_iter(found.into_iter().map(|one| (one.id, one)));
    let mut found = Vec::from_iter(latest.into_values());
    found.sort_by_key(|one| one.deleted);
    Ok(found)
}

/// `None` if the record has expired since it was listed.
async fn read_deleted(
    cx: &Context,
    key: &str,
    id: TopicId,
    name: Option<&str>,
) -> Result<Option<Known>> {
    let Some(contents) = Bucket(cx).get(key).await? else { return Ok(None) };
    let past = read_past(cx, id).await?;
    let fault = match contents.and_then(|bytes| DeletedTopic::decode(id, &bytes)) {
        Ok(record) => return Ok(Some(Known::deleted(id, record, past))),
        Err(fault) => fault,
    };
    Bucket(cx).damaged(key, Some(fault), &format!("the time at which topic {id} was deleted"))?;
    let saved_name = past.as_ref().map(|past| past.current.name.as_str());
    let name = saved_name.or(name).unwrap_or_default().to_owned();
    let record = DeletedTopic { name, deleted: cx.host.now(), ..DeletedTopic::default() };
    Ok(Some(Known { expires: None, ..Known::deleted(id, record, past) }))
}

pub(super) async fn live(cx: &Context, topic: &Topic) -> Result<Known> {
    let last = TopicObject {
        name: topic.name.to_string(),
        partitions: topic.partitions,
        replicas: topic.replication_factor.into(),
        configs: BTreeMap::clone(&topic.configs),
        ..TopicObject::default()
    };
    Ok(Known::live(topic.id, last, read_past(cx, topic.id).await?))
}

async fn read_past(cx: &Context, id: TopicId) -> Result<Option<TopicPast>> {
    let key = keys::topic(id);
    match Bucket(cx).get(&key).await?.map(|bytes| TopicPast::decode(id, &bytes?)).transpose() {
        Ok(past) => Ok(past),
        Err(fault) => {
            let loss = format!("the saved configs of topic {id}");
            Bucket(cx).damaged(&key, Some(fault), &loss).map(|()| None)
        }
    }
}

/// The metadata of a time. If their snapshot is damaged and the operator accepts that, they are
/// those of the one before.
pub(super) async fn snapshot_at(
    cx: &Context,
    cluster: &ClusterObject,
    time: Timestamp,
) -> Result<(Image, SnapshotAt)> {
    let mut chosen = cluster.snapshot_at(time);
    while let Some(found @ SnapshotAt { snapshot: one, .. }) = chosen {
        if let Some(image) = survey::read_snapshot(cx, one).await? {
            return Ok((image, found));
        }
        let earlier = cluster.snapshots().take_while(|other| *other != one).last();
        chosen = earlier.map(|snapshot| SnapshotAt { snapshot, is_exact: false });
    }
    Err(Error::Final(match cluster.oldest_snapshot().filter(|oldest| oldest.taken > time) {
        Some(oldest) => format!(
            "the time is before the history of the metadata, which begins at {}",
            plan::time(oldest.taken)
        ),
        None => "the store has no sound snapshot of the metadata up to that time".to_owned(),
    }))
}
