//! A model of a broker's disks, which carries out the balancer's orders.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::movable::REST_ROUNDS;
use super::*;
use crate::autopilot::report::{Disk, Figures};
use crate::autopilot::settings::TOPIC_BALANCE;
use crate::id::{PartitionIndex, TopicId};
use crate::metadata::image::PINNED_CORES;
use crate::metadata::record::{Broker, BrokerId, ConfigRecord, ConfigResource, PartitionChange};
use crate::metadata::{Image, Record, first_state};

const TOPIC: TopicId = TopicId([99; 16]);
const GIB: u64 = 1 << 30;
const CORE: u64 = 1_000_000_000;

#[derive(Clone, Copy, Debug)]
struct Log {
    directory: usize,
    bytes: u64,
    load: u64,
}

struct Model {
    balancer: DiskBalancer,
    /// The file system of each directory, and the size of each file system.
    mounts: Vec<usize>,
    capacities: Vec<u64>,
    logs: Vec<Log>,
    image: Image,
    cordoned: Vec<DirectoryId>,
    mode: Mode,
    is_moving: bool,
    /// Whether moves end in the round in which they are ordered, and how.
    outcome: Option<Result<(), &'static str>>,
    moved: Vec<usize>,
    orders: Vec<Order>,
    lines: Vec<Line>,
}

fn id(directory: usize) -> DirectoryId {
    DirectoryId([directory as u8 + 3; 16])
}

fn partition(index: usize) -> TopicPartition {
    TopicPartition { topic: TOPIC, index: PartitionIndex(index as u32) }
}

fn logs(count: usize, directory: usize, bytes: u64, load: u64) -> Vec<Log> {
    vec![Log { directory, bytes, load }; count]
}

impl Model {
    /// Each directory has a file system of its own, of so many GiB.
    fn new(sizes: &[u64], logs: Vec<Log>) -> Model {
        let mut image = Image::default();
        image.replay(&Record::Topic { name: "t".into(), id: TOPIC }).expect("a topic");
        for (at, log) in logs.iter().enumerate() {
            let broker = Broker { id: BrokerId(1), directory: id(log.directory) };
            let state = first_state(broker, TOPIC, partition(at).index);
            image.replay(&Record::Partition(state)).expect("a partition");
        }
        Model {
            balancer: DiskBalancer::default(),
            mounts: (0..sizes.len()).collect(),
            capacities: sizes.iter().map(|size| size * GIB).collect(),
            logs,
            image,
            cordoned: Vec::new(),
            mode: Mode::On,
            is_moving: false,
            outcome: Some(Ok(())),
            moved: Vec::new(),
            orders: Vec::new(),
            lines: Vec::new(),
        }
    }

    fn configure(&mut self, name: &str, value: &str) {
        let (resource, resource_name) = (ConfigResource::Topic, "t".to_owned());
        let (name, value) = (name.to_owned(), Some(value.to_owned()));
        let record = Record::Config(ConfigRecord { resource, resource_name, name, value });
        self.image.replay(&record).expect("a config");
    }

    fn used(&self, file_system: usize) -> u64 {
        let own = self.logs.iter().filter(|log| self.mounts[log.directory] == file_system);
        own.map(|log| log.bytes).sum()
    }

    fn counts(&self) -> Vec<usize> {
        let count = |at| self.logs.iter().filter(|log| log.directory == at).count();
        (0..self.mounts.len()).map(count).collect()
    }

    fn report(&self) -> Report {
        let mut disks = Vec::from_iter(self.mounts.iter().enumerate().map(|(at, mount)| Disk {
            id: id(at),
            file_system: *mount as u64,
            capacity: self.capacities[*mount],
            free: self.capacities[*mount] - self.used(*mount),
            shards: 1,
            replicas: 0,
            total: Figures::default(),
            listed: Vec::new(),
        }));
        for (at, Log { directory, bytes, load }) in self.logs.iter().copied().enumerate() {
            disks[directory].add(partition(at), Figures { bytes, load, leader_load: 0 });
        }
        disks.iter_mut().for_each(Disk::finish);
        Report { disks, ..Report::default() }
    }

    fn step(&mut self, act: impl FnOnce(&mut DiskBalancer, &Facts<'_>) -> Output) -> Option<Order> {
        let (count, image) = (self.mounts.len(), Arc::new(self.image.clone()));
        let ids = (0..count).map(id).collect();
        let facts = Facts {
            now: Timestamp(0),
            settings: Settings { mode: self.mode, ..Settings::default() },
            placement: &Placement::new(BrokerId(1), count as u16, ids, image),
            paths: &["/a".to_owned(), "/b".to_owned()],
            cordoned: &self.cordoned,
            is_moving: self.is_moving,
        };
        let Output { order, lines, .. } = act(&mut self.balancer, &facts);
        self.orders.extend(order);
        self.lines = lines;
        order
    }

    fn run(&mut self, rounds: u64) {
        for _ in 0..rounds {
            let report = self.report();
            let mut order = self.step(|balancer, facts| balancer.on_report(&report, facts));
            while let Some((Order::Move { partition, to, .. }, outcome)) = order.zip(self.outcome) {
                if outcome.is_ok() {
                    self.carry_out(partition, to);
                }
                order = self.step(|balancer, facts| balancer.on_ended(outcome.err(), facts));
            }
        }
    }

    fn carry_out(&mut self, partition: TopicPartition, to: DirectoryId) {
        let (at, directory) = (partition.index.0 as usize, usize::from(to.0[0] - 3));
        let from = std::mem::replace(&mut self.logs[at].directory, directory);
        let target = self.mounts[directory];
        assert!(from != directory && !self.cordoned.contains(&to));
        assert!(
            self.mounts[from] == target || self.used(target) * 5 <= self.capacities[target] * 4
        );
        let change = PartitionChange::of(TOPIC, partition.index);
        let change = PartitionChange { directories: Some(vec![to]), ..change };
        self.image.replay(&Record::PartitionChange(change)).expect("a change");
        self.moved.push(at);
    }

    fn says(&self, stance: Stance, words: &str) -> bool {
        self.lines.iter().any(|line| line.stance == stance && line.text.contains(words))
    }
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 24) % bound
    }
}

/// Up to 12 disks of different sizes. Some are new, and the others up to 90 % full.
fn random_model(seed: u64) -> Model {
    let mut random = Random(seed);
    let sizes = Vec::from_iter((0..1 + seed % 12).map(|_| 1_000 << random.below(1 + seed % 3)));
    let mut logs = Vec::new();
    for (directory, size) in sizes.iter().enumerate() {
        let percent = if directory > 0 && random.below(3) == 0 { 0 } else { 20 + random.below(70) };
        let mut left = size * GIB * percent / 100;
        while let Some(rest) = left.checked_sub(GIB + random.below(16 * GIB)) {
            logs.push(Log { directory, bytes: std::mem::replace(&mut left, rest) - rest, load: 0 });
        }
    }
    Model::new(&sizes, logs)
}

#[test]
fn disks_even_out_with_few_bytes_moved_and_then_rest() {
    for seed in 0..36 {
        let mut model = random_model(seed);
        let disks = 0..model.capacities.len();
        let total: u64 = disks.clone().map(|at| model.used(at)).sum();
        let fill = total as f64 / model.capacities.iter().sum::<u64>() as f64;
        let shares = Vec::from_iter(model.capacities.iter().map(|size| *size as f64 * fill));
        let before = Vec::from_iter(disks.clone().map(|at| model.used(at)));
        model.run(50);
        let ratio = disks.clone().map(|at| model.used(at) as f64 / shares[at]).fold(0., f64::max);
        // No way to the same sizes moves less.
        let least: u64 = disks.map(|at| before[at].saturating_sub(model.used(at))).sum();
        let moved: u64 = model.moved.iter().map(|at| model.logs[*at].bytes).sum();
        let cost = moved as f64 / least.max(1) as f64;
        assert!(ratio <= 1.05 && cost <= 1.01, "seed {seed}: {ratio}, {cost}");
        let (moves, mut random) = (model.moved.len(), Random(seed));
        assert_eq!(BTreeSet::from_iter(&model.moved).len(), moves, "seed {seed}");
        // The rests are over, and every log loses some of its bytes.
        model.balancer = DiskBalancer::default();
        model.logs.iter_mut().for_each(|log| log.bytes -= random.below(log.bytes / 25));
        model.run(25);
        assert_eq!(model.moved.len(), moves, "seed {seed}: {:?}", model.lines);
    }
}

#[test]
fn each_goal_waits_for_its_rounds_and_stops_in_its_band() {
    type Change = fn(&mut Model);
    let (apart, shared): (Change, Change) = (|_| {}, |model| model.mounts = vec![0, 0]);
    let cordon: Change = |model| model.cordoned = vec![id(0)];
    let idle = || logs(20, 1, GIB, 0);
    // The logs on two disks of 100 GiB, the round of the first move, and the counts in the end.
    let rows = [
        ("a filling disk", logs(90, 0, GIB, 0), apart, Some(1), [46, 44]),
        ("a new disk", logs(40, 0, GIB, 0), apart, Some(20), [20, 20]),
        ("a cordon", logs(6, 0, GIB, 0), cordon, Some(10), [0, 6]),
        ("no room", [logs(9, 0, GIB, 0), logs(76, 1, GIB, 0)].concat(), cordon, Some(10), [5, 80]),
        (
            "within the band",
            [logs(21, 0, GIB, 0), logs(18, 1, GIB, 0)].concat(),
            apart,
            None,
            [21, 18],
        ),
        ("few bytes", logs(4, 0, GIB / 4, 0), apart, None, [4, 0]),
        ("one large log", logs(1, 0, 40 * GIB, 0), apart, None, [1, 0]),
        ("large logs in one space", logs(40, 0, GIB, 0), shared, None, [40, 0]),
        ("small logs in one space", logs(600, 0, 1_000, 0), shared, Some(20), [330, 270]),
        (
            "a full space",
            [logs(20, 0, 1_000, 0), logs(1, 1, 81 * GIB, 0)].concat(),
            shared,
            None,
            [20, 1],
        ),
        ("few logs", logs(8, 0, 1_000, 0), shared, None, [8, 0]),
        ("load", [logs(20, 0, GIB, CORE / 20), idle()].concat(), shared, Some(60), [11, 29]),
        ("little load", [logs(20, 0, GIB, CORE / 250), idle()].concat(), shared, None, [20, 20]),
        (
            "bytes before load",
            [logs(20, 0, GIB, CORE / 20), idle()].concat(),
            apart,
            Some(60),
            [19, 21],
        ),
    ];
    for (name, logs, change, first, counts) in rows {
        let mut model = Model::new(&[100, 100], logs);
        change(&mut model);
        model.run(first.unwrap_or(1) - 1);
        assert!(model.moved.is_empty(), "{name}");
        model.run(1);
        assert_eq!(!model.moved.is_empty(), first.is_some(), "{name}");
        model.run(90);
        assert_eq!(model.counts(), counts, "{name}: {:?}", model.lines);
    }
}

#[test]
fn people_and_modes_hold_replicas_and_the_lines_say_so() {
    type Change = fn(&mut Model);
    let requested: Change = |model| (0..40).for_each(|at| model.balancer.on_request(partition(at)));
    let rows: [(Change, Option<(Stance, &str)>); 6] = [
        (|model| model.mode = Mode::Off, None),
        (|model| model.mode = Mode::Advise, Some((Stance::Advises, "from /a to /b and 19 more"))),
        (|model| model.configure(TOPIC_BALANCE, "false"), Some((Stance::Declines, "opted out"))),
        (|model| model.configure(PINNED_CORES, "0"), Some((Stance::Declines, "pinned"))),
        (|model| model.is_moving = true, Some((Stance::Declines, "an operator's move"))),
        (requested, Some((Stance::Declines, "has 40.0 GiB for a share of 20.0 GiB"))),
    ];
    for (change, expected) in rows {
        let mut model = Model::new(&[100, 100], logs(40, 0, GIB, 0));
        change(&mut model);
        model.run(30);
        assert_eq!(model.orders, [], "{expected:?}");
        let is_said =
            expected.map_or(model.lines.is_empty(), |(how, words)| model.says(how, words));
        assert!(is_said, "{expected:?}: {:?}", model.lines);
    }
}

#[test]
fn a_rest_lasts_a_day_unless_the_disk_fills() {
    for (gib, rounds) in [(10, REST_ROUNDS), (22, 2)] {
        let mut model = Model::new(&[100, 100], logs(4, 0, gib * GIB, 0));
        (0..4).for_each(|at| model.balancer.on_request(partition(at)));
        model.run(rounds - 1);
        assert_eq!(model.orders, [], "{gib}");
        model.run(1);
        assert!(!model.moved.is_empty(), "{gib}");
    }
}

#[test]
fn one_move_runs_at_a_time_and_is_cancelled_when_it_must_not_go_on() {
    type Change = fn(&mut Model);
    let rows: [(&str, Change, bool); 6] = [
        ("nothing", |_| {}, false),
        ("an opt-out", |model| model.configure(TOPIC_BALANCE, "false"), true),
        ("a pause", |model| model.mode = Mode::Advise, true),
        ("a cordon", |model| model.cordoned = vec![id(1)], true),
        ("a filling target", |model| model.logs[40].bytes = 86 * GIB, true),
        ("a filling source", |model| model.logs[39].bytes = 50 * GIB, true),
    ];
    for (name, change, is_cancelled) in rows {
        let mut model = Model::new(&[100, 100], [logs(40, 0, GIB, 0), logs(1, 1, 0, 0)].concat());
        model.outcome = None;
        model.run(30);
        assert!(model.says(Stance::Does, "moves t-0 (1.0 GiB) from /a to /b"), "{:?}", model.lines);
        change(&mut model);
        model.run(30);
        let first = Order::Move { partition: partition(0), to: id(1), is_urgent: false };
        let expected =
            [first].into_iter().chain(is_cancelled.then_some(Order::Cancel(partition(0))));
        assert_eq!(model.orders, Vec::from_iter(expected), "{name}");
    }
}

#[test]
fn a_replica_whose_move_has_failed_is_not_tried_again_at_once() {
    let mut model = Model::new(&[100, 100], logs(2, 0, 45 * GIB, 0));
    model.outcome = Some(Err("it cannot be read"));
    model.run(1);
    assert!(
        model.says(Stance::Did, "could not move t-0 (45.0 GiB) from /a to /b: it cannot be read")
    );
    model.run(18);
    assert_eq!(model.orders.len(), 2);
    model.run(2);
    assert_eq!(model.orders.len(), 3);
}

#[test]
fn a_relief_goes_on_after_rounds_in_which_nothing_could_move() {
    let mut model = Model::new(&[100, 100], logs(86, 0, GIB, 0));
    model.outcome = None;
    model.run(1);
    (0..2).for_each(|at| model.carry_out(partition(at), id(1)));
    model.configure(TOPIC_BALANCE, "false");
    assert_eq!(model.step(|balancer, facts| balancer.on_ended(None, facts)), None);
    model.run(5);
    model.configure(TOPIC_BALANCE, "true");
    model.outcome = Some(Ok(()));
    model.run(1);
    assert_eq!(model.counts(), [80, 6]);
}

#[test]
fn a_directory_is_crowded_only_beside_one_with_more_room() {
    // The sizes and the used GiB of two disks, and whether the first is crowded.
    for (sizes, used, expected) in [
        ([100, 100], [81, 10], true),
        ([100, 100], [79, 10], false),
        ([100, 100], [90, 85], false),
        ([100, 10], [81, 0], false),
    ] {
        let model = Model::new(&sizes, [0, 1].map(|at| logs(1, at, used[at] * GIB, 0)).concat());
        assert_eq!(crowded(&model.report(), &[]) == [id(0)], expected, "{sizes:?} {used:?}");
    }
}
