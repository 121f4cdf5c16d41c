//! A leader, two followers and a controller, whose messages are delayed, reordered and lost, while
//! followers are fenced and lose their disks. Every replica that the controller could elect must
//! have all records below the high watermark.

use std::collections::VecDeque;

use super::*;
use crate::io::peer::PeerError;

const SEEDS: u64 = 300;
const STEPS: u64 = 1_500;

/// The controller's state, which the leader learns later.
#[derive(Clone)]
struct Metadata {
    isr: Vec<BrokerId>,
    eligible: Vec<BrokerId>,
    partition_epoch: i32,
    brokers: Vec<RegisteredBroker>,
}

enum Packet {
    Fetch(FollowerFetch),
    /// Records up to an offset, for the sender of a fetch.
    Records(FollowerFetch, i64),
    Alter(IsrChange),
    Altered(IsrChange, Result<CommittedIsr, PeerError>),
}

struct Model {
    seed: u64,
    random: u64,
    rig: Rig,
    metadata: Metadata,
    published: VecDeque<Metadata>,
    /// The durable log end offsets of the followers, by broker id.
    durable: [i64; 4],
    network: Vec<Packet>,
    delayed: Vec<IsrChange>,
    isr_changes: u64,
}

impl Model {
    fn new(seed: u64) -> Model {
        let rig = Rig::new(&[1, 2, 3], 1 + seed as u32 % 3, 0, 0);
        let brokers = rig.facts.brokers.clone();
        let metadata =
            Metadata { isr: REPLICAS.into(), eligible: vec![], partition_epoch: 0, brokers };
        let (published, durable, network, delayed, isr_changes) = Default::default();
        Model {
            seed,
            random: seed,
            rig,
            metadata,
            published,
            durable,
            network,
            delayed,
            isr_changes,
        }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) % bound
    }

    fn step(&mut self) {
        let id = 2 + self.below(2) as usize;
        match self.below(100) {
            0..10 => self.rig.facts.end += 1 + self.below(3) as i64,
            10..20 => self.rig.facts.durable = self.rig.facts.end,
            20..35 => self.send_fetch(id),
            35..80 if !self.network.is_empty() => {
                let at = self.below(self.network.len() as u64) as usize;
                let (packet, is_lost) = (self.network.swap_remove(at), self.below(8) == 0);
                self.deliver(packet, is_lost);
            }
            80..86 => self.learn_metadata(),
            86..94 => {
                let ms = self.below(LAG_MS / 2);
                self.rig.pass(ms);
            }
            94..98 => {
                self.set_fenced(id, false);
                if self.below(4) == 0
                    && let Some(late) = self.delayed.pop()
                {
                    _ = self.alter(&late);
                }
            }
            98 => self.set_fenced(id, true),
            99 => self.wipe(id),
            _ => {}
        }
        self.rig.advance();
    }

    fn send_fetch(&mut self, id: usize) {
        let epoch = self.metadata.brokers[id - 1].epoch.0;
        self.network.push(Packet::Fetch(fetch(id as i32, epoch, self.durable[id])));
    }

    fn deliver(&mut self, packet: Packet, is_lost: bool) {
        match packet {
            Packet::Fetch(_) | Packet::Records(..) if is_lost => {}
            Packet::Fetch(fetch) => {
                if self.rig.receive(fetch).is_ok() {
                    self.network.push(Packet::Records(fetch, self.rig.facts.end));
                }
            }
            Packet::Records(fetch, end) => {
                let id = fetch.id.0 as usize;
                if self.metadata.brokers[id - 1].epoch == fetch.broker_epoch {
                    self.durable[id] = self.durable[id].max(end);
                }
            }
            Packet::Alter(change) if is_lost => {
                // It times out, and may still arrive at any time.
                let timeout = Err(PeerError::RequestTimedOut);
                self.rig.leader.on_response(&change, timeout, &self.rig.facts.view());
                self.delayed.push(change);
            }
            Packet::Alter(change) => {
                let result = self.alter(&change);
                self.network.push(Packet::Altered(change, result));
            }
            Packet::Altered(change, result) => {
                let result = if is_lost { Err(PeerError::RequestTimedOut) } else { result };
                self.rig.leader.on_response(&change, result, &self.rig.facts.view());
            }
        }
    }

    fn alter(&mut self, change: &IsrChange) -> Result<CommittedIsr, PeerError> {
        if change.partition_epoch != self.metadata.partition_epoch {
            return Err(PeerError::InvalidUpdateVersion);
        }
        let is_eligible = |(id, epoch): &(BrokerId, BrokerEpoch)| {
            let broker = &self.metadata.brokers[id.0 as usize - 1];
            broker.is_active() && [BrokerEpoch::NONE, broker.epoch].contains(epoch)
        };
        if !change.isr.iter().all(is_eligible) {
            if members(change).iter().any(|id| !self.metadata.isr.contains(id)) {
                self.metadata.partition_epoch += 1;
                self.published.push_back(self.metadata.clone());
            }
            return Err(PeerError::IneligibleReplica);
        }
        self.isr_changes += 1;
        self.set_isr(members(change));
        self.published.push_back(self.metadata.clone());
        Ok(accepted(change))
    }

    /// Members that leave an ISR below its minimum stay eligible (KIP-966).
    fn set_isr(&mut self, isr: Vec<BrokerId>) {
        let metadata = &mut self.metadata;
        metadata.eligible.append(&mut metadata.isr);
        let is_small = isr.len() < self.rig.facts.min_isr as usize;
        metadata.eligible.retain(|id| is_small && !isr.contains(id));
        (metadata.isr, metadata.partition_epoch) = (isr, metadata.partition_epoch + 1);
    }

    fn set_fenced(&mut self, id: usize, is_fenced: bool) {
        let broker = &mut self.metadata.brokers[id - 1];
        broker.is_fenced = is_fenced;
        let id = broker.id;
        if is_fenced && self.metadata.isr.contains(&id) {
            self.set_isr(self.metadata.isr.iter().copied().filter(|other| *other != id).collect());
        }
        self.published.push_back(self.metadata.clone());
    }

    fn wipe(&mut self, id: usize) {
        self.metadata.brokers[id - 1].epoch.0 += 1;
        self.set_fenced(id, true);
        self.metadata.eligible.retain(|other| other.0 as usize != id);
        self.durable[id] = 0;
    }

    fn learn_metadata(&mut self) {
        let count = self.published.len().min(1 + self.below(3) as usize);
        let Some(metadata) = self.published.drain(..count).next_back() else { return };
        self.rig.facts.brokers = metadata.brokers;
        self.rig.update(&metadata.isr, metadata.partition_epoch);
    }

    fn check(&mut self, high_before: i64) {
        self.network.extend(self.rig.proposals.drain(..).map(Packet::Alter));
        let (seed, facts, maximal) = (self.seed, &self.rig.facts, self.rig.leader.maximal_isr());
        assert!((high_before..=facts.durable).contains(&facts.high), "seed {seed}");
        assert!(
            self.metadata.isr.iter().all(|id| maximal.contains(id)),
            "seed {seed}: {maximal:?}"
        );
        for id in self.metadata.isr[1..].iter().chain(&self.metadata.eligible) {
            assert!(self.durable[id.0 as usize] >= facts.high, "seed {seed}: {id:?} lacks records");
        }
    }

    /// One round without faults.
    fn heal(&mut self) {
        self.rig.facts.durable = self.rig.facts.end;
        self.rig.advance();
        [2, 3].into_iter().for_each(|id| self.send_fetch(id));
        for packet in std::mem::take(&mut self.network) {
            self.deliver(packet, false);
            self.rig.advance();
        }
        while !self.published.is_empty() {
            self.learn_metadata();
        }
        self.rig.pass(LAG_MS / 10);
    }
}

#[test]
fn every_electable_replica_has_the_committed_records() {
    let mut isr_changes = 0;
    for seed in 0..SEEDS {
        let mut model = Model::new(seed);
        for step in 0..STEPS + 40 {
            let high = model.rig.facts.high;
            if step == STEPS {
                [2, 3].into_iter().for_each(|id| model.set_fenced(id, false));
            }
            if step < STEPS {
                model.step()
            } else {
                model.heal()
            }
            model.check(high);
        }
        let facts = &model.rig.facts;
        assert_eq!((model.metadata.isr.len(), facts.high), (3, facts.end), "seed {seed} is stuck");
        isr_changes += model.isr_changes;
    }
    assert!(isr_changes > 5 * SEEDS, "only {isr_changes} ISR changes");
}
