//! Which partitions this broker says that it leads: all but those of a directory that is missing or
//! has failed (KIP-112).

use std::sync::Arc;

use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::metadata::record::DirectoryId;
use corelog_core::metadata::{Image, Topic};

use crate::broker::Broker;

/// What is known of that at one moment.
pub(crate) struct Leadership {
    pub(crate) image: Arc<Image>,
    pub(crate) broker: i32,
    pub(crate) offline: Vec<DirectoryId>,
}

impl Leadership {
    /// An only directory counts as online whatever happens: clients have nowhere else to go, and
    /// learn more from the errors of its partitions.
    pub(crate) async fn of(broker: &Broker) -> Leadership {
        let in_use = &broker.shard.identity().directories;
        let online: Vec<usize> = match in_use.len() {
            1 => vec![0],
            _ => {
                let all = broker.directories().await.into_iter();
                all.filter_map(|one| Some(one.online?.0.into())).collect()
            }
        };
        let image = broker.image();
        let is_offline = |id: &DirectoryId| online.iter().all(|at| in_use[*at].id != id.0);
        let offline = image.directories().keys().copied().filter(is_offline).collect();
        Leadership { image, broker: broker.id(), offline }
    }

    /// The leader of a partition, or -1, and its offline replicas.
    pub(crate) fn of_partition(&self, topic: &Topic, index: u32) -> (i32, Vec<i32>) {
        let partition = TopicPartition { topic: topic.id, index: PartitionIndex(index) };
        match self.offline.iter().any(|id| self.image.directory(partition) == Some(*id)) {
            true => (-1, vec![self.broker]),
            false => (self.broker, Vec::new()),
        }
    }
}
