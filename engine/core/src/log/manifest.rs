//! What a log has the manifest say: progress since the last time, or everything.

use bytes::Bytes;

use crate::id::{Offset, TopicPartition};
use crate::log::{Log, LogImage, ManifestEntry, Recorded, SyncPoint};
use crate::manifest::record::{Record, Synced};
use crate::position::Position;

/// How much of a log a manifest is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManifestUpdate {
    /// What is new since the last durable record.
    Changes,
    /// All, for a manifest that starts anew.
    Whole,
}

/// The records that say all of a log at once.
#[must_use]
pub fn snapshot(partition: TopicPartition, image: &LogImage, producers: Bytes) -> Vec<Record> {
    let (version, log_start) = (image.version, image.log_start);
    let cleaned = image.cleaned;
    let mut records = vec![Record::Partition { partition, version, log_start, cleaned }];
    records.extend(image.segments.iter().filter_map(|segment| segment.closed(partition)));
    if let Some(active) = image.segments.last() {
        records.push(Record::Synced(Synced {
            partition,
            generation: active.generation,
            position: image.synced,
            boundary: image.end,
            max_timestamp: active.max_timestamp,
            first_timestamp: active.first_timestamp,
            appended: active.appended,
            indexed: active.index.stored(),
            points: active.index.recent().all().to_vec(),
            epochs: image.epochs.stored(image.epochs_from(), Offset(i64::MAX)),
            aborted: image.aborted.all().to_vec(),
            producers,
        }));
    }
    let committed = image.committed.up_to(image.end.offset);
    records.extend(committed.is_known().then_some(Record::Committed(partition, committed)));
    records.extend(purged(partition, image.purged));
    let tiered_start = image.tiered_start.filter(|_| log_start > Offset::ZERO);
    records.extend(tiered_start.map(|start| Record::Tiered(partition, start)));
    records
}

fn purged(partition: TopicPartition, offset: Offset) -> Option<Record> {
    (offset > Offset::ZERO).then_some(Record::Purged(partition, offset))
}

impl Log {
    /// What the last durable manifest record of this log says.
    #[must_use]
    pub fn recorded(&self) -> SyncPoint {
        self.recorded.sync
    }

    /// The records that bring a manifest up to `sync`.
    pub fn records(&mut self, sync: SyncPoint, update: ManifestUpdate) -> Vec<Record> {
        if self.recorded.entry == ManifestEntry::Lost {
            return vec![Record::Lost(self.partition)];
        }
        let mut update = update;
        if std::mem::take(&mut self.next_start.has_earlier_epochs) {
            update = ManifestUpdate::Whole;
        }
        if self.recorded.entry == ManifestEntry::Missing || self.cleaning.has_news() {
            self.cleaning.tell();
            update = ManifestUpdate::Whole;
        }
        let (since, producers) = match update {
            ManifestUpdate::Changes => {
                (Some(self.recorded.sync), self.producers.take_dirty(sync.boundary.offset))
            }
            ManifestUpdate::Whole => (None, self.producers.take_all(sync.boundary.offset)),
        };
        let mut records = Vec::new();
        if update == ManifestUpdate::Whole {
            let (partition, version) = (self.partition, self.version);
            let (log_start, cleaned) = (self.watermarks.log_start(), self.cleaning.cleaned);
            records.push(Record::Partition { partition, version, log_start, cleaned });
        }
        records.extend(self.closed_between(since.map(|sync| sync.position.segment), sync.position));
        records.extend(self.progress(since, sync, producers.into()));
        let committed = self.store_committed_offsets();
        records
            .extend(committed.is_known().then_some(Record::Committed(self.partition, committed)));
        records.extend(purged(self.partition, self.cleaning.purged));
        records.extend(self.next_start(update == ManifestUpdate::Whole));
        records
    }

    fn closed_between(&self, from: Option<Offset>, to: Position) -> impl Iterator<Item = Record> {
        let closed = self
            .segments
            .iter()
            .filter(move |s| from.is_none_or(|from| s.base >= from) && s.base < to.segment);
        closed.filter_map(|segment| segment.closed(self.partition))
    }

    fn progress(
        &self,
        since: Option<SyncPoint>,
        sync: SyncPoint,
        producers: Bytes,
    ) -> Option<Record> {
        let segment = self.segment(sync.position.segment)?;
        let told = since.filter(|since| since.position.segment == segment.base);
        let from = told.map_or(0, |since| since.position.at).max(sync.indexed);
        let told_until = since.map_or(Offset::ZERO, |since| since.boundary.offset);
        let epochs = match since {
            Some(_) => self.epochs.between(told_until, sync.boundary.offset),
            None => self.epochs.stored(self.log_start(), sync.boundary.offset),
        };
        Some(Record::Synced(Synced {
            partition: self.partition,
            generation: segment.generation,
            position: sync.position,
            boundary: sync.boundary,
            max_timestamp: sync.max_timestamp,
            first_timestamp: segment.first_timestamp,
            appended: segment.appended,
            indexed: sync.indexed,
            // A point on the position itself waits: its batch may not become durable.
            points: segment.index.recent().between(from, sync.position.at).to_vec(),
            epochs,
            aborted: self.aborted.between(told_until, sync.boundary.offset).to_vec(),
            producers,
        }))
    }

    /// A durable manifest now says `sync` of this log. Gives the segments whose indexes have grown
    /// in memory.
    pub fn set_recorded(&mut self, sync: SyncPoint) -> Vec<Offset> {
        let before = self.recorded.sync.position.segment;
        self.recorded = Recorded { entry: ManifestEntry::Present, sync };
        self.watermarks.set_synced(sync.position);
        // The last stable offset needs the transactions that end above the high watermark.
        self.producers.recorded(sync.boundary.offset.min(self.high_watermark_offset()));
        let from = self.segments.partition_point(|segment| segment.base < before);
        let mut grown = Vec::new();
        for segment in &mut self.segments[from..] {
            let stored = match segment.end {
                Some(end) if segment.base < sync.position.segment => end.bytes,
                _ if segment.base == sync.position.segment => sync.indexed,
                _ => break,
            };
            if segment.index.set_stored(stored) {
                grown.push(segment.base);
            }
        }
        grown
    }
}
