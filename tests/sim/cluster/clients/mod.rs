//! The clients. Each has one request in flight, and routes it by the metadata of some broker, which
//! may be stale. After the healing each must succeed once more, and then ends.

mod admin;
mod consumer;
mod groups;
mod history;
mod mirror;
mod producer;
mod worker;
mod writer;

use std::fmt::Debug;
use std::sync::Arc;

use corelog_core::group::name::partition_of;
use corelog_core::id::{EffectId, LeaderEpoch, PartitionIndex, Timestamp, TopicPartition};
use corelog_core::io::request::Append;
use corelog_core::metadata::Image;
use corelog_core::metadata::name::TRANSACTION_STATE;
use corelog_core::metadata::record::BrokerId;
use corelog_core::record::{BatchBuilder, BatchHeader, NewRecord};

use super::audit::Audit;
use super::controllers::Controllers;
use super::counters::Counters;
use super::front::{Ask, Response};
use super::network::Caller;
use super::plan::{COMPACTED, CONSUMER_OFFSETS, Plan};
use super::{Action, Cluster};
use crate::sim::batch::fingerprint;
use crate::sim::excuse::Excuse;
use crate::sim::queue::WORKERS;
use crate::sim::rng::Rng;
use crate::sim::world::Step;
use crate::sim::world::node::WALL;

/// One client.
trait Client: Debug {
    /// Its next request and the broker for it, if it has one now.
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)>;

    /// Takes the response, or `None` if the connection has ended without one. Returns whether a
    /// unit of its work has succeeded.
    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool>;
}

#[derive(Debug)]
struct Slot {
    client: Box<dyn Client>,
    image: Arc<Image>,
    /// The longest pause between two requests.
    pause_us: u64,
    timeout_ms: u64,
    /// Whether its last request was sent after the healing.
    is_finishing: bool,
    is_finished: bool,
    /// The histories that the broker of its last request led at that time.
    led: Vec<(TopicPartition, LeaderEpoch)>,
}

/// All clients.
#[derive(Debug)]
pub(super) struct Clients {
    slots: Vec<Slot>,
    rng: Rng,
    serial: u32,
}

/// The surroundings of a client.
struct Context<'a> {
    now: u64,
    is_healed: bool,
    image: &'a Arc<Image>,
    led: &'a [(TopicPartition, LeaderEpoch)],
    plan: &'a Plan,
    rng: &'a mut Rng,
    serial: &'a mut u32,
    audit: &'a mut Audit,
    controller: &'a mut Controllers,
    counters: &'a mut Counters,
}

impl Clients {
    pub(super) fn draw(plan: &Plan, mut rng: Rng) -> Clients {
        let mut all: Vec<Box<dyn Client>> = vec![Box::new(admin::Operator::new(&mut rng))];
        for topic in plan.topics.iter().filter(|topic| !topic.is_internal()) {
            if topic.is_mirrored() {
                let seal_at = rng.within(plan.heal_at / 3..=plan.heal_at);
                all.push(Box::new(mirror::MirrorClient::new(topic.name, seal_at)));
                continue;
            }
            all.push(Box::new(producer::Producer::new(topic.name, true)));
            if !rng.one_in(3) {
                all.push(Box::new(producer::Producer::new(topic.name, false)));
            }
            all.push(Box::new(consumer::Consumer::new(topic.name, &mut rng)));
            if topic.may_tier() {
                all.push(Box::new(history::HistoryReader::new(topic.name, &mut rng)));
            }
        }
        for number in (0..2).filter(|_| plan.topic(CONSUMER_OFFSETS).is_some()) {
            all.push(Box::new(groups::Member::new(number)));
            all.push(Box::new(groups::Committer::new(number)));
            if plan.topic(TRANSACTION_STATE).is_some() {
                all.push(Box::new(writer::Writer::new(number, rng.one_in(2))));
            }
        }
        for (topic, index) in plan.queues().into_iter().filter(|_| plan.share.is_some()) {
            for who in 0..WORKERS {
                all.push(Box::new(worker::Worker::new(topic, index, who)));
            }
        }
        let slots = all.into_iter().map(|client| Slot {
            client,
            image: Arc::default(),
            pause_us: rng.pick(&[
                if plan.has_tiers() { 150_000 } else { 50_000 },
                300_000,
                300_000,
            ]),
            timeout_ms: rng.pick(&[300, 1_500]),
            is_finishing: false,
            is_finished: false,
            led: Vec::new(),
        });
        Clients { slots: slots.collect(), rng, serial: 0 }
    }

    pub(super) fn count(&self) -> usize {
        self.slots.len()
    }

    /// A client that has not finished.
    pub(super) fn unfinished(&self) -> Option<&dyn Debug> {
        self.slots.iter().find(|slot| !slot.is_finished).map(|slot| &slot.client as &dyn Debug)
    }
}

impl Cluster {
    fn with_client<T>(
        &mut self,
        number: usize,
        act: impl FnOnce(&mut dyn Client, &mut Context<'_>) -> T,
    ) -> T {
        let Clients { slots, rng, serial } = &mut self.clients;
        let Slot { client, image, led, .. } = &mut slots[number];
        let cx = &mut Context {
            now: self.env.now,
            is_healed: self.is_healed,
            image,
            led,
            plan: &self.plan,
            rng,
            serial,
            audit: &mut self.audit,
            controller: &mut self.controller,
            counters: &mut self.counters,
        };
        act(client.as_mut(), cx)
    }

    /// The operator, who is the first client, goes on if it has finished.
    pub(super) fn recall_operator(&mut self) {
        if std::mem::take(&mut self.clients.slots[0].is_finished) {
            self.after(0, Action::Client(0));
        }
    }

    pub(super) fn step_client(&mut self, number: usize) -> Step<()> {
        let Clients { slots, rng, .. } = &mut self.clients;
        let (slot, source) = (&mut slots[number], rng.below(2 * self.brokers.len() as u64));
        if let Some(broker) = self.brokers.get(source as usize).filter(|broker| broker.accepts()) {
            slot.image = broker.images[0].clone();
        }
        slot.is_finishing = self.is_healed;
        let timeout_ms = if self.is_healed { 5_000 } else { slot.timeout_ms };
        match self.with_client(number, |client, cx| client.next(cx)) {
            Some((to, ask)) => {
                let led = self.audit.ledgers.iter().filter(|(_, ledger)| ledger.is_led_by(to));
                let led = led.filter_map(|(id, ledger)| Some((*id, ledger.unclean_epoch?)));
                self.clients.slots[number].led = led.collect();
                _ = self.send((Caller::Client(number), EffectId(0)), to, timeout_ms, ask)?
            }
            None => _ = self.after(30_000, Action::Client(number)),
        }
        Ok(())
    }

    pub(super) fn on_client_response(
        &mut self,
        number: usize,
        response: Option<Response>,
    ) -> Step<()> {
        self.env.trace.note(self.env.now, "client", &[number as u64], &response);
        let has_succeeded =
            self.with_client(number, |client, cx| client.on_response(response, cx))?;
        let slot = &mut self.clients.slots[number];
        slot.is_finished = has_succeeded && slot.is_finishing;
        if !slot.is_finished {
            let pause = self.clients.rng.spread(2_000..=slot.pause_us);
            self.after(pause, Action::Client(number));
        }
        Ok(())
    }
}

impl Context<'_> {
    fn any_broker(&mut self) -> BrokerId {
        self.rng.pick(&self.plan.brokers)
    }

    fn any_partition(&mut self, topic: &str) -> Option<TopicPartition> {
        let topic = self.image.topic(topic)?;
        let index = PartitionIndex(self.rng.below(topic.partitions.into()) as u32);
        Some(TopicPartition { topic: topic.id, index })
    }

    fn leader(&self, partition: TopicPartition) -> Option<BrokerId> {
        Some(self.image.partition(partition)?.leader).filter(|leader| *leader != BrokerId::NONE)
    }

    /// The coordinator of a group or transactional id, and its partition.
    fn coordinator(&self, topic: &str, key: &str) -> Option<(BrokerId, TopicPartition)> {
        let partition = coordinator_partition(self.image, topic, key)?;
        Some((self.leader(partition)?, partition))
    }

    /// Whether this broker is the current leader, whose responses cannot be stale.
    fn is_current(&self, broker: BrokerId, partition: TopicPartition) -> bool {
        self.audit.ledgers.get(&partition).is_some_and(|ledger| ledger.is_led_by(broker))
    }

    /// Whether the response may describe a history that an unclean election has replaced. That of
    /// the current history's leader cannot.
    fn is_from_former_history(&self, partition: TopicPartition) -> bool {
        let since = self.audit.ledgers.get(&partition).and_then(|ledger| ledger.unclean_epoch);
        Excuse::FormerHistory.covers(since.is_some_and(|it| !self.led.contains(&(partition, it))))
    }

    /// A batch of a few records with unique values, and the fingerprints of those.
    fn batch(
        &mut self,
        partition: TopicPartition,
        mut builder: BatchBuilder,
    ) -> (Append, Vec<u64>) {
        let timestamp = Timestamp(WALL + (self.now / 1000) as i64);
        let mut values = Vec::new();
        for _ in 0..self.rng.within(1..=3) {
            *self.serial += 1;
            let most = if self.rng.one_in(20) { 2_500 } else { 200 };
            let value = self.serial.to_be_bytes().repeat(self.rng.spread(4..=most) as usize / 4);
            // Keys go out of use, so that no later record hides a lost tombstone.
            let key = [(self.now / 400_000 + self.rng.below(6)) as u8];
            builder.append(NewRecord {
                timestamp,
                key: Some(&key),
                value: Some(&value),
                headers: &[],
            });
            values.push(fingerprint(&value));
        }
        let is_compacted = self.image.topic(COMPACTED).is_some_and(|one| one.id == partition.topic);
        if is_compacted && self.rng.one_in(3) {
            let key = [(self.now / 400_000).saturating_sub(self.rng.below(3)) as u8];
            builder.append(NewRecord { timestamp, key: Some(&key), value: None, headers: &[] });
        }
        let batch = builder.build().expect("a small batch");
        let header = BatchHeader::parse(&batch).expect("it was just built");
        (Append::new(partition, header, batch), values)
    }
}

pub(super) fn coordinator_partition(
    image: &Image,
    topic: &str,
    key: &str,
) -> Option<TopicPartition> {
    let topic = image.topic(topic)?;
    let index = PartitionIndex(partition_of(key, topic.partitions));
    Some(TopicPartition { topic: topic.id, index })
}
