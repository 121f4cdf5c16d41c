//! The cluster as it really is. The image follows it record by record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_base::id::{
    Instant, LeaderEpoch, Now, PartitionIndex, Timestamp, TopicId, TopicPartition,
};
use corelog_metadata::autopilot::report::Reports;
use corelog_metadata::autopilot::settings::{FEATURE, MODE, Mode, TOPIC_BALANCE};
use corelog_metadata::metadata::image::Reason;
use corelog_metadata::metadata::record::{
    BrokerId, ConfigRecord, ConfigResource, LeaderRecovery, PartitionRecord, Value,
};
use corelog_metadata::metadata::replica_defaults::DEFAULT_MIN_ISR;
use corelog_metadata::metadata::{Image, Record};

use crate::random::Random;
use crate::traffic::{GIB, Topic};

/// The ways in which a broker's reports go wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lie {
    Missing,
    /// It repeats an old one.
    Stale,
    Impossible,
    /// Ten times its bytes.
    Inflated,
    Zeros,
    /// These three cannot be told from the truth, except by their short life.
    Spike,
    Full,
    Roomy,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) rack: usize,
    pub(crate) capacity: f64,
    pub(crate) shards: u16,
    pub(crate) file_system: u64,
    /// The bytes of other programs' files.
    pub(crate) foreign: f64,
    pub(crate) is_java: bool,
    pub(crate) is_cordoned: bool,
    pub(crate) is_up: bool,
    /// The round in which it came up or went down.
    pub(crate) since: u64,
    pub(crate) epoch: i64,
    /// The lie, with its first round and the first one without it.
    pub(crate) lie: Option<(Lie, u64, u64)>,
    pub(crate) held: BTreeSet<usize>,
    /// The partitions that it must copy, with the part that is left.
    pub(crate) copying: BTreeMap<usize, f64>,
    /// Whether its figures have changed since it measured.
    pub(crate) is_dirty: bool,
    /// The image's version after the last move to or from it had ended.
    pub(crate) moved_at: u64,
}

impl Node {
    pub(crate) fn new(rack: usize, gib: f64, shards: u16) -> Node {
        Node { rack, capacity: gib * GIB, shards, ..Node::default() }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Part {
    pub(crate) id: TopicPartition,
    pub(crate) topic: usize,
    /// Against its topic's mean.
    pub(crate) weight: f64,
    pub(crate) replicas: Vec<usize>,
    pub(crate) isr: Vec<usize>,
    pub(crate) adding: Vec<usize>,
    pub(crate) removing: Vec<usize>,
    pub(crate) leader: Option<usize>,
    pub(crate) epoch: i32,
    /// Of the last move.
    pub(crate) reason: Option<Reason>,
    /// The rounds in which the last move of a replica, of the leader, and by an operator began.
    pub(crate) copied_at: Option<u64>,
    pub(crate) led_at: Option<u64>,
    pub(crate) operated_at: Option<u64>,
    /// The nodes that its last move of a replica has left.
    pub(crate) left: Vec<usize>,
}

impl Part {
    pub(crate) fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    pub(crate) fn wanted(&self) -> Vec<usize> {
        without(&self.replicas, &self.removing)
    }
}

pub(crate) fn without(all: &[usize], excluded: &[usize]) -> Vec<usize> {
    all.iter().copied().filter(|node| !excluded.contains(node)).collect()
}

/// A node's id is its number.
pub(crate) fn ids(nodes: &[usize]) -> Vec<BrokerId> {
    nodes.iter().map(|node| BrokerId(*node as i32)).collect()
}

#[derive(Clone, Debug)]
pub(crate) struct World {
    pub(crate) random: Random,
    pub(crate) round: u64,
    pub(crate) image: Arc<Image>,
    pub(crate) mode: Mode,
    pub(crate) nodes: Vec<Node>,
    pub(crate) drained: BTreeSet<usize>,
    /// Each with the number of its first partition, and the present factors of its load and bytes.
    pub(crate) topics: Vec<(Topic, usize, [f64; 2])>,
    pub(crate) parts: Vec<Part>,
    pub(crate) moving: BTreeSet<usize>,
    pub(crate) reports: Reports,
    /// The round in which the active controller began.
    pub(crate) term: u64,
    pub(crate) grows: bool,
}

impl World {
    pub(crate) fn new(seed: u64, nodes: impl IntoIterator<Item = Node>) -> World {
        let mut world = World {
            random: Random(seed),
            round: 0,
            image: Arc::default(),
            mode: Mode::On,
            nodes: Vec::new(),
            drained: BTreeSet::new(),
            topics: Vec::new(),
            parts: Vec::new(),
            moving: BTreeSet::new(),
            reports: Reports::new(),
            term: 0,
            grows: false,
        };
        world.set_mode(Mode::On);
        nodes.into_iter().for_each(|node| world.add_node(node));
        world
    }

    pub(crate) fn now(&self) -> Now {
        let ms = self.round * 30_000;
        Now { instant: Instant(ms * 1000), wall: Timestamp(1_800_000_000_000 + ms as i64) }
    }

    pub(crate) fn replay(&mut self, record: &Record) {
        Arc::make_mut(&mut self.image).replay(record).expect("a valid record");
    }

    fn set_config(&mut self, topic: Option<&str>, name: &str, value: &str) {
        self.replay(&Record::Config(ConfigRecord {
            resource: if topic.is_some() { ConfigResource::Topic } else { ConfigResource::Broker },
            resource_name: topic.unwrap_or_default().to_owned(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        }));
    }

    pub(crate) fn set_mode(&mut self, mode: Mode) {
        self.mode = mode;
        self.set_config(None, MODE, mode.name());
    }

    /// Unless it names a file system, it gets one of its own.
    pub(crate) fn add_node(&mut self, mut node: Node) {
        if node.file_system == 0 {
            node.file_system = 1000 + self.nodes.len() as u64;
        }
        (node.is_up, node.since, node.epoch) = (true, self.round, self.image.version() as i64);
        self.nodes.push(Node { is_dirty: true, ..node });
        self.register(self.nodes.len() - 1);
    }

    pub(crate) fn register(&mut self, number: usize) {
        let node = &self.nodes[number];
        let features = [FEATURE, DEFAULT_MIN_ISR].map(|name| {
            Value::Struct(vec![
                ("name", Value::Text(name.to_owned())),
                ("min_supported_version", Value::Int(0)),
                ("max_supported_version", Value::Int(1)),
            ])
        });
        let directory = Value::Uuid(directory(number));
        let cordoned = Vec::from_iter(node.is_cordoned.then(|| directory.clone()));
        let fields = vec![
            ("broker_id", Value::Int(number as i64)),
            ("is_migrating_zk_broker", Value::Bool(false)),
            ("incarnation_id", Value::Uuid([1; 16])),
            ("broker_epoch", Value::Int(node.epoch)),
            ("end_points", Value::List(Vec::new())),
            ("features", Value::List(if node.is_java { Vec::new() } else { features.into() })),
            ("rack", Value::Text(format!("rack-{}", node.rack))),
            ("fenced", Value::Bool(!node.is_up)),
            ("in_controlled_shutdown", Value::Bool(false)),
            ("log_dirs", Value::List(vec![directory])),
            ("cordoned_log_dirs", Value::List(cordoned)),
        ];
        self.replay(&Record::of_type("register_broker", fields));
    }

    /// Places it as Kafka does: round the racks from a random start, whatever the brokers' sizes.
    pub(crate) fn add_topic(&mut self, topic: Topic) {
        let mut racks: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for node in (0..self.nodes.len()).filter(|node| self.is_serving(*node)) {
            racks.entry(self.nodes[node].rack).or_default().push(node);
        }
        let racks = Vec::from_iter(racks.into_values());
        let start = self.random.below(1 << 20) as usize;
        let mut turns = Vec::from_iter(racks.iter().map(|_| self.random.below(1 << 20) as usize));
        let place = |index: usize| {
            let mut replicas = Vec::new();
            for rack in (0..4 * topic.factor).map(|nth| (start + index + nth) % racks.len()) {
                let node = racks[rack][turns[rack] % racks[rack].len()];
                if replicas.len() < topic.factor && !replicas.contains(&node) {
                    replicas.push(node);
                    turns[rack] += 1;
                }
            }
            replicas.rotate_left(if racks.len() == 1 { index % topic.factor } else { 0 });
            replicas
        };
        let placed = Vec::from_iter((0..topic.partitions).map(place));
        self.add_placed(topic, placed);
    }

    pub(crate) fn add_placed(&mut self, topic: Topic, placed: Vec<Vec<usize>>) {
        let number = self.topics.len();
        let (name, id) = (format!("t{number}"), TopicId((number as u128 + 100).to_be_bytes()));
        self.replay(&Record::Topic { name: name.as_str().into(), id });
        if let Some(minimum) = topic.min_isr {
            self.set_config(Some(&name), "min.insync.replicas", &minimum.to_string());
        }
        if topic.opts_out {
            self.set_config(Some(&name), TOPIC_BALANCE, "false");
        }
        let (skew, tide) = (topic.skew, topic.tide(self.round));
        self.topics.push((topic, self.parts.len(), tide));
        for (index, replicas) in (0..).map(PartitionIndex).zip(placed) {
            self.parts.push(Part {
                id: TopicPartition { topic: id, index },
                topic: number,
                weight: self.random.between(1.0 - skew, 1.0 + skew),
                leader: Some(replicas[0]),
                isr: replicas.clone(),
                replicas,
                ..Part::default()
            });
            self.write(self.parts.len() - 1);
        }
    }

    /// Records a partition's state.
    pub(crate) fn write(&mut self, number: usize) {
        let part = &mut self.parts[number];
        part.epoch += 1;
        for node in &part.replicas {
            self.nodes[*node].held.insert(number);
            self.nodes[*node].is_dirty = true;
        }
        _ = if part.is_moving() { self.moving.insert(number) } else { self.moving.remove(&number) };
        let record = PartitionRecord {
            topic: part.id.topic,
            index: part.id.index,
            replicas: ids(&part.replicas),
            isr: ids(&part.isr),
            removing: ids(&part.removing),
            adding: ids(&part.adding),
            leader: part.leader.map_or(BrokerId::NONE, |node| BrokerId(node as i32)),
            recovery: LeaderRecovery::Recovered,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: part.epoch,
            directories: Vec::new(),
            eligible_leaders: None,
            last_eligible_leaders: None,
        };
        self.replay(&Record::Partition(record));
    }

    pub(crate) fn number(&self, id: TopicPartition) -> usize {
        self.topics[u128::from_be_bytes(id.topic.0) as usize - 100].1 + id.index.0 as usize
    }

    pub(crate) fn is_serving(&self, node: usize) -> bool {
        self.nodes[node].is_up && !self.drained.contains(&node)
    }

    pub(crate) fn min_isr(&self, part: &Part) -> usize {
        let topic = &self.topics[part.topic].0;
        topic.min_isr.unwrap_or(if topic.factor >= 3 { 2 } else { 1 })
    }

    pub(crate) fn bytes(&self, part: &Part) -> f64 {
        let (topic, _, [_, tide]) = &self.topics[part.topic];
        topic.bytes * part.weight * tide
    }

    /// That of each replica, and the further one of the leader.
    pub(crate) fn loads(&self, part: &Part) -> [f64; 2] {
        let (topic, _, [tide, _]) = &self.topics[part.topic];
        [topic.load, topic.leader_load].map(|load| load * part.weight * tide)
    }

    /// A node's bytes once its copies have ended.
    pub(crate) fn bytes_on(&self, node: usize) -> f64 {
        self.nodes[node].held.iter().map(|part| self.bytes(&self.parts[*part])).sum()
    }

    pub(crate) fn load_on(&self, node: usize) -> f64 {
        let load = |part: &Part| match self.loads(part) {
            [load, more] if part.leader == Some(node) => load + more,
            [load, _] => load,
        };
        self.nodes[node].held.iter().map(|part| load(&self.parts[*part])).sum()
    }
}

pub(crate) fn directory(node: usize) -> [u8; 16] {
    (node as u128 + 1000).to_be_bytes()
}
