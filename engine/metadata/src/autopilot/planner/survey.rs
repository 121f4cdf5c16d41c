//! All partitions with their figures, as `balance` takes them. Each is placed where its move in
//! progress will leave it. Most rounds need no survey.

use std::collections::BTreeMap;

use super::flights::is_moving;
use super::round::Round;
use super::watch::Watch;
use super::words::without;
use crate::autopilot::figures::{self, CORE, Positions, Rest};
use crate::autopilot::settings::may_balance;
use crate::balance::Partition;
use crate::id::{TopicId, TopicPartition};
use crate::metadata::Topic;
use crate::metadata::image::PartitionState;
use crate::metadata::record::{BrokerId, LeaderRecovery};
use crate::metadata::replica_defaults;
use crate::settings::controller::MIN_ISR;

/// What a partition's state allows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Traits {
    /// It is in sync, not moving, has its minimum of replicas, and its topic allows moves.
    pub(super) is_free: bool,
    pub(super) is_led_by_preferred: bool,
    /// Its leader's report is current and steady.
    pub(super) is_measured: bool,
    /// It has more load than a core can take.
    pub(super) is_hot: bool,
}

#[derive(Debug)]
pub(super) struct Survey {
    pub(super) ids: Vec<TopicPartition>,
    pub(super) positions: Positions,
    /// The leader comes first.
    pub(super) partitions: Vec<Partition>,
    pub(super) traits: Vec<Traits>,
    pub(super) rests: BTreeMap<BrokerId, Rest>,
}

/// The `min.insync.replicas` that the metadata have for a topic.
pub(super) fn min_isr(round: Round<'_>, topic: &Topic) -> Option<usize> {
    let defaults = round.image.broker_configs(None);
    topic.configs.get(MIN_ISR).or_else(|| defaults.get(MIN_ISR))?.trim().parse().ok()
}

fn led_by(leader: BrokerId, mut replicas: Vec<BrokerId>) -> Vec<BrokerId> {
    if let Some(position) = replicas.iter().position(|id| *id == leader) {
        replicas[..=position].rotate_right(1);
    }
    replicas
}

fn is_settled(state: &PartitionState<'_>, min_isr: Option<usize>) -> bool {
    let min_isr = min_isr.unwrap_or_else(|| replica_defaults::min_isr_of(state) as usize);
    state.leader != BrokerId::NONE
        && state.recovery == LeaderRecovery::Recovered
        && !is_moving(state)
        && state.isr.len() == state.replicas.len()
        && state.replicas.len() >= min_isr
}

impl Survey {
    pub(super) fn new(round: Round<'_>, watch: &mut Watch) -> Survey {
        let count = round.image.partition_count() as usize;
        let (mut ids, mut partitions) = (Vec::with_capacity(count), Vec::with_capacity(count));
        let (mut traits, mut moving) = (Vec::with_capacity(count), Vec::new());
        let cordoned = watch.those(|_, seen| seen.is_cordoned);
        for (number, topic) in round.image.topics_by_id().enumerate() {
            let may_move = Survey::may_move(round, topic.id);
            let min_isr = min_isr(round, topic);
            for id in topic.partitions_from(0) {
                let Some(state) = topic.partition(id.index) else { continue };
                if is_moving(&state) {
                    moving.push((ids.len(), without(state.replicas, state.removing)));
                }
                let is_cordoned = state.replicas.iter().any(|id| cordoned.contains(id));
                traits.push(Traits {
                    is_free: may_move && !is_cordoned && is_settled(&state, min_isr),
                    is_led_by_preferred: state.replicas.first() == Some(&state.leader),
                    is_measured: state.leader != BrokerId::NONE,
                    is_hot: false,
                });
                partitions.push(Partition {
                    topic: number,
                    replicas: led_by(state.leader, state.replicas.to_vec()),
                    out_of_sync: without(state.replicas, state.isr),
                    ..Partition::default()
                });
                ids.push(id);
            }
        }
        let positions = Positions::new(&ids);
        let rests = figures::estimate(&watch.reports(round), &positions, &mut partitions);
        watch.compare(&rests);
        let measured = watch.those(|_, seen| seen.is_steady() && seen.is_current);
        for (partition, traits) in partitions.iter().zip(&mut traits) {
            let leader = partition.replicas.first();
            traits.is_measured &= leader.is_some_and(|id| measured.binary_search(id).is_ok());
            traits.is_hot = partition.load.saturating_add(partition.leader_load) > CORE;
        }
        let mut survey = Survey { ids, positions, partitions, traits, rests };
        moving.into_iter().for_each(|(position, wanted)| survey.place(position, wanted));
        survey
    }

    /// Whether a topic has neither opted out nor been pinned to cores.
    pub(super) fn may_move(round: Round<'_>, topic: TopicId) -> bool {
        round.image.pins().of(topic).is_none()
            && round.image.topic_by_id(topic).is_some_and(|topic| may_balance(topic))
    }

    /// Counts a move that is in progress.
    pub(super) fn place(&mut self, position: usize, wanted: Vec<BrokerId>) {
        let replicas = &mut self.partitions[position].replicas;
        *replicas = led_by(replicas.first().copied().unwrap_or(BrokerId::NONE), wanted);
        self.traits[position].is_free = false;
    }

    /// Lets the next plan change only the partitions that pass a test, and do not rest.
    pub(super) fn open(&mut self, test: impl Fn(Traits) -> bool, resting: &[TopicPartition]) {
        for (partition, traits) in self.partitions.iter_mut().zip(&self.traits) {
            partition.is_pinned = !test(*traits);
        }
        for position in resting.iter().filter_map(|id| self.positions.get(*id)) {
            self.partitions[position].is_pinned = true;
        }
    }
}
