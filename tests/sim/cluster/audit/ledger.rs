//! The true history of one partition, against which its replicas and their responses are checked.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::replace;
use std::rc::Rc;

use corelog_core::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use corelog_core::metadata::record::{BrokerId, LeaderRecovery};
use corelog_core::record::{BatchHeader, Sequence};
use corelog_core::replica::Role;

use super::replica::{Replica, View};
use crate::sim::batch::{Batch, resolve};
use crate::sim::cluster::controller::{Partition, Source};
use crate::sim::cluster::ensure;
use crate::sim::cluster::plan::{PLAIN, TopicPlan};
use crate::sim::world::{Step, broken};

/// A batch as its leader has appended it.
#[derive(Debug)]
struct Written {
    batch: Rc<Batch>,
    /// The batch that ends where it begins, if the leader still had that.
    parent: Option<Rc<Batch>>,
}

/// Why an election may lose the records that a rolled-back disk has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Excuse {
    None,
    /// Kafka's controllers elect the last leader when all replicas have crashed.
    LastLeader,
    /// They have no eligible leader replicas, or the topic allows unclean elections.
    NoComparison,
    /// No other replica had those records.
    OnlyCopy,
}

/// The history of a partition.
#[derive(Debug)]
pub(crate) struct Ledger {
    pub(crate) topic: TopicPlan,
    /// The controller's committed state.
    pub(crate) state: Partition,
    pub(crate) replicas: BTreeMap<BrokerId, Replica>,
    /// The leader of each epoch, and the start of its process that has taken the role.
    leaders: BTreeMap<LeaderEpoch, (BrokerId, Option<u32>)>,
    /// The last partition epoch with at least `min.insync.replicas` in sync.
    sufficient_epoch: i32,
    written: BTreeMap<(LeaderEpoch, Offset), Written>,
    /// The batches below the highest high watermark, which is `end`.
    pub(crate) committed: Vec<Rc<Batch>>,
    pub(crate) end: Offset,
    /// The highest log start offset that any replica has had.
    pub(crate) highest_start: Offset,
    sequences: BTreeMap<ProducerId, (ProducerEpoch, Sequence)>,
    /// The epoch of the last election that was allowed to lose records. The committed batches are
    /// those of the history that begins there.
    pub(crate) unclean_epoch: Option<LeaderEpoch>,
    /// Replicas that have stayed eligible through that election, with the earlier history.
    forked: BTreeSet<BrokerId>,
    /// Candidates for leadership whose logs are gone.
    pub(crate) wiped: BTreeSet<BrokerId>,
    /// The replica whose disk was rolled back, until it leads or is in sync again.
    pub(crate) stale: Option<BrokerId>,
    excuse: Excuse,
    /// Whether a rollback has ever excused an election, which may have looked clean.
    pub(crate) was_rolled_back: bool,
    /// The checksum of the batch for which each offset was acknowledged with `acks=all`.
    acknowledged: BTreeMap<Offset, u32>,
}

impl Ledger {
    pub(super) fn new(topic: TopicPlan, state: Partition) -> Ledger {
        let (replicas, written, committed, sequences, wiped) = Default::default();
        let is_sufficient = state.isr.len() >= topic.min_isr_of(&state);
        Ledger {
            leaders: [(state.leader_epoch, (state.leader, None))].into(),
            sufficient_epoch: if is_sufficient { state.epoch } else { -1 },
            topic,
            state,
            replicas,
            written,
            committed,
            end: Offset::ZERO,
            highest_start: Offset::ZERO,
            sequences,
            unclean_epoch: None,
            wiped,
            forked: BTreeSet::new(),
            stale: None,
            excuse: Excuse::None,
            was_rolled_back: false,
            acknowledged: BTreeMap::new(),
        }
    }

    /// Whether no committed record may ever have been lost.
    pub(crate) fn is_clean(&self) -> bool {
        self.unclean_epoch.is_none()
    }

    /// Whether every replica must remember every producer.
    pub(crate) fn keeps_producers(&self) -> bool {
        self.is_clean() && !self.topic.expires()
    }

    pub(crate) fn takes_transactions(&self) -> bool {
        self.topic.name == PLAIN || self.topic.is_compacted()
    }

    /// Whether this broker has taken the role of leader in the current epoch.
    pub(crate) fn is_led_by(&self, broker: BrokerId) -> bool {
        let role = Role::Leader { epoch: self.state.leader_epoch };
        self.replicas.get(&broker).is_some_and(|replica| replica.view.role == role)
    }

    /// The controller has committed a change. `is_registered`: it knows a broker's current disk.
    pub(super) fn on_change(
        &mut self,
        state: &Partition,
        is_registered: impl Fn(&BrokerId) -> bool,
    ) {
        // A reassignment may end before the controller hears of the rollback.
        if self.stale.is_some_and(|stale| state.replicas == [stale]) && self.end > Offset::ZERO {
            self.excuse = Excuse::OnlyCopy;
        }
        let is_empty = self.wiped.contains(&state.leader) && is_registered(&state.leader);
        let is_unclean = state.source == Source::AnyReplica || is_empty || self.is_excused(state);
        if state.leader != self.state.leader && (is_unclean || self.forked.contains(&state.leader))
        {
            self.forked = state.eligible.iter().copied().collect();
            (self.unclean_epoch, self.end) = (Some(state.leader_epoch), Offset::ZERO);
            self.committed.clear();
            self.was_rolled_back |= self.is_excused(state);
            self.wiped.retain(|id| *id != state.leader || !is_empty);
        }
        self.forked.retain(|id| state.eligible.contains(id));
        // Kafka keeps a replica eligible that a reassignment removes, although its log is deleted.
        self.wiped.extend(state.eligible.iter().filter(|id| !state.replicas.contains(id)));
        self.wiped.retain(|id| {
            let is_candidate = state.isr.contains(id) || state.eligible.contains(id);
            is_candidate || state.last_leader == Some(*id) || !is_registered(id)
        });
        if state.isr.len() >= self.topic.min_isr_of(state) {
            self.sufficient_epoch = state.epoch;
        }
        self.leaders.entry(state.leader_epoch).or_insert((state.leader, None));
        self.state = state.clone();
        self.note_recovery();
    }

    pub(super) fn on_rollback(&mut self, broker: BrokerId, excuse: Excuse) {
        self.replicas.remove(&broker);
        let mut others = self.state.replicas.iter().filter_map(|id| self.replicas.get(id));
        let has_copy = others.any(|other| {
            other.view.durable >= self.end && other.last_below(self.end).is_none_or(|b| self.has(b))
        });
        self.stale = Some(broker);
        self.excuse = match excuse {
            _ if !has_copy && self.end > Offset::ZERO => Excuse::OnlyCopy,
            _ if self.topic.allows_unclean_election() => Excuse::NoComparison,
            excuse => excuse,
        };
        self.note_recovery();
    }

    fn is_excused(&self, new: &Partition) -> bool {
        let elects_stale = self.stale == Some(new.leader);
        match self.excuse {
            Excuse::None => false,
            Excuse::LastLeader => elects_stale && new.source == Source::LastLeader,
            Excuse::NoComparison => elects_stale,
            Excuse::OnlyCopy => self.stale.is_some() && new.leader != BrokerId::NONE,
        }
    }

    /// A stale replica is checked like any other from when its new process acts in the ISR.
    pub(super) fn note_recovery(&mut self) {
        let Partition { replicas, isr, leader, .. } = &self.state;
        self.stale.take_if(|id| {
            let has_role = self.replicas.get(id).is_some_and(|one| one.view.role != Role::None);
            (has_role && isr.contains(id) && *leader != BrokerId::NONE) || !replicas.contains(id)
        });
    }

    /// K1: no offset is acknowledged for two batches.
    pub(crate) fn acknowledge(&mut self, base: Offset, header: &BatchHeader) -> Step<()> {
        for offset in (0..header.next_offset().0 - header.base_offset.0).map(|n| base.plus(n)) {
            let first = *self.acknowledged.entry(offset).or_insert(header.crc);
            ensure!(first == header.crc, "K1: offset {offset} is acknowledged twice: {header:?}");
        }
        Ok(())
    }

    /// K2: only one process ever leads an epoch.
    pub(super) fn check_leader(&mut self, role: Role, broker: BrokerId, start: u32) -> Step<()> {
        let Role::Leader { epoch } = role else { return Ok(()) };
        let Some((leader, first)) = self.leaders.get_mut(&epoch) else {
            return broken(format!("K2: it leads in {epoch:?}, which is not committed"));
        };
        ensure!(*leader == broker, "K2: it leads in {epoch:?}, which belongs to {leader:?}");
        ensure!(*first.get_or_insert(start) == start, "K2: it leads in {epoch:?} after a restart");
        Ok(())
    }

    /// K2 and K3: a batch comes from the leader of its epoch, and follows the same batches in every
    /// log.
    pub(super) fn append(&mut self, broker: BrokerId, batch: Batch) -> Step<()> {
        let (batch, is_compacted) =
            (self.with_true_epoch(broker, batch), self.topic.is_compacted());
        self.check_first_of_epoch(&batch)?;
        // A leader cannot tell where a follower diverges below the leader's log start.
        let leader = self.replicas.get(&self.state.leader).filter(|_| !self.is_clean());
        let unconfirmed = leader.map_or(Offset::ZERO, |leader| leader.view.start);
        let replica = self.replicas.entry(broker).or_default();
        let previous = replica.batches.last().cloned();
        if !self.written.contains_key(&batch.id()) {
            let is_leader = self.leaders.get(&batch.id().0).is_some_and(|(id, _)| *id == broker);
            ensure!(is_leader, "K2: the leader of its epoch has not appended {:?}", batch.header);
            let parent = previous.clone().filter(|previous| previous.end() == batch.base());
            self.written.insert(batch.id(), Written { batch: batch.clone(), parent });
        }
        let original = &self.written[&batch.id()].batch;
        ensure!(
            batch.is_copy_of(original, is_compacted),
            "K2: {batch:?} differs from {original:?}"
        );
        let mut missing = original.records.iter().rev().skip(batch.records.len());
        let is_deleted = missing.all(|record| record.offset < self.highest_start);
        ensure!(is_deleted || is_compacted, "K2: {batch:?} lacks records that are not deleted");
        let start = replica.view.log_start.max(unconfirmed);
        if let Some(previous) = previous.filter(|one| one.end() > start) {
            let (before, after) = (previous.id(), batch.id());
            let fits = previous.end() == batch.base() || (is_compacted && before.1 < after.1);
            ensure!(
                fits,
                "K3: batch {after:?} follows {before:?}, which ends at {}",
                previous.end()
            );
            let parent = |batch: &Rc<Batch>| self.written[&batch.id()].parent.clone();
            let mut ancestors = std::iter::successors(parent(&batch), parent);
            let expected = ancestors.find(|one| one.base() <= before.1).map(|one| one.id());
            let is_same = expected.is_none_or(|expected| expected == before);
            ensure!(is_same, "K3: batch {after:?} follows {before:?}, on its leader {expected:?}");
        }
        replica.batches.push(batch);
        Ok(())
    }

    /// A log has no epochs below its start, so a repair or a compaction copies a deleted batch with
    /// a wrong one.
    fn with_true_epoch(&self, broker: BrokerId, mut batch: Batch) -> Rc<Batch> {
        let is_deleted = batch.end() <= self.replicas[&broker].view.log_start;
        let committed = self.committed_at(batch.base()).filter(|_| is_deleted);
        if let Some(original) = committed {
            let found = replace(&mut batch.header.leader_epoch, original.header.leader_epoch);
            let is_same = batch.header.crc == original.header.crc;
            if !is_same && !batch.is_copy_of(original, self.topic.is_compacted()) {
                batch.header.leader_epoch = found;
            }
        }
        Rc::new(batch)
    }

    /// K18: when a batch begins an epoch, no candidate has an earlier epoch's record in its place.
    /// If that record were committed, any rollback to this moment would outrank it.
    fn check_first_of_epoch(&self, batch: &Batch) -> Step<()> {
        let ((epoch, base), state) = (batch.id(), &self.state);
        let is_first = self.written.range((epoch, Offset::ZERO)..).next().is_none();
        let is_acks_all = batch.header.producer().is_some() || self.topic.is_internal();
        // Another batch does not wait if its leader sees too few replicas in sync.
        let has_waited = is_acks_all || self.topic.min_isr == 1 && !self.topic.has_default_minimum;
        if !is_first || !has_waited || !self.is_clean() {
            return Ok(());
        }
        for id in state.isr.iter().chain(&state.eligible) {
            let is_trusted = self.stale != Some(*id) && !self.wiped.contains(id);
            let replica = self.replicas.get(id).filter(|_| is_trusted);
            let last = replica.and_then(|replica| replica.batches.last()).map(|last| last.id());
            let is_reconciled = last.is_none_or(|(_, offset)| offset < base);
            ensure!(is_reconciled, "K18: {epoch:?} begins at {base} while {id:?} has {last:?}");
        }
        Ok(())
    }

    /// K4 and K8 for a replica that has changed from `old`; extends the committed batches.
    /// `partition_epoch` is the one that its shard had applied before.
    pub(super) fn check_high_watermark(
        &mut self,
        broker: BrokerId,
        old: View,
        partition_epoch: i32,
    ) -> Step<()> {
        let replica = &self.replicas[&broker];
        let View { role, log_start, start, high_watermark: high, durable, version, .. } =
            replica.view;
        self.highest_start = self.highest_start.max(start);
        let is_restarted = self.topic.may_tier() && version != old.version && high == log_start;
        ensure!(log_start <= high, "K4: log start offset {log_start} is above the high watermark");
        ensure!(start.0 == 0 || self.topic.expires(), "K1: the log start has moved");
        if matches!(role, Role::Leader { .. }) {
            ensure!(high <= durable, "K8: the high watermark is above the durable end");
            if role == old.role && !is_restarted {
                ensure!(high >= old.high_watermark, "K4: the high watermark fell from {old:?}");
                let may_move = self.sufficient_epoch >= partition_epoch;
                ensure!(may_move || high == old.high_watermark, "K8: too few replicas are in sync");
            }
        }
        let is_current = |since| matches!(role, Role::Leader { epoch } if epoch >= since);
        if !self.unclean_epoch.is_none_or(is_current) {
            return Ok(());
        }
        if is_restarted && !self.is_clean() && role == old.role {
            // The store's history replaces that of the elected leader.
            (self.committed, self.end) = (Vec::new(), Offset::ZERO);
        }
        if let Some(batch) = replica.last_below(high.min(self.end)) {
            ensure!(self.has(batch), "K4: {:?} is below the high watermark", batch.header);
        }
        if high > self.end {
            let first = replica.batches.partition_point(|batch| batch.base() < self.end);
            let new = replica.batches[first..].iter().take_while(|batch| batch.base() < high);
            for batch in Vec::from_iter(new.cloned()) {
                self.check_sequence(&batch.header)?;
                self.committed.push(batch);
            }
            self.end = high;
        }
        Ok(())
    }

    /// K1: no batch of an idempotent producer is committed twice or out of order.
    fn check_sequence(&mut self, header: &BatchHeader) -> Step<()> {
        let is_checked =
            self.keeps_producers() && !self.topic.is_internal() && !header.is_control();
        let Some(producer) = header.producer().filter(|_| is_checked) else { return Ok(()) };
        let last = self.sequences.insert(producer.id, (producer.epoch, producer.last));
        let follows = match last {
            Some((epoch, last)) if epoch >= producer.epoch => {
                (epoch, last.plus(1)) == (producer.epoch, producer.first)
            }
            _ => producer.first == Sequence(0),
        };
        ensure!(follows, "K1: {header:?} is committed after {last:?}");
        Ok(())
    }

    fn committed_at(&self, base: Offset) -> Option<&Rc<Batch>> {
        let at = self.committed.binary_search_by_key(&base, |batch| batch.base());
        at.ok().map(|at| &self.committed[at])
    }

    /// The batch at an offset that may be acknowledged. A leader can commit a batch and lose its
    /// log in one turn, unseen; then every member of the ISR has that batch on its disk.
    pub(crate) fn acknowledgeable(&self, base: Offset) -> Option<&Rc<Batch>> {
        let on_disk = |id| {
            let replica = self.replicas.get(id)?;
            let batch = replica.batches.iter().find(|batch| batch.base() == base)?;
            // The audit does not see the last commit of a leader that goes offline in that step.
            let is_unseen = *id == self.state.leader && replica.shard.is_none();
            (is_unseen || batch.end() <= replica.view.durable).then_some(batch)
        };
        self.committed_at(base).or_else(|| {
            let batch = on_disk(self.state.isr.first()?)?;
            let has_it = |id| on_disk(id).is_some_and(|other| other.id() == batch.id());
            let author = self.replicas.get(&self.leaders.get(&batch.id().0)?.0)?;
            (author.shard.is_none() && self.state.isr.iter().all(has_it)).then_some(batch)
        })
    }

    /// Whether a batch is committed. The history after an unclean election may begin with gaps.
    pub(crate) fn has(&self, batch: &Batch) -> bool {
        match self.committed_at(batch.base()) {
            Some(committed) => committed.id() == batch.id(),
            None if self.is_clean() => false,
            None => self.topic.is_compacted() || self.topic.expires() || self.topic.may_tier(),
        }
    }

    /// The offsets of the committed records that no replica may have removed.
    pub(crate) fn lasting_records(&self) -> Vec<Offset> {
        let mut records = resolve(&self.committed).0;
        if self.topic.is_compacted() {
            let latest = BTreeMap::from_iter(records.iter().map(|one| (one.key, one.offset)));
            records.retain(|one| latest[&one.key] == one.offset && !one.is_tombstone());
        }
        records.iter().map(|one| one.offset).filter(|at| *at >= self.highest_start).collect()
    }

    /// Whether some leader has appended this batch.
    pub(crate) fn was_written(&self, batch: &Batch) -> bool {
        let original = self.written.get(&batch.id());
        original.is_some_and(|one| batch.is_copy_of(&one.batch, self.topic.is_compacted()))
    }

    /// K1 and K6: the leader, and every replica that may be elected, has all committed batches on
    /// its disk.
    pub(super) fn check_candidates(&self) -> Step<()> {
        let Partition { isr, eligible, leader, recovery, .. } = &self.state;
        // A held leader has served nothing, and no follower has fetched its restart state. Any
        // candidate is held in turn, and takes that state from the store.
        let is_held = self.topic.may_tier() && *recovery != LeaderRecovery::Recovered;
        if is_held && !self.is_clean() && self.committed.is_empty() {
            return Ok(());
        }
        let candidates = isr.iter().chain(eligible).filter(|id| self.stale != Some(**id));
        for id in candidates.filter(|id| !self.wiped.contains(id) && !self.forked.contains(id)) {
            let (check, replica) = (if id == leader { "K1" } else { "K6" }, self.replicas.get(id));
            let (durable, end) = (replica.map_or(Offset::ZERO, |one| one.view.durable), self.end);
            let state = &self.state;
            ensure!(durable >= end, "{check}: {id:?} has {durable} of {end} committed: {state:?}");
            let last = replica.and_then(|replica| replica.last_below(end));
            let other = last.filter(|batch| !self.has(batch)).map(|batch| batch.header);
            ensure!(other.is_none(), "{check}: {id:?} has {other:?} in place of a committed batch");
        }
        Ok(())
    }

    /// Why the partition is not at rest, if it is not.
    pub(crate) fn unrest(&self, ends_transactions: bool) -> Option<String> {
        let state = &self.state;
        if state.isr.len() < state.replicas.len() || !self.is_led_by(state.leader) {
            return Some(format!("{state:?}"));
        }
        let mut hosted = self.replicas.iter().filter(|(_, replica)| replica.shard.is_some());
        if let Some((id, _)) = hosted.find(|(id, _)| !state.replicas.contains(id)) {
            return Some(format!("{id:?} keeps a replica that it has lost"));
        }
        let start = self.replicas[&state.leader].view.start;
        for id in &state.replicas {
            let view = self.replicas.get(id).map(|replica| replica.view).unwrap_or_default();
            let is_level = view.end.offset == self.end && view.high_watermark == self.end;
            let is_open = ends_transactions && view.has_mirrored_open;
            if !is_level || is_open || view.reported_start < start || view.role == Role::None {
                return Some(format!("{id:?} is at {view:?}, the leader at {start}..{}", self.end));
            }
        }
        let open = self.open_transactions(&self.committed, start);
        (ends_transactions && !open.is_empty()).then(|| format!("open transactions: {open:?}"))
    }

    /// A mirrored transaction whose records are all below `start` gets no marker, and is over.
    fn open_transactions(&self, log: &[Rc<Batch>], start: Offset) -> BTreeMap<ProducerId, Offset> {
        let is_over = |batch: &Rc<Batch>| self.topic.is_mirrored() && batch.end() <= start;
        resolve(&log[log.partition_point(is_over)..]).1
    }

    /// K1 at rest: every replica has the committed records, or the last of each key.
    pub(super) fn check_equal_logs(&self) -> Step<()> {
        let is_compacted = self.topic.is_compacted();
        if !self.is_clean() && is_compacted {
            return Ok(());
        }
        let replicas = || self.state.replicas.iter().map(|id| (id, &self.replicas[id]));
        let start = replicas().map(|(_, replica)| replica.view.log_start).max().unwrap_or_default();
        // The history of a leader that has restarted from the store begins at that restart.
        let first = self.committed.first().map_or(self.end, |batch| batch.base());
        let start =
            if self.topic.may_tier() && !self.is_clean() { start.max(first) } else { start };
        let contents = |log: &[Rc<Batch>]| {
            let records = resolve(log).0.into_iter().filter(|record| record.offset >= start);
            let by_key =
                records.map(|one| (if is_compacted { one.key } else { one.offset.0 as u64 }, one));
            let mut latest = BTreeMap::from_iter(by_key);
            latest.retain(|_, record| !record.is_tombstone());
            latest
        };
        let expected = contents(&self.committed);
        for (id, replica) in replicas() {
            let open = resolve(&self.committed).1;
            let ours = self.open_transactions(&replica.batches, replica.view.start);
            let unended = ours.iter().find(|(producer, _)| !open.contains_key(producer));
            ensure!(unended.is_none(), "K1: {id:?} lacks the marker of {unended:?}");
            let found = contents(&replica.batches);
            let mut keys = expected.keys().chain(found.keys());
            if let Some(key) = keys.find(|key| expected.get(key) != found.get(key)) {
                let (found, expected) = (found.get(key), expected.get(key));
                return broken(format!("K1: {id:?} has {found:?} in place of {expected:?}"));
            }
        }
        Ok(())
    }
}
