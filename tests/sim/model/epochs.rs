//! What may be told of leader epochs: every start of the broker gives each partition a new one, and
//! each batch is of the one in which it was stored.

use corelog_core::id::{LeaderEpoch, Offset, TopicPartition};
use corelog_core::io::request::FetchPart;
use corelog_core::log::EpochEnd;
use corelog_core::metadata::Image;

use super::{Check, Knowledge, Known, Model, Read};
use crate::sim::excuse::Excuse;

impl Model {
    /// The leader epoch of a partition.
    #[must_use]
    pub fn epoch(&self, partition: TopicPartition) -> i32 {
        let topic = self.topics.get(&partition.topic);
        let epoch = topic.and_then(|topic| topic.epochs.get(partition.index.0 as usize));
        epoch.copied().unwrap_or(0)
    }

    /// Recovery has found these epochs: none that was served is lost.
    pub(super) fn take_epochs(&mut self, image: &Image) -> Check {
        self.raise_epochs(image, 0)
    }

    /// The broker is registered: every partition has a new epoch.
    pub fn registered(&mut self) -> Check {
        self.raise_epochs(&self.image(), 1)
    }

    fn raise_epochs(&mut self, image: &Image, at_least: i32) -> Check {
        for (id, topic) in &mut self.topics {
            let Some(found) = image.topic_by_id(*id) else { continue };
            let partitions = found.partitions_from(0);
            let new: Vec<i32> = partitions.map(|one| found.epochs(one.index).leader.0).collect();
            let old = topic.epochs.iter().copied().chain(std::iter::repeat(0));
            if new.iter().zip(old).any(|(new, old)| *new < old + at_least) {
                return Err(format!("{} gets epochs {new:?} after {:?}", topic.name, topic.epochs));
            }
            topic.epochs = new;
        }
        Ok(())
    }

    /// What is asked with this epoch must be refused unless it is the present one.
    pub(super) fn in_epoch(&self, partition: TopicPartition, told: Option<LeaderEpoch>) -> Check {
        match told {
            Some(epoch) if epoch.0 != self.epoch(partition) => {
                Err(format!("{epoch:?} is accepted"))
            }
            _ => Ok(()),
        }
    }

    /// The epoch that a log starts with.
    pub(super) fn first_epoch(&self, partition: TopicPartition) -> i32 {
        let mut epochs = self.epochs(partition, Knowledge::Whole);
        epochs.next().map_or(self.epoch(partition), |(_, _, epoch)| epoch)
    }

    /// Whether an epoch may be said to end there.
    pub(super) fn may_end(
        &self,
        partition: TopicPartition,
        asked: LeaderEpoch,
        found: Option<EpochEnd>,
        known: Known,
        knowledge: Knowledge,
    ) -> bool {
        let current = self.epoch(partition);
        let Some(EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) }) = found else {
            return asked.0 == -1 || asked.0 > current;
        };
        if knowledge == Knowledge::Whole {
            return found == self.end_of(partition, asked);
        }
        let agrees = |(base, behind, of): (i64, i64, i32)| match of {
            _ if of > asked.0 => base >= end,
            // It may have been appended since.
            _ if of == current => true,
            _ => of <= epoch && behind <= end,
        };
        let latest = asked.0 != current || epoch == current && end >= known.high;
        asked.0 <= current
            && epoch <= asked.0
            && latest
            && self.epochs(partition, knowledge).all(agrees)
    }

    /// Where an epoch ends in a log of which everything is known.
    fn end_of(&self, partition: TopicPartition, asked: LeaderEpoch) -> Option<EpochEnd> {
        let current = self.epoch(partition);
        if asked.0 == -1 || asked.0 > current {
            return None;
        }
        let newer = self.epochs(partition, Knowledge::Whole).find(|(_, _, epoch)| *epoch > asked.0);
        let end = newer.map_or(self.high(partition), |(base, ..)| base);
        let up_to = self.epochs(partition, Knowledge::Whole).map(|(.., epoch)| epoch);
        let floor = up_to.filter(|epoch| *epoch <= asked.0).max();
        let floor = if asked.0 == current { current } else { floor.unwrap_or(asked.0) };
        Some(EpochEnd { epoch: LeaderEpoch(floor), end: Offset(end) })
    }

    /// A reader is told that its records were replaced, or gets what follows them.
    pub(super) fn follows(&self, part: &FetchPart, known: Known, read: &Read) -> Check {
        let Some(last) = part.last_epoch else {
            return read.diverging.map_or(Ok(()), |end| Err(format!("{end:?} unasked")));
        };
        let Some(end) = read.diverging else {
            let epochs = self.epochs(part.partition, Knowledge::Partial);
            let mut before = epochs.filter(|(at, ..)| *at < part.offset.0);
            let newer = before.find(|(.., epoch)| *epoch > last.0);
            return newer.map_or(Ok(()), |new| Err(format!("{new:?} before it, after {last:?}")));
        };
        let parted = end.epoch < last || end.end < part.offset;
        let may_end = self.may_end(part.partition, last, Some(end), known, Knowledge::Partial);
        // A copy has no record of this broker's epoch, which it is in until it gets more.
        let may_end = may_end || Excuse::UncheckedLookup.covers(self.is_copied(part.partition));
        let right = parted && read.bytes.is_empty() && may_end;
        if right { Ok(()) } else { Err(format!("{end:?} told after {last:?}")) }
    }

    /// Batches that are not deleted and whose epochs are known, in order: their first offset, the
    /// one behind, the epoch.
    fn epochs(
        &self,
        partition: TopicPartition,
        knowledge: Knowledge,
    ) -> impl Iterator<Item = (i64, i64, i32)> {
        let kept = self.kept_from(partition, knowledge);
        let batches = self.logs.get(&partition).into_iter().flat_map(|log| &log.batches);
        let left = batches.filter(move |(base, stored)| *base + stored.count > kept);
        left.filter_map(move |(base, stored)| {
            Some(((*base).max(kept), base + stored.count, stored.epoch?))
        })
    }
}
