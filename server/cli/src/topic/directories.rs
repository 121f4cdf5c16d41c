//! The data directory of each replica of a topic.

use std::collections::BTreeMap;

use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;
use serde::Serialize;

use crate::client::Partition;

/// One replica's directory.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct ReplicaDirectory {
    broker: i32,
    /// Null if the replica is offline, or its broker has not responded.
    path: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Directories {
    /// By broker and partition.
    paths: BTreeMap<(i32, i32), String>,
    /// Whether any broker has more than one.
    pub(super) are_several: bool,
}

impl Directories {
    /// Takes a broker's response about one topic. A copy that is being made does not count.
    pub(super) fn add(&mut self, broker: i32, response: &DescribeLogDirsResponse) {
        self.are_several |= response.results.len() > 1;
        for directory in &response.results {
            let logs = directory.topics.iter().flat_map(|topic| &topic.partitions);
            for log in logs.filter(|log| !log.is_future_key) {
                self.paths.insert((broker, log.partition_index), directory.log_dir.to_string());
            }
        }
    }

    /// In the order of the partition's replicas.
    pub(super) fn of(&self, partition: &Partition) -> Vec<ReplicaDirectory> {
        let replica = |&broker: &i32| ReplicaDirectory {
            broker,
            path: self.paths.get(&(broker, partition.index)).cloned(),
        };
        partition.replicas.iter().map(replica).collect()
    }
}

/// The path on a single node; `BROKER:PATH` for each replica in a cluster. `?` is unknown.
pub(super) fn cell(replicas: &[ReplicaDirectory], is_in_cluster: bool) -> String {
    let word = |ReplicaDirectory { broker, path }: &ReplicaDirectory| {
        let path = path.as_deref().unwrap_or("?");
        if is_in_cluster { format!("{broker}:{path}") } else { path.to_owned() }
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
    fn a_replica_is_in_the_directory_that_serves_it() {
        let directory = |(path, is_future_key): &(&str, bool)| {
            let log =
                DescribeLogDirsPartition { is_future_key: *is_future_key, ..Default::default() };
            let topics = vec![DescribeLogDirsTopic { name: "t".into(), partitions: vec![log] }];
            DescribeLogDirsResult { log_dir: (*path).into(), topics, ..Default::default() }
        };
        let mut directories = Directories::default();
        for (broker, all) in [(1, &[("/a", false)][..]), (2, &[("/b", false), ("/c", true)])] {
            let results = all.iter().map(directory).collect();
            directories.add(broker, &DescribeLogDirsResponse { results, ..Default::default() });
            assert_eq!(directories.are_several, broker == 2);
        }
        let found = directories.of(&Partition { replicas: vec![2, 1, 3], ..Default::default() });
        assert_eq!([cell(&found, true), cell(&found[..1], false)], ["2:/b,1:/a,3:?", "/b"]);
    }
}
