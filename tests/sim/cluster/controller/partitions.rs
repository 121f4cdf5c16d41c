//! Leader elections, ISR changes and directory assignments, by Kafka's rules (KIP-841, KIP-858,
//! KIP-903, KIP-966).

use corelog_core::id::{BrokerEpoch, TopicPartition};
use corelog_core::io::peer::{CommittedIsr, IsrChange, PeerError};
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery};

use super::state::{Partition, Source, without};
use super::{Controller, records};

/// The circumstances of a change of a partition.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Election {
    /// The first replica takes over from a valid leader.
    pub(super) prefers_first: bool,
    pub(super) may_be_unclean: bool,
    /// It cannot lead, although its registration may not say so yet.
    pub(super) leaving: Option<BrokerId>,
    /// The leaving broker may have lost records.
    pub(super) has_lost_records: bool,
}

impl Controller {
    /// An election that is unclean if the topic allows that.
    pub(super) fn election(&self, id: TopicPartition) -> Election {
        let may_be_unclean = self.state.topics[&id.topic].allows_unclean_election();
        Election { may_be_unclean, ..Election::default() }
    }

    /// Applies `edit`, completes a reassignment, elects a leader, and writes the difference.
    pub(super) fn change(
        &mut self,
        id: TopicPartition,
        election: Election,
        edit: impl FnOnce(&mut Partition),
    ) {
        let old = self.state.partitions[&id].clone();
        let mut new = old.clone();
        edit(&mut new);
        complete_reassignment(&mut new);
        if self.state.has_elr() {
            new.eligible = self.eligible(id, &old, &new, election);
        }
        let (leader, source) = self.elect(&old, &new, election);
        if leader != old.leader {
            (new.leader, new.source) = (leader, source);
            new.eligible.retain(|id| *id != leader);
            if source != Source::Isr {
                new.isr = vec![leader];
            }
            if matches!(source, Source::LastLeader | Source::AnyReplica) {
                (new.eligible, new.recovery) = (Vec::new(), LeaderRecovery::Recovering);
            }
            let is_kept = leader == BrokerId::NONE && self.state.has_elr();
            new.last_leader = is_kept.then_some(old.leader);
        }
        if leader != old.leader || !without(&old.replicas, &new.replicas).is_empty() {
            new.leader_epoch = old.leader_epoch.next();
        }
        if new.isr.is_empty() && !self.state.has_elr() {
            new.isr.clone_from(&old.isr);
        }
        if new.replicas != old.replicas {
            let of = |id| old.directory(id).unwrap_or(self.state.default_directory(id));
            new.directories = new.replicas.iter().copied().map(of).collect();
        }
        if new != old {
            new.epoch += 1;
            self.write(records::partition_change(id, &old, &new));
            self.state.partitions.insert(id, new);
        }
    }

    /// Replicas that leave an ISR which is below its minimum remain eligible.
    fn eligible(
        &self,
        id: TopicPartition,
        old: &Partition,
        new: &Partition,
        election: Election,
    ) -> Vec<BrokerId> {
        if new.isr.len() >= self.state.topics[&id.topic].min_isr {
            return Vec::new();
        }
        let mut eligible = without(&[&old.eligible[..], &old.isr].concat(), &new.isr);
        eligible.retain(|id| !election.has_lost_records || Some(*id) != election.leaving);
        eligible.sort();
        eligible
    }

    fn elect(&self, old: &Partition, new: &Partition, election: Election) -> (BrokerId, Source) {
        let is_acceptable = |id: &BrokerId| {
            Some(*id) != election.leaving
                && self.state.is_active(*id)
                && old.directory(*id).is_none_or(|directory| self.state.is_online(*id, directory))
        };
        let (clean, source) = match new.isr.is_empty() {
            true => (&new.eligible, Source::Eligible),
            false => (&new.isr, Source::Isr),
        };
        let first = new.replicas.first().filter(|_| election.prefers_first);
        let mut candidates = first.into_iter().chain([&old.leader]).chain(&new.replicas);
        if let Some(leader) = candidates.find(|id| clean.contains(id) && is_acceptable(id)) {
            return (*leader, source);
        }
        if let Some(leader) = old.last_leader.filter(|id| clean.is_empty() && is_acceptable(id)) {
            return (leader, Source::LastLeader);
        }
        let any = new.replicas.iter().find(|id| election.may_be_unclean && is_acceptable(id));
        any.map_or((BrokerId::NONE, Source::Isr), |leader| (*leader, Source::AnyReplica))
    }

    /// Takes a broker out of the ISRs and leaderships of these partitions.
    pub(super) fn evict(&mut self, broker: BrokerId, from: &[TopicPartition], is_unclean: bool) {
        for id in from {
            let (leaving, has_lost_records) = (Some(broker), is_unclean);
            let election = Election { leaving, has_lost_records, ..self.election(*id) };
            self.change(*id, election, |state| state.isr.retain(|id| *id != broker));
        }
    }

    pub(super) fn elect_where_leaderless(&mut self) {
        for id in self.state.select(|state| state.leader == BrokerId::NONE) {
            self.change(id, self.election(id), |_| {});
        }
    }

    pub(super) fn alter_partition(
        &mut self,
        broker: BrokerId,
        change: &IsrChange,
    ) -> Result<CommittedIsr, PeerError> {
        let (id, isr) = (change.partition, Vec::from_iter(change.isr.iter().map(|(id, _)| *id)));
        self.check_isr(broker, change, &isr)?;
        let edit = |state: &mut Partition| (state.isr, state.recovery) = (isr, change.recovery);
        self.change(id, self.election(id), edit);
        let state = &self.state.partitions[&id];
        if state.leader != broker && state.leader != BrokerId::NONE {
            return Err(PeerError::NewLeaderElected);
        }
        Ok(CommittedIsr {
            leader: state.leader,
            leader_epoch: state.leader_epoch,
            partition_epoch: state.epoch,
            isr: state.isr.clone(),
            recovery: state.recovery,
        })
    }

    fn check_isr(
        &self,
        broker: BrokerId,
        change: &IsrChange,
        isr: &[BrokerId],
    ) -> Result<(), PeerError> {
        let state = self.state.partitions.get(&change.partition);
        let state = state.ok_or(PeerError::UnknownTopicId)?;
        let is_subset = state.replicas.iter().filter(|id| isr.contains(id)).count() == isr.len();
        let may_recover = isr.len() == 1 && state.recovery == LeaderRecovery::Recovering;
        let is_eligible = |(id, epoch): &(BrokerId, BrokerEpoch)| {
            self.state.is_active(*id)
                && [BrokerEpoch::NONE, self.state.brokers[id].epoch].contains(epoch)
        };
        let checks = [
            (change.leader_epoch <= state.leader_epoch, PeerError::NotController),
            (change.partition_epoch <= state.epoch, PeerError::NotController),
            (change.leader_epoch == state.leader_epoch, PeerError::FencedLeaderEpoch),
            (broker == state.leader, PeerError::InvalidRequest),
            (change.partition_epoch == state.epoch, PeerError::InvalidUpdateVersion),
            (is_subset && isr.contains(&broker), PeerError::InvalidRequest),
            (
                may_recover || change.recovery == LeaderRecovery::Recovered,
                PeerError::InvalidRequest,
            ),
            (change.isr.iter().all(is_eligible), PeerError::IneligibleReplica),
        ];
        checks.into_iter().try_for_each(|(holds, error)| holds.then_some(()).ok_or(error))
    }

    pub(super) fn assign_directory(
        &mut self,
        broker: BrokerId,
        id: TopicPartition,
        directory: DirectoryId,
    ) -> Result<(), PeerError> {
        let state = self.state.partitions.get(&id).ok_or(PeerError::UnknownTopicId)?;
        let at = state.replicas.iter().position(|id| *id == broker);
        let at = at.ok_or(PeerError::NotLeaderOrFollower)?;
        self.change(id, Election::default(), |state| state.directories[at] = directory);
        if !self.state.is_online(broker, directory) {
            self.evict(broker, &[id], false);
        }
        Ok(())
    }
}

/// A reassignment ends when its new replicas are in sync.
fn complete_reassignment(state: &mut Partition) {
    let isr = without(&state.isr, &state.removing);
    let replicas = without(&state.replicas, &state.removing);
    let awaited = if state.adding.len() < state.removing.len() { &replicas } else { &state.adding };
    if state.is_reassigning() && !isr.is_empty() && without(awaited, &isr).is_empty() {
        (state.isr, state.replicas) = (isr, replicas);
        (state.adding, state.removing) = (Vec::new(), Vec::new());
    }
}
