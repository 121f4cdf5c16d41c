//! The true history of one partition, against which its replicas and their responses are checked.

mod losses;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::replace;
use std::ops::Range;
use std::rc::Rc;

use corelog_core::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use corelog_core::metadata::record::BrokerId;
use corelog_core::record::{BatchHeader, Sequence};
use corelog_core::replica::Role;

use self::losses::Fate;
use super::replica::{Replica, View};
use crate::sim::batch::{Batch, resolve};
use crate::sim::cluster::controller::Partition;
use crate::sim::cluster::ensure;
use crate::sim::cluster::plan::{PLAIN, TopicPlan};
use crate::sim::excuse::Excuse;
use crate::sim::world::{Step, broken};

/// A batch as its leader has appended it.
#[derive(Debug)]
struct Written {
    batch: Rc<Batch>,
    /// The batch that ends where it begins, unless the leader had deleted that.
    parent: Option<Rc<Batch>>,
    fate: Fate,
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
    /// The last partition epoch with a single replica.
    sole_epoch: Option<i32>,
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
    /// The last epoch whose leader's log was compared with the committed batches since then.
    compared_epoch: Option<LeaderEpoch>,
    /// The highest log start offset of a leader since then.
    leader_start: Offset,
    /// The batches that a held leader has committed as the only replica, while the history was not
    /// yet known. No client has seen that, so their loss excuses nothing.
    held_commits: BTreeSet<(LeaderEpoch, Offset)>,
    /// The batches that were committed, and that a later leader lacked.
    pub(crate) lost: Vec<Rc<Batch>>,
    /// For each leader since the first such election: the first offset that it had lost or lacked.
    pub(crate) lost_from: Vec<Offset>,
    /// The damaged offsets that the operator has given up.
    skipped: Vec<Range<Offset>>,
    /// Replicas that have stayed eligible through that election, with the earlier history.
    forked: BTreeSet<BrokerId>,
    /// Candidates for leadership whose logs are gone.
    pub(crate) wiped: BTreeSet<BrokerId>,
    /// The replica whose disk was rolled back, until it leads or is in sync again.
    pub(crate) stale: Option<BrokerId>,
    /// Why an election may lose the records that the rollback has taken.
    excuse: Option<Excuse>,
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
            sole_epoch: (state.replicas.len() == 1).then_some(state.epoch),
            topic,
            state,
            replicas,
            written,
            committed,
            end: Offset::ZERO,
            highest_start: Offset::ZERO,
            sequences,
            unclean_epoch: None,
            compared_epoch: None,
            leader_start: Offset::ZERO,
            held_commits: BTreeSet::new(),
            lost: Vec::new(),
            lost_from: Vec::new(),
            skipped: Vec::new(),
            wiped,
            forked: BTreeSet::new(),
            stale: None,
            excuse: None,
            was_rolled_back: false,
            acknowledged: BTreeMap::new(),
        }
    }

    pub(crate) fn takes_transactions(&self) -> bool {
        self.topic.name == PLAIN || self.topic.is_compacted() && !self.topic.is_mirrored()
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
        self.note_election(state, &is_registered);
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
        if state.replicas.len() == 1 {
            self.sole_epoch = Some(state.epoch);
        }
        self.leaders.entry(state.leader_epoch).or_insert((state.leader, None));
        self.state = state.clone();
        self.note_recovery();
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
        let Some(epoch) = role.led_epoch() else { return Ok(()) };
        let Some((leader, first)) = self.leaders.get_mut(&epoch) else {
            return broken(format!("K2: it leads in {epoch:?}, which is not committed"));
        };
        ensure!(*leader == broker, "K2: it leads in {epoch:?}, which belongs to {leader:?}");
        ensure!(*first.get_or_insert(start) == start, "K2: it leads in {epoch:?} after a restart");
        Ok(())
    }

    /// K2 and K3: a batch comes from the leader of its epoch, and follows the same batches in every
    /// log. The broker's log has `previous_epoch` for the offset before the batch.
    pub(super) fn append(
        &mut self,
        broker: BrokerId,
        batch: Batch,
        previous_epoch: LeaderEpoch,
    ) -> Step<()> {
        if self.is_substitute(&batch) {
            return Ok(());
        }
        let (batch, is_compacted) =
            (self.with_true_epoch(broker, batch), self.topic.is_compacted());
        self.check_first_of_epoch(&batch)?;
        let previous = self.replicas[&broker].batches.last().cloned();
        if !self.written.contains_key(&batch.id()) {
            let is_leader = self.leaders.get(&batch.id().0).is_some_and(|(id, _)| *id == broker);
            ensure!(is_leader, "K2: the leader of its epoch has not appended {:?}", batch.header);
            let parent = previous.clone().filter(|previous| previous.end() == batch.base());
            let parent = parent.or_else(|| self.ending_at(batch.base(), previous_epoch).cloned());
            let written = Written { batch: batch.clone(), parent, fate: Fate::Uncommitted };
            self.written.insert(batch.id(), written);
        }
        let original = &self.written[&batch.id()].batch;
        ensure!(
            batch.is_copy_of(original, is_compacted),
            "K2: {batch:?} differs from {original:?}"
        );
        let mut missing = original.records.iter().rev().skip(batch.records.len());
        let is_deleted = missing.all(|record| record.offset < self.highest_start);
        ensure!(is_deleted || is_compacted, "K2: {batch:?} lacks records that are not deleted");
        let start = self.replicas[&broker].view.log_start;
        if let Some(previous) = previous.filter(|one| one.end() > start) {
            let (before, after) = (previous.id(), batch.id());
            let may_leave_gap = is_compacted || self.is_skipped(previous.end());
            let fits = previous.end() == batch.base() || (may_leave_gap && before.1 < after.1);
            let expected = self.ancestors(&batch).find(|one| one.base() <= before.1);
            let expected = expected.map(|one| one.id());
            ensure!(
                fits && expected.is_none_or(|it| it == before) || self.is_unconfirmed(&previous),
                "K3: batch {after:?} follows {before:?} up to {}, on its leader {expected:?}",
                previous.end()
            );
        }
        self.replicas.entry(broker).or_default().batches.push(batch);
        Ok(())
    }

    /// The batches before this one, the latest first.
    fn ancestors(&self, batch: &Batch) -> impl Iterator<Item = &Rc<Batch>> {
        let parent = |batch: &Batch| self.written[&batch.id()].parent.as_ref();
        std::iter::successors(parent(batch), move |batch| parent(batch))
    }

    fn ending_at(&self, end: Offset, epoch: LeaderEpoch) -> Option<&Rc<Batch>> {
        let (_, last) = self.written.range((epoch, Offset::ZERO)..(epoch, end)).next_back()?;
        Some(&last.batch).filter(|batch| batch.end() == end)
    }

    /// The history of a replica from an offset on, as the leaders have written it. That includes
    /// the batches that the replica has compacted away, deleted, or left to the object store.
    fn history_of(&self, replica: &Replica, from: Offset) -> Vec<Rc<Batch>> {
        let (end, mut history) = (replica.view.end.offset, Vec::<Rc<Batch>>::new());
        let has_last = replica.batches.last().is_some_and(|last| last.end() == end);
        let last = self.ending_at(end, replica.view.last_epoch).filter(|_| !has_last);
        let own = &replica.batches[replica.batches.partition_point(|one| one.base() < from)..];
        for batch in own.iter().chain(last).filter(|one| one.base() >= from) {
            let (known, at) = (history.last().map_or(from, |one| one.end()), history.len());
            history.push(self.written[&batch.id()].batch.clone());
            history.extend(self.ancestors(batch).take_while(|one| one.base() >= known).cloned());
            history[at..].reverse();
        }
        history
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
            Excuse::DeletedBatchEpoch.covers(batch.header.leader_epoch != found);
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
        if !is_first || !has_waited {
            return Ok(());
        }
        for id in state.isr.iter().chain(&state.eligible) {
            let replica = self.replicas.get(id);
            let last = replica.and_then(|replica| replica.batches.last()).map(|last| last.id());
            let is_reconciled = last.is_none_or(|(_, offset)| offset < base)
                || self.is_untrusted(*id)
                || Excuse::FormerHistory.covers(Some(epoch) < self.unclean_epoch);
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
        let View { role, log_start, start, high_watermark: high, durable, version, .. } =
            self.replicas[&broker].view;
        self.highest_start = self.highest_start.max(start);
        let is_restarted = self.topic.may_tier() && version != old.version && high == log_start;
        ensure!(log_start <= high, "K4: log start offset {log_start} is above the high watermark");
        ensure!(start.0 == 0 || self.topic.expires(), "K1: the log start has moved");
        if role.led_epoch().is_some() {
            ensure!(high <= durable, "K8: the high watermark is above the durable end");
            if role == old.role && !is_restarted {
                ensure!(high >= old.high_watermark, "K4: the high watermark fell from {old:?}");
                let may_move = self.sufficient_epoch >= partition_epoch;
                ensure!(may_move || high == old.high_watermark, "K8: too few replicas are in sync");
            }
        }
        if !self.follow_history(broker, old, is_restarted) {
            if matches!(role, Role::Held { .. }) && self.sole_epoch >= Some(partition_epoch) {
                self.note_held_commits(broker, old.high_watermark..high);
            }
            let is_leader = role.led_epoch().is_some();
            return if is_leader { Ok(()) } else { self.check_former_watermark(broker) };
        }
        let replica = &self.replicas[&broker];
        if let Some(batch) = replica.last_below(high.min(self.end)) {
            ensure!(self.may_keep(batch), "K4: {:?} is below the high watermark", batch.header);
        }
        if high > self.end {
            let history = self.history_of(replica, self.end);
            for batch in history.into_iter().take_while(|batch| batch.base() < high) {
                self.check_sequence(&batch.header)?;
                self.set_fate(&batch, Fate::Committed);
                self.committed.push(batch);
            }
            self.end = high;
        }
        Ok(())
    }

    /// K1: no batch of an idempotent producer is committed twice or out of order.
    fn check_sequence(&mut self, header: &BatchHeader) -> Step<()> {
        let is_checked = !self.topic.is_internal() && !header.is_control();
        // A mirror copies the sequences of a compacted source.
        let producer = header.producer().filter(|one| is_checked && !one.id.is_mirrored());
        let Some(producer) = producer else { return Ok(()) };
        let last = self.sequences.insert(producer.id, (producer.epoch, producer.last));
        let follows = match last {
            Some((epoch, last)) if epoch >= producer.epoch => {
                (epoch, last.plus(1)) == (producer.epoch, producer.first)
            }
            _ => producer.first == Sequence(0),
        };
        let is_right = follows || self.may_forget(producer.id);
        ensure!(is_right, "K1: {header:?} is committed after {last:?}");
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
            let is_committed = author.shard.is_none() && self.state.isr.iter().all(has_it);
            Excuse::UnseenCommit.covers(is_committed).then_some(batch)
        })
    }

    /// Whether a batch is committed.
    pub(crate) fn has(&self, batch: &Batch) -> bool {
        self.committed_at(batch.base()).is_some_and(|committed| committed.id() == batch.id())
    }

    /// The offsets of the committed records that no replica may have removed.
    pub(crate) fn lasting_records(&self) -> Vec<Offset> {
        let mut records = resolve(&self.committed).0;
        if self.topic.is_compacted() {
            let latest = BTreeMap::from_iter(records.iter().map(|one| (one.key, one.offset)));
            records.retain(|one| latest[&one.key] == one.offset && !one.is_tombstone());
        }
        let lost_keys = BTreeSet::from_iter(self.lost_keys());
        records.retain(|one| {
            !Excuse::LostQueueKeys.covers(lost_keys.contains(&one.key))
                && !self.is_skipped(one.offset)
        });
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
        let (state, end) = (&self.state, self.end);
        for id in state.isr.iter().chain(&state.eligible) {
            let check = if *id == state.leader { "K1" } else { "K6" };
            let replica = self.replicas.get(id);
            let durable = replica.map_or(Offset::ZERO, |one| one.view.durable);
            let is_long = durable >= end || self.is_untrusted(*id);
            ensure!(is_long, "{check}: {id:?} has {durable} of {end} committed: {state:?}");
            let last = replica.and_then(|replica| replica.last_below(end));
            let other = last.filter(|batch| !self.may_keep(batch) && !self.is_untrusted(*id));
            let other = other.map(|batch| batch.header);
            ensure!(other.is_none(), "{check}: {id:?} has {other:?} in place of a committed batch");
        }
        Ok(())
    }

    /// Why the partition is not at rest, if it is not. `may_hang` excuses an open transaction that
    /// no mirror has copied.
    pub(crate) fn unrest(&self, may_hang: impl Fn() -> bool) -> Option<String> {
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
            let is_open = view.has_mirrored_open;
            if !is_level || is_open || view.start < start || view.role == Role::None {
                return Some(format!("{id:?} is at {view:?}, the leader at {start}..{}", self.end));
            }
        }
        let open = self.open_transactions(&self.committed, start);
        let is_fine = open.is_empty() || !self.topic.is_mirrored() && may_hang();
        (!is_fine).then(|| format!("open transactions: {open:?}"))
    }

    /// A mirrored transaction whose records are all below `start` gets no marker, and is over.
    fn open_transactions(&self, log: &[Rc<Batch>], start: Offset) -> BTreeMap<ProducerId, Offset> {
        let is_over = |batch: &Rc<Batch>| self.topic.is_mirrored() && batch.end() <= start;
        resolve(&log[log.partition_point(is_over)..]).1
    }

    /// K1 at rest: every replica has the committed records, or the last of each key.
    pub(super) fn check_equal_logs(&self) -> Step<()> {
        let is_compacted = self.topic.is_compacted();
        let replicas = || self.state.replicas.iter().map(|id| (id, &self.replicas[id]));
        let start = replicas().map(|(_, replica)| replica.view.log_start).max().unwrap_or_default();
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
            let mut unended = ours.iter().filter(|(producer, _)| !open.contains_key(producer));
            let unended = unended.find(|(producer, _)| !self.may_lack_marker(**producer));
            ensure!(unended.is_none(), "K1: {id:?} lacks the marker of {unended:?}");
            let found = contents(&replica.batches);
            let mut keys = expected.keys().chain(found.keys());
            let differs = |key: &&u64| {
                let record = expected.get(key).or(found.get(key)).expect("one of them has it");
                let is_deleted = !found.contains_key(key) && record.offset < self.highest_start;
                expected.get(key) != found.get(key)
                    && !self.may_differ(record)
                    && !Excuse::ForgottenStart.covers(is_deleted)
            };
            if let Some(key) = keys.find(differs) {
                let (found, expected) = (found.get(key), expected.get(key));
                return broken(format!("K1: {id:?} has {found:?} in place of {expected:?}"));
            }
        }
        Ok(())
    }
}
