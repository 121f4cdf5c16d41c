//! `corelog topic history`: reads what the store has of each topic.

use std::collections::BTreeSet;

use corelog_base::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_metadata::metadata::Image;
use corelog_metadata::metadata::name::TRANSACTION_STATE;
use corelog_metadata::settings::cluster::reads_history;
use corelog_metadata::tiered::{self, purge, restores};
use corelog_remote::cluster::ClusterObject;
use corelog_remote::keys;
use corelog_remote::manifest::RemoteManifest;

use super::bucket::Bucket;
use super::catalog::{self, Known};
use super::context::{Context, all};
use crate::error::{Error, Result};
use crate::listing::{History, TopicHistory};
use crate::plan::listing::{Extent, row};
use crate::plan::time;

/// The most topics of one answer.
const TOPICS: usize = 20_000;

/// The most partitions of a cluster. A higher number in the store is damage.
const PARTITIONS: u32 = 1_000_000;

pub(super) async fn run(cx: &Context, name: Option<&str>) -> Result<History> {
    let image = catalog::settled_image(cx, name).await?;
    let mut topics = catalog::kept(cx, name, |id| image.topic_by_id(id).is_none()).await?;
    let mut live = match name {
        Some(name) => Vec::from_iter(image.topic(name)),
        None => {
            let folders = BTreeSet::from_iter(Bucket(cx).folders("").await?);
            let is_saved = |id: TopicId| {
                cx.node.backup_interval_ms.is_some() || folders.contains(&id.to_string())
            };
            image
                .topics()
                .filter(|one| *one.name != *TRANSACTION_STATE && is_saved(one.id))
                .collect()
        }
    };
    live.retain(|topic| name.is_some() || !restores::is_unfinished(&topic.configs));
    let omitted = (topics.len() + live.len()).saturating_sub(TOPICS);
    topics.drain(..topics.len().saturating_sub(TOPICS));
    live.truncate(TOPICS - topics.len());
    topics.extend(all(live.into_iter().map(|topic| catalog::live(cx, topic))).await?);
    if let Some(name) = name.filter(|_| topics.is_empty()) {
        return Err(not_found(name));
    }
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    let mut rows = rows(cx, &topics).await?;
    for (topic, row) in topics.iter().zip(&mut rows) {
        let is_purged = match topic.deleted {
            Some(_) => purge::takes_all(&image, topic.id),
            None => purge::pending(&image, topic.id).is_some(),
        };
        row.notes.extend(is_purged.then(|| "its history is being purged".to_owned()));
    }
    let keep_ms = if reads_history(&image) { cx.node.keep_ms } else { 0 };
    let mut notes = Vec::from_iter(note(cx, &image).await?);
    notes.extend(cx.report.take().lost.into_iter().take(TOPICS));
    Ok(History {
        keep_ms: cx.node.backup_interval_ms.and(Some(keep_ms)),
        topics: rows,
        omitted,
        notes,
    })
}

pub(super) fn not_found(name: &str) -> Error {
    Error::Final(format!(
        "the cluster has no topic {name}, and the store keeps no deleted one; `corelog topic \
         history` lists all"
    ))
}

/// The object `cluster`, if it is sound.
pub(super) async fn read_cluster(cx: &Context) -> Result<Option<ClusterObject>> {
    let found = Bucket(cx).get(keys::CLUSTER).await?;
    Ok(found.and_then(|bytes| ClusterObject::decode(&bytes.ok()?).ok()))
}

/// Why a deletion could not be undone now.
async fn note(cx: &Context, image: &Image) -> Result<Option<String>> {
    let cluster = read_cluster(cx).await?;
    let is_foreign =
        cluster.as_ref().is_some_and(|it| tiered::owner(image) != Some(it.owner.as_str()));
    Ok(Some(match cluster.and_then(|it| it.ended) {
        _ if is_foreign => {
            "the store belongs to another cluster; see `corelog cluster status`".into()
        }
        Some(ended) if cx.node.backup_interval_ms.is_none() => {
            format!("backups ended at {}", time(ended))
        }
        _ if cx.node.backup_interval_ms.is_none() => {
            "a history needs remote.log.backup.interval.ms".into()
        }
        _ if cx.node.keep_ms == 0 => "remote.log.backup.keep.ms is 0, so nothing is kept".into(),
        _ if !reads_history(image) => {
            "the cluster keeps no history yet; `corelog cluster status` says why".into()
        }
        _ => return Ok(None),
    }))
}

pub(super) fn partitions(topic: &Known) -> impl Iterator<Item = TopicPartition> {
    let indexes = (0..topic.past.current.partitions.min(PARTITIONS)).map(PartitionIndex);
    indexes.map(move |index| TopicPartition { topic: topic.id, index })
}

/// A row for each topic.
pub(super) async fn rows(cx: &Context, topics: &[Known]) -> Result<Vec<TopicHistory>> {
    let reads = topics.iter().flat_map(partitions).map(|partition| async move {
        let found = Bucket(cx).get(&keys::manifest(partition)).await?;
        Ok(match found.map(|bytes| RemoteManifest::decode(partition, &bytes?)) {
            Some(Ok(manifest)) => Extent::of(&manifest),
            Some(Err(_)) => Extent::Damaged,
            None => Extent::Empty,
        })
    });
    let mut extents = all(reads).await?.into_iter();
    let of_topic = |topic: &Known| {
        row(topic, &Vec::from_iter(extents.by_ref().take(partitions(topic).count())))
    };
    Ok(topics.iter().map(of_topic).collect())
}
