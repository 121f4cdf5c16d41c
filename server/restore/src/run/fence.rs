//! Takes the store from its previous owner, whose conditional writes then fail.

use std::iter::repeat;

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Timestamp, TopicPartition};
use corelog_metadata::settings::cluster::reads_history;
use corelog_remote::cluster::ClusterObject;
use corelog_remote::keys;
use corelog_remote::manifest::{Claim, Purpose, RemoteLog, RemoteManifest};

use super::bucket::Bucket;
use super::context::{Context, all};
use super::objects::Source;
use super::survey;
use crate::error::{Error, Result};
use crate::plan::as_of::{When, rewind};
use crate::plan::ownership::must_take;
use crate::plan::topics::Planned;

/// Fails if a third cluster has taken the store, or if its owner runs and was not to be replaced.
pub(super) async fn take_cluster(cx: &Context, owner: &str) -> Result<()> {
    let (image, known) = (cx.image().await?, survey::cluster(cx).await?);
    let change = |bytes: Option<Bytes>| {
        let found = bytes.and_then(|bytes| ClusterObject::decode(&bytes).ok());
        let cluster = found.as_ref().unwrap_or(&known);
        let now = cx.host.now();
        let is_due = must_take(&image, cluster, now, cx.order.take_over).map_err(Error::Final)?;
        Ok(is_due.then(|| cluster.taken_over(owner, &cx.host.node().cluster_id, now).encode()))
    };
    Bucket(cx).update(keys::CLUSTER, change).await
}

/// Gives every partition a manifest of this owner. The previous owner may have changed a manifest
/// since the plan, so the plan must be made again.
pub(super) async fn take_manifests(
    cx: &Context,
    owner: &str,
    topics: &[Planned],
    when: When,
) -> Result<()> {
    cx.step("taking the manifests", topics.iter().map(|topic| topic.logs.len() as u64).sum());
    let sources = topics.iter().flat_map(|topic| Source::all(cx, topic).zip(repeat(topic)));
    all(sources.map(|(source, topic)| take_manifest(source, topic, owner, when))).await.map(drop)
}

async fn take_manifest(source: Source<'_>, topic: &Planned, owner: &str, when: When) -> Result<()> {
    let Source { cx, partition, log, .. } = source;
    let purpose = if topic.is_tiered { Purpose::Tiered } else { Purpose::Backup };
    let has_history = cx.order.as_of_ms.is_some() || reads_history(&*cx.image().await?);
    let change = |bytes: Option<Bytes>| {
        let key = keys::manifest(partition);
        // With `skip_damaged`, its manifest may be lost.
        let was_never_saved = bytes.is_none() && !cx.order.skip_damaged;
        let mut manifest = match bytes.map(|bytes| RemoteManifest::decode(partition, &bytes)) {
            Some(Ok(manifest)) if manifest.owner == owner => return Ok(None),
            Some(Ok(manifest)) => manifest,
            _ if log.end.0 > 0 => return Err(Error::Transient(format!("{key} cannot be read"))),
            _ => {
                let claim = Claim { epoch: LeaderEpoch(0), incarnation: [0; 16] };
                let (owner, log) = Default::default();
                let mut first = RemoteManifest::new(owner, claim, purpose, log);
                if was_never_saved && has_history && cx.node.backup_interval_ms.is_some() {
                    // It stays empty at every earlier time, as it was without a manifest.
                    first.upgrade(Timestamp(0), cx.node.keep_ms);
                    first.history.keep_ms = Some(cx.node.keep_ms);
                }
                first
            }
        };
        let log = if when.replaces(topic.is_tiered) { log } else { &manifest.log.clone() };
        rewind(&mut manifest, (log, purpose), cx.host.now(), cx.node.keep_ms);
        owner.clone_into(&mut manifest.owner);
        (manifest.claim.incarnation, manifest.writes) = ([0; 16], manifest.writes + 1);
        Ok(Some(manifest.encode(partition)))
    };
    Bucket(cx).update(&keys::manifest(partition), change).await.inspect(|()| cx.advance(1))
}

/// Removes the skipped end of a tiered log from its manifest.
pub(super) async fn shorten(
    cx: &Context,
    owner: &str,
    (partition, log): (TopicPartition, RemoteLog),
) -> Result<()> {
    let change = |bytes: Option<Bytes>| {
        let found = bytes.and_then(|bytes| RemoteManifest::decode(partition, &bytes).ok());
        Ok(found.filter(|one| one.owner == owner && one.log != log).map(|mut one| {
            let purpose = one.purpose;
            rewind(&mut one, (&log, purpose), cx.host.now(), cx.node.keep_ms);
            RemoteManifest { writes: one.writes + 1, ..one }.encode(partition)
        }))
    };
    Bucket(cx).update(&keys::manifest(partition), change).await
}
