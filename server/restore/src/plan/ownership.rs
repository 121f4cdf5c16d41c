//! Whether this cluster may take the store.

use corelog_base::id::Timestamp;
use corelog_metadata::metadata::Image;
use corelog_metadata::tiered::{self, RESTORING};
use corelog_remote::cluster::ClusterObject;

use super::{SCHEMAS, some};

/// How far a restore has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The cluster is empty, and another one owns the store.
    New,
    /// The cluster is closed, and has yet to take the store.
    Closed,
    /// The cluster is closed, and owns the store.
    Taken,
    /// The cluster serves, and owns the store.
    Open,
}

/// The owner from which an unfinished restore takes the store.
pub(crate) fn former_owner(image: &Image) -> Option<String> {
    let marker = image.tiering_configs().get(RESTORING)?;
    Some(marker.split_once('@').map_or(&**marker, |(owner, _)| owner).to_owned())
}

/// The time of an unfinished restore, which may have none.
pub(crate) fn begun(image: &Image) -> Option<Option<Timestamp>> {
    let marker = image.tiering_configs().get(RESTORING)?;
    Some(marker.split_once('@').and_then(|(_, ms)| ms.parse().ok()).map(Timestamp))
}

/// What the metadata keep of a restore until it is complete.
pub(crate) fn marker(former: &str, as_of: Option<Timestamp>) -> String {
    as_of.map_or_else(|| former.to_owned(), |time| format!("{former}@{}", time.0))
}

pub(crate) fn stage(image: &Image, cluster: &ClusterObject) -> Result<Stage, String> {
    let is_own = tiered::owner(image) == Some(&*cluster.owner);
    match former_owner(image) {
        Some(_) if is_own => Ok(Stage::Taken),
        Some(former) if former == cluster.owner => Ok(Stage::Closed),
        Some(_) => Err(format!(
            "cluster {} has taken the store during this restore; use that cluster, or empty the \
             data directories of this one and restore again",
            cluster.cluster_id
        )),
        None if is_own => Ok(Stage::Open),
        None => check_empty(image).map(|()| Stage::New),
    }
}

fn check_empty(image: &Image) -> Result<(), String> {
    let topics = image.topics().filter(|topic| !topic.is_internal() && *topic.name != *SCHEMAS);
    match &Vec::from_iter(topics.map(|topic| &*topic.name))[..] {
        [] => Ok(()),
        names => Err(not_empty(&format!("the topics {}", some(names)))),
    }
}

pub(crate) fn not_empty(content: &str) -> String {
    format!(
        "this cluster is not empty: it has {content}; restore into a new cluster, or stop the \
         clients and use `corelog topic delete`"
    )
}

/// Whether the store has yet to be taken. Its owner may have returned since the restore began.
pub(crate) fn must_take(
    image: &Image,
    cluster: &ClusterObject,
    now: Timestamp,
    take_over: bool,
) -> Result<bool, String> {
    let is_due = stage(image, cluster)? == Stage::Closed;
    live_owner(cluster, now).filter(|_| is_due && !take_over).map_or(Ok(is_due), Err)
}

/// Why the store may be taken only with `--take-over`.
pub(crate) fn live_owner(cluster: &ClusterObject, now: Timestamp) -> Option<String> {
    if cluster.renewed == Timestamp::NONE {
        return Some("the store's owner may still run; stop it, and pass --take-over".to_owned());
    }
    let seconds = |ms: i64| ms.max(0).unsigned_abs().div_ceil(1000);
    (now < cluster.expires()).then(|| {
        format!(
            "cluster {} wrote to the store {} s ago, and may still run; stop that cluster and wait \
             {} s, or pass --take-over, which ends its uploads for good",
            cluster.cluster_id,
            seconds(now.ms_since(cluster.renewed)),
            seconds(cluster.expires().ms_since(now))
        )
    })
}

/// The previous owner's last renewal, or -1. The take-over replaces that time in the store, after
/// which only an `earlier` report has it.
pub(crate) fn last_seen_ms(stage: Stage, cluster: &ClusterObject, earlier: Option<i64>) -> i64 {
    if stage == Stage::Taken { earlier.unwrap_or(-1) } else { cluster.renewed.0 }
}

/// The broker that runs restores: the lowest unfenced one.
pub(crate) fn runner(image: &Image) -> Option<i32> {
    image.brokers().filter(|broker| !broker.is_fenced).map(|broker| broker.id.0).min()
}
