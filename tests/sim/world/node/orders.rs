//! Orders that move logs between shards at random, as a balancer without any sense would.

use corelog_core::io::event::Event;
use corelog_core::io::handover::HandoverMessage;
use corelog_core::io::message::Message;

use super::Node;
use crate::sim::rng::Rng;
use crate::sim::world::env::Env;

/// The source of a run's orders.
#[derive(Debug)]
pub(crate) struct Orders {
    rng: Rng,
    /// One step of the clients in so many comes with orders; 0 is none.
    odds: u64,
}

impl Orders {
    pub(crate) fn new(seed: u64) -> Orders {
        let mut rng = Rng::stream(seed, "orders");
        Orders { odds: rng.pick(&[0, 0, 8, 30, 120]), rng }
    }

    /// Now and then, has a shard order some moves by its own view. Many of them are forbidden, or
    /// come too late.
    pub(crate) fn give(&mut self, node: &mut Node, env: &mut Env) {
        if node.hosts.is_empty() || !self.rng.one_in(self.odds) {
            return;
        }
        let sender = &node.hosts[self.rng.below(node.hosts.len() as u64) as usize].shard;
        let (from, placement) = (sender.id(), sender.placement().clone());
        let topics = placement.image().topics_by_id();
        let partitions = Vec::from_iter(topics.flat_map(|topic| topic.partitions_from(0)));
        let shards = Vec::from_iter(placement.shards());
        for _ in 0..self.rng.pick(&[1, 1, 4]).min(partitions.len()) {
            let (partition, to) = (self.rng.pick(&partitions), self.rng.pick(&shards));
            let order = Message::Handover(HandoverMessage::Order { partition, to });
            node.arrive(env, placement.owner(partition), Event::Message(from, order), Vec::new());
        }
    }
}

impl Node {
    /// At rest, every shard routes to the one that has a log, and the pins allow that one. Returns
    /// an exception.
    pub(crate) fn misrouted(&self) -> Option<String> {
        let shards = || self.hosts.iter().map(|host| &host.shard);
        shards().find_map(|holder| {
            let topics = holder.placement().image().topics_by_id();
            let all = topics.flat_map(|topic| topic.partitions_from(0));
            let wrong = all.filter(|one| holder.log(*one).is_some()).find(|one| {
                !holder.placement().allows(*one, holder.id())
                    || shards().any(|shard| shard.placement().owner(*one) != holder.id())
            });
            wrong.map(|one| format!("{one:?} is on {:?}, against a route or a pin", holder.id()))
        })
    }
}
