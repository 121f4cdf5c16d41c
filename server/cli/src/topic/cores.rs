//! The core that serves each replica of a topic. Corelog reports it in a tagged field of
//! DescribeLogDirs, which other brokers ignore, so no HTTP listener is needed.

use std::collections::{BTreeMap, BTreeSet};

use corelog_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use serde::Serialize;

use super::directories::Directories;
use super::sizes::Sizes;
use crate::client::{Cluster, Partition, Topic};

/// One replica's core.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct ReplicaCore {
    broker: i32,
    /// Null if the replica is offline, or its broker has not reported a core.
    core: Option<u16>,
}

/// The cores by broker, then by partition.
#[derive(Default)]
pub(super) struct Cores(BTreeMap<i32, BTreeMap<i32, u16>>);

impl Cores {
    /// Asks the topic's brokers, except the `silent` ones. A failure only leaves a gap: another
    /// broker may refuse the request, or lack the API. The same responses have the sizes and
    /// the directories.
    pub(super) fn ask(
        cluster: &mut Cluster,
        topic: &Topic,
        silent: &[i32],
    ) -> (Cores, Sizes, Directories) {
        let brokers = topic.partitions.iter().flat_map(|partition| &partition.replicas);
        let brokers: BTreeSet<i32> = brokers.copied().filter(|id| !silent.contains(id)).collect();
        let (mut cores, mut sizes) = (Cores::default(), Sizes::default());
        let mut directories = Directories::default();
        for node in brokers {
            let hosted = topic.partitions.iter().filter(|one| one.replicas.contains(&node));
            let partitions = hosted.map(|partition| partition.index).collect();
            let topics =
                Some(vec![DescribableLogDirTopic { topic: topic.wire_name(), partitions }]);
            let request = DescribeLogDirsRequest {
                topics,
                include_cores: true,
                include_remote: true,
                ..Default::default()
            };
            if let Ok(response) = cluster.briefly(node, |broker| Ok(broker.call(&request)?)) {
                sizes.add(&response);
                directories.add(node, &response);
                cores.add(node, response);
            }
        }
        (cores, sizes, directories)
    }

    fn add(&mut self, broker: i32, response: DescribeLogDirsResponse) {
        let topics = response.results.into_iter().flat_map(|directory| directory.topics);
        let logs = topics.flat_map(|topic| topic.partitions).filter(|log| !log.is_future_key);
        let known = logs.filter_map(|log| Some((log.partition_index, log.core.try_into().ok()?)));
        self.0.insert(broker, known.collect());
    }

    /// In the order of the partition's replicas.
    pub(super) fn of(&self, partition: &Partition) -> Vec<ReplicaCore> {
        let core = |broker: i32| self.0.get(&broker)?.get(&partition.index).copied();
        partition
            .replicas
            .iter()
            .map(|&broker| ReplicaCore { broker, core: core(broker) })
            .collect()
    }
}

/// Whether any of these replicas has a known core.
pub(super) fn has_any(replicas: &[ReplicaCore]) -> bool {
    replicas.iter().any(|replica| replica.core.is_some())
}

/// `3` on a single node; `BROKER:CORE` for each replica in a cluster. `?` is unknown.
pub(super) fn cell(replicas: &[ReplicaCore], is_in_cluster: bool) -> String {
    let word = |ReplicaCore { broker, core }: &ReplicaCore| {
        let core = core.map_or_else(|| "?".to_owned(), |core| core.to_string());
        if is_in_cluster { format!("{broker}:{core}") } else { core }
    };
    replicas.iter().map(word).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::describe_log_dirs::{
        DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    };

    use super::*;

    #[test]
    fn each_replica_has_the_core_that_its_own_broker_reports() {
        let log = |core, is_future_key| DescribeLogDirsPartition {
            core,
            is_future_key,
            ..Default::default()
        };
        let mut cores = Cores::default();
        for (broker, partitions) in [
            (1, vec![log(0, false), log(9, true)]),
            (2, vec![log(77, false)]),
            // As from Apache Kafka.
            (3, vec![DescribeLogDirsPartition::default()]),
            (4, vec![log(1 << 20, false)]),
        ] {
            let topics = vec![DescribeLogDirsTopic { name: "t".into(), partitions }];
            let results = vec![DescribeLogDirsResult { topics, ..Default::default() }];
            cores.add(broker, DescribeLogDirsResponse { results, ..Default::default() });
        }
        for (replicas, is_in_cluster, expected, is_known) in [
            (vec![2, 1, 3, 4, 5], true, "2:77,1:0,3:?,4:?,5:?", true),
            (vec![2], false, "77", true),
            (vec![3], false, "?", false),
        ] {
            let found = cores.of(&Partition { replicas, ..Default::default() });
            assert_eq!((&*cell(&found, is_in_cluster), has_any(&found)), (expected, is_known));
        }
    }
}
