//! One share-partition of this shard, with everything that waits for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::delivery::cache::Cache;
use crate::delivery::discards::Unreported;
use crate::delivery::waits::Validations;
use crate::id::{CallId, Instant, LeaderEpoch, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::CallPart;
use crate::io::share::{ShareCall, ShareCounts};
use crate::log::{Isolation, ReadError};
use crate::partition::Partitions;
use crate::replica::Role;
use crate::share::ShareKey;
use crate::share::partition::SharePartition;
use crate::share::settings::{ShareGroupConfig, ShareSettings};
use crate::storage::LogSlot;

/// Milliseconds after which a silent member no longer keeps the state in memory. The end of its
/// session does that at once, but only for the partitions that the session still has.
const SILENCE_MS: u64 = 60_000;

/// Milliseconds between two calls of a member in which it may have left and joined again.
const ABSENCE_MS: u64 = 1_000;

/// Milliseconds after which a wait for the share coordinator no longer holds back the records of a
/// fetch's other partitions.
const OVERDUE_MS: u64 = 100;

/// Milliseconds for which unused batches stay cached.
const CACHE_MS: u64 = 2_000;

/// Failed writes in a row after which a share-partition without members is dropped all the same.
const FAILURES: u32 = 60;

/// Names one load of a share-partition, so that late answers reach no later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct QueueId(pub(super) u64);

/// A read that has failed. No other starts for a while.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stall {
    pub(super) offset: Offset,
    /// The error for fetches that need this offset, unless the next read may well succeed.
    pub(super) error: Option<ReadError>,
    pub(super) until: Instant,
}

/// The reads of a share-partition.
#[derive(Debug, Default)]
pub(super) struct Reads {
    pub(super) is_in_flight: bool,
    pub(super) is_retry_in_flight: bool,
    /// Reads for retries that may start before the next fetch comes. Without this limit, a full
    /// shard would drop and read the same batches for ever.
    pub(super) retries_ahead: usize,
    /// Whether the last fetch was served while all retries waited for a read. The next one waits.
    pub(super) has_passed_retries: bool,
    /// Whether it waits for the reads of other share-partitions.
    pub(super) is_queued: bool,
    /// The call that is woken when the high watermark moves.
    pub(super) watch: Option<CallId>,
    /// An offset from which a read has found nothing, and the readable end at that time.
    pub(super) barren: Option<(Offset, Offset)>,
    pub(super) stall: Option<Stall>,
    /// Offsets that are on their way from the object store, each until it is read again.
    pub(super) downloads: Vec<(Offset, Instant)>,
}

/// The writes of a share-partition.
#[derive(Debug, Default)]
pub(super) struct Writes {
    /// Acknowledgements that wait for the next write.
    pub(super) next: Vec<CallPart>,
    /// Those that wait for the write or the validation in flight.
    pub(super) sent: Vec<CallPart>,
    /// Whether the end of the turn looks at it.
    pub(super) is_listed: bool,
    pub(super) failures: u32,
    /// Until when only acknowledgements cause a write, after a failure.
    pub(super) pause: Option<Instant>,
    /// Whether a handover has waited for its writes.
    pub(super) is_draining: bool,
}

#[derive(Debug)]
pub(super) struct Queue {
    pub(super) id: QueueId,
    pub(super) key: ShareKey,
    /// `None` while its log is on the way from another shard.
    pub(super) slot: Option<LogSlot>,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) state_epoch: i32,
    /// `None` while it loads.
    pub(super) state: Option<SharePartition>,
    pub(super) created: Instant,
    pub(super) config: ShareGroupConfig,
    /// The version of the metadata that the config is of.
    version: u64,
    /// The offset behind the last record that the group may read.
    pub(super) readable: Offset,
    /// Each member's newest session, and the time of its last call.
    pub(super) members: BTreeMap<Arc<str>, (u64, Instant)>,
    next_sweep: Instant,
    /// Parked fetches, by their order of arrival.
    pub(super) waiters: BTreeMap<u64, CallPart>,
    /// The waiters below this number have found nothing once.
    pub(super) examined: u64,
    pub(super) cache: Cache,
    /// The bytes of its cache in the shard's sum.
    pub(super) charged: u64,
    pub(super) last_use: Instant,
    pub(super) reads: Reads,
    pub(super) writes: Writes,
    pub(super) validations: Validations,
    pub(super) has_letters_in_flight: bool,
    pub(super) letters_pause: Option<Instant>,
    unreported: Unreported,
    pub(super) is_ready: bool,
    pub(super) timer: Option<Instant>,
}

/// The slot and leader epoch of a partition that this shard leads.
pub(super) fn lead(
    partition: TopicPartition,
    partitions: &Partitions,
) -> Result<(LogSlot, LeaderEpoch), ReadError> {
    let slot = partitions.slot(partition).ok_or_else(|| partitions.why_missing(partition))?;
    partitions.storage().log(slot)?;
    match partitions.role(partition) {
        Role::Leader { epoch } => Ok((slot, epoch)),
        _ => Err(ReadError::NotLeader),
    }
}

impl Queue {
    pub(super) fn new(
        (id, key): (QueueId, ShareKey),
        leader_epoch: LeaderEpoch,
        settings: &ShareSettings,
        cx: &Context<'_>,
    ) -> Queue {
        let (image, now) = (cx.placement.image(), cx.now.instant);
        Queue {
            id,
            config: settings.of(image, &key.group),
            key,
            slot: None,
            leader_epoch,
            state_epoch: 0,
            state: None,
            created: now,
            version: image.version(),
            readable: Offset::ZERO,
            members: BTreeMap::new(),
            next_sweep: now.plus_ms(SILENCE_MS),
            waiters: BTreeMap::new(),
            examined: 0,
            cache: Cache::default(),
            charged: 0,
            last_use: now,
            reads: Reads::default(),
            writes: Writes::default(),
            validations: Validations::default(),
            has_letters_in_flight: false,
            letters_pause: None,
            unreported: Unreported::default(),
            is_ready: false,
            timer: None,
        }
    }

    pub(super) fn isolation(&self) -> Isolation {
        match self.config.is_read_committed {
            true => Isolation::ReadCommitted,
            false => Isolation::ReadUncommitted,
        }
    }

    /// When a lock expires that starts now.
    pub(super) fn lock_end(&self, now: Instant) -> Instant {
        now.plus_ms(u64::from(self.config.lock_ms.unsigned_abs()))
    }

    /// Follows the log and the group's configs. Fails unless this shard still leads the same log in
    /// the same epoch.
    pub(super) fn refresh(
        &mut self,
        settings: &ShareSettings,
        partitions: &Partitions,
        cx: &Context<'_>,
    ) -> Result<(), ReadError> {
        let (slot, epoch) = lead(self.key.partition, partitions)?;
        if epoch != self.leader_epoch || *self.slot.get_or_insert(slot) != slot {
            return Err(ReadError::NotLeader);
        }
        let (image, isolation) = (cx.placement.image(), self.isolation());
        if std::mem::replace(&mut self.version, image.version()) != image.version() {
            let before = std::mem::replace(&mut self.config, settings.of(image, &self.key.group));
            if before.backoff != self.config.backoff {
                self.cache.clear();
                self.state.iter_mut().for_each(|state| state.adapt_pauses(&self.config));
            }
        }
        if self.isolation() != isolation {
            self.cache.clear();
        }
        let log = partitions.storage().log(slot)?;
        self.readable = log.readable(self.isolation()).offset;
        if let Some(state) = &mut self.state {
            state.pass_deleted(log.log_start(), &self.config);
            self.cache.start_at(state.start());
        }
        Ok(())
    }

    /// A member has called. If it may have joined since its last call, the fetches from the number
    /// `serial` on wait for a validation.
    pub(super) fn note_member(&mut self, asked: &ShareCall, serial: u64, now: Instant) {
        let before = match self.members.get_mut(&asked.member) {
            Some(known) => {
                let session = known.0.max(asked.session);
                Some(std::mem::replace(known, (session, now)))
            }
            None => self.members.insert(asked.member.clone(), (asked.session, now)),
        };
        let has_stayed = before.is_some_and(|(session, seen)| {
            session >= asked.session && now.ms_since(seen) < ABSENCE_MS
        });
        if !has_stayed {
            self.validations.request(serial, now);
        }
    }

    /// Since when fetches have waited for the share coordinator, if the last in line does.
    fn held_since(&self) -> Option<Instant> {
        let (last, _) = self.waiters.last_key_value()?;
        match self.state.as_ref().is_some_and(SharePartition::has_stored_start) {
            true => self.validations.wait_of(*last).map(|hold| hold.since),
            false => Some(self.created),
        }
    }

    /// When the fetches that wait for the share coordinator count as having found nothing.
    pub(super) fn overdue(&self) -> Option<Instant> {
        self.waiters.last_key_value().filter(|(last, _)| **last >= self.examined)?;
        self.held_since().map(|since| since.plus_ms(OVERDUE_MS))
    }

    /// Whether there may be records that the fetch with this number has had no chance to acquire.
    pub(super) fn is_pending(&self, serial: u64, is_examined: bool) -> bool {
        let Some(state) = self.state.as_ref().filter(|state| state.has_stored_start()) else {
            return self.readable > Offset::ZERO;
        };
        (!is_examined
            || !self.reads.downloads.is_empty()
            || self.validations.wait_of(serial).is_some())
            && state.next_offset(&self.config).is_some_and(|next| next < self.readable)
    }

    /// Ends what has lasted long enough. Returns the offsets whose locks have expired.
    pub(super) fn on_time(&mut self, now: Instant) -> u64 {
        if self.next_sweep <= now {
            self.next_sweep = now.plus_ms(SILENCE_MS);
            self.members.retain(|_, (_, seen)| now.ms_since(*seen) < SILENCE_MS);
            // Nobody else would find out that its group is gone.
            if self.is_idle() && self.has_pauses() {
                self.validations.request(Validations::NO_FETCH, now);
            }
        }
        // The log may delete a record while its letter waits. The cache then has the only copy.
        if self.state.as_ref().is_some_and(|state| state.next_dead().is_some()) {
            self.last_use = now;
        }
        if self.last_use.plus_ms(CACHE_MS) <= now {
            self.cache.clear();
        }
        self.reads.stall.take_if(|stall| stall.until <= now);
        self.reads.downloads.retain(|(_, until)| now < *until);
        self.writes.pause.take_if(|until| *until <= now);
        self.letters_pause.take_if(|until| *until <= now);
        self.state.as_mut().map_or(0, |state| state.expire(now, &self.config))
    }

    /// Counts and logs the records that were discarded since the last call.
    pub(super) fn report_discards(
        &mut self,
        is_last: bool,
        counts: &mut ShareCounts,
        cx: &mut Context<'_>,
    ) {
        let new = self.state.as_mut().map_or_else(Vec::new, SharePartition::take_discards);
        self.unreported.report((&self.key, new), is_last, counts, cx);
    }

    /// When [`on_time`](Self::on_time) has something to do.
    pub(super) fn due(&self) -> Instant {
        let times = [
            self.state.as_ref().and_then(SharePartition::next_expiry),
            self.state.as_ref().and_then(SharePartition::next_pause_end),
            (self.charged > 0).then(|| self.last_use.plus_ms(CACHE_MS)),
            self.reads.stall.map(|stall| stall.until),
            self.reads.downloads.first().map(|(_, until)| *until),
            self.writes.pause,
            self.letters_pause,
            self.unreported.due(),
            self.overdue(),
        ];
        times.into_iter().flatten().fold(self.next_sweep, Instant::min)
    }

    /// Whether the end of the turn should start a write or a validation, or confirm
    /// acknowledgements without either.
    pub(super) fn wants_write(&self) -> bool {
        self.state.as_ref().is_some_and(|state| {
            let is_paused = self.writes.pause.is_some();
            let has_work = !self.writes.next.is_empty()
                || (!is_paused && state.has_changes())
                || (self.validations.is_requested() && (!is_paused || self.held_since().is_some()));
            has_work && !state.is_writing() && !self.validations.is_in_flight()
        })
    }

    /// Whether an acknowledgement or a write awaits its result.
    pub(super) fn is_writing(&self) -> bool {
        let is_awaited = !self.writes.next.is_empty() || !self.writes.sent.is_empty();
        is_awaited || self.state.as_ref().is_some_and(SharePartition::is_writing)
    }

    fn has_pauses(&self) -> bool {
        self.state.as_ref().is_some_and(|state| state.has_pauses(&self.config))
    }

    /// Whether to drop it. The state goes with the last session, and the next one loads it again.
    /// But each load begins the pauses anew, so a worker with short sessions would never get a
    /// record in back-off.
    pub(super) fn is_unused(&self) -> bool {
        self.is_idle() && (!self.has_pauses() || self.writes.failures >= FAILURES)
    }

    /// Whether it has neither a member nor work.
    pub(super) fn is_idle(&self) -> bool {
        let is_at_rest = self.state.as_ref().is_none_or(|state| {
            (state.is_at_rest() && state.next_dead().is_none()) || self.writes.failures >= FAILURES
        });
        self.members.is_empty() && self.waiters.is_empty() && !self.is_writing() && is_at_rest
    }
}
