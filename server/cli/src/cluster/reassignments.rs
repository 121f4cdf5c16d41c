//! Kafka's requests to list, start and cancel reassignments (KIP-455), and to elect leaders.

use std::collections::BTreeMap;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use corelog_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
};
use serde::Serialize;

use crate::client::{Cluster, Connection, Partition, Topic, topics_at};
use crate::failure::{Failure, check};

const TIMEOUT_MS: i32 = 20_000;

/// Well below a controller's limit on the records of one request.
pub(super) const PARTITIONS_PER_REQUEST: usize = 1_000;

/// The first version that can forbid a change of the replication factor (KIP-860).
const KEEPS_FACTOR_FROM: i16 = 1;

/// A reassignment of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Move {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) from: Vec<i32>,
    pub(super) to: Vec<i32>,
    /// The size of one replica.
    pub(super) bytes: u64,
}

impl Move {
    pub(super) fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    pub(super) fn adding(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|broker| !self.from.contains(broker))
    }

    pub(super) fn bytes_to_copy(&self) -> u64 {
        self.bytes.saturating_mul(self.adding().count() as u64)
    }

    /// Whether a cancellation keeps a replica of the ISR.
    pub(super) fn is_cancellable(&self, topics: &[Topic]) -> bool {
        self.find(topics).is_none_or(|found| self.from.iter().any(|id| found.in_sync.contains(id)))
    }

    /// Its partition among topics that are sorted by name.
    pub(super) fn find<'a>(&self, topics: &'a [Topic]) -> Option<&'a Partition> {
        let at = topics.binary_search_by(|topic| topic.name.cmp(&self.topic)).ok()?;
        topics[at].partition(self.partition).ok()
    }
}

pub(super) fn bytes_to_copy<'a>(moves: impl IntoIterator<Item = &'a Move>) -> u64 {
    moves.into_iter().map(Move::bytes_to_copy).fold(0, u64::saturating_add)
}

/// An item for each of these moves, by topic.
pub(super) fn by_topic<'a, T>(
    moves: impl IntoIterator<Item = &'a Move>,
    item: impl Fn(&Move) -> T,
) -> BTreeMap<&'a str, Vec<T>> {
    let mut topics: BTreeMap<&str, Vec<T>> = BTreeMap::new();
    moves.into_iter().for_each(|one| topics.entry(&one.topic).or_default().push(item(one)));
    topics
}

/// The topics of these moves as one broker knows them.
pub(super) fn topics_of(broker: &mut Connection, moves: &[Move]) -> Result<Vec<Topic>, Failure> {
    let names: Vec<&str> = by_topic(moves, |_| ()).into_keys().collect();
    Ok(topics_at(broker, Some(&names))?)
}

/// The reassignments in progress, sorted, without their sizes.
#[derive(Clone, Debug, Default)]
pub(super) struct Open(pub(super) Vec<Move>);

impl Open {
    pub(super) fn list(node: &mut Connection) -> Result<Open, Failure> {
        Open::ask(node, None)
    }

    /// Those of these partitions, which costs the controller no look at the others.
    pub(super) fn among(node: &mut Connection, moves: &[Move]) -> Result<Open, Failure> {
        let mut open = Open::default();
        for moves in moves.chunks(PARTITIONS_PER_REQUEST) {
            let topics = by_topic(moves, |one| one.partition).into_iter();
            let topics = topics.map(|(name, partition_indexes)| ListPartitionReassignmentsTopics {
                name: name.into(),
                partition_indexes,
            });
            open.0.extend(Open::ask(node, Some(topics.collect()))?.0);
        }
        Ok(Open::sorted(open.0))
    }

    fn sorted(mut moves: Vec<Move>) -> Open {
        moves.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        Open(moves)
    }

    fn ask(
        node: &mut Connection,
        topics: Option<Vec<ListPartitionReassignmentsTopics>>,
    ) -> Result<Open, Failure> {
        let request = ListPartitionReassignmentsRequest { timeout_ms: TIMEOUT_MS, topics };
        let response = node.call(&request)?;
        let what = || "reassignments cannot be listed".to_owned();
        check(response.error_code, response.error_message, what)?;
        let mut moves = Vec::new();
        for topic in &response.topics {
            for one in &topic.partitions {
                let without = |left_out: &[i32]| {
                    one.replicas.iter().copied().filter(|id| !left_out.contains(id)).collect()
                };
                moves.push(Move {
                    topic: topic.name.to_string(),
                    partition: one.partition_index,
                    from: without(&one.adding_replicas),
                    to: without(&one.removing_replicas),
                    bytes: 0,
                });
            }
        }
        Ok(Open::sorted(moves))
    }

    /// Adds those of an earlier list that have ended, but are still in progress in these topics.
    pub(super) fn add_ended(&mut self, earlier: Open, topics: &[Topic]) {
        let mut ended = earlier.0;
        ended.retain(|one| {
            let is_moving = |found: &Partition| {
                found.replicas.len() > one.to.len()
                    && one.from.iter().chain(&one.to).all(|id| found.replicas.contains(id))
            };
            self.get(&one.topic, one.partition).is_none() && one.find(topics).is_some_and(is_moving)
        });
        self.0.extend(ended);
        self.0.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    }

    pub(super) fn get(&self, topic: &str, partition: i32) -> Option<&Move> {
        let at =
            self.0.binary_search_by(|one| (&*one.topic, one.partition).cmp(&(topic, partition)));
        at.ok().map(|at| &self.0[at])
    }
}

/// Gives the operators' reassignments in progress this rate, or none. Returns whether the
/// controller and all brokers know such rates; others ignore the request.
pub(super) fn set_rate(broker: &mut Connection, rate: Option<i64>) -> Result<bool, Failure> {
    let (timeout_ms, rate) = (TIMEOUT_MS, rate.unwrap_or(0));
    let request = AlterPartitionReassignmentsRequest { timeout_ms, rate, ..Default::default() };
    let response = broker.call(&request)?;
    let what = || "reassignments cannot be changed".to_owned();
    check(response.error_code, response.error_message, what).map(|()| response.applies_rate)
}

/// Starts reassignments, which is harmless to repeat. Returns the partitions that were deleted or
/// have got another replication factor meanwhile.
pub(super) fn start(
    broker: &mut Connection,
    moves: &[Move],
    rate: Option<i64>,
) -> Result<Vec<(String, i32)>, Failure> {
    use ErrorCode::{InvalidReplicationFactor, UnknownTopicOrPartition};
    let keeps_factor = moves.iter().all(|one| one.from.len() == one.to.len())
        && broker.version::<AlterPartitionReassignmentsRequest>()? >= KEEPS_FACTOR_FROM;
    let tolerated = [UnknownTopicOrPartition, InvalidReplicationFactor];
    alter(broker, moves, |one| Some(one.to.clone()), (keeps_factor, rate), &tolerated)
}

/// Cancels reassignments. Returns the partitions whose reassignment had ended.
pub(super) fn cancel(
    broker: &mut Connection,
    moves: &[Move],
) -> Result<Vec<(String, i32)>, Failure> {
    use ErrorCode::{NoReassignmentInProgress, UnknownTopicOrPartition};
    alter(
        broker,
        moves,
        |_| None,
        (false, None),
        &[UnknownTopicOrPartition, NoReassignmentInProgress],
    )
}

fn alter(
    broker: &mut Connection,
    moves: &[Move],
    target: fn(&Move) -> Option<Vec<i32>>,
    (keeps_factor, rate): (bool, Option<i64>),
    tolerated: &[ErrorCode],
) -> Result<Vec<(String, i32)>, Failure> {
    let partition = |one: &Move| ReassignablePartition {
        partition_index: one.partition,
        replicas: target(one),
    };
    let mut skipped = Vec::new();
    for moves in moves.chunks(PARTITIONS_PER_REQUEST) {
        let topics = by_topic(moves, partition).into_iter();
        let topics =
            topics.map(|(name, partitions)| ReassignableTopic { name: name.into(), partitions });
        let response = broker.call(&AlterPartitionReassignmentsRequest {
            timeout_ms: TIMEOUT_MS,
            allow_replication_factor_change: !keeps_factor,
            topics: topics.collect(),
            rate: rate.unwrap_or(-1),
        })?;
        let what = || "reassignments cannot be changed".to_owned();
        check(response.error_code, response.error_message, what)?;
        for topic in response.responses {
            for one in topic.partitions {
                let (name, index) = (&topic.name, one.partition_index);
                if tolerated.contains(&one.error_code) {
                    skipped.push((name.to_string(), index));
                    continue;
                }
                let what = || format!("the reassignment of {name}-{index} cannot be changed");
                check(one.error_code, one.error_message, what)?;
            }
        }
    }
    Ok(skipped)
}

/// Makes the first replica of each `to` the leader. Returns the number of new leaders.
pub(super) fn elect_preferred(cluster: &mut Cluster, moves: &[Move]) -> Result<usize, Failure> {
    let mut elected = 0;
    for moves in moves.chunks(PARTITIONS_PER_REQUEST) {
        let results = cluster.persisting(|at| elect(at.any()?, Election::Preferred, moves))?;
        elected += results.iter().filter(|result| result.is_ok()).count();
    }
    if elected > 0 {
        let last = &moves[moves.len() - 1..];
        await_partitions(cluster, last, |one, found| found.leader == one.to.first().copied());
    }
    Ok(elected)
}

/// Kafka's `ElectionType`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Election {
    Preferred = 0,
    Unclean = 1,
}

/// Returns a result for each move. An error that is not due to a partition's state fails them all.
pub(super) fn elect(
    broker: &mut Connection,
    election: Election,
    moves: &[Move],
) -> Result<Vec<Result<(), Failure>>, Failure> {
    let topics = by_topic(moves, |one| one.partition).into_iter();
    let topics =
        topics.map(|(name, partitions)| TopicPartitions { topic: name.into(), partitions });
    let response = broker.call(&ElectLeadersRequest {
        election_type: election as i8,
        topic_partitions: Some(topics.collect()),
        timeout_ms: TIMEOUT_MS,
    })?;
    let what = || "leaders cannot be elected".to_owned();
    check(response.error_code, None, what)?;
    let mut results = BTreeMap::new();
    for all in &response.replica_election_results {
        results
            .extend(all.partition_result.iter().map(|one| ((&*all.topic, one.partition_id), one)));
    }
    let result = |one: &Move| {
        let found = results.get(&(one.topic.as_str(), one.partition));
        let found = found.ok_or_else(|| Failure::NoAnswer { what: what() })?;
        let (code, message) = (found.error_code, found.error_message.clone());
        match code {
            ErrorCode::ElectionNotNeeded
            | ErrorCode::PreferredLeaderNotAvailable
            | ErrorCode::EligibleLeadersNotAvailable
            | ErrorCode::UnknownTopicOrPartition => {
                Ok(check(code, message, || "failed".to_owned()))
            }
            _ => check(code, message, what).map(Ok),
        }
    };
    moves.iter().map(result).collect()
}

/// Waits a few seconds at most until every broker shows these partitions as expected.
pub(super) fn await_partitions(
    cluster: &mut Cluster,
    moves: &[Move],
    is_expected: impl Fn(&Move, &Partition) -> bool,
) {
    cluster.await_brokers(|_, broker| {
        let topics = topics_of(broker, moves)?;
        Ok(moves.iter().all(|one| one.find(&topics).is_none_or(|found| is_expected(one, found))))
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::survey::Survey;

    #[test]
    fn a_cancellation_must_keep_a_replica_of_the_isr() {
        for (topic, in_sync, expected) in [
            ("t", vec![2, 3], true),
            ("t", vec![3], false),
            ("t", vec![], false),
            ("deleted", vec![], true),
        ] {
            let mut survey = Survey::healthy();
            survey.partition_mut().in_sync = in_sync;
            let (topic, from, to) = (topic.to_owned(), vec![1, 2], vec![1, 3]);
            let one = Move { topic, from, to, ..Move::default() };
            assert_eq!(one.is_cancellable(&survey.topics), expected);
        }
    }

    #[test]
    fn an_ended_reassignment_counts_while_the_metadata_shows_it() {
        let (topic, from, to) = ("t".to_owned(), vec![1], vec![2]);
        let one = Move { topic, from, to, ..Move::default() };
        for (replicas, listed, expected) in
            [(vec![2, 1], 0, 1), (vec![2, 1], 1, 1), (vec![2], 0, 0), (vec![1], 0, 0)]
        {
            let (mut survey, mut open) = (Survey::healthy(), Open(vec![one.clone(); listed]));
            survey.partition_mut().replicas = replicas;
            open.add_ended(Open(vec![one.clone()]), &survey.topics);
            assert_eq!(open.0.len(), expected);
        }
    }
}
