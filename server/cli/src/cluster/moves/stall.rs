//! Measures the moves in flight, and says why they do not advance.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use corelog_wire::messages::describe_log_dirs::DescribableLogDirTopic;

use crate::client::{Cluster, Partition};
use crate::cluster::nodes::Disks;
use crate::cluster::reassignments::{Move, by_topic, topics_of};
use crate::cluster::{size, some_partitions};
use crate::failure::Failure;

/// An obstacle that lasts so long is more than a failover.
const OBSTACLE: Duration = Duration::from_secs(3);
/// Without an obstacle, so long may pass in which the copies do not gain on their leaders.
const STANDSTILL: Duration = Duration::from_secs(20);
const REPEAT: Duration = Duration::from_secs(60);

const OR_CANCEL: &str = "or interrupt this and run `corelog cluster balance --cancel`";

/// The moves in flight at one moment.
#[derive(Debug, Default)]
pub(super) struct Observation {
    /// Bytes in the new replicas.
    pub(super) copied: u64,
    /// Bytes that they lack of their leaders' logs.
    behind: u64,
    partitions: Vec<String>,
    /// Each reason with the partitions that it holds up.
    obstacles: BTreeMap<String, Vec<String>>,
}

impl Observation {
    pub(super) fn take(cluster: &mut Cluster, moves: &[Move]) -> Result<Observation, Failure> {
        let live = cluster.brokers()?;
        let topics = topics_of(cluster.any()?, moves)?;
        let found: Vec<_> =
            moves.iter().filter_map(|one| Some((one, one.find(&topics)?))).collect();
        let mut logs: BTreeMap<i32, Vec<&Move>> = BTreeMap::new();
        for &(one, partition) in &found {
            for broker in one.adding().chain(partition.leader).filter(|id| live.contains(id)) {
                logs.entry(broker).or_default().push(one);
            }
        }
        let mut disks = BTreeMap::new();
        for (broker, moves) in logs {
            let topics = by_topic(moves, |one| one.partition).into_iter();
            let topics = topics.map(|(name, partitions)| DescribableLogDirTopic {
                topic: name.into(),
                partitions,
            });
            let described =
                cluster.briefly(broker, |at| Disks::describe(at, Some(topics.collect())));
            disks.extend(described.ok().map(|described| (broker, described)));
        }
        let mut observation = Observation::default();
        for (one, partition) in found {
            let size = |broker: i32| disks.get(&broker)?.size(&one.topic, one.partition);
            let whole = partition.leader.and_then(size).unwrap_or(one.bytes);
            for copy in one.adding().map(|broker| size(broker).unwrap_or(0)) {
                observation.copied = observation.copied.saturating_add(copy.min(one.bytes));
                observation.behind = observation.behind.saturating_add(whole.saturating_sub(copy));
            }
            if let Some(why) = obstacle(one, partition, &live) {
                observation.obstacles.entry(why).or_default().push(one.name());
            }
            observation.partitions.push(one.name());
        }
        Ok(observation)
    }
}

/// A reason, with its remedy, for which a controller cannot complete a reassignment.
fn obstacle(one: &Move, partition: &Partition, live: &[i32]) -> Option<String> {
    if partition.leader.is_none() {
        return Some("there is no leader to copy from: start a broker that has the records".into());
    }
    // A lower replication factor waits for all replicas that stay. Any other move waits for the new
    // ones, and after that only for an ISR of `min.insync.replicas`.
    let is_copied = one.adding().all(|id| partition.in_sync.contains(&id));
    let awaits_all = one.to.len() < one.from.len() || is_copied;
    let is_awaited = |id: &&i32| awaits_all || !one.from.contains(id);
    let mut missing = one.to.iter().filter(is_awaited).filter(|id| !partition.in_sync.contains(id));
    missing.find_map(|id| match live.contains(id) {
        false => Some(format!("broker {id} is fenced: start it, {OR_CANCEL}")),
        true => partition
            .offline
            .contains(id)
            .then(|| format!("a directory of broker {id} has failed: replace it, {OR_CANCEL}")),
    })
}

/// Decides when a stall is reported.
#[derive(Debug)]
pub(super) struct Stalls {
    /// The least that the copies have been behind since a move ended.
    least_behind: u64,
    standstill_due: Instant,
    /// The time of the next warning for each obstacle.
    obstacles_due: BTreeMap<String, Instant>,
}

impl Stalls {
    pub(super) fn new(now: Instant) -> Stalls {
        let standstill_due = now + STANDSTILL;
        Stalls { least_behind: u64::MAX, standstill_due, obstacles_due: BTreeMap::new() }
    }

    /// A move has ended.
    pub(super) fn advance(&mut self, now: Instant) {
        (self.least_behind, self.standstill_due) = (u64::MAX, now + STANDSTILL);
    }

    pub(super) fn warnings(&mut self, seen: &Observation, now: Instant) -> Vec<String> {
        let mut warnings = Vec::new();
        self.obstacles_due.retain(|why, _| seen.obstacles.contains_key(why));
        for (why, partitions) in &seen.obstacles {
            let due = self.obstacles_due.entry(why.clone()).or_insert(now + OBSTACLE);
            if now >= *due {
                *due = now + REPEAT;
                warnings.push(format!("{} cannot move, since {why}", some_partitions(partitions)));
            }
        }
        if seen.behind < self.least_behind || !seen.obstacles.is_empty() {
            (self.least_behind, self.standstill_due) = (seen.behind, now + STANDSTILL);
        } else if now >= self.standstill_due {
            self.standstill_due = now + REPEAT;
            warnings.push(format!(
                "the replicas of {} are {} behind and do not catch up: a throttle must be above \
                 the rate of produced bytes; else read the logs of their brokers",
                some_partitions(&seen.partitions),
                size(seen.behind),
            ));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_obstacle_is_a_replica_that_the_controller_waits_for() {
        for (to, leader, live, offline, expected) in [
            (&[1, 2, 4][..], Some(1), &[1, 4][..], &[][..], None),
            (&[1, 2, 4], None, &[4], &[], Some("there is no leader")),
            (&[1, 2, 4], Some(1), &[1, 2, 3], &[4], Some("broker 4 is fenced")),
            (&[1, 2, 4], Some(1), &[1, 4], &[4], Some("a directory of broker 4")),
            (&[1, 2], Some(1), &[1], &[], Some("broker 2 is fenced")),
            (&[1, 2, 5], Some(1), &[1, 5], &[], Some("broker 2 is fenced")),
        ] {
            let one = Move { from: vec![1, 2, 3], to: to.to_vec(), ..Move::default() };
            let (in_sync, offline) = (vec![1, 5], offline.to_vec());
            let partition = Partition { leader, in_sync, offline, ..Partition::default() };
            match (obstacle(&one, &partition, live), expected) {
                (Some(found), Some(start)) => assert!(found.starts_with(start), "{found}"),
                (found, expected) => assert_eq!(found.as_deref(), expected),
            }
        }
    }

    #[test]
    fn a_stall_is_reported_when_it_lasts_and_then_every_minute() {
        // The second of each observation, the bytes behind, an obstacle, and a warning.
        let blocked = [(0, 9, true, false), (3, 9, true, true), (30, 9, true, false)];
        let again = [(63, 9, true, true), (64, 9, false, false), (65, 9, true, false)];
        let slow = [(80, 8, false, false), (99, 7, false, false), (118, 9, false, false)];
        let still = [(119, 8, false, true), (150, 8, false, false), (179, 8, false, true)];
        let start = Instant::now();
        let mut stalls = Stalls::new(start);
        for (second, behind, has_obstacle, warns) in [blocked, again, slow, still].concat() {
            let obstacles = has_obstacle.then(|| (String::new(), Vec::new())).into_iter().collect();
            let seen = Observation { behind, obstacles, ..Observation::default() };
            let warnings = stalls.warnings(&seen, start + Duration::from_secs(second));
            assert_eq!(warnings.len(), usize::from(warns), "{second}");
        }
    }
}
