//! All partitions with their figures, as `balance` takes them. Each is placed where its move in
//! progress will leave it. Most rounds need no survey.

use std::collections::BTreeMap;

use super::flights::is_moving;
use super::round::Round;
use super::watch::{Doubt, Watch};
use super::words::without;
use crate::autopilot::figures::{self, CORE, Positions, Rest};
use crate::autopilot::settings::may_balance;
use crate::balance::Partition;
use crate::id::{TopicId, TopicPartition};
use crate::metadata::Topic;
use crate::metadata::image::PartitionState;
use crate::metadata::image::tiered::is_tiered;
use crate::metadata::record::BrokerId;
use crate::metadata::replica_defaults;
use crate::settings::controller::MIN_ISR;

/// What a partition's state allows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Traits {
    /// It is in sync, not moving, has its minimum of replicas, and its topic allows moves.
    pub(super) is_free: bool,
    /// The same for a relief, which needs only the minimum in sync once it has ended.
    pub(super) may_relieve: bool,
    pub(super) is_led_by_preferred: bool,
    /// Its leader's report is current and steady, and none of its brokers is contradicted.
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

impl Traits {
    /// `min_isr` is what the metadata have. Brokers may have another one in their files.
    fn of(
        state: &PartitionState<'_>,
        min_isr: Option<usize>,
        may_move: bool,
        brokers: &Special,
    ) -> Traits {
        let has_any = |of: &[BrokerId]| state.replicas.iter().any(|id| of.contains(id));
        let min_isr = min_isr.unwrap_or_else(|| match has_any(&brokers.with_own_minimum) {
            true => replica_defaults::REPLICAS.into(),
            false => replica_defaults::min_isr_of(state) as usize,
        });
        let may_move = may_move
            && state.leader != BrokerId::NONE
            && !state.recovery.is_recovering()
            && !is_moving(state)
            && state.replicas.len() >= min_isr;
        let is_full = |id: &BrokerId| brokers.filling.contains(id) && !state.isr.contains(id);
        let is_in_sync = state.isr.len() == state.replicas.len();
        let gained = usize::from(state.replicas.iter().any(is_full));
        Traits {
            is_free: may_move && is_in_sync && !has_any(&brokers.cordoned),
            may_relieve: may_move && state.isr.len() + gained >= min_isr,
            is_led_by_preferred: state.replicas.first() == Some(&state.leader),
            is_measured: state.leader != BrokerId::NONE,
            is_hot: false,
        }
    }
}

/// The brokers that restrict the moves of their partitions.
struct Special {
    cordoned: Vec<BrokerId>,
    filling: Vec<BrokerId>,
    with_own_minimum: Vec<BrokerId>,
}

impl Special {
    fn of(round: Round<'_>, watch: &Watch) -> Special {
        let others = round.image.brokers().filter(|one| !replica_defaults::is_applied_by(one));
        Special {
            cordoned: watch.those(|_, seen| seen.is_cordoned),
            filling: watch.those(|_, seen| seen.is_filling),
            with_own_minimum: others.map(|one| one.id).collect(),
        }
    }
}

impl Survey {
    pub(super) fn new(round: Round<'_>, watch: &mut Watch) -> Survey {
        let count = round.image.partition_count() as usize;
        let (mut ids, mut partitions) = (Vec::with_capacity(count), Vec::with_capacity(count));
        let (mut traits, mut moving) = (Vec::with_capacity(count), Vec::new());
        let (special, mut tiered) = (Special::of(round, watch), Vec::new());
        for (number, topic) in round.image.topics_by_id().enumerate() {
            let may_move = Survey::may_move(round, topic.id);
            let min_isr = min_isr(round, topic);
            tiered.push(is_tiered(topic));
            for id in topic.partitions_from(0) {
                let Some(state) = topic.partition(id.index) else { continue };
                if is_moving(&state) {
                    moving.push((ids.len(), without(state.replicas, state.removing)));
                }
                traits.push(Traits::of(&state, min_isr, may_move, &special));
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
        let rests = figures::estimate(&watch.reports(round), &positions, &mut partitions, &tiered);
        watch.compare(&rests);
        let measured = watch.those(|_, seen| seen.is_steady() && seen.is_current);
        let contradicted = watch.those(|_, seen| seen.doubt == Some(Doubt::Contradicted));
        for (partition, traits) in partitions.iter().zip(&mut traits) {
            traits.is_measured &= !partition.replicas.iter().any(|id| contradicted.contains(id));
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
        (self.traits[position].is_free, self.traits[position].may_relieve) = (false, false);
    }

    /// Whether a plan may gather a topic. If many partitions rest, it waits for those instead.
    pub(super) fn may_gather(&self, resting: &[TopicPartition]) -> bool {
        resting.len() * 20 <= self.ids.len()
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
