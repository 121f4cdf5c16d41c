//! Broker 1 leads brokers 2 and 3.

mod model;
mod rules;
mod sidelined;

use super::view::Brokers;
use super::{FollowerFetch, Leader, View};
use crate::id::{BrokerEpoch, Instant, LeaderEpoch, Offset, TopicPartition};
use crate::io::peer::{CommittedIsr, IsrChange};
use crate::log::ReadError;
use crate::metadata::image::{PartitionEpochs, PartitionState, RegisteredBroker};
use crate::metadata::record::{BrokerId, LeaderRecovery};

const LAG_MS: u64 = 1_000;
const EPOCH: LeaderEpoch = LeaderEpoch(4);
const REPLICAS: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];

impl Brokers for Facts {
    fn get(&self, id: BrokerId) -> Option<&RegisteredBroker> {
        self.brokers.iter().find(|broker| broker.id == id)
    }

    fn sidelined(&self) -> Option<BrokerId> {
        self.sidelined
    }

    fn is_drained(&self, id: BrokerId) -> bool {
        self.drained.contains(&id)
    }
}

fn ids(numbers: &[i32]) -> Vec<BrokerId> {
    numbers.iter().copied().map(BrokerId).collect()
}

fn members(change: &IsrChange) -> Vec<BrokerId> {
    change.isr.iter().map(|(id, _)| *id).collect()
}

fn state(isr: &[BrokerId], partition: i32) -> PartitionState<'_> {
    PartitionState {
        leader: BrokerId(1),
        epochs: PartitionEpochs { leader: EPOCH, partition },
        replicas: &REPLICAS,
        isr,
        adding: &[],
        removing: &[],
        eligible_leaders: &[],
        last_eligible_leaders: &[],
        recovery: LeaderRecovery::Recovering,
    }
}

fn accepted(change: &IsrChange) -> CommittedIsr {
    CommittedIsr {
        leader: BrokerId(1),
        leader_epoch: EPOCH,
        partition_epoch: change.partition_epoch + 1,
        isr: members(change),
        recovery: change.recovery,
    }
}

/// The leader's log, clock and metadata.
struct Facts {
    now: Instant,
    min_isr: u32,
    start: i64,
    high: i64,
    durable: i64,
    end: i64,
    brokers: Vec<RegisteredBroker>,
    sidelined: Option<BrokerId>,
    drained: Vec<BrokerId>,
}

impl Facts {
    fn view(&self) -> View<'_> {
        View {
            now: self.now,
            lag_ms: LAG_MS,
            min_isr: Some(self.min_isr),
            start: Offset(self.start),
            high: Offset(self.high),
            durable: Offset(self.durable),
            end: Offset(self.end),
            broker_epoch: BrokerEpoch(10),
            brokers: self,
        }
    }
}

/// Drives a leader as its partition does.
struct Rig {
    leader: Leader,
    facts: Facts,
    timers: Vec<Instant>,
    proposals: Vec<IsrChange>,
}

impl Rig {
    /// All brokers have epoch 10. The log is durable up to `end`, and committed up to 0.
    fn new(isr: &[i32], min_isr: u32, epoch_start: i64, end: i64) -> Rig {
        let broker = |id| RegisteredBroker {
            cordoned_directories: None,
            features: Vec::new(),
            id,
            epoch: BrokerEpoch(10),
            incarnation: [0; 16],
            endpoints: Vec::new(),
            rack: None,
            is_fenced: false,
            is_shutting_down: false,
            directories: Vec::new(),
        };
        let (now, brokers) = (Instant(1), REPLICAS.map(broker).to_vec());
        let (sidelined, drained) = Default::default();
        let facts = Facts {
            now,
            min_isr,
            start: 0,
            high: 0,
            durable: end,
            end,
            brokers,
            sidelined,
            drained,
        };
        let (partition, isr) = (TopicPartition::METADATA, ids(isr));
        let leader =
            Leader::new(partition, (&state(&isr, 0), &[]), Offset(epoch_start), &facts.view());
        let mut rig = Rig { leader, facts, timers: Vec::new(), proposals: Vec::new() };
        rig.advance();
        rig
    }

    fn advance(&mut self) {
        self.facts.high = self.leader.high_watermark(&self.facts.view()).0;
        self.timers.extend(self.leader.set_timer(&self.facts.view()));
    }

    fn receive(&mut self, fetch: FollowerFetch) -> Result<(), ReadError> {
        self.leader.admit(&fetch, &self.facts.view())?;
        if self.leader.record(fetch, &self.facts.view()) {
            self.proposals.extend(self.leader.expand(fetch.id, &self.facts.view()));
            self.advance();
        }
        Ok(())
    }

    fn fetch(&mut self, id: i32, offset: i64) {
        self.receive(fetch(id, 10, offset)).expect("a current follower");
    }

    fn append(&mut self, records: i64) {
        self.facts.end += records;
        self.facts.durable = self.facts.end;
        self.advance();
    }

    fn update(&mut self, isr: &[BrokerId], partition_epoch: i32) {
        self.leader.update((&state(isr, partition_epoch), &[]), &self.facts.view());
        self.advance();
    }

    fn pass(&mut self, ms: u64) {
        let until = self.facts.now.plus_ms(ms);
        while let Some(at) = self.timers.iter().copied().min().filter(|at| *at <= until) {
            self.timers.retain(|other| *other != at);
            self.facts.now = self.facts.now.max(at);
            self.proposals.extend(self.leader.on_timer(at, &self.facts.view()));
            self.advance();
        }
        self.facts.now = until;
    }

    /// The ISRs that were proposed since the last call.
    fn proposed(&mut self) -> Vec<Vec<BrokerId>> {
        self.proposals.drain(..).map(|change| members(&change)).collect()
    }
}

fn fetch(id: i32, broker_epoch: i64, offset: i64) -> FollowerFetch {
    let (broker_epoch, offset) = (BrokerEpoch(broker_epoch), Offset(offset));
    FollowerFetch { id: BrokerId(id), broker_epoch, offset, log_start: Offset::ZERO }
}
