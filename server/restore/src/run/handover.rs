//! Lets the restored leaders continue the backups from which their logs were loaded.
//!
//! A leader knows its backup by the leader epoch of the last batch. Loaded batches have new epochs,
//! so the manifests must name those.

use bytes::Bytes;
use corelog_base::record::BatchHeader;
use corelog_remote::keys;
use corelog_remote::manifest::RemoteManifest;

use super::bucket::Bucket;
use super::context::{Context, all};
use super::objects::Source;
use super::timeline::fetch;
use crate::error::{Error, Result};
use crate::plan::topics::Planned;

pub(super) async fn backups(cx: &Context, owner: &str, topics: &[Planned]) -> Result<()> {
    let sources = topics.iter().filter(|one| one.is_loaded()).flat_map(|one| Source::all(cx, one));
    // A backup with a skipped object must be replaced.
    let is_whole = |source: &Source<'_>| {
        let name = format!(" of {}:", source.name());
        !cx.report.borrow().lost.iter().any(|loss| loss.contains(&name))
    };
    let sources =
        Vec::from_iter(sources.filter(|one| one.log.start < one.log.end).filter(is_whole));
    cx.step("handing over the backups", sources.len() as u64);
    all(sources.into_iter().map(|source| hand_over(source, owner))).await.map(drop)
}

async fn hand_over(source: Source<'_>, owner: &str) -> Result<()> {
    let Source { cx, name, partition, log } = source;
    let batches = cx.retry(async || fetch(cx, name, partition, log.end.plus(-1), 1).await).await?;
    let last = BatchHeader::parse(&batches);
    let last = last.map_err(|why| Error::Final(format!("{}: {why}", source.name())))?;
    let epochs = [(last.leader_epoch, log.start)];
    let change = |bytes: Option<Bytes>| {
        let found = bytes.and_then(|bytes| RemoteManifest::decode(partition, &bytes).ok());
        let found = found.filter(|one| one.owner == owner && one.log.objects == log.objects);
        Ok(found.filter(|one| one.log.epochs != epochs).map(|mut manifest| {
            (manifest.log.epochs, manifest.writes) = (epochs.to_vec(), manifest.writes + 1);
            manifest.encode(partition)
        }))
    };
    Bucket(cx).update(&keys::manifest(partition), change).await.inspect(|()| cx.advance(1))
}
