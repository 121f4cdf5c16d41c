//! Keeps the batches of unknown producers in order. An unknown producer may begin with any
//! sequence, because its state may have expired. So if its first batch is refused with a retriable
//! error, the next one in flight must not be accepted in its place.
//!
//! A refusal by this log is recorded here (Kafka's `VerificationStateEntry`). A refusal before this
//! log took over is not: by the previous leader, before a restart, during a move, or before the
//! topic was known. So for [`TAKEOVER_MS`] a batch that does not begin with sequence 0 is refused
//! once, with a retriable error. Clients retry in order of sequence: when that batch comes again,
//! every earlier one has come before it. Nothing needs to be stored or replicated.

use std::collections::BTreeMap;

use crate::id::{Instant, LeaderEpoch, Now, ProducerEpoch, ProducerId, Timestamp};
use crate::record::{ProducerFields, Sequence};

/// Producers of one partition that are waited for. Beyond it the earliest refusal is forgotten,
/// and the log goes on as after a takeover.
pub(super) const MOST: usize = 1_000;

/// How long after a takeover a client may still retry a batch that was refused before it: the
/// longest default delivery timeout, librdkafka's.
pub(super) const TAKEOVER_MS: u64 = 300_000;

/// How long an unconfirmed batch keeps its place among [`MOST`]: well above clients' longest
/// default retry backoff of one second.
const RETRY_MS: i64 = 5_000;

/// The first refused batch of each unknown producer.
#[derive(Clone, Debug, Default)]
pub struct Awaited {
    batches: BTreeMap<ProducerId, Batch>,
    /// The same producers, by the number of their refusal.
    order: BTreeMap<u64, ProducerId>,
    /// This log's leader epoch, and when it got the first batch of a producer in that epoch.
    takeover: Option<(LeaderEpoch, Instant)>,
    /// Whether a refusal has been forgotten since the last batch arrived.
    has_forgotten: bool,
}

#[derive(Clone, Copy, Debug)]
struct Batch {
    epoch: ProducerEpoch,
    first: Sequence,
    refused: Timestamp,
    number: u64,
    /// Whether it was refused only to see it again.
    is_unconfirmed: bool,
    /// The first sequence of the earliest later batch that was refused for this unconfirmed one.
    behind: Option<Sequence>,
}

impl Awaited {
    pub(super) fn note(&mut self, batch: &ProducerFields, now: Timestamp) {
        self.insert(batch, now, false);
    }

    fn insert(&mut self, batch: &ProducerFields, refused: Timestamp, is_unconfirmed: bool) {
        let is_behind = |known: &Batch| {
            batch.epoch < known.epoch
                || (batch.epoch == known.epoch && known.first.precedes(batch.first))
        };
        if self.batches.get(&batch.id).is_some_and(is_behind) {
            return;
        }
        self.forget(batch.id);
        let number = self.order.last_key_value().map_or(0, |(number, _)| number + 1);
        let (epoch, first) = (batch.epoch, batch.first);
        let awaited = Batch { epoch, first, refused, number, is_unconfirmed, behind: None };
        self.batches.insert(batch.id, awaited);
        self.order.insert(number, batch.id);
        if self.order.len() > MOST
            && let Some((_, oldest)) = self.order.pop_first()
        {
            // An unconfirmed one is forgotten only when its retry is overdue.
            self.has_forgotten |=
                self.batches.remove(&oldest).is_some_and(|one| !one.is_unconfirmed);
        }
    }

    /// A producer's batch arrives in this leader epoch. Refusals of an earlier epoch are forgotten:
    /// another leader may have refused earlier batches since.
    pub(super) fn arrived(&mut self, leader: LeaderEpoch, now: Instant) {
        if self.takeover.is_some_and(|(epoch, _)| epoch != leader) {
            *self = Awaited::default();
        }
        if std::mem::take(&mut self.has_forgotten) {
            self.takeover = None;
        }
        self.takeover.get_or_insert((leader, now));
    }

    /// Whether an unknown producer must send this batch again before it is accepted.
    pub(super) fn needs_retry(&mut self, batch: &ProducerFields, now: Now) -> bool {
        match self.batches.get_mut(&batch.id).filter(|known| known.epoch == batch.epoch) {
            Some(known) if known.first == batch.first => return false,
            // The awaited batch is not retried: a deposed leader has acknowledged it. Until its
            // retry is overdue, this one may be a delayed copy from a closed connection.
            Some(known)
                if known.behind == Some(batch.first)
                    && !(0..RETRY_MS).contains(&now.wall.ms_since(known.refused)) =>
            {
                (known.first, known.behind) = (batch.first, None);
                return false;
            }
            // Not OUT_OF_ORDER_SEQUENCE_NUMBER, for which librdkafka aborts its transaction.
            Some(known) if known.first.precedes(batch.first) => {
                let is_earliest = known.behind.is_none_or(|other| batch.first.precedes(other));
                if known.is_unconfirmed && is_earliest {
                    known.behind = Some(batch.first);
                }
                return known.is_unconfirmed;
            }
            _ => {}
        }
        let is_recent = self.takeover.is_some_and(|(_, at)| now.instant.ms_since(at) < TAKEOVER_MS);
        if is_recent && self.has_room_for(batch.id, now.wall) {
            self.insert(batch, now.wall, true);
        }
        is_recent
    }

    /// Whether a producer can be recorded without evicting one whose retry is due. Otherwise more
    /// than [`MOST`] producers would evict each other in turn, and none would be accepted.
    fn has_room_for(&self, id: ProducerId, now: Timestamp) -> bool {
        let is_due = |(_, oldest): (_, &ProducerId)| {
            let batch = &self.batches[oldest];
            batch.is_unconfirmed && (0..RETRY_MS).contains(&now.ms_since(batch.refused))
        };
        self.batches.len() < MOST
            || self.batches.contains_key(&id)
            || !self.order.first_key_value().is_some_and(is_due)
    }

    /// The sequence that must come before this batch, if there is one.
    pub(super) fn before(&self, batch: &ProducerFields) -> Option<Sequence> {
        let known = self.batches.get(&batch.id)?;
        (known.epoch == batch.epoch && known.first.precedes(batch.first)).then_some(known.first)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn forget(&mut self, id: ProducerId) {
        if let Some(batch) = self.batches.remove(&id) {
            self.order.remove(&batch.number);
        }
    }

    pub(super) fn expire(&mut self, now: Timestamp, max_age_ms: i64) {
        self.batches.retain(|_, batch| now.ms_since(batch.refused) < max_age_ms);
        self.order.retain(|_, id| self.batches.contains_key(id));
    }
}
