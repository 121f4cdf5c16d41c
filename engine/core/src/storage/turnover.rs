//! The logs of a shard that have parked producers, and the memory that these take together. Logs
//! keep them while there is room. Otherwise they keep only those that may still retry, and at last
//! their leaders take new producers more slowly. Other logs are never affected.

use std::collections::{BTreeMap, BTreeSet};

use crate::finding::{Finding, Findings};
use crate::id::{Instant, Now};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::request::AppendError;
use crate::io::setup::ShardLimits;
use crate::limits::Limit;
use crate::log::Log;
use crate::record::BatchHeader;
use crate::storage::memory::parked_producer_bytes;
use crate::storage::{LogSlot, Storage};

/// Parked producers that a log keeps until they expire, while the shard has room.
const KEPT: usize = 100_000;

/// Bytes of a parked producer, at most.
const BYTES_EACH: u64 = 64;

/// Milliseconds between two looks at the logs.
const CHECK_MS: u64 = 2_000;

/// Milliseconds for which a refusal is a finding.
const REPORTED_MS: u64 = 60_000;

/// The parked producers of one shard.
#[derive(Debug)]
pub(super) struct Turnover {
    logs: BTreeSet<LogSlot>,
    /// Their parked producers at the last look, and how many there is memory for.
    parked: usize,
    budget: usize,
    due: Instant,
    /// The last refusal of each log.
    refused: BTreeMap<LogSlot, Instant>,
}

impl Turnover {
    pub(super) fn new(limits: &ShardLimits) -> Turnover {
        let (logs, due, refused) = Default::default();
        let budget = (parked_producer_bytes(limits) / BYTES_EACH) as usize;
        Turnover { logs, parked: 0, budget, due, refused }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (!self.logs.is_empty() || !self.refused.is_empty()).then_some(self.due)
    }

    /// A log may have parked a producer.
    #[inline]
    pub(super) fn note(&mut self, slot: LogSlot, log: &Log) {
        if log.producers().parked() > 0 {
            self.logs.insert(slot);
        }
    }

    /// Refuses a client's batch if its producer is one too many for the moment.
    #[inline]
    pub(super) fn admit(
        &mut self,
        slot: LogSlot,
        log: &mut Log,
        header: &BatchHeader,
        cx: &mut Context<'_>,
    ) -> Result<(), AppendError> {
        if log.admits_producer(header, cx.now, self.parked > self.budget) {
            return Ok(());
        }
        self.refused.insert(slot, cx.now.instant);
        let count = log.producers().len() + log.producers().parked();
        cx.notice(Notice::LimitReached(log.partition(), Limit::Producers(count)));
        Err(AppendError::TooManyProducers)
    }

    /// Names the logs that this broker leads, and that have lately refused a new producer.
    pub(super) fn add_findings<'a>(
        &self,
        led: impl Fn(LogSlot) -> Option<&'a Log>,
        findings: &mut Findings,
    ) {
        let refusing = Vec::from_iter(self.refused.keys().filter_map(|slot| led(*slot)));
        findings.add_all(refusing.into_iter().map(|log| {
            let problem = "new idempotent producers must wait, because they come faster than the \
                           partition can remember them";
            let remedy = "reuse producers, or turn off their idempotence";
            Finding::fault("producers_throttled", problem, remedy).of(log.partition())
        }));
    }
}

impl Storage {
    /// Forgets the parked producers that are not kept any longer, if it is time to look for them.
    pub(super) fn expire_parked_producers(&mut self, now: Now) {
        let turnover = &mut self.turnover;
        if turnover.next_deadline().is_none_or(|due| due > now.instant) {
            return;
        }
        let now = Now { wall: self.expiry.time.at(now).steady, ..now };
        let kept = if turnover.parked > turnover.budget / 2 { 0 } else { KEPT };
        let (mut parked, mut forgotten, mut is_done) = (0, 0, true);
        turnover.logs.retain(|slot| {
            let Some(stored) = self.logs.get_mut(slot) else { return false };
            let before = stored.log.producers().parked();
            // A step forgets a few thousand at most.
            is_done &= forgotten < 1_000;
            if is_done && stored.is_open() {
                is_done = stored.log.expire_parked_producers(now, kept);
            }
            let left = stored.log.producers().parked();
            (parked, forgotten) = (parked + left, forgotten + before - left);
            left > 0
        });
        turnover.parked = parked;
        turnover.due = now.instant.plus_ms(if is_done { CHECK_MS } else { 0 });
        turnover.refused.retain(|_, at| now.instant.ms_since(*at) < REPORTED_MS);
    }
}
