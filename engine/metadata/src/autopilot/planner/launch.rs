//! Begins the planned moves that the limits allow, or only advises them.

use std::collections::BTreeMap;

use super::day::Day;
use super::flights::Flights;
use super::round::{EXAMPLES, Round};
use super::survey::Survey;
use super::watch::{Seen, Watch};
use super::words::{self, without};
use crate::autopilot::history::{Line, Stance};
use crate::autopilot::round::{Decision, Move};
use crate::balance::{Broker, Resources};
use crate::id::TopicPartition;
use crate::metadata::image::{Reason, RegisteredBroker, ReplicaLoad};
use crate::metadata::record::BrokerId;

/// A decision has at most so many moves.
pub const MOST_MOVES: usize = 256;

/// A copy takes one slot for so many bytes, and at most so many slots.
const SLOT: (u64, u64) = (256 << 20, 16);
/// The slots with which a broker receives, and as many with which it sends.
const BROKER_SLOTS: u64 = 64;
const CLUSTER_SLOTS: u64 = 1024;

/// A change that a plan wants.
#[derive(Clone, Debug)]
pub(super) struct Wish {
    pub(super) id: TopicPartition,
    /// The replicas that the plan began with, and those that it wants.
    pub(super) before: Vec<BrokerId>,
    pub(super) after: Vec<BrokerId>,
    pub(super) reason: Reason,
    /// The figures that justify it, as a clause.
    pub(super) why: String,
}

/// Why a move cannot begin in this round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The limits on moves in progress, or a report that does not yet show the last move.
    Busy,
    NoRoom,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Cluster,
    Sender(BrokerId),
    Receiver(BrokerId),
}

/// Repairs wait only for repairs, and reliefs only for those and for each other.
fn urgency(reason: Reason) -> usize {
    match reason {
        Reason::Repair => 0,
        Reason::Disk => 1,
        _ => 2,
    }
}

fn holders(leader: BrokerId, added: &[BrokerId]) -> impl Iterator<Item = Holder> {
    let receivers = added.iter().map(|id| Holder::Receiver(*id));
    [Holder::Cluster, Holder::Sender(leader)].into_iter().chain(receivers)
}

fn slots(bytes: u64) -> u64 {
    bytes.div_ceil(SLOT.0).clamp(1, SLOT.1)
}

/// The planner's knowledge in a round, and what the moves in progress take.
#[derive(Debug)]
pub(super) struct Launcher<'a> {
    pub(super) round: Round<'a>,
    pub(super) watch: &'a Watch,
    pub(super) flights: &'a Flights,
    pub(super) day: &'a Day,
    pub(super) out: Decision,
    /// By urgency.
    slots: BTreeMap<Holder, [u64; 3]>,
    /// The bytes on their way to each file system.
    reserved: BTreeMap<u64, u64>,
    /// The memory of the replicas that this round adds.
    memory: BTreeMap<BrokerId, u64>,
}

impl<'a> Launcher<'a> {
    pub(super) fn new(
        round: Round<'a>,
        watch: &'a Watch,
        flights: &'a Flights,
        day: &'a Day,
        out: Decision,
    ) -> Launcher<'a> {
        let (slots, reserved, memory) = Default::default();
        let mut launcher = Launcher { round, watch, flights, day, out, slots, reserved, memory };
        for (id, seen) in watch.brokers.iter().filter(|(_, seen)| seen.unreported() > 0) {
            launcher.reserve(&[*id], seen.unreported());
        }
        for (id, flight) in &flights.all {
            launcher.reserve(&flight.adding, day.bytes(*id));
            let state = round.image.partition(*id).filter(|it| it.leader != BrokerId::NONE);
            let copying = state.map(|state| without(&flight.adding, state.isr));
            if let Some(copying) = copying.filter(|all| !all.is_empty()) {
                launcher.occupy(flight.leader, &copying, day.bytes(*id), flight.reason);
            }
        }
        launcher
    }

    fn reserve(&mut self, added: &[BrokerId], bytes: u64) {
        for seen in added.iter().filter_map(|id| self.watch.brokers.get(id)) {
            for (file_system, ..) in &seen.pool.open {
                let reserved = self.reserved.entry(*file_system).or_default();
                *reserved = reserved.saturating_add(bytes);
            }
        }
    }

    fn occupy(&mut self, leader: BrokerId, added: &[BrokerId], bytes: u64, reason: Reason) {
        for holder in holders(leader, added) {
            let taken = &mut self.slots.entry(holder).or_default()[urgency(reason)..];
            taken.iter_mut().for_each(|taken| *taken += slots(bytes));
        }
    }

    /// The room by a broker's recent reports, and by its latest, less what is on its way.
    fn rooms(&self, seen: &Seen, reason: Reason) -> [u64; 2] {
        let reserved = seen.pool.open.iter().filter_map(|(id, ..)| self.reserved.get(id)).max();
        [seen.usual, seen.latest]
            .map(|it| if reason <= Reason::Disk { it.room } else { it.spare_room })
            .map(|room| room.saturating_sub(reserved.copied().unwrap_or(0)))
    }

    /// The part of `replica.memory.bytes` that a broker has left, if it has that limit.
    fn free_memory(&self, id: BrokerId) -> Option<u64> {
        let taken = self.round.image.replica_load(id).bytes() + self.memory.get(&id).unwrap_or(&0);
        Some(self.round.situation.replica_memory.get(&id)?.saturating_sub(taken))
    }

    /// The brokers for a plan with this reason.
    pub(super) fn brokers(
        &self,
        survey: &Survey,
        reason: Reason,
        is_available: impl Fn(&Seen) -> bool,
    ) -> Vec<Broker> {
        let broker = |RegisteredBroker { id, rack, .. }: &RegisteredBroker| {
            let (seen, rest) = (&self.watch.brokers[id], survey.rests.get(id));
            let resources = Resources {
                space: seen.usual.space,
                shards: seen.usual.shards,
                room: Some(if seen.is_filling { 0 } else { self.rooms(seen, reason)[0] }),
                free_replicas: self.free_memory(*id).map(|it| it / ReplicaLoad::of_one(4).bytes()),
                other_bytes: rest.map_or(0, |rest| rest.bytes),
                other_load: rest.map_or(0, |rest| rest.load),
            };
            let (rack, is_available) = (rack.as_deref().map(str::to_owned), is_available(seen));
            Broker { id: *id, rack, is_available, resources }
        };
        self.round.image.brokers().map(broker).collect()
    }

    /// Begins a move of replicas or of a leadership.
    pub(super) fn begin(&mut self, wish: &Wish) -> Result<(), Obstacle> {
        let state = self.round.image.partition(wish.id).ok_or(Obstacle::Busy)?;
        let is_taken = || self.out.moves.iter().any(|one| one.partition == wish.id);
        let (added, bytes) = (without(&wish.after, state.replicas), self.day.bytes(wish.id));
        let has_slots = |holder: Holder| {
            let most = if holder == Holder::Cluster { CLUSTER_SLOTS } else { BROKER_SLOTS };
            self.slots.get(&holder).map_or(0, |it| it[urgency(wish.reason)]) + slots(bytes) <= most
        };
        let is_ready = |seen: &Seen| seen.is_ready(wish.reason <= Reason::Disk);
        if self.out.moves.len() >= MOST_MOVES
            || !(added.is_empty() || holders(state.leader, &added).all(has_slots))
            || !added.iter().all(|id| self.watch.is(*id, is_ready))
            || is_taken()
        {
            return Err(Obstacle::Busy);
        }
        let memory = ReplicaLoad::of_one(state.replicas.len() + added.len()).bytes();
        if !added.is_empty() {
            let reserved = self.reserved.clone();
            for id in &added {
                let rooms = self.rooms(&self.watch.brokers[id], wish.reason);
                if rooms.iter().any(|room| *room <= bytes)
                    || self.free_memory(*id).is_some_and(|free| free < memory)
                {
                    self.reserved = reserved;
                    return Err(Obstacle::NoRoom);
                }
                self.reserve(&[*id], bytes);
            }
            added.iter().for_each(|id| *self.memory.entry(*id).or_default() += memory);
            self.occupy(state.leader, &added, bytes, wish.reason);
        }
        self.out.moves.push(Move {
            partition: wish.id,
            partition_epoch: state.epochs.partition,
            replicas: Some(wish.after.clone()),
            reason: wish.reason,
            line: self.line(wish, Stance::Did),
        });
        Ok(())
    }

    /// The lines that advise some wishes.
    pub(super) fn advice(&self, wishes: &[Wish]) -> Vec<Line> {
        let examples = wishes.iter().take(EXAMPLES);
        let mut lines = Vec::from_iter(examples.map(|wish| self.line(wish, Stance::Advises)));
        if let Some(others @ [first, ..]) = wishes.get(EXAMPLES..) {
            let count = words::counted(others.len(), "more move");
            let text = format!("Would make {count}, and copy {} for those.", self.volume(others));
            lines.push(self.round.line(Stance::Advises, first.reason.name(), text));
        }
        lines
    }

    /// The line for the wishes that must wait for the moves in progress.
    pub(super) fn backlog(&self, wishes: &[Wish]) -> Option<Line> {
        let (kind, count) =
            (wishes.first()?.reason.name(), words::counted(wishes.len(), "more move"));
        let text = format!("Has planned {count}, with {} to copy.", self.volume(wishes));
        Some(self.round.line(Stance::Does, kind, text))
    }

    fn volume(&self, wishes: &[Wish]) -> String {
        let copied = |wish: &Wish| {
            let added = wish.after.iter().filter(|id| !wish.before.contains(id)).count();
            self.day.bytes(wish.id).saturating_mul(added as u64)
        };
        words::bytes(wishes.iter().map(copied).fold(0, u64::saturating_add))
    }

    fn line(&self, wish: &Wish, stance: Stance) -> Line {
        let (Wish { before, after, why, .. }, name) = (wish, self.round.name(wish.id));
        let [moved, began] =
            if stance == Stance::Did { ["Moved", "Began to move"] } else { ["Would move"; 2] };
        let text = if after.iter().all(|id| before.contains(id)) {
            let route = words::route(&before[..1], &after[..1]);
            format!("{moved} the leadership of {name} {route}: {why}.")
        } else {
            let size = words::bytes(self.day.bytes(wish.id));
            format!("{began} {name} ({size}) {}: {why}.", words::route(before, after))
        };
        self.round.line(stance, wish.reason.name(), text)
    }
}

/// The `present` replicas in their order, with the new ones of a plan in the places of the old. If
/// the first one leaves, the plan's first takes its place.
pub(super) fn substituted(present: &[BrokerId], planned: &[BrokerId]) -> Vec<BrokerId> {
    let mut added = planned.iter().filter(|id| !present.contains(id));
    let keep_or_replace = |id| if planned.contains(id) { Some(id) } else { added.next() };
    let mut all = Vec::from_iter(present.iter().filter_map(keep_or_replace).copied());
    let successor = all.iter().position(|id| Some(id) == planned.first());
    if let Some(position) = successor.filter(|_| !planned.contains(&present[0])) {
        all.swap(0, position);
    }
    all
}
