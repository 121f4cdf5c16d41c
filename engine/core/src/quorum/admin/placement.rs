//! Places new partitions on a cluster's brokers.
//!
//! Each replica goes to the best remaining broker: one in the rack with the fewest replicas of the
//! partition, then an undrained one, then one with memory for it, then an active one, then one
//! whose disks are not filling, then the one with the fewest of the topic and of the command. A
//! rack's outage ends, and a placement stays. A hash of the topic id breaks ties, so separate
//! commands spread evenly on average. It favours emptier and less loaded brokers within bounds, so
//! a new broker does not attract every new topic.

use std::collections::{BTreeMap, BTreeSet};

use siphasher::sip::SipHasher13;

use crate::autopilot::room::{Room, Rooms};
use crate::autopilot::space::{BALANCE_LIMIT, FILLING, LIMIT};
use crate::id::{PartitionIndex, TopicId};
use crate::metadata::image::ReplicaLoad;
use crate::metadata::placer::{BrokerState, Placer, Replicas, first_state};
use crate::metadata::record::{Broker, BrokerId, PartitionRecord};
use crate::metadata::refusal::{CreateRefusal, PlacementFault};
use crate::metadata::{Image, Topic};
use crate::placement::UNASSIGNED;
use crate::quorum::fitness::Reports;
use crate::quorum::partitions::{avoided_nodes, default_directory, is_cordoned};

/// The most replicas that one command places. Their records fill most of a batch, and each takes a
/// pass over the brokers.
pub(super) const MAX_REPLICAS: usize = if cfg!(test) { 2_000 } else { 250_000 };

/// The placement of one command's partitions.
pub(super) struct ClusterPlacer<'a> {
    image: &'a Image,
    drained: BTreeSet<BrokerId>,
    /// The brokers with an uncordoned directory, by ascending id.
    candidates: Vec<Candidate>,
    /// The leaders of the current topic in each rack.
    rack_leaders: Vec<u32>,
    /// Replicas that this command has placed.
    placed: usize,
}

struct Candidate {
    id: BrokerId,
    /// Its position in `rack_leaders`. Brokers without a rack share one.
    rack: usize,
    is_active: bool,
    is_drained: bool,
    /// Its `replica.memory.bytes`, and the part that its replicas take.
    memory: u64,
    reserved: u64,
    /// Further replicas of the current topic that it has memory for.
    room: u64,
    reported: Room,
    /// Whether its disks are filling, and the current topic can do without it.
    is_spared: bool,
    topic: Load,
    command: Load,
    /// For each candidate, the partitions of this command that it leads and this one would inherit.
    successions: Vec<u32>,
    /// Random for each topic.
    tie_breaker: u64,
}

#[derive(Clone, Copy, Default)]
struct Load {
    leaders: u32,
    followers: u32,
}

impl Load {
    /// Counts the replica at this position of an assignment.
    fn add(&mut self, position: usize) {
        match position {
            0 => self.leaders += 1,
            _ => self.followers += 1,
        }
    }
}

impl<'a> ClusterPlacer<'a> {
    pub(super) fn new(image: &'a Image) -> ClusterPlacer<'a> {
        let drained = avoided_nodes(image);
        let brokers: Vec<_> = image.brokers().filter(|broker| !is_cordoned(broker)).collect();
        let (mut racks, mut candidates) = (BTreeMap::new(), Vec::new());
        for broker in &brokers {
            let next_rack = racks.len();
            candidates.push(Candidate {
                id: broker.id,
                rack: *racks.entry(broker.rack.as_deref()).or_insert(next_rack),
                is_active: broker.is_active(),
                is_drained: drained.contains(&broker.id),
                memory: u64::MAX,
                reserved: image.replica_load(broker.id).bytes(),
                room: 0,
                reported: Rooms::default().of(broker.id),
                is_spared: false,
                topic: Load::default(),
                command: Load::default(),
                successions: vec![0; brokers.len()],
                tie_breaker: 0,
            });
        }
        ClusterPlacer { image, drained, candidates, rack_leaders: vec![0; racks.len()], placed: 0 }
    }

    /// Respects the memory that the brokers have reported.
    pub(super) fn limited_by(mut self, reports: &Reports) -> ClusterPlacer<'a> {
        self.candidates.iter_mut().for_each(|one| one.memory = reports.replica_memory(one.id));
        self
    }

    /// Prefers the brokers that have room.
    pub(super) fn guided_by(mut self, rooms: &Rooms) -> ClusterPlacer<'a> {
        self.candidates.iter_mut().for_each(|one| one.reported = rooms.of(one.id));
        self
    }

    /// Finds the filling brokers in whose place clearly emptier ones can take a partition. Brokers
    /// that fill up together go on sharing the new ones.
    fn spare_filling(&mut self, factor: usize) {
        self.candidates.iter_mut().for_each(|one| one.is_spared = false);
        for (filling, emptier) in [(LIMIT, BALANCE_LIMIT), (FILLING, LIMIT)] {
            let mut roomy = vec![0; self.rack_leaders.len()];
            let has_room = |one: &&Candidate| one.is_active && one.reported.percent < emptier;
            self.candidates.iter().filter(has_room).for_each(|one| roomy[one.rack] += 1);
            let racks = roomy.iter().filter(|brokers| **brokers > 0).count();
            let are_enough = roomy.iter().sum::<usize>() >= factor;
            for one in self.candidates.iter_mut().filter(|one| one.reported.percent >= filling) {
                one.is_spared |= racks >= factor || (roomy[one.rack] > 0 && are_enough);
            }
        }
    }

    /// Draws the topic's tie breakers, and counts the partitions that it already has.
    fn begin_topic(&mut self, id: TopicId, factor: u16) {
        let bytes = ReplicaLoad::of_one(factor.into()).bytes();
        let hasher = SipHasher13::new_with_key(&id.0);
        self.rack_leaders.fill(0);
        for candidate in &mut self.candidates {
            candidate.room = candidate.memory.saturating_sub(candidate.reserved) / bytes;
            candidate.topic = Load::default();
            let drawn = hasher.hash(&candidate.id.0.to_be_bytes()) >> u16::BITS;
            candidate.tie_breaker = drawn * u64::from(candidate.reported.pressure);
        }
        self.spare_filling(factor.into());
        let Some(topic) = self.image.topic_by_id(id) else { return };
        for index in (0..topic.partitions).map(PartitionIndex) {
            for (position, broker) in target_replicas(topic, index).enumerate() {
                if let Ok(at) = self.candidates.binary_search_by_key(&broker, |one| one.id) {
                    self.count_for_topic(at, position);
                }
            }
        }
    }

    fn count_for_topic(&mut self, at: usize, position: usize) {
        self.candidates[at].topic.add(position);
        self.rack_leaders[self.candidates[at].rack] += u32::from(position == 0);
    }

    fn place_partition(&mut self, factor: u16) -> Vec<BrokerId> {
        let mut is_chosen = vec![false; self.candidates.len()];
        let mut rack_replicas = vec![0; self.rack_leaders.len()];
        let leader = self.choose_leader();
        let mut replicas = Vec::with_capacity(usize::from(factor));
        for position in 0..usize::from(factor) {
            let at = match position {
                0 => leader,
                1 => self.choose_follower(&is_chosen, &rack_replicas, Some(leader)),
                _ => self.choose_follower(&is_chosen, &rack_replicas, None),
            };
            self.count_for_topic(at, position);
            let chosen = &mut self.candidates[at];
            chosen.room = chosen.room.saturating_sub(1);
            chosen.command.add(position);
            chosen.successions[leader] += u32::from(position == 1);
            is_chosen[at] = true;
            rack_replicas[chosen.rack] += 1;
            replicas.push(chosen.id);
        }
        replicas
    }

    fn choose_leader(&self) -> usize {
        let active = self.candidates.iter().enumerate().filter(|(_, one)| one.is_active);
        let best = active.min_by_key(|(_, one)| {
            let load = (one.topic.leaders, one.command.leaders, self.rack_leaders[one.rack]);
            (one.is_drained, one.room == 0, one.is_spared, load, one.tie_breaker)
        });
        best.expect("a candidate is active").0
    }

    /// The second replica `succeeds` the leader when that fails, so each leader's second replicas
    /// rotate through the other brokers.
    fn choose_follower(
        &self,
        is_chosen: &[bool],
        rack_replicas: &[u16],
        succeeds: Option<usize>,
    ) -> usize {
        let remaining = self.candidates.iter().enumerate().filter(|(at, _)| !is_chosen[*at]);
        let best = remaining.min_by_key(|(_, one)| {
            let successions = succeeds.map_or(0, |leader| one.successions[leader]);
            let load = (successions, one.topic.followers + one.command.followers);
            let state = (one.is_drained, one.room == 0, !one.is_active, one.is_spared);
            (rack_replicas[one.rack], state, load, one.tie_breaker)
        });
        best.expect("the replication factor is at most the number of candidates").0
    }
}

impl Placer for ClusterPlacer<'_> {
    fn brokers(&self) -> u16 {
        u16::try_from(self.candidates.len()).unwrap_or(u16::MAX)
    }

    fn too_few_brokers(&self, factor: u16) -> CreateRefusal {
        CreateRefusal::Placement(PlacementFault::TooFewBrokers { factor, brokers: self.brokers() })
    }

    /// During a reassignment this is the target's. Kafka also counts the replicas that leave.
    fn replication_factor(&self, topic: &Topic) -> u16 {
        target_replicas(topic, PartitionIndex(0)).count().max(1) as u16
    }

    fn state(&self, broker: BrokerId) -> Option<BrokerState> {
        self.image.broker(broker).map(|broker| match broker.is_active() {
            _ if is_cordoned(broker) => BrokerState::Cordoned,
            true => BrokerState::Active,
            false => BrokerState::Inactive,
        })
    }

    fn place(
        &mut self,
        topic: TopicId,
        count: u32,
        factor: u16,
    ) -> Result<Replicas, PlacementFault> {
        if factor > self.brokers() {
            return Err(PlacementFault::TooFewBrokers { factor, brokers: self.brokers() });
        }
        if !self.candidates.iter().any(|one| one.is_active) {
            return Err(PlacementFault::NoActiveBroker);
        }
        let placed = self.placed + count as usize * usize::from(factor);
        if placed > MAX_REPLICAS {
            return Err(PlacementFault::TooManyReplicas(MAX_REPLICAS));
        }
        self.placed = placed;
        self.begin_topic(topic, factor);
        Ok((0..count).map(|_| self.place_partition(factor)).collect())
    }

    fn reserve(&mut self, partitions: &[Vec<BrokerId>]) -> Result<(), PlacementFault> {
        let mut totals = BTreeMap::new();
        for replicas in partitions {
            for broker in replicas {
                let at = self.candidates.binary_search_by_key(broker, |one| one.id);
                let at = at.expect("a new replica is on a registered, uncordoned broker");
                *totals.entry(at).or_insert(self.candidates[at].reserved) +=
                    ReplicaLoad::of_one(replicas.len()).bytes();
            }
        }
        for (&at, &needed) in &totals {
            let Candidate { id: broker, memory: limit, .. } = self.candidates[at];
            if needed > limit {
                return Err(PlacementFault::NoMemory { broker, needed, limit });
            }
        }
        totals.into_iter().for_each(|(at, total)| self.candidates[at].reserved = total);
        Ok(())
    }

    fn record(
        &self,
        topic: TopicId,
        index: PartitionIndex,
        replicas: Vec<BrokerId>,
    ) -> PartitionRecord {
        let is_active = |id: &BrokerId| self.image.broker(*id).is_some_and(|one| one.is_active());
        let isr: Vec<_> = replicas.iter().copied().filter(is_active).collect();
        let leader = isr.iter().copied().min_by_key(|id| self.drained.contains(id));
        let leader = Broker { id: leader.expect("a replica is active"), directory: UNASSIGNED };
        let directories = replicas.iter().map(|id| default_directory(self.image, *id)).collect();
        PartitionRecord { replicas, isr, directories, ..first_state(leader, topic, index) }
    }
}

/// The replicas that a partition has once its reassignment, if any, is complete.
fn target_replicas(topic: &Topic, index: PartitionIndex) -> impl Iterator<Item = BrokerId> {
    topic.partition(index).into_iter().flat_map(|state| {
        state.replicas.iter().copied().filter(move |id| !state.removing.contains(id))
    })
}
