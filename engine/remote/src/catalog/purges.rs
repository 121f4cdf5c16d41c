//! Ends the purge of a live topic once each of its leaders has confirmed it in its manifest.

use std::collections::BTreeMap;

use corelog_base::id::{EffectId, Instant, PartitionIndex, TopicId, TopicPartition};
use corelog_metadata::metadata::Image;
use corelog_metadata::tiered::{self, purge};

use super::context::{Context, Output, Task};
use super::problem::Problem;
use crate::keys;
use crate::manifest::RemoteManifest;
use crate::store::{Response, StoreError, StoreResult};

/// The most ticks between two reads of a manifest that lacks the purge.
const LONGEST_TICKS: u64 = 60;

/// A topic, and the number of its latest purge.
type Purge = (TopicId, u64);

#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// The partitions below this one are purged.
    partition: u32,
    due: Instant,
    /// The reads that have found this partition unpurged.
    misses: u64,
}

#[derive(Debug, Default)]
pub(super) struct Purges {
    task: Task<Purge>,
    /// The image version that was last searched.
    version: u64,
    open: BTreeMap<Purge, Progress>,
}

/// The configs of a topic's purges up to this number.
pub(super) fn configs((topic, number): Purge, cx: &Context) -> impl Iterator<Item = String> {
    let fulfilled = purge::all(&cx.image).filter(move |one| one.0 == topic && one.1 <= number);
    fulfilled.map(|(topic, number)| purge::key(topic, number))
}

/// Whether this is all that expired backups have left of a partition. No leader looks at it.
#[must_use]
pub fn needs_no_purge(manifest: &RemoteManifest, image: &Image) -> bool {
    manifest.is_vacant() && !tiered::has_backup_objects(image)
}

impl Purges {
    pub(super) fn problem(&self) -> Option<Problem> {
        self.task.problem()
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        if std::mem::replace(&mut self.version, cx.image.version()) != self.version {
            let is_open = |(topic, number): &Purge| {
                cx.image.topic_by_id(*topic).is_some()
                    && purge::pending(&cx.image, *topic) == Some(*number)
            };
            let known = |one: Purge| (one, self.open.get(&one).copied().unwrap_or_default());
            self.open = purge::all(&cx.image).filter(is_open).map(known).collect();
        }
        if !self.task.is_ready(cx) {
            return;
        }
        let Some((&one, progress)) = self.open.iter().find(|(_, it)| it.due <= cx.now.instant)
        else {
            return self.task.succeed();
        };
        let partition = TopicPartition { topic: one.0, index: PartitionIndex(progress.partition) };
        let id = if cx.image.has(partition) {
            cx.get(keys::manifest(partition))
        } else {
            let changes = configs(one, cx).map(|name| (name, None)).collect();
            cx.request(|id| Output::Configure(id, changes))
        };
        self.task.wait(id, one);
    }

    pub(super) fn on_configured(
        &mut self,
        id: EffectId,
        result: &Result<(), String>,
        cx: &Context,
    ) {
        match (self.task.take(id), result) {
            (None, _) => {}
            (Some(one), Ok(())) => _ = self.open.remove(&one),
            (_, Err(why)) => self.task.fail(Problem::Metadata(why.clone()), cx),
        }
    }

    pub(super) fn on_stored(&mut self, id: EffectId, result: &StoreResult, cx: &Context) {
        let Some((topic, number)) = self.task.take(id) else { return };
        let Some(progress) = self.open.get_mut(&(topic, number)) else { return };
        let partition = TopicPartition { topic, index: PartitionIndex(progress.partition) };
        let is_purged = match result {
            Ok(Response::Object(bytes, _)) => RemoteManifest::decode(partition, bytes)
                .is_ok_and(|one| one.purged == number || needs_no_purge(&one, &cx.image)),
            Err(StoreError::NotFound) => true,
            Err(StoreError::TooLong(..)) => false,
            _ => return self.task.fail(Problem::of(result), cx),
        };
        if is_purged {
            *progress = Progress { partition: progress.partition + 1, ..Progress::default() };
        } else {
            progress.misses += 1;
            let ticks = (1 + progress.misses / 10).min(LONGEST_TICKS);
            progress.due = cx.after(cx.settings.settle_ms * ticks);
        }
    }
}
