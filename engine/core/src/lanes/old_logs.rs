//! The quarantined logs of replicas that are copied again. An old log may have the last copy of
//! records, because the leader is damaged or was elected uncleanly. Its files therefore go only as
//! far as the new log replaces them.

use std::collections::{BTreeMap, VecDeque};

use crate::id::{EffectId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Quarantine};
use crate::io::request::Append;
use crate::io::setup::ShardSetup;
use crate::lanes::PIECE;
use crate::lanes::inquiries::Inquiries;
use crate::lanes::inquiry::{Inquiry, Verdict};
use crate::log::{Offsets, Outline};
use crate::metadata::record::BrokerId;
use crate::partition::Partitions;
use crate::record::retain::is_substitute;
use crate::remote::store::StoreResult;
use crate::replica::Role;

/// Milliseconds between two checks whether a follower has joined the ISR, which no event announces.
const CHECK_MS: u64 = 250;

/// How far a new log has come.
#[derive(Debug, Default)]
struct Progress {
    /// The segment of its high watermark at the last trim.
    segment: Offset,
    has_caught_up: bool,
    /// The store has the objects below this offset.
    covered: Offset,
    /// Whether the new log's local start was above that offset at the last review.
    awaits_store: bool,
    is_inquiring: bool,
    /// The earliest time of the next inquiry.
    retry: Instant,
    /// Whether it is in [`OldLogs::checks`].
    is_queued: bool,
}

/// The replicas that have an old log, also from an earlier run.
#[derive(Debug, Default)]
pub(super) struct OldLogs {
    all: BTreeMap<TopicPartition, Progress>,
    /// Those that have caught up or wait for the store, by the time of their next check.
    checks: VecDeque<(Instant, TopicPartition)>,
    inquiries: Inquiries,
}

impl OldLogs {
    pub(super) fn new(setup: &ShardSetup) -> OldLogs {
        let all = setup.membership.iter().flat_map(|membership| &membership.quarantined);
        let all = all.map(|partition| (*partition, Progress::default())).collect();
        OldLogs { all, ..OldLogs::default() }
    }

    pub(super) fn insert(&mut self, partition: TopicPartition) {
        self.all.insert(partition, Progress::default());
        self.inquiries.cancel(partition);
    }

    pub(super) fn contains(&self, partition: TopicPartition) -> bool {
        self.all.contains_key(&partition)
    }

    pub(super) fn on_caught_up(&mut self, partition: TopicPartition, now: Instant) {
        if let Some(progress) = self.all.get_mut(&partition) {
            progress.has_caught_up = true;
            self.queue(partition, now);
        }
    }

    pub(super) fn inquiries(&self) -> &Inquiries {
        &self.inquiries
    }

    /// The next check acts on the result.
    pub(super) fn on_stored(
        &mut self,
        id: EffectId,
        result: StoreResult,
        retry_ms: u64,
        cx: &mut Context<'_>,
    ) {
        let Some((partition, verdict)) = self.inquiries.on_stored(id, result, cx) else { return };
        let progress = self.all.get_mut(&partition).expect("an inquiry ends with its old log");
        progress.is_inquiring = false;
        match verdict {
            Ok(Verdict::Covered(until)) => progress.covered = until,
            _ => progress.retry = cx.now.instant.plus_ms(retry_ms),
        }
    }

    fn remove(&mut self, partition: TopicPartition) {
        self.all.remove(&partition);
        self.inquiries.cancel(partition);
    }

    fn queue(&mut self, partition: TopicPartition, now: Instant) {
        if let Some(progress) = self.all.get_mut(&partition)
            && (progress.has_caught_up || progress.awaits_store)
            && !std::mem::replace(&mut progress.is_queued, true)
        {
            self.checks.push_back((now.plus_ms(CHECK_MS), partition));
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.checks.front().map(|(at, _)| *at)
    }

    pub(super) fn on_tick(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        for _ in 0..PIECE {
            let Some((_, partition)) = self.checks.pop_front_if(|(at, _)| *at <= now) else {
                return;
            };
            self.all.entry(partition).and_modify(|progress| progress.is_queued = false);
            self.review(partition, partitions, cx);
            self.queue(partition, now);
        }
    }

    /// A follower is about to append these batches.
    pub(super) fn on_batches(
        &self,
        partition: TopicPartition,
        appends: &[Append],
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if !self.all.contains_key(&partition) {
            return;
        }
        for append in appends.iter().filter(|append| is_substitute(&append.header)) {
            let Offsets::Kept { after } = append.offsets else {
                unreachable!("a follower of {partition:?} assigns offsets")
            };
            let skipped = after..append.header.next_offset();
            request(Quarantine::Skipped(partition, skipped), partitions, cx);
        }
    }

    /// A replica has another high watermark, role or ISR, or is gone.
    pub(super) fn review(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let Some(progress) = self.all.get_mut(&partition) else { return };
        // Without a leader, a replica that was reassigned may still have the only copy.
        let state = cx.placement.image().partition(partition).filter(|state| {
            state.replicas.contains(&cx.placement.broker()) || state.leader == BrokerId::NONE
        });
        let Some(state) = state else {
            self.remove(partition);
            return request(Quarantine::Release(partition), partitions, cx);
        };
        let log = partitions.slot(partition).and_then(|slot| partitions.storage().log(slot).ok());
        let Some(log) = log else {
            progress.has_caught_up = false;
            return;
        };
        // A log that has restarted from the store has the epochs of records that it has never seen.
        let unverified = log.log_start().max(progress.covered)..log.local_start();
        progress.awaits_store = !unverified.is_empty() || log.lacks_epochs();
        if progress.awaits_store {
            let is_due = !log.lacks_epochs() && progress.retry <= cx.now.instant;
            if is_due && !std::mem::replace(&mut progress.is_inquiring, true) {
                self.inquiries.start(partition, Inquiry::new(partition, unverified, None), cx);
            }
            return self.queue(partition, cx.now.instant);
        }
        // A new leader's high watermark may be below the old log's, so catching up is not enough.
        let is_complete = matches!(partitions.role(partition), Role::Leader { .. })
            || progress.has_caught_up && state.isr.contains(&cx.placement.broker());
        let segment = log.segment_of(log.high_watermark_offset()).base;
        if is_complete {
            self.remove(partition);
            request(Quarantine::Conclude(partition, Outline::rebuilt(log).into()), partitions, cx);
        } else if std::mem::replace(&mut progress.segment, segment) != segment {
            request(Quarantine::Trim(partition, Outline::rebuilt(log).into()), partitions, cx);
        }
    }
}

fn request(change: Quarantine, partitions: &mut Partitions, cx: &mut Context<'_>) {
    partitions.storage_mut().clean_up(FileAction::Quarantine(change), cx);
}
