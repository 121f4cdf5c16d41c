//! Replaces an offline replica by an empty one that fetches the log again, when other replicas
//! certainly have its committed records and the controller cannot elect it. This happens once per
//! partition and run, so that a failing disk does not cause an endless loop.

use std::collections::{BTreeSet, VecDeque};

use crate::id::{Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::event::Health;
use crate::io::setup::ShardSetup;
use crate::lanes::PIECE;
use crate::metadata::image::PartitionState;
use crate::metadata::record::{BrokerId, LeaderRecovery};
use crate::partition::Partitions;
use crate::placement::offline_id;

/// The offline replicas of a shard.
#[derive(Debug)]
pub(super) struct Revival {
    /// Milliseconds between two checks of a replica, which must pass two in a row. By then no fetch
    /// of the old log is in flight that could make a leader add the empty one to the ISR.
    period_ms: u64,
    start: u32,
    /// The time of each replica's next check, and whether it has passed the last.
    checks: VecDeque<(Instant, TopicPartition, bool)>,
    /// The replicas that are in `checks`, or have been replaced.
    known: BTreeSet<TopicPartition>,
}

impl Revival {
    pub(super) fn new(setup: &ShardSetup, period_ms: u64) -> Revival {
        let offline = setup.partitions.iter().filter(|one| one.health == Health::Offline);
        let offline = offline.filter(|_| setup.limits.cluster.is_some());
        let known: BTreeSet<_> = offline.map(|one| one.partition).collect();
        let checks =
            known.iter().map(|partition| (Instant::default(), *partition, false)).collect();
        Revival { period_ms: period_ms.max(1), start: setup.start, checks, known }
    }

    /// A partition has lost its role, possibly because its log is offline.
    pub(super) fn note(
        &mut self,
        partition: TopicPartition,
        partitions: &Partitions,
        now: Instant,
    ) {
        if partitions.offline_config(partition).is_some() && self.known.insert(partition) {
            self.checks.push_back((now.plus_ms(self.period_ms), partition, false));
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.checks.front().map(|(at, ..)| *at)
    }

    /// Makes the checks that are due. Returns the partitions that were replaced.
    pub(super) fn on_tick(
        &mut self,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Vec<TopicPartition> {
        let (mut replaced, now) = (Vec::new(), cx.now.instant);
        for _ in 0..PIECE / 4 {
            let due = self.checks.pop_front_if(|(at, ..)| *at <= now);
            let Some((_, partition, has_passed)) = due else { break };
            let Some(config) = partitions.offline_config(partition) else {
                self.known.remove(&partition);
                continue;
            };
            let passes = is_unelectable(partition, cx)
                && !partitions.storage().lacks_disk()
                && cx.placement.image().partition(partition).is_some_and(|state| {
                    is_redundant(cx.placement.broker(), state, config.min_isr as usize)
                });
            if passes && has_passed {
                partitions.replace_offline(partition, self.start, cx);
                replaced.push(partition);
            } else {
                self.checks.push_back((now.plus_ms(self.period_ms), partition, passes));
            }
        }
        replaced
    }
}

/// Whether the controller has recorded the replica as offline, and this broker is its owner.
fn is_unelectable(partition: TopicPartition, cx: &Context<'_>) -> bool {
    let (placement, broker) = (&cx.placement, cx.placement.broker());
    let directory = placement.directories()[usize::from(placement.directory_of(cx.shard).0)];
    let topic = placement.image().topic_by_id(partition.topic);
    let mut replicas = topic.into_iter().flat_map(|topic| topic.replicas(partition.index));
    !cx.is_fenced
        && placement.broker_epoch() == cx.broker_epoch
        && replicas.any(|replica| replica == (broker, Some(offline_id(directory))))
}

/// Whether enough other replicas are in sync, and no election can fall back on this broker.
fn is_redundant(broker: BrokerId, state: PartitionState<'_>, min_isr: usize) -> bool {
    let candidates = [state.isr, state.eligible_leaders, state.last_eligible_leaders];
    state.leader != BrokerId::NONE
        && state.recovery == LeaderRecovery::Recovered
        && state.isr.len() >= min_isr.min(state.replicas.len().saturating_sub(1)).max(1)
        && candidates.iter().all(|brokers| !brokers.contains(&broker))
}
