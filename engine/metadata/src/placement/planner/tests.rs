//! The planner on a model of a broker, which reports noisy loads and carries out the plans.

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::*;
use crate::id::{DirectoryIndex, PartitionIndex, TopicId, TopicPartition};
use crate::placement::load::{Attachment, CORE, ConnectionId, Item, LISTED, Move, Tie};

/// Rounds of a minute, with the default interval.
const MINUTE: u64 = 20;

/// A log, or a connection.
#[derive(Clone, Copy, Debug)]
struct Worker {
    shard: usize,
    load: u64,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Log,
    /// A connection with traffic for all shards.
    Loose,
    /// A connection with traffic for the log at this position.
    For(usize),
}

#[derive(Clone, Debug)]
struct ModelShard {
    directory: u16,
    listener: usize,
    is_reserved: bool,
    is_silent: bool,
}

struct Broker {
    planner: Planner,
    shards: Vec<ModelShard>,
    workers: Vec<Worker>,
    round: u64,
    rng: TestRng,
    /// The most that a measured load is off, in percent.
    noise: u64,
    /// Whether orders have no effect.
    refuses: bool,
}

fn partition(at: usize) -> TopicPartition {
    TopicPartition { topic: TopicId([9; 16]), index: PartitionIndex(at as u32) }
}

impl Broker {
    fn new(shards: usize, seed: u8) -> Broker {
        let shard = ModelShard { directory: 0, listener: 0, is_reserved: false, is_silent: false };
        Broker {
            planner: Planner::new(shards as u16),
            shards: vec![shard; shards],
            workers: Vec::new(),
            round: 0,
            rng: TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]),
            noise: 4,
            refuses: false,
        }
    }

    /// Logs with these loads in percent of a core, by shard.
    fn of(logs: &[&[u64]]) -> Broker {
        let mut broker = Broker::new(logs.len(), 0);
        for (shard, loads) in logs.iter().enumerate() {
            loads.iter().for_each(|load| broker.add(shard, percent(CORE, *load), Kind::Log));
        }
        broker
    }

    /// Ten logs for each shard, with loads by Zipf's law, on random shards. Every other has a
    /// connection, and every fifth worker is a loose connection instead.
    fn zipf(shards: usize, seed: u8) -> Broker {
        let mut broker = Broker::new(shards, seed);
        for rank in 0..10 * shards {
            let (shard, load) = (broker.below(shards), CORE / 8 / (1 + rank / shards) as u64);
            broker.add(shard, load, if rank % 5 == 4 { Kind::Loose } else { Kind::Log });
            if rank % 5 != 4 && rank % 2 == 0 {
                broker.add(shard, load / 2, Kind::For(broker.workers.len() - 1));
            }
        }
        broker
    }

    fn below(&mut self, limit: usize) -> usize {
        self.rng.next_u32() as usize % limit
    }

    fn add(&mut self, shard: usize, load: u64, kind: Kind) {
        self.workers.push(Worker { shard, load, kind });
    }

    /// The exact report of every shard. A request that crosses costs both shards half as much more.
    fn reports(&self) -> Vec<Report> {
        let empty = |shard: &ModelShard| Report {
            round: self.round,
            load: 0,
            capacity: CORE,
            is_reserved: shard.is_reserved,
            directory: Some(DirectoryIndex(shard.directory)),
            listeners: vec![shard.listener],
            weight: 0,
            tied_weight: 0,
            items: Vec::new(),
        };
        let mut reports = Vec::from_iter(self.shards.iter().map(empty));
        let mut weights = Vec::from_iter(self.workers.iter().map(|worker| worker.load));
        for (at, worker) in self.workers.iter().enumerate().rev() {
            let tie = match worker.kind {
                Kind::Log => None,
                Kind::Loose => Some(Tie::Loose),
                Kind::For(log) if self.workers[log].shard == worker.shard => {
                    weights[log] += worker.load;
                    reports[worker.shard].tied_weight += worker.load;
                    Some(Tie::Home(Some(partition(log))))
                }
                Kind::For(log) => {
                    weights[log] += worker.load / 2;
                    weights[at] += worker.load / 2;
                    Some(Tie::Parted(ShardId(self.workers[log].shard as u16)))
                }
            };
            let (report, listener) =
                (&mut reports[worker.shard], self.shards[worker.shard].listener);
            report.weight += if matches!(tie, Some(Tie::Home(_))) { 0 } else { weights[at] };
            report.load = report.weight;
            let connection = Subject::Connection(ConnectionId(at as u64));
            let subject = tie.map_or(Subject::Log(partition(at)), |_| connection);
            let attachment = tie.map(|tie| Attachment { listener, tie });
            report.items.push(Item { subject, attachment, weight: weights[at] });
        }
        for report in &mut reports {
            report.items.sort_by_key(|item| std::cmp::Reverse(item.weight));
            report.items.truncate(3 * LISTED);
        }
        reports
    }

    /// The loads in percent of a core.
    fn loads(&self) -> Vec<u64> {
        self.reports().iter().map(|report| 100 * report.load / CORE).collect()
    }

    fn percent_of_mean(&self) -> u64 {
        let loads = Vec::from_iter(self.reports().iter().map(|report| report.load));
        100 * loads.iter().max().unwrap() * loads.len() as u64 / loads.iter().sum::<u64>()
    }

    /// Runs so many rounds. Returns the number of moves.
    fn run(&mut self, rounds: u64) -> usize {
        let mut moves = 0;
        for _ in 0..rounds {
            self.round += 1;
            let (reports, first) = (self.reports(), self.below(self.shards.len()));
            let mut reports = Vec::from_iter(reports.into_iter().enumerate());
            reports.rotate_left(first);
            for (shard, mut report) in reports {
                let off = self.below(2 * self.noise as usize + 1) as u64;
                report.load = percent(report.load, 100 - self.noise + off);
                // A silent shard's reports come two rounds late.
                report.round -= if self.shards[shard].is_silent { self.round.min(2) } else { 0 };
                let plan = self.planner.on_report(ShardId(shard as u16), report).plan;
                for one in plan.into_iter().flat_map(|plan| plan.moves) {
                    self.carry_out(one);
                    moves += 1;
                }
            }
        }
        moves
    }

    fn carry_out(&mut self, Move { subject, from, to }: Move) {
        let (from, to) = (usize::from(from.0), usize::from(to.0));
        let (source, target) = (&self.shards[from], &self.shards[to]);
        assert!([source, target].iter().all(|one| !one.is_reserved && !one.is_silent));
        let at = match subject {
            Subject::Log(partition) => {
                assert_eq!(source.directory, target.directory);
                partition.index.0 as usize
            }
            Subject::Connection(id) => {
                assert_eq!(source.listener, target.listener);
                id.0 as usize
            }
        };
        assert!(self.workers[at].shard == from && from != to, "{subject:?}");
        for (other, worker) in self.workers.iter_mut().enumerate().filter(|_| !self.refuses) {
            if other == at || (worker.kind == Kind::For(at) && worker.shard == from) {
                worker.shard = to;
            }
        }
    }
}

#[test]
fn a_skewed_load_evens_out_within_a_minute_and_then_stays_under_noise() {
    for (shards, seeds) in [(2, 20), (3, 20), (5, 10), (16, 8), (64, 2), (128, 1)] {
        for seed in 0..seeds {
            let mut broker = Broker::zipf(shards, seed);
            let moves = broker.run(MINUTE);
            let (case, found) = (format!("{shards} shards, seed {seed}"), broker.percent_of_mean());
            assert!(found <= 125 && moves <= 3 * shards, "{case}: {found}% after {moves} moves");
            // Only a shard within the noise of the limit may cross it later, and is then relieved.
            let is_near_limit = found + 2 * broker.noise > TO_BEGIN.percent;
            let (late, most) = (broker.run(10 * MINUTE), if is_near_limit { shards } else { 0 });
            assert!(late <= most, "{case}: {late} late moves from {found}%");
            assert!(late == 0 || broker.percent_of_mean() <= found, "{case}");
        }
    }
}

#[test]
fn a_settled_broker_moves_nothing_on_a_noisy_machine() {
    for (shards, seeds) in [(2, 10), (5, 10), (16, 20), (64, 2)] {
        for seed in 0..seeds {
            let mut broker = Broker::zipf(shards, seed);
            broker.noise = 12;
            broker.run(MINUTE);
            let (case, found) = (format!("{shards} shards, seed {seed}"), broker.percent_of_mean());
            let late = broker.run(10 * MINUTE);
            assert!(found <= 125, "{case}: {found}%");
            // A shard that is next to the limit may be relieved later.
            assert!(late == 0 || found + 4 > TO_BEGIN.percent, "{case}: {late} from {found}%");
        }
    }
}

#[test]
fn a_slight_excess_is_relieved_within_a_minute() {
    for lost_rounds in [0, 1] {
        let mut broker = Broker::of(&[&[25, 25, 13], &[25, 12]]);
        assert_eq!(broker.percent_of_mean(), 126);
        let moves = (0..MINUTE / 5).map(|_| {
            broker.round += lost_rounds;
            broker.run(5 - lost_rounds)
        });
        assert_eq!(moves.sum::<usize>(), 1, "{lost_rounds} of five rounds are lost");
    }
}

#[test]
fn small_brokers_end_with_these_loads() {
    type Row = (&'static str, &'static [&'static [u64]], &'static [u64], usize);
    let rows: [Row; 8] = [
        ("idle", &[&[], &[]], &[0, 0], 0),
        ("lightly loaded", &[&[3, 3, 3], &[]], &[0, 9], 0),
        ("nearly even", &[&[20, 20, 5, 5], &[20, 20]], &[40, 50], 0),
        ("two logs", &[&[30, 30], &[]], &[30, 30], 1),
        ("one log too many", &[&[30, 30], &[30], &[30]], &[30, 30, 60], 0),
        ("one giant", &[&[90], &[5], &[]], &[0, 5, 90], 0),
        ("a giant with neighbours", &[&[70, 10, 10], &[5], &[5]], &[15, 15, 70], 2),
        ("only an exchange helps", &[&[40, 40], &[20, 20]], &[60, 60], 2),
    ];
    for (name, logs, expected, moves) in rows {
        let mut broker = Broker::of(logs);
        assert_eq!(broker.run(10 * MINUTE), moves, "{name}");
        let mut loads = broker.loads();
        loads.sort_unstable();
        assert_eq!(loads, expected, "{name}");
    }
}

#[test]
fn a_burst_of_two_rounds_moves_nothing() {
    let mut broker = Broker::of(&[&[10, 10], &[10, 10]]);
    for round in 0..10 * MINUTE {
        broker.workers[0].load = percent(CORE, if round % 5 < 2 { 70 } else { 10 });
        assert_eq!(broker.run(1), 0, "round {round}");
    }
}

#[test]
fn connections_part_from_a_log_only_while_that_evens_the_load() {
    // The loads of the other shards, and of a log with ten connections of 5%; whether they part.
    for (others, log, parts) in
        [(&[45, 45, 45][..], 25, true), (&[45], 25, false), (&[2, 2, 2], 40, false)]
    {
        let logs = Vec::from_iter([&log].into_iter().chain(others).map(std::slice::from_ref));
        let mut broker = Broker::of(&logs);
        (0..10).for_each(|_| broker.add(0, percent(CORE, 5), Kind::For(0)));
        assert_eq!(broker.run(MINUTE) > 0, parts, "{others:?}");
        assert!(!parts || broker.percent_of_mean() <= 125, "{:?}", broker.loads());
        assert_eq!(broker.run(10 * MINUTE), 0, "{others:?}");
        broker.workers.iter_mut().for_each(|worker| worker.load /= 20);
        broker.run(MINUTE);
        let mut connections = broker.workers.iter().filter(|worker| worker.kind != Kind::Log);
        assert!(connections.all(|worker| worker.shard == 0), "{others:?}: they have returned");
    }
}

#[test]
fn orders_without_effect_become_rare_and_a_calm_restores_their_pace() {
    let mut broker = Broker::of(&[&[1; 80], &[]]);
    broker.refuses = true;
    broker.run(20 * MINUTE);
    let plans = (0..60 * MINUTE).filter(|_| broker.run(1) > 0).count();
    assert!((1..=20).contains(&plans), "{plans} plans in an hour");
    let workers = std::mem::take(&mut broker.workers);
    broker.run(10 * MINUTE);
    (broker.workers, broker.refuses) = (workers, false);
    assert!(broker.run(5) > 0);
}

#[test]
fn only_a_busy_shard_has_the_others_woken_and_only_once_in_a_round() {
    let mut broker = Broker::of(&[&[5], &[50], &[50], &[]]);
    for round in 1..3 {
        broker.round = round;
        let reports = (0..).zip(broker.reports());
        let woken = reports.map(|(at, report)| broker.planner.on_report(ShardId(at), report).wake);
        assert_eq!(Vec::from_iter(woken), [vec![], vec![ShardId(2), ShardId(3)], vec![], vec![]]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// The model asserts that each move is allowed.
    #[test]
    fn moves_keep_to_pins_directories_listeners_and_reporting_shards_and_end(
        shards in prop::collection::vec((0..3u16, 0..2usize, 0..6u8), 2..12),
        (seed, giant) in (any::<u8>(), 0..CORE),
    ) {
        let mut broker = Broker::zipf(shards.len(), seed);
        broker.workers[0].load += giant;
        broker.noise = 0;
        // A report is late only beside another shard's: if all are equally late, none is.
        let has_punctual = shards.iter().any(|(.., state)| *state != 1);
        for (shard, (directory, listener, state)) in broker.shards.iter_mut().zip(shards) {
            let (is_reserved, is_silent) = (state == 0, state == 1 && has_punctual);
            *shard = ModelShard { directory, listener, is_reserved, is_silent };
        }
        let before = broker.loads().into_iter().max();
        broker.run(5 * MINUTE);
        prop_assert!(broker.loads().into_iter().max() <= before);
        prop_assert_eq!(broker.run(5 * MINUTE), 0);
    }
}
