//! The elections that may lose committed records, which records they have lost, and what follows
//! from that loss. All other checks go on, against the history of the new leader.

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

use corelog_core::id::{LeaderEpoch, Offset, ProducerId};
use corelog_core::metadata::record::BrokerId;
use corelog_core::replica::Role;

use super::Ledger;
use crate::sim::batch::{Batch, Record};
use crate::sim::cluster::audit::replica::View;
use crate::sim::cluster::controller::{Partition, Source};
use crate::sim::cluster::ensure;
use crate::sim::excuse::Excuse;
use crate::sim::world::Step;

/// What has become of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Uncommitted,
    /// A high watermark has passed it.
    Committed,
    /// A later leader has lacked it.
    Lost,
}

impl Ledger {
    /// Whether no election was allowed to lose records.
    pub(crate) fn is_clean(&self) -> bool {
        self.unclean_epoch.is_none()
    }

    /// Whether a committed batch was lost, or the new leader has yet to show its log.
    pub(crate) fn has_lost(&self) -> bool {
        !self.lost.is_empty() || self.compared_epoch < self.unclean_epoch
    }

    /// Begins the history again if the election in this change may lose records.
    pub(super) fn note_election(
        &mut self,
        new: &Partition,
        is_registered: impl Fn(&BrokerId) -> bool,
    ) {
        // A reassignment may end before the controller hears of the rollback.
        if self.stale.is_some_and(|stale| new.replicas == [stale]) && self.end > Offset::ZERO {
            self.excuse = Some(Excuse::RolledBackOnlyCopy);
        }
        let is_empty = self.wiped.contains(&new.leader) && is_registered(&new.leader);
        let of_rollback = self.excuse.filter(|excuse| self.is_excused(*excuse, new));
        let excuse = match (new.source, of_rollback) {
            _ if new.leader == self.state.leader => return,
            (Source::AnyReplica, _) if self.topic.allows_unclean_election() => {
                Excuse::AllowedUncleanElection
            }
            (_, Some(excuse)) => excuse,
            _ if is_empty => Excuse::WipedLeader,
            (Source::AnyReplica, _) => Excuse::OperatorsElection,
            _ if self.forked.contains(&new.leader) => Excuse::ForkedReplica,
            _ => return,
        };
        excuse.count();
        self.forked = new.eligible.iter().copied().collect();
        self.was_rolled_back |= of_rollback.is_some();
        self.wiped.retain(|id| *id != new.leader || !is_empty);
        self.begin_history(new.leader_epoch);
    }

    fn begin_history(&mut self, epoch: LeaderEpoch) {
        (self.unclean_epoch, self.compared_epoch) = (Some(epoch), None);
        (self.end, self.leader_start) = (Offset::ZERO, Offset::ZERO);
        (self.committed, self.sequences, self.acknowledged) = Default::default();
    }

    pub(in crate::sim::cluster::audit) fn on_rollback(
        &mut self,
        broker: BrokerId,
        excuse: Option<Excuse>,
    ) {
        self.replicas.remove(&broker);
        let mut others = self.state.replicas.iter().filter_map(|id| self.replicas.get(id));
        let has_copy = others.any(|other| {
            other.view.durable >= self.end && other.last_below(self.end).is_none_or(|b| self.has(b))
        });
        self.stale = Some(broker);
        self.excuse = match excuse {
            _ if !has_copy && self.end > Offset::ZERO => Some(Excuse::RolledBackOnlyCopy),
            _ if self.topic.allows_unclean_election() => Some(Excuse::RolledBackUncompared),
            excuse => excuse,
        };
        self.note_recovery();
    }

    fn is_excused(&self, excuse: Excuse, new: &Partition) -> bool {
        let elects_stale = self.stale == Some(new.leader);
        match excuse {
            Excuse::RolledBackLastLeader => elects_stale && new.source == Source::LastLeader,
            Excuse::RolledBackOnlyCopy => self.stale.is_some() && new.leader != BrokerId::NONE,
            _ => elects_stale,
        }
    }

    /// A stale replica is checked like any other from when its new process acts in the ISR.
    pub(in crate::sim::cluster::audit) fn note_recovery(&mut self) {
        let Partition { replicas, isr, leader, .. } = &self.state;
        self.stale.take_if(|id| {
            let has_role = self.replicas.get(id).is_some_and(|one| one.view.role != Role::None);
            (has_role && isr.contains(id) && *leader != BrokerId::NONE) || !replicas.contains(id)
        });
    }

    /// Whether a candidate for leadership is known to lack the committed batches.
    pub(super) fn is_untrusted(&self, id: BrokerId) -> bool {
        Excuse::HarmedCandidate.covers(self.stale == Some(id) || self.wiped.contains(&id))
            || Excuse::ForkedReplica.covers(self.forked.contains(&id))
    }

    /// Notes what a replica that has changed from `old` shows to be lost. Returns whether its high
    /// watermark belongs to the current history.
    pub(super) fn follow_history(&mut self, id: BrokerId, old: View, is_restarted: bool) -> bool {
        let view = self.replicas[&id].view;
        let Some(epoch) = view.role.led_epoch() else { return self.is_clean() };
        let Some(since) = self.unclean_epoch else { return true };
        if epoch < since {
            self.note_late_commits(id, old.high_watermark..view.high_watermark);
            return false;
        }
        let is_held = matches!(view.role, Role::Held { .. });
        if is_held && is_restarted && view.role == old.role {
            // The store's history replaces that of the elected leader.
            self.begin_history(epoch);
        }
        // A held leader serves nothing, and its release begins another epoch.
        if is_held && self.compared_epoch.is_none() {
            return false;
        }
        self.leader_start = self.leader_start.max(view.start);
        if self.compared_epoch < Some(epoch) {
            self.compared_epoch = Some(epoch);
            self.compare(id);
        }
        true
    }

    /// K4 for a follower after an unclean election: its high watermark may be of an earlier
    /// history, but it has passed only batches that were committed once.
    pub(super) fn check_former_watermark(&self, id: BrokerId) -> Step<()> {
        let replica = &self.replicas[&id];
        let Some(batch) = replica.last_below(replica.view.high_watermark) else { return Ok(()) };
        let is_held_commit = self.held_commits.contains(&batch.id());
        let is_known = self.has(batch)
            || Excuse::FormerHistory.covers(self.was_committed(batch) || is_held_commit)
            || self.is_unconfirmed(batch);
        ensure!(is_known, "K4: {:?} is below the high watermark, uncommitted", batch.header);
        Ok(())
    }

    /// Finds the committed batches that a new leader lacks, other than those that it has deleted.
    fn compare(&mut self, leader: BrokerId) {
        let (view, known) = (self.replicas[&leader].view, self.lost.len());
        let kept = self.history_of(&self.replicas[&leader], Offset::ZERO);
        let kept = BTreeSet::from_iter(kept.iter().map(|batch| batch.id()));
        for (id, one) in &mut self.written {
            if one.fate == Fate::Committed && !kept.contains(id) && one.batch.end() > view.start {
                one.fate = Fate::Lost;
                self.lost.push(one.batch.clone());
            }
        }
        let bases = self.lost[known..].iter().map(|batch| batch.base());
        self.lost_from.push(bases.fold(view.end.offset, Offset::min));
    }

    /// A deposed leader commits until it learns of the election.
    fn note_late_commits(&mut self, deposed: BrokerId, offsets: Range<Offset>) {
        let passed = self.history_of(&self.replicas[&deposed], offsets.start);
        let leader = self.replicas.get(&self.state.leader);
        let kept = leader.map(|one| self.history_of(one, offsets.start)).unwrap_or_default();
        for batch in passed.into_iter().take_while(|batch| batch.base() < offsets.end) {
            if self.compared_epoch.is_none() || kept.iter().any(|one| one.id() == batch.id()) {
                self.set_fate(&batch, Fate::Committed);
            } else {
                self.set_fate(&batch, Fate::Lost);
                self.lost.push(batch);
            }
        }
    }

    /// A held leader without other replicas commits what is durable, and keeps that high watermark
    /// if it loses its role before its release.
    pub(super) fn note_held_commits(&mut self, leader: BrokerId, offsets: Range<Offset>) {
        let all = self.replicas[&leader].batches.iter();
        let passed = all.filter(|batch| offsets.contains(&batch.base()));
        self.held_commits.extend(passed.map(|batch| batch.id()));
    }

    pub(super) fn set_fate(&mut self, batch: &Batch, fate: Fate) {
        self.written.get_mut(&batch.id()).expect("a leader has written it").fate = fate;
    }

    /// The batches that have been committed at an offset, in any history.
    pub(crate) fn committed_once(&self, base: Offset) -> impl Iterator<Item = &Rc<Batch>> {
        let all = self.written.values().filter(|one| one.fate != Fate::Uncommitted);
        all.map(|one| &one.batch).filter(move |batch| batch.base() == base)
    }

    pub(crate) fn was_committed(&self, batch: &Batch) -> bool {
        self.committed_once(batch.base()).any(|one| one.id() == batch.id())
    }

    /// Whether a replica's batch may be of another history. A leader cannot tell where a follower
    /// diverges below the leader's log start.
    pub(super) fn is_unconfirmed(&self, batch: &Batch) -> bool {
        Excuse::BelowLeaderStart.covers(batch.base() < self.leader_start)
    }

    /// Whether a replica may have this batch below its high watermark.
    pub(super) fn may_keep(&self, batch: &Batch) -> bool {
        self.has(batch) || self.is_unconfirmed(batch)
    }

    /// Whether a replica may lack the last batches of a producer.
    pub(crate) fn may_forget(&self, producer: ProducerId) -> bool {
        let is_pending = self.compared_epoch < self.unclean_epoch;
        let has_lost = self.lost.iter().any(|batch| batch.header.producer_id == producer);
        Excuse::LostProducer.covers(has_lost || is_pending)
            || Excuse::DeletedProducer.covers(self.highest_start > Offset::ZERO)
    }

    /// Whether a marker of this producer was lost, after which replicas may have dropped the marker
    /// or its transaction.
    fn has_lost_marker(&self, producer: ProducerId) -> bool {
        self.lost.iter().any(|one| one.header.is_control() && one.header.producer_id == producer)
    }

    /// The same as an excuse for a transaction that is open on one replica.
    pub(super) fn may_lack_marker(&self, producer: ProducerId) -> bool {
        let is_rewritten = self.topic.is_compacted() || self.was_skipped();
        Excuse::CompactedBeforeLoss.covers(is_rewritten && self.has_lost_marker(producer))
    }

    /// The keys whose records compaction may have removed because of batches that were then lost.
    pub(crate) fn lost_keys(&self) -> impl Iterator<Item = u64> {
        let lost = self.lost.iter().chain(self.undecided()).filter(|_| self.topic.is_compacted());
        lost.flat_map(|batch| &batch.records).map(|record| record.key)
    }

    /// The committed batches of the producers that have lost a marker.
    fn undecided(&self) -> impl Iterator<Item = &Rc<Batch>> {
        self.committed.iter().filter(|batch| self.has_lost_marker(batch.header.producer_id))
    }

    /// Whether replicas may differ in a record, or in a compacted log in the value of its key.
    pub(super) fn may_differ(&self, record: &Record) -> bool {
        let is_undecided = self.undecided().any(|batch| batch.records.contains(record));
        Excuse::CompactedBeforeLoss.covers(self.lost_keys().any(|key| key == record.key))
            || self.is_skipped(record.offset)
            || Excuse::SkippedDamage.covers(self.was_skipped() && is_undecided)
    }

    /// Whether an election has replaced the record at an offset by one of an earlier epoch. A
    /// reader that knows only its last epoch and offset cannot notice that.
    pub(crate) fn is_revived(&self, offset: Offset) -> bool {
        let has_it = |batch: &&Rc<Batch>| (batch.base()..batch.end()).contains(&offset);
        let current = self.committed.iter().find(has_it).map(|batch| batch.id().0);
        self.lost.iter().filter(has_it).any(|lost| Some(lost.id().0) >= current)
    }

    /// The operator gives up damaged offsets, whose batches may then be missing from any replica.
    pub(crate) fn on_skip(&mut self, offsets: Range<Offset>) {
        if !self.skipped.contains(&offsets) {
            let all = self.written.values().map(|one| &one.batch);
            self.lost.extend(all.filter(|batch| offsets.contains(&batch.base())).cloned());
            self.skipped.push(offsets);
        }
    }

    pub(crate) fn was_skipped(&self) -> bool {
        !self.skipped.is_empty()
    }

    pub(crate) fn is_skipped(&self, offset: Offset) -> bool {
        Excuse::SkippedDamage.covers(self.skipped.iter().any(|range| range.contains(&offset)))
    }

    /// Whether a batch stands in for skipped ones.
    pub(crate) fn is_substitute(&self, batch: &Batch) -> bool {
        batch.is_substitute() && self.is_skipped(batch.base())
    }
}
