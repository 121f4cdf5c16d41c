//! Finds the cores that are nearly saturated, and the cause if other cores are not.

use std::collections::BTreeMap;

use corelog_metrics::traffic::{ShardTraffic, Traffic};

use super::activity::ROWS;
use crate::output::counted;
use crate::rates::{Owned, printable, work};

/// A core above this load is saturated. The alert rules have it too.
const SATURATED: f64 = 0.9;

/// A core below this load can take over work.
const SPARE: f64 = 0.6;

/// One cause explains a core's load if it has this many times the work of the rest.
const DOMINANT: f64 = 2.0;

/// Partitions and cores that one piece of advice names.
const NAMED: usize = 3;

/// The shards of one core.
struct Core<'a> {
    /// `core 3`, or `shard 3` for a broker that does not report its cores.
    name: String,
    number: Option<u16>,
    load: f64,
    shards: Vec<&'a ShardTraffic>,
}

/// One line for each of the busiest saturated cores.
pub(super) fn advice(traffic: &Traffic) -> Vec<String> {
    let cores = by_load(traffic);
    let saturated = cores.iter().filter(|core| core.load > SATURATED);
    let spare: Vec<&Core<'_>> = cores.iter().rev().filter(|core| core.load < SPARE).collect();
    let line = |core: &Core<'_>| match spare.first().filter(|_| core.number.is_some()) {
        Some(idlest) => format!(
            "{} is hot, at {:.0}% while {} is at {:.0}%: {}",
            core.name,
            core.load * 100.0,
            idlest.name,
            idlest.load * 100.0,
            core.remedy(&spare)
        ),
        None => format!(
            "{} is nearly always busy: spread the load over more partitions and connections, or \
             add cores",
            core.name
        ),
    };
    let mut lines: Vec<String> = saturated.clone().take(ROWS).map(line).collect();
    if let more @ 1.. = saturated.skip(ROWS).count() {
        lines.push(format!("`corelog top` shows {} as busy", counted(more, "more core")));
    }
    lines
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

impl Core<'_> {
    fn is_pinned(&self) -> bool {
        self.shards.iter().any(|shard| !shard.pinned_topics.is_empty())
    }

    /// The cause of the load, and what to do. `spare` has the idlest core first.
    fn remedy(&self, spare: &[&Core<'_>]) -> String {
        let mut partitions: Vec<Owned<'_>> =
            self.shards.iter().flat_map(|shard| Owned::of(shard)).collect();
        partitions.sort_by(|one, other| other.work.total_cmp(&one.work));
        let as_owner: f64 = partitions.iter().map(|partition| partition.work).sum();
        let as_home: f64 =
            self.shards.iter().map(|one| work(one.counts.requests, one.counts.bytes())).sum();
        if as_home > DOMINANT * as_owner {
            return self.remedy_for_connections();
        }
        let Some(busiest) = partitions.first() else {
            return "it serves no requests and no partitions; `perf top` shows what it does".into();
        };
        let topic = printable(busiest.topic);
        let is_pinned =
            self.shards.iter().any(|one| one.pinned_topics.iter().any(|t| t == busiest.topic));
        if busiest.work > DOMINANT * (as_owner - busiest.work) {
            let widen = if is_pinned { ", and add cores to its `pinned.cores`" } else { "" };
            return format!(
                "partition `{topic}-{}` has most of its traffic, and a partition runs on one core; \
                 spread the topic's keys, or add partitions with `corelog topic grow`{widen}",
                busiest.index
            );
        }
        let free = spare.iter().filter(|core| !core.is_pinned()).filter_map(|core| core.number);
        let free: Vec<String> = free.take(NAMED).map(|core| core.to_string()).collect();
        let example = match free.is_empty() {
            true => String::new(),
            false => format!(", such as {}", free.join(",")),
        };
        if is_pinned {
            return format!(
                "the pin of `{topic}` is too narrow; add cores to its `pinned.cores`{example}"
            );
        }
        let name = |one: &Owned<'_>| format!("`{}-{}`", printable(one.topic), one.index);
        let names: Vec<String> = partitions.iter().take(NAMED).map(name).collect();
        format!(
            "several busy partitions share it ({}); set `pinned.cores` of `{topic}` to idle \
             cores{example}",
            names.join(", ")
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
                "(`t-1`, `t-0`); set `pinned.cores` of `t` to idle cores, such as 6",
            ),
            (pinned(hot(0, &[40, 60])), "too narrow; add cores to its `pinned.cores`, such as 6"),
            (hot(900, &[10, 90]), "comes from 7 connections, not from its partitions; reconnect"),
            (ShardTraffic { connections: 1, ..hot(900, &[]) }, "use more clients"),
            (hot(0, &[]), "no requests and no partitions"),
        ] {
            let lines = advice_on(vec![pinned(idle(5, 0.1)), shard, idle(6, 0.2)]);
            let [line] = &lines[..] else { panic!("{lines:?}") };
            assert!(line.starts_with("core 4 is hot, at 95% while core 5 is at 10%: "), "{line}");
            assert!(line.contains(words), "{line}");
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
