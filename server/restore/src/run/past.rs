//! Finds the records that one partition had at a time.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{Offset, PartitionIndex, Timestamp, TopicPartition};
use corelog_metadata::tiered::restores::Restore;
use corelog_remote::manifest::{ObjectRef, RemoteLog};
use corelog_remote::store::Operation;
use corelog_remote::{keys, load};

use super::archive::Archive;
use super::bucket::Bucket;
use super::context::Context;
use super::objects::Source;
use crate::error::{Error, Result};

/// How much older than a partition's previous save a timestamp may be, and still count as the time
/// at which its record was written.
const SKEW_MS: i64 = 60_000;

/// One partition of the source of a restore.
#[derive(Clone, Copy)]
pub(super) struct Past<'a> {
    pub(super) cx: &'a Context,
    pub(super) origin: &'a Restore,
    pub(super) index: u32,
}

/// What a plan keeps of a partition. The lists of all partitions' objects might not fit in memory.
#[derive(Clone, Debug)]
pub(super) struct Extent {
    /// It lists only its first object.
    pub(super) log: RemoteLog,
    /// The end that was saved at the time.
    pub(super) saved_end: Offset,
    /// Of its offsets and all its objects.
    pub(super) hash: u64,
}

impl<'a> Past<'a> {
    fn partition(self) -> TopicPartition {
        TopicPartition { topic: self.origin.source, index: PartitionIndex(self.index) }
    }

    pub(super) fn source<'b>(self, log: &'b RemoteLog) -> Source<'b>
    where
        'a: 'b,
    {
        Source { cx: self.cx, name: &self.origin.source_name, partition: self.partition(), log }
    }

    /// Finds the partition's offsets, and checks that their objects exist.
    pub(super) async fn survey(self, created: Option<Timestamp>) -> Result<Extent> {
        let (mut log, later) = self.read().await?;
        let saved_end = log.end;
        if let Some(time) = self.origin.time {
            let known = Some(log.saved).filter(|saved| saved.0 > 0).max(created);
            let since = known.unwrap_or(time);
            log.end =
                self.cut(&log, &later, Timestamp(since.0.saturating_sub(SKEW_MS))..time).await?;
            if log.end > saved_end {
                log.saved = time;
            }
        }
        log.objects.extend(later);
        let hash = select(&mut log);
        self.source(&log).check(false).await?;
        log.objects = Vec::from_iter(log.objects.first().copied());
        log.epochs = Vec::new();
        Ok(Extent { log, saved_end, hash })
    }

    /// The log of a survey with all its objects.
    pub(super) async fn log(self, extent: &Extent) -> Result<RemoteLog> {
        let (saved, later) = self.read().await?;
        let mut log = RemoteLog { objects: [saved.objects, later].concat(), ..extent.log.clone() };
        if select(&mut log) == extent.hash {
            return Ok(log);
        }
        Err(Error::Refused(format!(
            "the backup of {} has expired or been replaced during the restore; run it again",
            self.source(&log).name()
        )))
    }

    /// The saved log without pages, and the objects of the next save. Of those it takes only what
    /// was there when the restore was first planned, so that every attempt finds the same.
    async fn read(self) -> Result<(RemoteLog, Vec<ObjectRef>)> {
        let Restore { source_name, time, planned, .. } = self.origin;
        let mut archive = Archive::open(self.cx, source_name, self.partition()).await?;
        let Some(manifest) = &archive.manifest else { return Ok(Default::default()) };
        // Without a keep time, a live topic has only its present state.
        let is_past = |at: &Timestamp| at != planned || *at >= manifest.restorable_from();
        let Some(time) = time.filter(is_past) else {
            if manifest.is_ended() {
                return Err(Error::Refused(format!(
                    "the backups of {source_name} had been turned off, and no later copy is \
                     complete; {}",
                    archive.other_times()
                )));
            }
            let objects = self.source(&manifest.log).objects().await?;
            return Ok((
                RemoteLog { pages: Vec::new(), objects, ..manifest.log.clone() },
                Vec::new(),
            ));
        };
        let Some(then) = archive.resolve(time).await? else { return Ok(Default::default()) };
        let (log, generation) = (then.log.clone(), then.state.generation);
        let mut later = then.extended().objects;
        later.retain(|one| one.name.base >= log.end);
        if !later.is_empty()
            && let Some(seen) = archive.resolve(*planned).await?
            && seen.state.generation == generation
        {
            later.retain(|one| one.end <= seen.state.end);
        }
        Ok((log, later))
    }

    /// The end of the batches that were written by `times.end`, but saved later. Timestamps before
    /// `times.start` are no times of writing, so such batches count only if a credible one follows.
    async fn cut(
        self,
        log: &RemoteLog,
        later: &[ObjectRef],
        times: Range<Timestamp>,
    ) -> Result<Offset> {
        let mut end = log.end;
        for one in later {
            if one.max_timestamp > times.end {
                let _memory = self.cx.reserve(one.total_len()).await;
                let key = keys::object(self.partition(), one.name);
                let get = Operation::get_whole(key, one.total_len());
                let loss = self.source(log).loss(one.name.base, one.end);
                let find = |bytes: Bytes| load::cut(one, &bytes, times.start..=times.end);
                return Ok(Bucket(self.cx).read(get, &loss, find).await?.flatten().unwrap_or(end));
            } else if one.max_timestamp >= times.start {
                end = one.end;
            }
        }
        Ok(end)
    }
}

/// Drops the objects outside a log's offsets, and returns a hash of what is left.
fn select(log: &mut RemoteLog) -> u64 {
    let (start, end, mut hasher) = (log.start, log.end, DefaultHasher::new());
    log.objects.retain(|one| one.end > start && one.name.base < end);
    log.bytes = log.objects.iter().map(|one| u64::from(one.bytes)).sum();
    (start.0, end.0).hash(&mut hasher);
    log.objects.iter().for_each(|one| (one.name.nonce, one.end.0, one.last_crc).hash(&mut hasher));
    hasher.finish()
}
