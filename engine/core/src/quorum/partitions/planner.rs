//! Plans the change of a partition: gives the builder its inputs from the image, and adds some
//! rules that Kafka does not have.
//!
//! - A drained node leads only if no other replica can be elected as cleanly. Nor does a sidelined
//!   broker, unless the other replica is drained.
//! - The same holds, with priority, for a replica that declines or that others cannot reach.
//! - Outside a live ISR, a broker that reports its log ends leads only after a `comparison`.
//! - A sole replica can always be elected.
//! - The ELR holds only replicas, and under a leader none that waits for its rebuild.
//! - An election that gives the ISR its minimum empties the ELR.
//! - A reassignment completes only once the ISR that remains has its minimum.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::id::{PartitionIndex, TopicPartition};
use crate::io::peer::PeerError;
use crate::metadata::image::{Configs, PartitionState, RegisteredBroker};
use crate::metadata::record::{BrokerId, ReplicaChange};
use crate::metadata::replica_defaults;
use crate::metadata::{Image, Topic};
use crate::placement::{MIGRATING, offline_id};
use crate::quorum::draft::Draft;
use crate::quorum::fitness::Reports;
use crate::quorum::partitions::ELR_VERSION;
use crate::quorum::partitions::brokers::{default_directory, drained_nodes, is_active, is_online};
use crate::quorum::partitions::builder::{
    Built, ChangeBuilder, ElectionKind, Leadership, Target, without,
};
use crate::quorum::request::{ControllerError, Refused};
use crate::settings::cluster::reports_log_ends;
use crate::settings::controller::{ControllerSettings, MIN_ISR, UNCLEAN_ELECTION};

/// Whether the cluster has eligible leader replicas.
#[must_use]
pub fn has_elr(image: &Image) -> bool {
    image.features().contains_key(ELR_VERSION)
}

/// A partition of the image.
#[derive(Clone, Copy)]
pub(super) struct Partition<'a> {
    pub(super) topic: &'a Topic,
    pub(super) index: PartitionIndex,
    pub(super) state: PartitionState<'a>,
}

impl<'a> Partition<'a> {
    /// Looks a partition up for a broker's request.
    pub(super) fn get(image: &'a Image, id: TopicPartition) -> Result<Partition<'a>, PeerError> {
        let topic = image.topic_by_id(id.topic).ok_or(PeerError::UnknownTopicId)?;
        let state = topic.partition(id.index).ok_or(PeerError::UnknownTopicOrPartition)?;
        Ok(Partition { topic, index: id.index, state })
    }

    /// Looks a partition up for an operator's request, which has named its topic.
    pub(super) fn named(image: &'a Image, id: TopicPartition) -> Result<Partition<'a>, Refused> {
        let unknown = ControllerError::Peer(PeerError::UnknownTopicOrPartition);
        Partition::get(image, id)
            .map_err(|_| Refused::new(unknown, "The topic or partition does not exist."))
    }

    /// All partitions. The scan does not allocate.
    pub(super) fn all(image: &'a Image) -> impl Iterator<Item = Partition<'a>> {
        image.topics_by_id().flat_map(|topic| {
            (0..topic.partitions).map(PartitionIndex).map(move |index| {
                let state = topic.partition(index).expect("the index is below the count");
                Partition { topic, index, state }
            })
        })
    }

    pub(super) fn id(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.id, index: self.index }
    }

    pub(super) fn is_reassigning(&self) -> bool {
        !self.state.adding.is_empty() || !self.state.removing.is_empty()
    }

    pub(super) fn is_offline(&self) -> bool {
        self.state.leader == BrokerId::NONE
    }
}

/// A change that is ready to be written.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) built: Built,
    pub(super) previous_leader: BrokerId,
    /// The topic's name and the chosen replica, if the change may lose acknowledged records.
    pub(super) unclean: Option<(Arc<str>, BrokerId)>,
}

/// The inputs that all partitions of a decision share.
pub(super) struct Planner<'a> {
    pub(super) image: &'a Image,
    pub(super) drained: BTreeSet<BrokerId>,
    pub(super) sidelined: Option<BrokerId>,
    pub(super) fitness: &'a Reports,
    settings: &'a ControllerSettings,
    cluster_defaults: Configs,
    has_elr: bool,
    /// Whether the targets come from a comparison of the logs.
    pub(super) has_compared: bool,
}

impl<'a> Planner<'a> {
    pub(super) fn new(draft: &'a Draft<'_>) -> Planner<'a> {
        let image = draft.image();
        Planner {
            image,
            drained: drained_nodes(image),
            sidelined: image.sidelined(),
            fitness: draft.fitness(),
            settings: draft.settings(),
            cluster_defaults: image.broker_configs(None),
            has_elr: has_elr(image),
            has_compared: false,
        }
    }

    /// The election that the topic's `unclean.leader.election.enable` allows.
    pub(super) fn election(&self, topic: &Topic) -> ElectionKind {
        let value = self.config(topic, UNCLEAN_ELECTION);
        let is_allowed = value.map(|value| value.eq_ignore_ascii_case("true"));
        match is_allowed.unwrap_or(self.settings.allows_unclean_election) {
            true => ElectionKind::Unclean,
            false => ElectionKind::Online,
        }
    }

    /// The change towards a target; `None` if the partition stays as it is.
    pub(super) fn plan(&self, partition: &Partition<'_>, target: Target<'_>) -> Option<Plan> {
        self.plan_excluding(partition, target, &[])
    }

    /// The change that takes brokers out of the ISR. `is_unclean` takes the first out of the ELR.
    pub(super) fn plan_removal(
        &self,
        partition: &Partition<'_>,
        brokers: &[BrokerId],
        is_unclean: bool,
    ) -> Option<Plan> {
        let target = Target {
            election: self.election(partition.topic),
            isr: &without(partition.state.isr, brokers),
            unclean_shutdown: is_unclean.then_some(brokers[0]),
            ..Target::of(&partition.state)
        };
        self.plan_excluding(partition, target, brokers)
    }

    /// Whether a replica declines to lead, or would be a new leader that a follower cannot reach.
    /// A follower that reaches no member of the ISR speaks against none of them.
    pub(super) fn is_unfit(&self, partition: &Partition<'_>, id: BrokerId) -> bool {
        let PartitionState { leader, replicas, isr, .. } = partition.state;
        let is_isolated =
            |from| !isr.is_empty() && isr.iter().all(|to| !self.fitness.reaches(from, *to));
        let objects = |from: &BrokerId| self.is_cut_off(*from, id) && !is_isolated(*from);
        self.fitness.declines(id, partition.id()) || id != leader && replicas.iter().any(objects)
    }

    /// Orders candidates that are otherwise equal, the best first.
    pub(super) fn handicap(&self, partition: &Partition<'_>, id: BrokerId) -> [bool; 4] {
        let declines = self.fitness.declines(id, partition.id());
        [declines, self.is_unfit(partition, id), self.drained.contains(&id), self.is_avoided(id)]
    }

    /// Whether a broker is drained or sidelined.
    pub(super) fn is_avoided(&self, id: BrokerId) -> bool {
        self.drained.contains(&id) || self.sidelined == Some(id)
    }

    /// Whether an unfit replica would lose the leadership again: it declines, or too few members
    /// of the ISR reach it.
    fn would_yield(&self, partition: &Partition<'_>, id: BrokerId) -> bool {
        let PartitionState { leader, isr, .. } = partition.state;
        let reaching = isr.iter().filter(|from| !self.is_cut_off(**from, id)).count();
        self.fitness.declines(id, partition.id())
            || id != leader && reaching < self.sufficient_majority(partition).min(isr.len())
    }

    /// The members of the ISR that must reach a leader for it to stay, itself included.
    pub(super) fn sufficient_majority(&self, partition: &Partition<'_>) -> usize {
        self.min_isr(partition).max(partition.state.isr.len() / 2 + 1)
    }

    fn is_cut_off(&self, from: BrokerId, to: BrokerId) -> bool {
        !self.fitness.reaches(from, to) && is_active(self.image, from)
    }

    pub(super) fn plan_excluding(
        &self,
        partition: &Partition<'_>,
        target: Target<'_>,
        excluded: &[BrokerId],
    ) -> Option<Plan> {
        let Partition { topic, index, state } = *partition;
        let target = Target { election: self.adjusted_election(partition, &target), ..target };
        // The builder completes no reassignment that it does not see.
        let held = self.lacks_minimum(partition, &target).then_some(target);
        let target = held.map_or(target, |_| Target { removing: &[], adding: &[], ..target });
        let directories = topic.replicas(index).map(|(_, id)| id.unwrap_or(MIGRATING));
        let directories = Vec::from_iter(directories);
        let is_acceptable = |id: BrokerId| {
            let broker =
                self.image.broker(id).filter(|one| one.is_active() && !excluded.contains(&id));
            let broker = broker.filter(|one| !self.needs_comparison(partition, &target, one));
            let replica = state.replicas.iter().position(|other| *other == id);
            broker.zip(replica).is_some_and(|(broker, at)| is_online(broker, directories[at]))
        };
        let builder = ChangeBuilder {
            partition: partition.id(),
            state,
            directories: &directories,
            min_isr: self.min_isr(partition),
            has_elr: self.has_elr,
            is_acceptable: &is_acceptable,
            default_directory: &|id| default_directory(self.image, id),
        };
        let mut built = builder.build(&target);
        let is_unfit = |id| self.is_unfit(partition, id);
        // If the replicas of one list cannot all be avoided, those of the next may be.
        let avoided: [&dyn Fn(BrokerId) -> bool; 4] = [
            &|id| self.is_avoided(id) || is_unfit(id),
            &|id| self.drained.contains(&id) || is_unfit(id),
            &is_unfit,
            &|id| is_unfit(id) && self.would_yield(partition, id),
        ];
        for is_avoided in avoided {
            if is_avoided(built.change.leader.unwrap_or(state.leader)) {
                let is_acceptable = &|id| is_acceptable(id) && !is_avoided(id);
                let other = ChangeBuilder { is_acceptable, ..builder }.build(&target);
                if other.leadership <= built.leadership {
                    built = other;
                }
            }
        }
        if let Some(held) = &held {
            keep_reassigning(&mut built, &state, held);
        }
        drop_removed_from_elr(&mut built, &state);
        empty_elr_at_minimum(&mut built, &state, builder.min_isr);
        self.drop_offline_from_elr(&mut built, partition);
        let unclean = built.change.leader.filter(|_| built.leadership.is_unclean());
        let unclean = unclean.map(|leader| (topic.name.clone(), leader));
        (!built.is_empty()).then_some(Plan { built, previous_leader: state.leader, unclean })
    }

    /// Whether the ISR would be below its minimum without the replicas that are being removed.
    fn lacks_minimum(&self, partition: &Partition<'_>, target: &Target<'_>) -> bool {
        if target.removing.is_empty() {
            return false;
        }
        let replicas = &without(target.replicas, target.removing);
        let state = PartitionState { replicas, removing: &[], adding: &[], ..partition.state };
        without(target.isr, target.removing).len()
            < self.min_isr(&Partition { state, ..*partition })
    }

    /// An offline replica is rebuilt only outside the ELR, and the ISR may need that replica to
    /// reach its minimum. One in a failed directory stays eligible, since it can return intact.
    fn drop_offline_from_elr(&self, built: &mut Built, partition: &Partition<'_>) {
        let Partition { topic, index, state } = *partition;
        let is_offline = |id: &BrokerId| {
            let directory = topic.replicas(index).find(|one| one.0 == *id).and_then(|one| one.1);
            let both = self.image.broker(*id).zip(directory);
            both.is_some_and(|(broker, one)| broker.directories.contains(&offline_id(one)))
        };
        let changed = built.change.replicas.as_ref().and_then(|change| {
            let [.., elr, _] = &change.lists;
            elr.as_deref()
        });
        let eligible = changed.unwrap_or(state.eligible_leaders);
        if built.leadership == Leadership::Offline || !eligible.iter().any(is_offline) {
            return;
        }
        let kept = Vec::from_iter(eligible.iter().copied().filter(|id| !is_offline(id)));
        let [.., elr, _] = &mut built.change.replicas.get_or_insert_default().lists;
        *elr = (kept != state.eligible_leaders).then_some(kept);
    }

    fn adjusted_election(&self, partition: &Partition<'_>, target: &Target<'_>) -> ElectionKind {
        let state = &partition.state;
        match (target.election, target.replicas) {
            // No other replica can have more records. Kafka elects it only as the last known
            // leader, which it forgets when `min.insync.replicas` changes.
            (_, [only]) if state.replicas == [*only] => ElectionKind::Unclean,
            (ElectionKind::Preferred, [first, ..])
                if self.is_avoided(*first) || self.is_unfit(partition, *first) =>
            {
                ElectionKind::Online
            }
            (election, _) => election,
        }
    }

    fn needs_comparison(
        &self,
        partition: &Partition<'_>,
        target: &Target<'_>,
        broker: &RegisteredBroker,
    ) -> bool {
        let is_in_sync = !partition.is_offline() && target.isr.contains(&broker.id);
        let is_exempt = is_in_sync || self.has_compared || target.election == ElectionKind::Unclean;
        !is_exempt && reports_log_ends(broker)
    }

    /// The minimum that the partition's leader applies. Kafka's controller caps it by the replicas
    /// of partition 0 instead.
    pub(super) fn min_isr(&self, partition: &Partition<'_>) -> usize {
        let value = self.config(partition.topic, MIN_ISR).and_then(|value| value.parse().ok());
        // No leader knows this controller's file, so no ELR may rest on it.
        let value = value.or(self.settings.min_insync_replicas.filter(|_| !self.has_elr));
        let min_isr = value.unwrap_or_else(|| self.default_min_isr(&partition.state)) as usize;
        min_isr.min(partition.state.replicas.len()).max(1)
    }

    /// A Java broker, an earlier release, or a broker with a value in its file may apply only 1.
    fn default_min_isr(&self, state: &PartitionState<'_>) -> u32 {
        let mut brokers = state.replicas.iter().filter_map(|id| self.image.broker(*id));
        match brokers.all(replica_defaults::is_applied_by) {
            true => replica_defaults::min_isr_of(state),
            false => 1,
        }
    }

    fn config<'t>(&'t self, topic: &'t Topic, name: &str) -> Option<&'t str> {
        topic.configs.get(name).or_else(|| self.cluster_defaults.get(name)).map(|text| text.trim())
    }
}

/// Gives a change the lists of a reassignment that was hidden from the builder.
fn keep_reassigning(built: &mut Built, state: &PartitionState<'_>, target: &Target<'_>) {
    let [_, _, removing, adding, ..] = &mut built.change.replicas.get_or_insert_default().lists;
    *removing = (state.removing != target.removing).then(|| target.removing.to_vec());
    *adding = (state.adding != target.adding).then(|| target.adding.to_vec());
    built.change.replicas.take_if(|change| **change == ReplicaChange::default());
}

/// A removed replica deletes its log. Kafka leaves it in the ELR, where it blocks the election of
/// the last known leader, and could be elected with a partial log after a later reassignment.
fn drop_removed_from_elr(built: &mut Built, state: &PartitionState<'_>) {
    let Some(change) = &mut built.change.replicas else { return };
    let [_, Some(replicas), _, _, elr, _] = &mut change.lists else { return };
    let mut kept = elr.take().unwrap_or_else(|| state.eligible_leaders.to_vec());
    kept.retain(|id| replicas.contains(id));
    *elr = (kept != state.eligible_leaders).then_some(kept);
}

/// The builder computes the ELR before its election. With a minimum of 1 the new leader commits
/// records at once, which the other eligible ones lack.
fn empty_elr_at_minimum(built: &mut Built, state: &PartitionState<'_>, min_isr: usize) {
    let Some(change) = &mut built.change.replicas else { return };
    let [Some(isr), _, _, _, elr, _] = &mut change.lists else { return };
    if isr.len() >= min_isr {
        *elr = (!state.eligible_leaders.is_empty()).then(Vec::new);
    }
}
