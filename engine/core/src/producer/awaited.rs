//! Batches of unknown producers that were refused for the moment, and will come again. An unknown
//! producer may begin with any sequence, so without these the batch behind one would take its place
//! for good (Kafka's `VerificationStateEntry`). They are in memory only: a restart, or a move of
//! the partition to another directory, forgets them.

use std::collections::BTreeMap;

use crate::id::{ProducerEpoch, ProducerId, Timestamp};
use crate::record::{ProducerFields, Sequence};

/// Producers of one partition that are waited for. Beyond it the lowest id, the oldest, makes room.
pub(super) const MOST: usize = 1_000;

/// The first such batch of each producer.
#[derive(Clone, Debug, Default)]
pub(super) struct Awaited(BTreeMap<ProducerId, Batch>);

#[derive(Clone, Copy, Debug)]
struct Batch {
    epoch: ProducerEpoch,
    first: Sequence,
    refused: Timestamp,
}

impl Awaited {
    pub(super) fn note(&mut self, batch: &ProducerFields, now: Timestamp) {
        let is_behind = |known: &Batch| {
            batch.epoch < known.epoch
                || (batch.epoch == known.epoch && known.first.precedes(batch.first))
        };
        if !self.0.get(&batch.id).is_some_and(is_behind) {
            self.0.insert(batch.id, Batch { epoch: batch.epoch, first: batch.first, refused: now });
        }
        if self.0.len() > MOST {
            self.0.pop_first();
        }
    }

    /// The sequence that must come before this batch, if there is one.
    pub(super) fn before(&self, batch: &ProducerFields) -> Option<Sequence> {
        let known = self.0.get(&batch.id)?;
        (known.epoch == batch.epoch && known.first.precedes(batch.first)).then_some(known.first)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn forget(&mut self, id: ProducerId) {
        self.0.remove(&id);
    }

    pub(super) fn expire(&mut self, now: Timestamp, max_age_ms: i64) {
        self.0.retain(|_, batch| now.ms_since(batch.refused) < max_age_ms);
    }
}
