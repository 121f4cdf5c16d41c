//! The replicas of a topic's partitions: eligible leaders, reassignments, and the lag of followers.
//! A broker or controller that does not respond leaves gaps, and fails nothing.

use std::collections::BTreeMap;

use corelog_wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, TopicRequest,
};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
    OngoingPartitionReassignment,
};
use serde::Serialize;

use crate::client::{Cluster, Connection, Partition, Topic, log_end_offsets};
use crate::failure::{Failure, check};
use crate::output::print_omission;

/// The headings of [`Replicas::words`].
pub(super) const HEAD: [&str; 4] = ["eligible", "offline", "follower lag", "reassignment"];

/// Of one partition. Null stands for a fact that no broker has reported.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Replicas {
    leader_epoch: Option<i32>,
    offline_replicas: Vec<i32>,
    /// Replicas outside the ISR that have all committed records (KIP-966).
    eligible_leaders: Option<Vec<i32>>,
    last_known_eligible_leaders: Option<Vec<i32>>,
    adding_replicas: Option<Vec<i32>>,
    removing_replicas: Option<Vec<i32>>,
    followers: Vec<Follower>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Follower {
    broker: i32,
    log_end_offset: Option<i64>,
    /// Offsets behind the leader's log end offset.
    lag: Option<i64>,
}

/// The eligible leaders and the last known ones.
type Eligible = (Option<Vec<i32>>, Option<Vec<i32>>);

/// The facts that Metadata lacks, by partition.
#[derive(Default)]
pub(super) struct Survey {
    eligible: BTreeMap<i32, Eligible>,
    reassignments: Option<BTreeMap<i32, OngoingPartitionReassignment>>,
    /// By broker, then by partition.
    log_ends: BTreeMap<i32, BTreeMap<i32, i64>>,
    /// Brokers that are listed and do not respond.
    pub(super) silent: Vec<i32>,
}

impl Survey {
    pub(super) fn take(cluster: &mut Cluster, topic: &Topic) -> Result<Survey, Failure> {
        let mut survey = Survey::default();
        if !cluster.has_several_brokers() {
            return Ok(survey);
        }
        let mut brokers = cluster.brokers()?;
        for &node in &brokers {
            let hosted = topic.partitions.iter().filter(|one| one.replicas.contains(&node));
            let hosted: Vec<i32> = hosted.map(|partition| partition.index).collect();
            match cluster.briefly(node, |broker| Ok(log_end_offsets(broker, topic, &hosted)?)) {
                Ok(ends) => survey.log_ends.extend([(node, ends)]),
                Err(failure) => {
                    print_omission(format_args!("broker {node} does not respond"), &failure);
                    survey.silent.push(node);
                }
            }
        }
        brokers.retain(|node| !survey.silent.contains(node));
        if let Some(&node) = brokers.first() {
            // Brokers before Kafka 3.8 lack this API.
            survey.eligible =
                cluster.briefly(node, |broker| eligible(broker, topic)).unwrap_or_default();
            match cluster.briefly(node, |broker| reassignments(broker, topic)) {
                Ok(found) => survey.reassignments = Some(found),
                Err(failure) => {
                    print_omission("the controller has not reported reassignments", &failure)
                }
            }
        }
        Ok(survey)
    }

    pub(super) fn replicas(&self, partition: &Partition) -> Replicas {
        let index = partition.index;
        let end = |node: i32| self.log_ends.get(&node)?.get(&index).copied();
        let leader_end = partition.leader.and_then(end);
        let follower = |&broker: &i32| Follower {
            broker,
            log_end_offset: end(broker),
            lag: leader_end.zip(end(broker)).map(|(leader, own)| (leader - own).max(0)),
        };
        let followers = partition.replicas.iter().filter(|node| Some(**node) != partition.leader);
        let (eligible_leaders, last_known_eligible_leaders) =
            self.eligible.get(&index).cloned().unwrap_or_default();
        let moved =
            self.reassignments.as_ref().map(|all| all.get(&index).cloned().unwrap_or_default());
        let (adding_replicas, removing_replicas) =
            moved.map(|one| (one.adding_replicas, one.removing_replicas)).unzip();
        Replicas {
            leader_epoch: partition.leader_epoch,
            offline_replicas: partition.offline.clone(),
            eligible_leaders,
            last_known_eligible_leaders,
            adding_replicas,
            removing_replicas,
            followers: followers.map(follower).collect(),
        }
    }
}

fn eligible(broker: &mut Connection, topic: &Topic) -> Result<BTreeMap<i32, Eligible>, Failure> {
    let topics = vec![TopicRequest { name: topic.wire_name() }];
    let mut request = DescribeTopicPartitionsRequest { topics, ..Default::default() };
    let mut found = BTreeMap::new();
    loop {
        let (response, before) = (broker.call(&request)?, found.len());
        for one in response.topics.into_iter().flat_map(|topic| topic.partitions) {
            found.insert(one.partition_index, (one.eligible_leader_replicas, one.last_known_elr));
        }
        request.cursor = response.next_cursor;
        if request.cursor.is_none() || found.len() == before {
            return Ok(found);
        }
    }
}

fn reassignments(
    broker: &mut Connection,
    topic: &Topic,
) -> Result<BTreeMap<i32, OngoingPartitionReassignment>, Failure> {
    let partition_indexes = topic.partitions.iter().map(|partition| partition.index).collect();
    let topics =
        Some(vec![ListPartitionReassignmentsTopics { name: topic.wire_name(), partition_indexes }]);
    let response =
        broker.call(&ListPartitionReassignmentsRequest { topics, ..Default::default() })?;
    check(response.error_code, response.error_message, || format!("topic `{}`", topic.name))?;
    let all = response.topics.into_iter().flat_map(|topic| topic.partitions);
    Ok(all.map(|one| (one.partition_index, one)).collect())
}

impl Replicas {
    /// `-` is none, and `?` is unknown.
    pub(super) fn words(&self) -> [String; 4] {
        let list =
            |words: Vec<String>| if words.is_empty() { "-".to_owned() } else { words.join(",") };
        let signed = |sign: &str, nodes: &[i32]| -> Vec<String> {
            nodes.iter().map(|node| format!("{sign}{node}")).collect()
        };
        let unknown = || "?".to_owned();
        let lag = |one: &Follower| {
            format!("{}:{}", one.broker, one.lag.map_or_else(unknown, |lag| lag.to_string()))
        };
        let moved = self.adding_replicas.as_ref().zip(self.removing_replicas.as_ref());
        [
            self.eligible_leaders.as_ref().map_or_else(unknown, |nodes| list(signed("", nodes))),
            list(signed("", &self.offline_replicas)),
            list(self.followers.iter().map(lag).collect()),
            moved.map_or_else(unknown, |(adding, removing)| {
                list([signed("+", adding), signed("-", removing)].concat())
            }),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_facts_differ_from_empty_ones() {
        let partition = |index, leader| Partition {
            index,
            leader,
            replicas: vec![1, 2, 3],
            offline: vec![3],
            ..Default::default()
        };
        let moved = OngoingPartitionReassignment {
            adding_replicas: vec![2],
            removing_replicas: vec![3],
            ..Default::default()
        };
        let survey = Survey {
            eligible: [(0, (Some(vec![3]), None)), (1, (Some(Vec::new()), None))].into(),
            reassignments: Some([(0, moved)].into()),
            log_ends: [(1, [(0, 10), (1, 5)].into()), (2, [(0, 4), (1, 6)].into())].into(),
            silent: Vec::new(),
        };
        for (survey, partition, expected) in [
            (&survey, partition(0, Some(1)), ["3", "3", "2:6,3:?", "+2,-3"]),
            (&survey, partition(1, Some(1)), ["-", "3", "2:0,3:?", "-"]),
            (&Survey::default(), partition(0, None), ["?", "3", "1:?,2:?,3:?", "?"]),
        ] {
            assert_eq!(survey.replicas(&partition).words(), expected);
        }
    }
}
