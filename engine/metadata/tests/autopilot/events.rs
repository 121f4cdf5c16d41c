//! Clusters, and what befalls them.

use std::collections::BTreeMap;
use std::ops::Range;

use corelog_metadata::autopilot::settings::Mode;
use corelog_metadata::metadata::image::Reason;

use crate::random::Random;
use crate::run::Run;
use crate::traffic::{DAY, GIB, HOUR, Topic};
use crate::world::{Lie, Node, World};

/// The size of a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    pub(crate) brokers: usize,
    pub(crate) racks: usize,
    pub(crate) partitions: usize,
    pub(crate) has_waves: bool,
}

impl Shape {
    /// Disks and shards come in three and two sizes. All racks have the same mix.
    pub(crate) fn node(&self, number: usize) -> Node {
        let (size, shards) = [(1.0, 12), (1.5, 16), (1.0, 12), (2.0, 16)][number / self.racks % 4];
        let replicas = (3 * self.partitions / self.brokers) as f64;
        Node::new(number % self.racks, size * replicas * 6.5, shards)
    }

    /// The cluster with its first brokers, and all partitions.
    pub(crate) fn world(&self, seed: u64, brokers: usize) -> World {
        let mut world = World::new(seed, (0..brokers).map(|number| self.node(number)));
        while world.parts.len() < self.partitions {
            let topic = self.topic(&mut world.random);
            world.add_topic(topic);
        }
        world
    }

    fn topic(&self, random: &mut Random) -> Topic {
        Topic::any(random, self.brokers, self.has_waves)
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Event {
    Stop(usize),
    Start(usize),
    Drain(usize, bool),
    Cordon(usize, bool),
    Java(usize, bool),
    /// Other programs' files take so much of a disk that its replicas use this part of the rest.
    Squeeze(usize, Option<f64>),
    Lie(usize, Lie, u64),
    AddNode(Node),
    AddTopic(Topic),
    /// A new topic has so much load in one partition, or the hot topics have none.
    Heat(Option<f64>),
    /// Stops a target of the autopilot's next move, for so many rounds.
    Ambush(u64),
    Operate,
    Mode(Mode),
    FailOver,
}

/// The events by their rounds.
#[derive(Debug, Default)]
pub(crate) struct Script(BTreeMap<u64, Vec<Event>>);

impl Script {
    pub(crate) fn at(&mut self, round: u64, event: Event) {
        self.0.entry(round).or_default().push(event);
    }

    fn outage(&mut self, node: usize, from: u64, rounds: u64) {
        self.at(from, Event::Stop(node));
        self.at(from + rounds, Event::Start(node));
    }

    /// Every kind of trouble in turn, and then at random, a few hours apart. It ends in time.
    pub(crate) fn trouble(&mut self, random: &mut Random, shape: Shape, rounds: Range<u64>) {
        let (mut at, mut turn) = (rounds.start, 0);
        while at + 12 * HOUR < rounds.end {
            let kind = if turn < 12 { turn } else { random.below(12) };
            self.one_trouble(random, shape, kind, at);
            (at, turn) =
                (at + HOUR + random.below(shape.brokers as u64 * HOUR / 8 + 3 * HOUR), turn + 1);
        }
    }

    fn one_trouble(&mut self, random: &mut Random, shape: Shape, kind: u64, at: u64) {
        let (node, long) =
            (random.below(shape.brokers as u64) as usize, HOUR + random.below(9 * HOUR));
        let rack = |rack: usize| (rack % shape.racks..shape.brokers).step_by(shape.racks);
        let mut pair = |begin, end| {
            self.at(at, begin);
            self.at(at + long, end);
        };
        match kind {
            0 | 1 => {
                self.outage(node, at, long);
                self.at(at + random.below(HOUR / 2), Event::FailOver);
                self.at(at, Event::Ambush(random.pick(&[3, 20, HOUR])));
            }
            2 => rack(node).for_each(|node| self.outage(node, at, HOUR / 3 + long / 10)),
            3 => {
                let most = rack(node).chain(rack(node + 1)).chain(rack(node + 2).take(1));
                most.for_each(|node| self.outage(node, at, HOUR / 2));
            }
            4 => self.rolling_restart(random, shape, at),
            5 => {
                pair(Event::Drain(node, true), Event::Drain(node, false));
                self.outage(node, at + 5, long / 2);
            }
            6 => pair(Event::Squeeze(node, Some(0.9)), Event::Squeeze(node, None)),
            7 => pair(Event::Cordon(node, true), Event::Cordon(node, false)),
            8 => pair(Event::Heat(Some(1.5e9)), Event::Heat(None)),
            9 => (0..5).for_each(|nth| self.at(at + nth, Event::Operate)),
            10 => {
                self.outage(node, at, HOUR);
                self.at(at + HOUR / 4 + 3, Event::Mode(random.pick(&[Mode::Advise, Mode::Off])));
                self.at(at + HOUR / 2, Event::Mode(Mode::On));
            }
            _ => (0..=shape.brokers / 25)
                .for_each(|_| self.at(at, Event::AddTopic(shape.topic(random)))),
        }
    }

    /// An upgrade from a Java broker comes first.
    fn rolling_restart(&mut self, random: &mut Random, shape: Shape, at: u64) {
        self.at(at, Event::Java(0, true));
        self.at(at + HOUR / 2, Event::Java(0, false));
        for node in 0..shape.brokers {
            let at = at + HOUR / 2 + 8 * node as u64;
            self.at(at, Event::Drain(node, true));
            self.outage(node, at + 1, 1 + random.below(4));
            self.at(at + 7, Event::Drain(node, false));
        }
        self.at(at + HOUR / 2 + 8, Event::FailOver);
    }

    /// Wrong reports, about ten times a day. They end in time.
    pub(crate) fn lies(&mut self, random: &mut Random, brokers: usize, rounds: Range<u64>) {
        let lasting = [Lie::Missing, Lie::Stale, Lie::Impossible, Lie::Inflated, Lie::Zeros];
        let mut at = rounds.start;
        while at + HOUR < rounds.end {
            let (lie, length) = match random.below(2) {
                0 => (random.pick(&lasting), 1 + random.below(HOUR / 2)),
                _ => (random.pick(&[Lie::Spike, Lie::Full, Lie::Roomy]), 1 + random.below(4)),
            };
            self.at(at, Event::Lie(random.below(brokers as u64) as usize, lie, length));
            at += length + 10 + random.below(DAY / 5);
        }
    }

    /// Carries out the events of this round.
    pub(crate) fn play(&mut self, run: &mut Run) {
        let round = run.world.round;
        for event in self.0.remove(&round).unwrap_or_default() {
            match event {
                Event::FailOver => run.fail_over(),
                Event::Ambush(rounds) => {
                    let world = &run.world;
                    match world.moving.iter().find_map(|it| world.parts[*it].adding.first()) {
                        Some(node) => self.outage(*node, round + 1, rounds),
                        None if world.nodes.iter().all(|node| node.is_up) => {}
                        None => self.at(round + 1, event),
                    }
                }
                event => befall(&mut run.world, event),
            }
        }
    }
}

pub(crate) fn befall(world: &mut World, event: Event) {
    match event {
        Event::Stop(node) => world.stop(node),
        Event::Start(node) => world.start(node),
        Event::Drain(node, true) => world.drain(node),
        Event::Drain(node, false) => _ = world.drained.remove(&node),
        Event::Cordon(node, is_cordoned) => {
            world.nodes[node].is_cordoned = is_cordoned;
            world.register(node);
        }
        Event::Java(node, is_java) => {
            world.stop(node);
            world.nodes[node].is_java = is_java;
            world.start(node);
        }
        Event::Squeeze(node, part) => {
            let (bytes, node) = (world.bytes_on(node).max(50.0 * GIB), &mut world.nodes[node]);
            node.foreign = part.map_or(0.0, |part| (node.capacity - bytes / part).max(0.0));
            node.is_dirty = true;
        }
        Event::Lie(node, lie, rounds) => {
            world.nodes[node].lie = Some((lie, world.round, world.round + rounds));
        }
        Event::AddNode(node) => world.add_node(node),
        Event::AddTopic(topic) => add_topic(world, topic),
        Event::Heat(Some(load)) => add_topic(world, Topic::plain(1, GIB, load / 3.0)),
        Event::Heat(None) => {
            for (topic, ..) in world.topics.iter_mut().filter(|(topic, ..)| topic.load > 3e8) {
                (topic.load, topic.leader_load) = (0.0, 0.0);
            }
        }
        Event::Operate => operate(world),
        Event::Mode(mode) => world.set_mode(mode),
        Event::Ambush(_) | Event::FailOver => unreachable!("the script plays it"),
    }
}

fn add_topic(world: &mut World, topic: Topic) {
    if (0..world.nodes.len()).filter(|node| world.is_serving(*node)).count() >= topic.factor {
        world.add_topic(topic);
    }
}

/// An operator moves a random replica to a random broker, whatever its rack.
fn operate(world: &mut World) {
    let number = world.random.below(world.parts.len() as u64) as usize;
    let to = world.random.below(world.nodes.len() as u64) as usize;
    let mut replicas = world.parts[number].wanted();
    if !replicas.contains(&to) && !world.parts[number].is_moving() && world.nodes[to].is_up {
        replicas[0] = to;
        world.reassign(number, Some(&replicas), Reason::Operator);
    }
}
