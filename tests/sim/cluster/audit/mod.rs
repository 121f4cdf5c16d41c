//! The checks. A failure begins with the name of its check; `docs/design/simulator.md` lists them.

mod ledger;
pub(super) mod metadata;
mod queues;
mod replica;
pub(super) mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use corelog_core::id::{Offset, ProducerId, ShardId, TopicPartition};
use corelog_core::io::moving::MoveStep;
use corelog_core::io::peer::ReplicaFetch;
use corelog_core::log::{Log, LogImage};
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::position::Position;
use corelog_core::replica::Role;

pub(super) use self::ledger::Ledger;
use self::replica::View;
use self::transactions::Transactions;
use super::broker::Broker;
use super::controller::{self, Partition, Source, State};
use super::counters::{Counters, Incident, Path};
use super::ensure;
use super::plan::{CONSUMER_OFFSETS, Plan, TopicPlan};
use crate::sim::batch::{Batch, resolve};
use crate::sim::excuse::Excuse;
use crate::sim::queue::Queue;
use crate::sim::world::env::Env;
use crate::sim::world::{Halt, Step};

/// Everything that is known to be true.
#[derive(Debug, Default)]
pub(super) struct Audit {
    pub(super) ledgers: BTreeMap<TopicPartition, Ledger>,
    pub(super) transactions: Transactions,
    /// Committed batches of the metadata log that the ledgers have seen.
    applied: usize,
    /// The first directory of each broker that was wiped.
    new_disks: BTreeMap<BrokerId, DirectoryId>,
    /// Brokers that had a reason not to claim a clean shutdown.
    pub(super) doubted: BTreeSet<BrokerId>,
    pub(super) producer_ids: BTreeSet<ProducerId>,
    /// The member that owns a partition in an epoch of the consumer group.
    pub(super) owners: BTreeMap<(i32, TopicPartition), String>,
    /// The share-partitions of the share workload.
    pub(super) queues: BTreeMap<TopicPartition, Queue>,
}

/// Adds the place to a failure.
fn within(place: impl FnOnce() -> String, result: Step<()>) -> Step<()> {
    result.map_err(|halt| match halt {
        Halt::Broken(why) => Halt::Broken(format!("{why}; {}", place())),
        Halt::Crash => Halt::Crash,
    })
}

impl Audit {
    /// Takes in the controller's newly committed batches; `note` gets each changed partition.
    pub(super) fn follow(
        &mut self,
        log: &[controller::Batch],
        counters: &mut Counters,
        mut note: impl FnMut(TopicPartition, &Partition),
    ) -> Step<()> {
        for at in std::mem::replace(&mut self.applied, log.len())..log.len() {
            if at == 0 || !Rc::ptr_eq(&log[at].state, &log[at - 1].state) {
                for (id, state) in &log[at].state.partitions {
                    if self.ledgers.get(id).is_none_or(|ledger| ledger.state != *state) {
                        note(*id, state);
                    }
                }
                self.on_commit(&log[at].state, counters)?;
            }
        }
        Ok(())
    }

    fn on_commit(&mut self, state: &State, counters: &mut Counters) -> Step<()> {
        self.ledgers.retain(|id, _| state.partitions.contains_key(id));
        // With its current disk.
        let is_registered = |broker: &BrokerId| {
            let (disk, registration) = (self.new_disks.get(broker), state.brokers.get(broker));
            disk.is_none_or(|disk| {
                registration.is_some_and(|one| one.request.directories.contains(disk))
            })
        };
        let mut incidents = Vec::new();
        for (id, new) in &state.partitions {
            let ledger = self.ledgers.entry(*id).or_insert_with(|| {
                let mut ledger = Ledger::new(state.topics[&id.topic].clone(), new.clone());
                ledger.wiped.extend(self.new_disks.keys().filter(|id| !is_registered(id)));
                ledger
            });
            if new.leader != ledger.state.leader && new.leader != BrokerId::NONE {
                counters.count(match new.source {
                    Source::Isr => Path::Election,
                    Source::Eligible => Path::EligibleElection,
                    Source::LastLeader | Source::AnyReplica => Path::UncleanElection,
                });
                incidents.push((*id, Incident::Election));
                check_election(&ledger.topic, new, &self.doubted)?;
            }
            if ledger.state.is_reassigning() && !new.is_reassigning() {
                counters.count(Path::ReassignmentEnded);
                incidents.push((*id, Incident::Reassignment));
            }
            ledger.on_change(new, is_registered);
            within(|| format!("{id:?} of {}", ledger.topic.name), ledger.check_candidates())?;
        }
        incidents.into_iter().for_each(|(id, what)| self.count_incident(id, what, counters));
        Ok(())
    }

    pub(super) fn on_wipe(&mut self, broker: BrokerId, new_disk: DirectoryId) {
        self.new_disks.insert(broker, new_disk);
        for ledger in self.ledgers.values_mut() {
            ledger.replicas.remove(&broker);
            ledger.wiped.insert(broker);
        }
    }

    pub(super) fn on_rollback(&mut self, broker: BrokerId, plan: &Plan) {
        self.doubted.insert(broker);
        let excuse = match (&plan.quorum, plan.controller.has_elr) {
            (Some(_), _) => None,
            (None, true) => Some(Excuse::RolledBackLastLeader),
            (None, false) => Some(Excuse::RolledBackUncompared),
        };
        self.ledgers.values_mut().for_each(|ledger| ledger.on_rollback(broker, excuse));
    }

    pub(super) fn on_crash(&mut self, broker: BrokerId) {
        for replica in self.ledgers.values_mut().filter_map(|one| one.replicas.get_mut(&broker)) {
            (replica.shard, replica.view.role) = (None, Role::None);
        }
    }

    /// Looks at the replicas of a shard after its turn, before the effects.
    pub(super) fn observe(
        &mut self,
        (broker, shard): (&Broker, ShardId),
        counters: &mut Counters,
        env: &mut Env,
    ) -> Step<()> {
        let (id, core) = (broker.node.id, broker.shard(shard));
        for (partition, ledger) in &mut self.ledgers {
            let Some(log) = core.log(*partition) else {
                if let Some(gone) = ledger.replicas.get_mut(&id).filter(|r| r.shard == Some(shard))
                {
                    (gone.shard, gone.view.role) = (None, Role::None);
                }
                continue;
            };
            let view = View::of(log, core.role(*partition));
            if ledger.replicas.get(&id).is_none_or(|replica| replica.view != view) {
                env.trace.note(env.now, "replica", &[view.end.offset.0 as u64], &(partition, view));
            }
            let result = update(ledger, (broker, shard), log, view, counters);
            let name = ledger.topic.name;
            within(|| format!("{partition:?} of {name} on {id:?}: {view:?}"), result)?;
        }
        Ok(())
    }

    /// A log has left its shard in this turn, in which its high watermark may have risen.
    pub(super) fn on_handover(
        &mut self,
        (broker, shard): (&Broker, ShardId),
        partition: TopicPartition,
        log: &LogImage,
    ) -> Step<()> {
        let id = broker.node.id;
        let Some(ledger) = self.ledgers.get_mut(&partition) else { return Ok(()) };
        // A new log may leave in the turn of its creation.
        let replica = ledger.replicas.get_mut(&id).filter(|one| one.shard == Some(shard));
        let Some(replica) = replica else { return Ok(()) };
        let old = replica.view;
        replica.view.high_watermark = log.committed.high_watermark;
        let applied = broker.images[usize::from(shard.0)].partition(partition);
        ledger.check_high_watermark(id, old, applied.map_or(-1, |state| state.epochs.partition))
    }

    /// A shard asks for the next step of a log's copy in another directory.
    pub(super) fn on_move_step(
        &mut self,
        owner @ (broker, _): (&Broker, ShardId),
        partition: TopicPartition,
        step: &MoveStep,
        counters: &mut Counters,
    ) -> Step<()> {
        match step {
            MoveStep::Handover(log, _) => {
                if self.ledgers.get(&partition).is_some_and(|one| one.is_led_by(broker.node.id)) {
                    counters.count(Path::LeaderCopied);
                }
                return self.on_handover(owner, partition, log);
            }
            MoveStep::Reopen => counters.count(Path::MoveWithdrawn),
            _ => {}
        }
        Ok(())
    }

    /// K7: a follower reports only durable offsets.
    pub(super) fn check_fetch(&self, broker: BrokerId, fetch: &ReplicaFetch) -> Step<()> {
        for part in &fetch.parts {
            let Some(ledger) = self.ledgers.get(&part.partition) else { continue };
            let durable = ledger.replicas.get(&broker).map(|replica| replica.view.durable);
            ensure!(Some(part.offset) <= durable, "K7: {broker:?} has {durable:?}, sends {part:?}");
        }
        Ok(())
    }

    /// Whether a partition that transactions depend on has lost committed records.
    pub(super) fn has_lost_transactions(&self) -> bool {
        let mut used = self.ledgers.values().filter(|ledger| ledger.takes_transactions());
        Excuse::LostTransactions.covers(used.any(Ledger::has_lost))
    }

    /// The same for groups.
    pub(super) fn has_lost_groups(&self) -> bool {
        let mut used = self.ledgers.values().filter(|one| one.topic.name == CONSUMER_OFFSETS);
        Excuse::LostGroups.covers(used.any(Ledger::has_lost))
    }

    /// The checks of a cluster at rest.
    pub(super) fn check_rest(&self, brokers: &[Broker]) -> Step<()> {
        let mut visible = BTreeMap::new();
        for (partition, ledger) in &self.ledgers {
            let name = ledger.topic.name;
            within(|| format!("{partition:?} of {name} at rest"), ledger.check_equal_logs())?;
            let records = resolve(&ledger.committed).0.into_iter();
            // A coordinator's value may equal a client's serial number, and a dead letter's does.
            let records = records.filter(|one| !ledger.topic.is_internal() && !one.is_tombstone());
            visible.extend(records.map(|record| (record.value, (*partition, record.offset))));
            for broker in brokers {
                let id = broker.node.id;
                let Some(replica) = ledger.replicas.get(&id) else { continue };
                let log = replica.shard.and_then(|shard| broker.shard(shard).log(*partition));
                let Some(log) = log else { continue };
                let result = replica.check_derived_state(log, whole(ledger));
                within(|| format!("{partition:?} of {name} on {id:?} at rest"), result)?;
            }
        }
        let result = self.transactions.check(&visible);
        if result.is_err() && self.has_lost_transactions() { Ok(()) } else { result }
    }
}

/// K15: an election is clean, unless the topic allows otherwise or a replica may have lost records.
fn check_election(topic: &TopicPlan, new: &Partition, doubted: &BTreeSet<BrokerId>) -> Step<()> {
    let is_excused = match new.source {
        Source::Isr | Source::Eligible => true,
        Source::LastLeader => Excuse::DoubtedLastLeader.covers(doubted.contains(&new.leader)),
        // The operator's election.
        Source::AnyReplica => !doubted.is_empty(),
    };
    let is_allowed = is_excused || topic.allows_unclean_election();
    ensure!(is_allowed, "K15: {} has an unclean election: {new:?}", topic.name);
    Ok(())
}

/// The committed batches, unless a replica may have had others that it no longer has.
fn whole(ledger: &Ledger) -> Option<&[Rc<Batch>]> {
    let is_known = (ledger.is_clean() || !ledger.topic.may_tier()) && !ledger.was_skipped();
    let keeps_all = !ledger.topic.is_compacted() && !ledger.topic.expires();
    (keeps_all && !Excuse::UnknownHistory.covers(!is_known)).then_some(&ledger.committed[..])
}

/// Updates the copy of a replica, and checks the change.
fn update(
    ledger: &mut Ledger,
    (broker, shard): (&Broker, ShardId),
    log: &Log,
    view: View,
    counters: &mut Counters,
) -> Step<()> {
    let (id, partition) = (broker.node.id, log.partition());
    let replica = ledger.replicas.entry(id).or_default();
    let is_new = replica.shard.replace(shard) != Some(shard);
    let old = std::mem::replace(&mut replica.view, view);
    if view.role == (Role::Leader { epoch: ledger.state.leader_epoch }) {
        let (maximal, isr) =
            (broker.shard(shard).maximal_isr(partition).unwrap_or_default(), &ledger.state.isr);
        let is_superset = isr.iter().all(|member| maximal.contains(member));
        ensure!(is_superset, "K5: the maximal ISR is {maximal:?}, the controller's ISR {isr:?}");
    }
    if view == old && !is_new {
        return Ok(());
    }
    let is_rewritten = is_new
        || (view.version, view.layout) != (old.version, old.layout)
        || view.end.position < old.end.position;
    if !is_new && view.end.offset < old.end.offset {
        counters.count(Path::Truncation);
    } else if !is_new && view.log_start > old.end.offset {
        counters.count(Path::LogReset);
    }
    if is_rewritten {
        replica.on_rewritten(log, view);
    }
    if is_rewritten || view.end != old.end {
        let from = if is_rewritten { Position::default() } else { old.end.position };
        let bytes = broker
            .node
            .read_pieces(&log.pieces_from(from))
            .ok_or("a segment is missing".to_owned());
        let batches = bytes.and_then(|bytes| Batch::parse_all(&bytes));
        for batch in batches.map_err(|why| Halt::Broken(format!("K3: {why}")))? {
            let previous_epoch = log.epoch_of(batch.base().plus(-1));
            ledger.append(id, batch, previous_epoch)?;
        }
    }
    if is_rewritten {
        ledger.replicas[&id].check_derived_state(log, whole(ledger))?;
    }
    ledger.note_recovery();
    ledger.check_leader(view.role, id, broker.node.start)?;
    let applied = broker.images[usize::from(shard.0)].partition(partition);
    ledger.check_high_watermark(id, old, applied.map_or(-1, |state| state.epochs.partition))?;
    if ledger.end > Offset::ZERO { ledger.check_candidates() } else { Ok(()) }
}
