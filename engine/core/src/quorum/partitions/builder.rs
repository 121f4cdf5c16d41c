//! The change record that takes one partition from its state to a target. A differential test keeps
//! it equal, byte for byte, to the record of Kafka's `PartitionChangeBuilder` at `metadata.version`
//! 30, so rules of our own belong in `planner`.

use crate::id::TopicPartition;
use crate::metadata::image::PartitionState;
use crate::metadata::record::{
    BrokerId, DirectoryId, LeaderRecovery, PartitionChange, ReplicaChange,
};

/// The replicas that an election considers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionKind {
    /// Keeps the leader if possible. Otherwise elects from the ISR, or from the ELR if the ISR is
    /// empty, or the last known leader if both are empty.
    Online,
    /// The same, but the first replica replaces a leader too.
    Preferred,
    /// As `Online`, with any acceptable replica as the last resort.
    Unclean,
}

/// How a partition gets its leader, from the safest way to the worst result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Leadership {
    /// The leader stays, or comes from the ISR or the ELR.
    Clean,
    /// The last known leader returns, and may have lost records.
    LastKnown,
    /// Any other replica leads.
    Unclean,
    /// No replica can lead.
    Offline,
}

impl Leadership {
    /// Whether a new leader may lack acknowledged records.
    #[must_use]
    pub fn is_unclean(self) -> bool {
        matches!(self, Leadership::LastKnown | Leadership::Unclean)
    }
}

/// The requested state of a partition.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    /// The election that follows the other changes.
    pub election: ElectionKind,
    /// The ISR.
    pub isr: &'a [BrokerId],
    /// The replicas.
    pub replicas: &'a [BrokerId],
    /// Replicas that a reassignment removes.
    pub removing: &'a [BrokerId],
    /// Replicas that a reassignment adds.
    pub adding: &'a [BrokerId],
    /// The leader's recovery state.
    pub recovery: LeaderRecovery,
    /// A new directory of one replica.
    pub directory: Option<(BrokerId, DirectoryId)>,
    /// A replica that may have lost records, and so cannot be in the ELR.
    pub unclean_shutdown: Option<BrokerId>,
}

impl<'a> Target<'a> {
    /// The current state, with an online election.
    #[must_use]
    pub fn of(state: &PartitionState<'a>) -> Target<'a> {
        Target {
            election: ElectionKind::Online,
            isr: state.isr,
            replicas: state.replicas,
            removing: state.removing,
            adding: state.adding,
            recovery: state.recovery,
            directory: None,
            unclean_shutdown: None,
        }
    }

    /// The ISR and the replicas after the reassignment, if there is one and it can complete.
    fn completed(&self) -> Option<(Vec<BrokerId>, Vec<BrokerId>)> {
        if self.removing.is_empty() && self.adding.is_empty() {
            return None;
        }
        let isr = without(self.isr, self.removing);
        let replicas = without(self.replicas, self.removing);
        // A lower replication factor waits for a full ISR, since it drops in-sync replicas.
        let shrinks = self.adding.len() < self.removing.len();
        let is_ready = is_subset(self.adding, &isr) && (!shrinks || is_subset(&replicas, &isr));
        (is_ready && !isr.is_empty() && !replicas.is_empty()).then_some((isr, replicas))
    }
}

/// A partition, and the facts about its topic and the brokers that decide its changes.
#[derive(Clone, Copy)]
pub struct ChangeBuilder<'a> {
    /// The partition.
    pub partition: TopicPartition,
    /// Its state.
    pub state: PartitionState<'a>,
    /// The directory of each of its replicas.
    pub directories: &'a [DirectoryId],
    /// The ISR size below which the high watermark stands still.
    pub min_isr: usize,
    /// Whether the cluster has eligible leader replicas (KIP-966).
    pub has_elr: bool,
    /// Whether a replica is able to lead.
    pub is_acceptable: &'a dyn Fn(BrokerId) -> bool,
    /// The directory of a new replica.
    pub default_directory: &'a dyn Fn(BrokerId) -> DirectoryId,
}

/// The result of [`ChangeBuilder::build`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Built {
    /// The record, which may have no field.
    pub change: PartitionChange,
    /// How the partition gets its leader.
    pub leadership: Leadership,
}

impl Built {
    /// Whether the partition stays as it is, so that the record is not written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.change == PartitionChange::of(self.change.topic, self.change.index)
    }
}

impl ChangeBuilder<'_> {
    /// Completes a reassignment that is ready, updates the ELR, and holds the election.
    #[must_use]
    pub fn build(&self, target: &Target<'_>) -> Built {
        let (state, completed) = (&self.state, target.completed());
        let target = match &completed {
            Some((isr, replicas)) => {
                Target { isr, replicas, removing: &[], adding: &[], ..*target }
            }
            None => *target,
        };
        let mut elr = self.eligible_leaders(&target);
        let (leader, leadership) = self.elect(&target, &elr);
        let (is_new, is_unclean) = (leader != state.leader, leadership.is_unclean());
        let alone = [leader];
        let leads_alone = is_unclean || is_new && elr.contains(&leader);
        let isr = if leads_alone { &alone[..] } else { target.isr };
        elr.retain(|id| self.has_elr && !is_unclean && !(leads_alone && *id == leader));
        // A new leader epoch also fences the fetches of removed replicas.
        let leader = (is_new || !is_subset(state.replicas, target.replicas)).then_some(leader);
        let isr = match isr {
            _ if is_unclean => Some(isr.to_vec()),
            // Without an ELR, the last member stays in the ISR to be elected later.
            [] if !self.has_elr => None,
            _ => changed(state.isr, isr),
        };
        let lists = [
            isr,
            changed(state.replicas, target.replicas),
            changed(state.removing, target.removing),
            changed(state.adding, target.adding),
            changed(state.eligible_leaders, &elr),
            leader.and_then(|leader| self.last_known_leader(leader)),
        ];
        let recovery = if is_unclean && target.recovery == state.recovery {
            LeaderRecovery::Recovering
        } else {
            target.recovery
        };
        let recovery = (recovery != state.recovery).then_some(recovery);
        let replicas = ReplicaChange { lists, recovery };
        let change = PartitionChange {
            leader,
            directories: self.new_directories(&target),
            replicas: (replicas != ReplicaChange::default()).then(|| Box::new(replicas)),
            ..PartitionChange::of(self.partition.topic, self.partition.index)
        };
        Built { change, leadership }
    }

    /// The ELR before the election. Replicas that leave an ISR below its minimum keep every
    /// committed record, since the high watermark stands still.
    fn eligible_leaders(&self, target: &Target<'_>) -> Vec<BrokerId> {
        let state = &self.state;
        if !self.has_elr {
            return state.eligible_leaders.to_vec();
        }
        let mut elr = Vec::new();
        if target.isr.len() < self.min_isr {
            for id in state.eligible_leaders.iter().chain(state.isr) {
                let is_excluded = target.isr.contains(id) || target.unclean_shutdown == Some(*id);
                if !is_excluded && !elr.contains(id) {
                    elr.push(*id);
                }
            }
        }
        // The order has no meaning. Kafka's is that of a Java hash set, which starts at 16 buckets.
        elr.sort_by_key(|id| (id.0 ^ (id.0 >> 16)) & 15);
        elr
    }

    fn elect(&self, target: &Target<'_>, elr: &[BrokerId]) -> (BrokerId, Leadership) {
        let current = self.state.leader;
        let complete = if target.isr.is_empty() { elr } else { target.isr };
        let preferred = target.replicas.first();
        let preferred = preferred.filter(|_| target.election == ElectionKind::Preferred);
        let mut order = preferred.into_iter().chain([&current]).chain(target.replicas);
        if let Some(id) = order.find(|id| complete.contains(id) && (self.is_acceptable)(**id)) {
            return (*id, Leadership::Clean);
        }
        let last_known = match self.state.last_eligible_leaders {
            [id] if self.has_elr && complete.is_empty() => Some((*id, Leadership::LastKnown)),
            _ => None,
        };
        let any = if target.election == ElectionKind::Unclean { target.replicas } else { &[] };
        let any = any.iter().map(|id| (*id, Leadership::Unclean));
        match last_known.into_iter().chain(any).find(|(id, _)| (self.is_acceptable)(*id)) {
            Some((id, _)) if id == current => (id, Leadership::Clean),
            Some(elected) => elected,
            None => (BrokerId::NONE, Leadership::Offline),
        }
    }

    /// The last known ELR of a new leader epoch, if it changes. It holds only the last leader, and
    /// only while the partition is offline.
    fn last_known_leader(&self, leader: BrokerId) -> Option<Vec<BrokerId>> {
        match (leader, self.state.last_eligible_leaders) {
            _ if !self.has_elr => None,
            (BrokerId::NONE, []) => Some(vec![self.state.leader]),
            (BrokerId::NONE, _) | (_, []) => None,
            _ => Some(Vec::new()),
        }
    }

    fn new_directories(&self, target: &Target<'_>) -> Option<Vec<DirectoryId>> {
        let directory = |id: &BrokerId| {
            let current = self.state.replicas.iter().copied().zip(self.directories.iter().copied());
            let known = target.directory.into_iter().chain(current).find(|(other, _)| other == id);
            known.map_or_else(|| (self.default_directory)(*id), |(_, directory)| directory)
        };
        let directories = target.replicas.iter().map(directory);
        (!directories.clone().eq(self.directories.iter().copied())).then(|| directories.collect())
    }
}

/// The members of `all` that are not in `excluded`, in their order.
pub(super) fn without(all: &[BrokerId], excluded: &[BrokerId]) -> Vec<BrokerId> {
    all.iter().copied().filter(|id| !excluded.contains(id)).collect()
}

fn is_subset(some: &[BrokerId], all: &[BrokerId]) -> bool {
    some.iter().all(|id| all.contains(id))
}

fn changed(old: &[BrokerId], new: &[BrokerId]) -> Option<Vec<BrokerId>> {
    (old != new).then(|| new.to_vec())
}
