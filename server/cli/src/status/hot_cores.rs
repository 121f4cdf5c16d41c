//! Finds the cores that are nearly saturated, and the cause if other cores are not.

use std::collections::BTreeMap;

use corelog_core::metadata::name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE};
use corelog_host::core_list;
use corelog_metrics::traffic::{ShardTraffic, Traffic, work};

use super::activity::ROWS;
use crate::output::counted;
use crate::rates::{Owned, printable};

/// A core above this load is saturated. The alert rules have it too.
const SATURATED: f64 = 0.9;

/// A core below this load can take over work.
const SPARE: f64 = 0.6;

/// One cause explains a core's load if it has this many times the work of the rest.
const DOMINANT: f64 = 2.0;

/// Partitions that one piece of advice names.
const NAMED: usize = 3;

/// The shards of one core.
struct Core<'a> {
    /// `core 3`, or `shard 3` for a broker that does not report its cores.
    name: String,
    number: Option<u16>,
    load: f64,
    shards: Vec<&'a ShardTraffic>,
}

/// A saturated core, or the count of those that are not listed.
#[derive(Debug, serde::Serialize)]
pub(crate) struct HotCore {
    problem: String,
    remedy: Option<String>,
}

/// One line for each of the busiest saturated cores.
pub(crate) fn advice(traffic: &Traffic) -> Vec<String> {
    let line = |HotCore { problem, remedy }| match remedy {
        Some(remedy) => format!("{problem}: {remedy}"),
        None => problem,
    };
    find(traffic).into_iter().map(line).collect()
}

/// The busiest saturated cores.
pub(crate) fn find(traffic: &Traffic) -> Vec<HotCore> {
    let cores = by_load(traffic);
    let saturated = cores.iter().filter(|core| core.load > SATURATED);
    let spare: Vec<&Core<'_>> = cores.iter().rev().filter(|core| core.load < SPARE).collect();
    let finding = |core: &Core<'_>| match spare.first().filter(|_| core.number.is_some()) {
        Some(idlest) => HotCore {
            problem: format!(
                "{} is hot, at {:.0}% while {} is at {:.0}%",
                core.name,
                core.load * 100.0,
                idlest.name,
                idlest.load * 100.0
            ),
            remedy: Some(core.remedy(&spare, traffic)),
        },
        None => HotCore {
            problem: format!("{} is nearly always busy", core.name),
            remedy: Some(
                "spread the load over more partitions and connections, or add cores".to_owned(),
            ),
        },
    };
    let mut found: Vec<HotCore> = saturated.clone().take(ROWS).map(finding).collect();
    if let more @ 1.. = saturated.skip(ROWS).count() {
        let problem = format!("`corelog top` shows {} as busy", counted(more, "more core"));
        found.push(HotCore { problem, remedy: None });
    }
    found
}

/// The busiest first.
fn by_load(traffic: &Traffic) -> Vec<Core<'_>> {
    let mut cores: BTreeMap<usize, Core<'_>> = BTreeMap::new();
    for (id, shard) in traffic.shards.iter().enumerate() {
        let core = cores.entry(shard.core.map_or(id, usize::from)).or_insert_with(|| Core {
            name: shard.core.map_or_else(|| format!("shard {id}"), |core| format!("core {core}")),
            number: shard.core,
            load: 0.0,
            shards: Vec::new(),
        });
        core.load += shard.load_seconds() / traffic.seconds;
        core.shards.push(shard);
    }
    let mut cores: Vec<Core<'_>> = cores.into_values().collect();
    cores.sort_by(|one, other| other.load.total_cmp(&one.load));
    cores
}

/// The cores that a topic's partitions in this directory need to keep each core below [`SPARE`]: a
/// pin also moves those on other cores. `capacity` is the work of a core at full load.
fn cores_for_pin(traffic: &Traffic, topic: &str, directory: u16, capacity: f64) -> usize {
    let shards = traffic.shards.iter().filter(|shard| shard.directory == directory);
    let partitions = shards.flat_map(Owned::of).filter(|partition| partition.topic == topic);
    let works: Vec<f64> = partitions.map(|partition| partition.work).collect();
    let cores = (works.iter().sum::<f64>() / (capacity * SPARE)).ceil() as usize;
    cores.min(works.len()).max(1)
}

impl Core<'_> {
    fn is_pinned(&self) -> bool {
        self.shards.iter().any(|shard| !shard.pinned_topics.is_empty())
    }

    /// The cause of the load, and what to do. `spare` has the idlest core first.
    fn remedy(&self, spare: &[&Core<'_>], traffic: &Traffic) -> String {
        let mut partitions: Vec<Owned<'_>> =
            self.shards.iter().flat_map(|shard| Owned::of(shard)).collect();
        partitions.sort_by(|one, other| other.work.total_cmp(&one.work));
        let unlisted = self.shards.iter().map(|shard| shard.unlisted.work());
        let as_owner: f64 = partitions.iter().map(|partition| partition.work).chain(unlisted).sum();
        let as_home: f64 =
            self.shards.iter().map(|one| work(one.counts.requests, one.counts.bytes())).sum();
        if as_home > DOMINANT * as_owner {
            return self.remedy_for_connections();
        }
        let Some(busiest) = partitions.first() else {
            return "it serves no requests and no partitions; `perf top` shows what it does".into();
        };
        if busiest.work > DOMINANT * (as_owner - busiest.work) {
            return self.remedy_for_partition(busiest);
        }
        let topic = printable(busiest.topic);
        let name = |one: &Owned<'_>| format!("`{}-{}`", printable(one.topic), one.index);
        let names = partitions.iter().take(NAMED).map(name).collect::<Vec<_>>().join(", ");
        // A partition stays in its directory.
        let owner = self.shards.iter().find(|shard| {
            shard.owned.get(busiest.topic).is_some_and(|all| all.contains_key(&busiest.index))
        });
        let directory = owner.expect("the partition is from one of them").directory;
        let is_free = |core: &&&Core<'_>| {
            !core.is_pinned() && core.shards.iter().any(|shard| shard.directory == directory)
        };
        let free: Vec<u16> = spare.iter().filter(is_free).filter_map(|core| core.number).collect();
        let list = |count: usize| {
            let mut cores = free[..count].to_vec();
            cores.sort_unstable();
            core_list::format(&cores)
        };
        let has_several = partitions[1..].iter().any(|other| other.topic == busiest.topic);
        if self.has_pin_of(busiest.topic) && has_several && !free.is_empty() {
            let example = list(1);
            return format!(
                "the pin of `{topic}` is too narrow; add cores to its `pinned.cores`, such as \
                 {example}"
            );
        }
        let needed = cores_for_pin(traffic, busiest.topic, directory, as_owner / self.load);
        let remedy = match needed <= free.len() {
            true => {
                format!("set `pinned.cores` of `{topic}` to idle cores, such as {}", list(needed))
            }
            false => format!(
                "its directory has too few idle cores to pin `{topic}`, so give it more cores, or \
                 move one of these partitions to another directory or broker"
            ),
        };
        format!("several busy partitions share it ({names}); {remedy}")
    }

    fn has_pin_of(&self, topic: &str) -> bool {
        self.shards.iter().flat_map(|shard| &shard.pinned_topics).any(|pinned| pinned == topic)
    }

    fn remedy_for_partition(&self, partition: &Owned<'_>) -> String {
        // More partitions of an internal topic would change the coordinators of existing ids.
        let remedy = match partition.topic {
            CONSUMER_OFFSETS => "let its groups commit offsets less often",
            SHARE_GROUP_STATE => "let its share groups acknowledge more records at a time",
            TRANSACTION_STATE => "let its producers use fewer, larger transactions",
            topic if self.has_pin_of(topic) => {
                "spread the topic's keys, or add partitions with `corelog topic grow`, and add \
                 cores to its `pinned.cores`"
            }
            _ => "spread the topic's keys, or add partitions with `corelog topic grow`",
        };
        format!(
            "partition `{}-{}` has most of its traffic, and a partition runs on one core; {remedy}",
            printable(partition.topic),
            partition.index
        )
    }

    fn remedy_for_connections(&self) -> String {
        let connections: u64 = self.shards.iter().map(|shard| shard.connections).sum();
        let remedy = match connections {
            0 | 1 => "a connection runs on one core; use more clients, or larger batches",
            _ => {
                "reconnect some of their clients, or let other cores accept them with `listeners` \
                  in this core's settings"
            }
        };
        let connections = counted(connections as usize, "connection");
        format!("the load comes from {connections}, not from its partitions; {remedy}")
    }
}

#[cfg(test)]
mod tests {
    use corelog_metrics::traffic::{Counts, PartitionCounts};

    use super::*;

    fn idle(core: u16, cpu_seconds: f64) -> ShardTraffic {
        ShardTraffic { core: Some(core), cpu_seconds, ..ShardTraffic::default() }
    }

    /// Core 4 at 95%, with so many requests, and so many operations on each partition of `t`.
    fn hot(requests: u64, operations: &[u64]) -> ShardTraffic {
        let counts = |operations: &u64| PartitionCounts {
            operations: *operations,
            ..PartitionCounts::default()
        };
        ShardTraffic {
            counts: Counts { requests, ..Counts::default() },
            connections: 7,
            owned: [("t".to_owned(), (0..).zip(operations.iter().map(counts)).collect())].into(),
            ..idle(4, 0.95)
        }
    }

    fn renamed(mut shard: ShardTraffic, topic: &str) -> ShardTraffic {
        let partitions = shard.owned.remove("t").expect("it has the topic");
        shard.owned.insert(topic.to_owned(), partitions);
        shard
    }

    fn advice_on(shards: Vec<ShardTraffic>) -> Vec<String> {
        advice(&Traffic { seconds: 1.0, shards, ..Traffic::default() })
    }

    #[test]
    fn the_remedy_follows_from_the_cause() {
        let pinned = |shard| ShardTraffic { pinned_topics: vec!["t".to_owned()], ..shard };
        for (shard, words) in [
            (hot(100, &[10, 90]), "partition `t-1` has most of its traffic"),
            (pinned(hot(100, &[10, 90])), "topic grow`, and add cores to its `pinned.cores`"),
            (
                hot(0, &[40, 60]),
                "(`t-1`, `t-0`); set `pinned.cores` of `t` to idle cores, such as 6-7",
            ),
            (pinned(hot(0, &[40, 60])), "too narrow; add cores to its `pinned.cores`, such as 6"),
            (hot(900, &[10, 90]), "comes from 7 connections, not from its partitions; reconnect"),
            (ShardTraffic { connections: 1, ..hot(900, &[]) }, "use more clients"),
            (renamed(hot(0, &[90]), CONSUMER_OFFSETS), "one core; let its groups commit offsets"),
            (hot(0, &[]), "no requests and no partitions"),
        ] {
            let lines = advice_on(vec![pinned(idle(5, 0.1)), shard, idle(6, 0.2), idle(7, 0.3)]);
            let [line] = &lines[..] else { panic!("{lines:?}") };
            assert!(line.starts_with("core 4 is hot, at 95% while core 5 is at 10%: "), "{line}");
            assert!(line.contains(words), "{line}");
        }
    }

    #[test]
    fn a_suggested_pin_has_room_for_the_whole_topic_in_its_directory() {
        let two = || hot(0, &[40, 60]);
        let elsewhere = |core| ShardTraffic { directory: 1, ..idle(core, 0.0) };
        let busy = |core| ShardTraffic { core: Some(core), cpu_seconds: 0.7, ..hot(0, &[70]) };
        // Two pinned topics with one partition each: a wider pin may move neither.
        let mut shared = renamed(hot(0, &[40]), "u");
        shared.owned.extend(hot(0, &[60]).owned);
        shared.pinned_topics = vec!["t".to_owned(), "u".to_owned()];
        for (mut shards, words) in [
            (vec![two(), elsewhere(0)], "such as 6-7"),
            (vec![ShardTraffic { directory: 2, ..two() }], "too few idle cores to pin `t`"),
            (vec![two(), busy(0), busy(1)], "too few idle cores to pin `t`"),
            (vec![two(), busy(0), idle(9, 0.0)], "such as 6-7,9"),
            (vec![shared], "set `pinned.cores` of `t` to idle cores, such as 6"),
        ] {
            shards.extend([idle(6, 0.1), idle(7, 0.2)]);
            let lines = advice_on(shards);
            assert!(lines.len() == 1 && lines[0].contains(words), "{lines:?}");
        }
    }

    #[test]
    fn a_core_is_hot_only_by_its_work_and_beside_a_spare_one() {
        let polling = ShardTraffic { poll_seconds: 0.5, ..idle(0, 1.0) };
        let older = ShardTraffic { core: None, ..idle(0, 1.0) };
        let rows: [(Vec<ShardTraffic>, &[&str]); 4] = [
            (vec![polling, idle(1, 0.0)], &[]),
            (vec![idle(0, 0.5), idle(0, 0.5), idle(1, 0.0)], &["core 0 is hot, at 100%"]),
            (vec![idle(0, 0.8), idle(1, 1.0)], &["core 1 is nearly always busy"]),
            (vec![older], &["shard 0 is nearly always busy"]),
        ];
        for (shards, starts) in rows {
            let lines = advice_on(shards);
            assert_eq!(lines.len(), starts.len(), "{lines:?}");
            assert!(lines.iter().zip(starts).all(|(line, start)| line.starts_with(start)));
        }
        let lines = advice_on((0..128).map(|core| idle(core, 1.0)).collect());
        assert_eq!(lines[ROWS..], ["`corelog top` shows 123 more cores as busy"]);
    }
}
