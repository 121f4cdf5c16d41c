//! The quarantined logs of replicas that are copied again. An old log may have the last copy of
//! records, because the leader is damaged or was elected uncleanly. Its files therefore go only as
//! far as the new log replaces them.

use std::collections::{BTreeMap, VecDeque};

use crate::id::{Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Quarantine};
use crate::io::request::Append;
use crate::io::setup::ShardSetup;
use crate::lanes::PIECE;
use crate::log::{Offsets, Outline};
use crate::metadata::record::BrokerId;
use crate::partition::Partitions;
use crate::replica::Role;
use crate::rewrite::is_substitute;
use crate::storage::RepairView;

/// Milliseconds between two checks whether a follower has joined the ISR, which no event announces.
const CHECK_MS: u64 = 250;

/// How far a new log has come.
#[derive(Debug, Default)]
struct Progress {
    /// The segment of its high watermark at the last trim.
    segment: Offset,
    has_caught_up: bool,
}

/// The replicas that have an old log, also from an earlier run.
#[derive(Debug, Default)]
pub(super) struct OldLogs {
    all: BTreeMap<TopicPartition, Progress>,
    /// Those that have caught up, by the time of their next check.
    checks: VecDeque<(Instant, TopicPartition)>,
}

impl OldLogs {
    pub(super) fn new(setup: &ShardSetup) -> OldLogs {
        let all = setup.membership.iter().flat_map(|membership| &membership.quarantined);
        let all = all.map(|partition| (*partition, Progress::default())).collect();
        OldLogs { all, checks: VecDeque::new() }
    }

    pub(super) fn insert(&mut self, partition: TopicPartition) {
        self.all.insert(partition, Progress::default());
    }

    pub(super) fn contains(&self, partition: TopicPartition) -> bool {
        self.all.contains_key(&partition)
    }

    pub(super) fn on_caught_up(&mut self, partition: TopicPartition, now: Instant) {
        if let Some(progress) = self.all.get_mut(&partition)
            && !std::mem::replace(&mut progress.has_caught_up, true)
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
            self.review(partition, partitions, cx);
            if self.all.get(&partition).is_some_and(|progress| progress.has_caught_up) {
                self.checks.push_back((now.plus_ms(CHECK_MS), partition));
            }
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
            self.all.remove(&partition);
            return request(Quarantine::Release(partition), partitions, cx);
        };
        let log = partitions.slot(partition).and_then(|slot| partitions.storage().log(slot).ok());
        let Some(log) = log else {
            progress.has_caught_up = false;
            return;
        };
        // A new leader's high watermark may be below the old log's, so catching up is not enough.
        let is_complete = matches!(partitions.role(partition), Role::Leader { .. })
            || progress.has_caught_up && state.isr.contains(&cx.placement.broker());
        let segment = log.segment_of(log.high_watermark_offset()).base;
        if is_complete {
            self.all.remove(&partition);
            request(Quarantine::Conclude(partition, Outline::of(log).into()), partitions, cx);
        } else if std::mem::replace(&mut progress.segment, segment) != segment {
            request(Quarantine::Trim(partition, Outline::of(log).into()), partitions, cx);
        }
    }
}

fn request(change: Quarantine, partitions: &mut Partitions, cx: &mut Context<'_>) {
    RepairView(partitions.storage_mut()).clean_up(FileAction::Quarantine(change), cx);
}
