//! Orders that move logs between shards at random, as a balancer without any sense would, and
//! random loads for the real balancer.

use corelog_core::id::ShardId;
use corelog_core::io::event::Event;
use corelog_core::io::handover::HandoverMessage;
use corelog_core::io::message::Message;
use corelog_core::placement::connections::Usage;
use corelog_core::placement::load::{Attachment, CORE, ConnectionId, Tie};
use corelog_core::placement::meter::Metered;

use super::Node;
use crate::sim::rng::Rng;
use crate::sim::world::env::Env;

/// The source of a run's orders.
#[derive(Debug)]
pub(crate) struct Orders {
    rng: Rng,
    /// One step of the clients in so many comes with orders; 0 is none.
    odds: u64,
    /// The same for the rounds of the balancer.
    round_odds: u64,
    round: u64,
}

impl Orders {
    pub(crate) fn new(seed: u64) -> Orders {
        let mut rng = Rng::stream(seed, "orders");
        let (odds, round_odds) = (rng.pick(&[0, 0, 8, 30, 120]), rng.pick(&[0, 3, 10]));
        Orders { rng, odds, round_odds, round: 0 }
    }

    /// Tells most shards their load. One after the other is the busiest, for some rounds.
    fn begin_round(&mut self, node: &mut Node, env: &mut Env) {
        self.round += 1;
        let busiest = self.round / 8 % node.hosts.len() as u64;
        for shard in 0..node.hosts.len() as u64 {
            let topics = node.hosts[shard as usize].shard.placement().image().topics_by_id();
            let partitions = Vec::from_iter(topics.flat_map(|topic| topic.partitions_from(0)));
            let anchor = (!partitions.is_empty()).then(|| self.rng.pick(&partitions));
            let tie = self.rng.pick(&[Tie::Loose, Tie::Home(anchor), Tie::Parted(ShardId(0))]);
            let (key, weight) = (ConnectionId(self.rng.bits()), self.rng.spread(1..=10_000));
            let connections = vec![Metered { key, note: Attachment { listener: 0, tie }, weight }];
            let load = self.rng.below(CORE / 4) + if shard == busiest { CORE / 2 } else { 0 };
            let usage = Usage { round: self.round, load, listeners: vec![0], weight, connections };
            if !self.rng.one_in(20) {
                node.arrive(env, ShardId(shard as u16), Event::Usage(usage.into()), Vec::new());
            }
        }
    }

    /// Now and then, has a shard order some moves by its own view. Many of them are forbidden, or
    /// come too late.
    pub(crate) fn give(&mut self, node: &mut Node, env: &mut Env) {
        if node.hosts.len() > 1 && self.rng.one_in(self.round_odds) {
            self.begin_round(node, env);
        }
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
