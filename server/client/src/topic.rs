//! Topics and the leaders of their partitions, as metadata describe them.

use std::collections::BTreeMap;

use corelog_wire::messages::metadata::{MetadataResponsePartition, MetadataResponseTopic};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::failure::Failure;

/// A topic, its partitions in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// Zero from brokers that are older than topic ids.
    pub id: Uuid,
    /// Whether the brokers keep it for themselves.
    pub internal: bool,
    /// By index.
    pub partitions: Vec<Partition>,
}

/// A partition and its replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// Its number.
    pub index: i32,
    /// The broker that leads it, if any.
    pub leader: Option<i32>,
    /// The preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub in_sync: Vec<i32>,
    /// `None` from brokers that do not report it.
    pub leader_epoch: Option<i32>,
    /// The replicas whose broker or directory is down.
    pub offline: Vec<i32>,
}

impl Topic {
    /// The topic that a response describes.
    pub fn new(topic: MetadataResponseTopic) -> Topic {
        let mut partitions: Vec<Partition> =
            topic.partitions.into_iter().map(Partition::new).collect();
        partitions.sort_by_key(|partition| partition.index);
        Topic {
            name: topic.name.map(String::from).unwrap_or_default(),
            id: topic.topic_id,
            internal: topic.is_internal,
            partitions,
        }
    }

    /// Takes from `known` the partitions that it has in a later leader epoch (KIP-320), and those
    /// that were added. Returns whether there were any. Epochs count only within one topic id.
    pub(crate) fn keep_later(&mut self, known: &Topic) -> bool {
        if self.id != known.id || self.id.is_zero() {
            return false;
        }
        let mut is_stale = false;
        for kept in &known.partitions {
            match self.partitions.binary_search_by_key(&kept.index, |one| one.index) {
                Ok(at) if kept.is_later_than(&self.partitions[at]) => {
                    self.partitions[at].clone_from(kept);
                }
                Ok(_) => continue,
                Err(at) => self.partitions.insert(at, kept.clone()),
            }
            is_stale = true;
        }
        is_stale
    }

    /// The name for a request.
    pub fn wire_name(&self) -> Str {
        Str::from(self.name.as_str())
    }

    /// The partition of this number.
    ///
    /// # Errors
    /// [`Failure::NoPartition`].
    pub fn partition(&self, index: i32) -> Result<&Partition, Failure> {
        let found = self.partitions.binary_search_by_key(&index, |partition| partition.index);
        found.map(|at| &self.partitions[at]).map_err(|_| Failure::NoPartition {
            topic: self.name.clone(),
            partition: index,
            count: self.partitions.len(),
        })
    }

    /// The leader of a partition.
    ///
    /// # Errors
    /// The partition does not exist, or has none.
    pub fn leader(&self, index: i32) -> Result<i32, Failure> {
        self.partition(index)?
            .leader
            .ok_or_else(|| Failure::NoLeader { topic: self.name.clone(), partition: index })
    }
}

impl Partition {
    fn new(partition: MetadataResponsePartition) -> Partition {
        Partition {
            index: partition.partition_index,
            leader: (partition.leader_id >= 0).then_some(partition.leader_id),
            replicas: partition.replica_nodes,
            in_sync: partition.isr_nodes,
            leader_epoch: (partition.leader_epoch >= 0).then_some(partition.leader_epoch),
            offline: partition.offline_replicas,
        }
    }

    fn is_later_than(&self, other: &Partition) -> bool {
        self.leader_epoch.zip(other.leader_epoch).is_some_and(|(own, other)| own > other)
    }
}

/// Gathers what belongs to partitions by their leaders.
///
/// # Errors
/// A partition has no leader.
pub(crate) fn by_leader<T>(
    topic: &Topic,
    items: impl IntoIterator<Item = T>,
    partition: impl Fn(&T) -> i32,
) -> Result<BTreeMap<i32, Vec<T>>, Failure> {
    let mut gathered: BTreeMap<i32, Vec<T>> = BTreeMap::new();
    for item in items {
        gathered.entry(topic.leader(partition(&item))?).or_default().push(item);
    }
    Ok(gathered)
}

/// `HOST:PORT`, with brackets around an IPv6 address.
pub fn address(host: &str, port: i32) -> String {
    match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each partition has a leader and a leader epoch.
    fn topic(id: u8, partitions: &[(i32, Option<i32>)]) -> Topic {
        let partition = |(index, &(leader, leader_epoch)): (i32, &(i32, Option<i32>))| Partition {
            index,
            leader: Some(leader),
            leader_epoch,
            ..Default::default()
        };
        let partitions = (0..).zip(partitions).map(partition).collect();
        Topic { name: "t".to_owned(), id: Uuid([id; 16]), internal: false, partitions }
    }

    #[test]
    fn a_stale_broker_does_not_bring_back_an_old_leader() {
        let known = topic(1, &[(2, Some(5)), (2, Some(5)), (2, Some(0))]);
        let mut found = topic(1, &[(1, Some(4)), (3, Some(6))]);
        assert!(found.keep_later(&known));
        assert_eq!(found, topic(1, &[(2, Some(5)), (3, Some(6)), (2, Some(0))]));
    }

    #[test]
    fn metadata_that_are_not_provably_older_are_accepted() {
        for (known_id, id, epoch) in
            [(1, 1, Some(5)), (1, 1, Some(6)), (1, 1, None), (1, 2, Some(0)), (0, 0, Some(0))]
        {
            let mut found = topic(id, &[(1, epoch)]);
            assert!(!found.keep_later(&topic(known_id, &[(2, Some(5))])), "{id} {epoch:?}");
            assert_eq!(found, topic(id, &[(1, epoch)]));
        }
    }
}
