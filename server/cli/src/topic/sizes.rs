//! The sizes of partitions, from the logs that each broker reports.

use std::collections::BTreeMap;

use corelog_wire::messages::describe_log_dirs::DescribeLogDirsResponse;
use serde::Serialize;

use crate::client::Partition;
use crate::remote::Remote;

/// Of a partition or a topic. Null if no broker has reported a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Size {
    /// Of one copy: the largest replica.
    pub(super) bytes: Option<i64>,
    /// Of all replicas.
    pub(super) disk_bytes: Option<i64>,
    /// Absent unless the topic is tiered or backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) remote: Option<Remote>,
}

impl Size {
    /// The size of a topic with these partitions; unknown if that of one is.
    pub(super) fn total(partitions: impl Iterator<Item = Size> + Clone) -> Size {
        Size {
            bytes: partitions.clone().map(|size| size.bytes).sum(),
            remote: Remote::total(partitions.clone().map(|size| size.remote)),
            disk_bytes: partitions.map(|size| size.disk_bytes).sum(),
        }
    }
}

/// By topic, then by partition, with the number of logs that were reported.
#[derive(Debug, Default)]
pub(super) struct Sizes(BTreeMap<String, BTreeMap<i32, (Size, usize)>>);

impl Sizes {
    /// Adds one broker's logs.
    pub(super) fn add(&mut self, response: &DescribeLogDirsResponse) {
        for topic in response.results.iter().flat_map(|directory| &directory.topics) {
            let partitions = self.0.entry(topic.name.to_string()).or_default();
            for log in &topic.partitions {
                let (size, logs) = partitions.entry(log.partition_index).or_default();
                *logs += 1;
                size.bytes = size.bytes.max(Some(log.partition_size));
                size.disk_bytes = Some(size.disk_bytes.unwrap_or(0) + log.partition_size);
                let facts = log.remote.as_ref().filter(|it| it.is_leader || size.remote.is_none());
                size.remote = facts.map(Remote::new).or(size.remote);
            }
        }
    }

    /// With the `disk_bytes` of the replicas that were reported.
    pub(super) fn of(&self, topic: &str, partition: i32) -> Size {
        self.reported(topic, partition).0
    }

    /// Without `disk_bytes`, unless every replica was reported.
    pub(super) fn of_replicas(&self, topic: &str, partition: &Partition) -> Size {
        let (size, logs) = self.reported(topic, partition.index);
        Size { disk_bytes: size.disk_bytes.filter(|_| logs >= partition.replicas.len()), ..size }
    }

    fn reported(&self, topic: &str, partition: i32) -> (Size, usize) {
        self.0.get(topic).and_then(|sizes| sizes.get(&partition)).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::describe_log_dirs::{
        DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    };

    use super::*;

    #[test]
    fn a_partition_is_as_large_as_its_largest_replica() {
        let mut sizes = Sizes::default();
        for (partition_index, partition_size) in [(0, 100), (0, 70), (1, 5)] {
            let log =
                DescribeLogDirsPartition { partition_index, partition_size, ..Default::default() };
            let topics = vec![DescribeLogDirsTopic { name: "t".into(), partitions: vec![log] }];
            let results = vec![DescribeLogDirsResult { topics, ..Default::default() }];
            sizes.add(&DescribeLogDirsResponse { results, ..Default::default() });
        }
        for (count, bytes, disk_bytes) in
            [(1, Some(100), Some(170)), (2, Some(105), Some(175)), (3, None, None)]
        {
            let total = Size::total((0..count).map(|index| sizes.of("t", index)));
            assert_eq!(total, Size { bytes, disk_bytes, remote: None }, "{count} partitions");
        }
        for (replicas, disk_bytes) in [(vec![1, 2], Some(170)), (vec![1, 2, 3], None)] {
            let partition = Partition { replicas, ..Default::default() };
            assert_eq!(sizes.of_replicas("t", &partition).disk_bytes, disk_bytes);
        }
    }
}
