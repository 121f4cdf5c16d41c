//! Bounds a partition's producers, and forgets none that may still retry a batch.
//!
//! Beyond the limit, the producer that wrote longest ago is parked. Every replica keeps the newest
//! [`MOST_PARKED`] of those, and a leader takes fewer new producers than that in [`RETRY_MS`]. So
//! the bound needs no clock that replicas share, and no timestamp that a client has chosen.

use std::borrow::Cow;

use super::entry::Entry;
use super::{EXPIRED_AT_ONCE, Producers};
use crate::id::{Instant, Now, Offset, ProducerId, Timestamp};
use crate::record::{BatchHeader, Sequence};

/// How long a producer is remembered at least: twice the longest default delivery timeout,
/// librdkafka's.
pub const RETRY_MS: u64 = 600_000;

/// New producers that a partition at its limit takes at once, and then in each second.
pub const NEW_AT_ONCE: u64 = 200_000;
/// See [`NEW_AT_ONCE`].
pub const NEW_PER_SECOND: u64 = 1_000;

/// A new producer counts as so many on a shard that is short of memory for them.
const CROWDED_WEIGHT: u64 = 10;

/// What a leader takes in [`RETRY_MS`], and a second's worth for each of ten changes of the leader.
pub(super) const MOST_PARKED: usize =
    (NEW_AT_ONCE + NEW_PER_SECOND * (RETRY_MS / 1_000 + 10)) as usize;

const MICROS_EACH: u64 = 1_000_000 / NEW_PER_SECOND;

/// Whether `max_age_ms` have passed since a write, by its timestamp and by the broker's own clock.
/// A client may backdate its records.
pub(super) fn has_expired(
    timestamp: Timestamp,
    written: Instant,
    now: Now,
    max_age_ms: i64,
) -> bool {
    let is_silent =
        written == Instant::default() || now.instant.ms_since(written) >= max_age_ms.unsigned_abs();
    is_silent && timestamp > Timestamp::NONE && now.wall.ms_since(timestamp) >= max_age_ms
}

impl Producers {
    /// The broker's clock, for the appends that follow.
    #[inline]
    pub fn set_time(&mut self, now: Instant) {
        self.now = now;
    }

    /// How many producers are parked.
    #[must_use]
    #[inline]
    pub fn parked(&self) -> usize {
        self.parked.len()
    }

    /// Whether a leader may append a batch that has passed [`check`](Self::check). If not, its
    /// producer is one too many for the moment, and must retry.
    #[inline]
    pub fn admits(&mut self, header: &BatchHeader, now: Instant, is_crowded: bool) -> bool {
        self.entries.len() + self.parked.len() < self.limit || self.pace(header, now, is_crowded)
    }

    fn pace(&mut self, header: &BatchHeader, now: Instant, is_crowded: bool) -> bool {
        // Coordinators and markers have no sequences.
        let batch = header.producer().filter(|batch| batch.first != Sequence::NONE);
        if batch.is_none_or(|batch| self.knows(batch.id)) {
            return true;
        }
        // The previous leader may just have taken all that are parked.
        let inherited = (self.parked.len() as u64).min(NEW_AT_ONCE - NEW_PER_SECOND);
        let paid_at = self.paid_at.get_or_insert(Instant(now.0 + inherited * MICROS_EACH));
        let weight = if is_crowded { CROWDED_WEIGHT } else { 1 };
        let debt = paid_at.0.saturating_sub(now.0) + weight * MICROS_EACH;
        let has_room = debt <= NEW_AT_ONCE * MICROS_EACH;
        if has_room {
            *paid_at = Instant(now.0 + debt);
        }
        has_room
    }

    /// Forgets the parked producers that have been silent for `max_age_ms`, and beyond `kept` those
    /// that have been for [`RETRY_MS`]. It forgets about a thousand at most, and says whether those
    /// were all.
    pub fn expire_parked(&mut self, now: Now, max_age_ms: i64, kept: usize) -> bool {
        let (before, spares) = (self.parked.len(), self.spares(now.instant, max_age_ms));
        while let Some(oldest) = self.parked.oldest().filter(|one| !spares(one.written)) {
            let is_surplus =
                self.parked.len() > kept && now.instant.ms_since(oldest.written) >= RETRY_MS;
            if !is_surplus && !has_expired(oldest.timestamp, oldest.written, now, max_age_ms) {
                break;
            }
            if before - self.parked.len() >= EXPIRED_AT_ONCE {
                return false;
            }
            self.dirty.extend(self.parked.pop_oldest());
        }
        true
    }

    /// Tells by the time of its last write whether a producer stays. One from a snapshot has no
    /// such time, and may have written just before the first look.
    pub(super) fn spares(
        &mut self,
        now: Instant,
        max_age_ms: i64,
    ) -> impl Fn(Instant) -> bool + use<> {
        let is_early = now != Instant::default()
            && now.ms_since(*self.first_look.get_or_insert(now))
                < RETRY_MS.min(max_age_ms.unsigned_abs());
        move |written| is_early && written == Instant::default()
    }

    /// Expiry for a state that is rebuilt from batches, which do not say when they were appended.
    /// Forgets by timestamps, a parked producer after [`RETRY_MS`], but nobody who has written from
    /// `recent` on.
    pub fn expire_below(&mut self, recent: Offset, wall: Timestamp, max_age_ms: i64) {
        let now = Now { wall, ..Now::default() };
        let is_over = |last: Offset, timestamp, max_age_ms| {
            last < recent && has_expired(timestamp, Instant::default(), now, max_age_ms)
        };
        let expired = self.entries.iter().filter(|(_, one)| {
            one.open().is_none() && is_over(one.latest().offset, one.latest().timestamp, max_age_ms)
        });
        Vec::from_iter(expired.map(|(id, _)| *id)).into_iter().for_each(|id| self.forget(id));
        let parked_ms = max_age_ms.min(RETRY_MS.cast_signed());
        while self.parked.oldest().is_some_and(|one| is_over(one.last, one.timestamp, parked_ms)) {
            self.dirty.extend(self.parked.pop_oldest());
        }
    }

    pub(super) fn knows(&self, id: ProducerId) -> bool {
        self.entries.contains_key(&id) || self.parked.contains(id)
    }

    /// A producer, parked or not.
    #[inline]
    pub(super) fn entry(&self, id: ProducerId) -> Option<Cow<'_, Entry>> {
        self.entries.get(&id).map(Cow::Borrowed).or_else(|| self.parked.get(id).map(Cow::Owned))
    }

    /// Parks the producer that wrote longest ago if there is no room for another; one more if open
    /// transactions have kept too many, so that no append has to park very many.
    pub(super) fn make_room(&mut self) {
        for _ in 0..2 {
            if self.entries.len() >= self.limit {
                self.park_oldest();
            }
        }
        self.trim(1);
    }

    /// Returns whether there was a producer without an open transaction.
    pub(super) fn park_oldest(&mut self) -> bool {
        let Some(id) = self.ages.oldest_free() else { return false };
        let Some(entry) = self.entries.remove(&id) else { return false };
        self.ages.remove(entry.latest().offset, id);
        // If it has changed since the last snapshot, it has written from `told` on.
        self.dirty.remove(&id);
        self.parked.insert(id, &entry);
        true
    }

    /// Forgets the oldest parked producers until so many more fit.
    pub(super) fn trim(&mut self, coming: usize) {
        let room = self.most.saturating_sub((self.entries.len() + coming).min(self.limit));
        while self.parked.len() > room && self.parked.oldest().is_some() {
            self.dirty.extend(self.parked.pop_oldest());
        }
    }

    /// Takes back a producer that was parked.
    pub(super) fn unpark(&mut self, id: ProducerId, entry: Entry) {
        self.ages.insert(entry.latest().offset, id, false);
        self.entries.insert(id, entry);
        self.dirty.insert(id);
    }

    /// Takes back the parked producers that have written from `end` on.
    pub(super) fn unpark_since(&mut self, end: Offset) {
        for (id, entry) in Vec::from_iter(self.parked.since(end)) {
            self.parked.remove(id);
            self.unpark(id, entry);
        }
    }
}
