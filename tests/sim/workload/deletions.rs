//! Clients that delete the first records of partitions, and replicas that cut off the last ones.

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::request::{Delete, DeletedRange, Deletion, Request};
use corelog_core::log::ReadError;

use super::{Asking, Setting, Wish, Workload, deadline};
use crate::sim::model::{Check, Model};

/// Milliseconds that a cut may take: longer than any life of the broker.
const PATIENCE_MS: u64 = 1 << 40;

impl Workload {
    pub(super) fn delete(&mut self, model: &mut Model, setting: Setting) -> Option<Asking> {
        let mut parts = Vec::new();
        for _ in 0..self.rng.within(1..=3) {
            let partition = self.any_partition(model)?;
            let high = model.high(partition) as u64;
            let before = match self.rng.below(8) {
                0 => None,
                1 => Some(-1 - self.rng.below(3) as i64),
                2 => Some((high + self.rng.below(3)) as i64),
                _ => Some(self.rng.below(high + 1) as i64),
            };
            let range = DeletedRange::Before(before.map(Offset));
            let deletion = Deletion { partition, range };
            parts.push((deletion, model.known(partition)));
        }
        parts.iter().for_each(|(deletion, _)| model.delete(deletion));
        let deadline = deadline(setting.now, self.rng.pick(&[1, 100, 60_000]));
        let deletions = parts.iter().map(|(deletion, _)| *deletion).collect();
        let request = Request::Delete(Delete { parts: deletions, deadline });
        Some(self.ask(setting, request, Wish::DeleteRecords(parts)))
    }

    /// Cuts a log, whatever else goes on.
    pub(super) fn cut(&mut self, model: &mut Model, setting: Setting) -> Option<Asking> {
        let partition = self.any_partition(model)?;
        // A cut reuses offsets, which the ledger of a share-partition has recorded.
        if self.queues.as_ref().is_some_and(|queues| queues.all.contains_key(&partition)) {
            return None;
        }
        let is_compacted = model.compacted(partition).is_some();
        if model.is_being_cut(partition) || !model.is_there(partition) || is_compacted {
            return None;
        }
        let high = model.high(partition);
        let near = high - self.rng.spread(1..=high.max(1) as u64) as i64;
        let range = match self.rng.below(8) {
            0 => DeletedRange::All(Offset(self.rng.below(2 * high as u64 + 10) as i64)),
            1 => DeletedRange::From(Offset(high + self.rng.below(3) as i64)),
            _ => DeletedRange::From(Offset(near.max(0))),
        };
        let deletion = Deletion { partition, range };
        model.cut(&deletion);
        if let DeletedRange::All(next) = range {
            self.goes_on(partition, next.0);
        }
        let delete = Delete { parts: vec![deletion], deadline: deadline(setting.now, PATIENCE_MS) };
        Some(self.ask(setting, Request::Delete(delete), Wish::Cut(deletion)))
    }

    /// A cut is answered.
    pub(super) fn was_cut(
        &mut self,
        model: &mut Model,
        deletion: &Deletion,
        result: &Option<Result<Offset, ReadError>>,
    ) -> Check {
        model.was_cut_to(deletion, result)?;
        if let Some(Ok(end)) = result {
            self.goes_on(deletion.partition, end.0);
        }
        Ok(())
    }

    /// Where the next batch of a copy is.
    pub fn goes_on(&mut self, partition: TopicPartition, at: i64) {
        if let Some((next, _)) = self.copies.get_mut(&partition) {
            *next = at;
        }
    }
}
