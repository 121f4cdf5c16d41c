//! The leaders that this broker reports: in a cluster those of the metadata. A single node leads
//! all partitions but those of a directory that is missing or has failed (KIP-112).

use std::sync::Arc;

use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::metadata::record::DirectoryId;
use corelog_core::metadata::{Image, Topic};
use corelog_wire::error_code::ErrorCode;

use crate::call::Call;
use crate::cluster_view::{ClusterView, PartitionView};

/// What is known of that at one moment.
pub(crate) struct Leadership {
    pub(crate) image: Arc<Image>,
    pub(crate) broker: i32,
    pub(crate) offline: Vec<DirectoryId>,
    pub(crate) cluster: Option<ClusterView>,
}

impl Leadership {
    /// An only directory counts as online whatever happens: clients have nowhere else to go, and
    /// learn more from the errors of its partitions.
    pub(crate) async fn of(call: &Call) -> Leadership {
        let broker = &call.broker;
        if let Some(view) = call.cluster_view() {
            let (image, offline) = (view.image.clone(), Vec::new());
            return Leadership { image, broker: broker.id(), offline, cluster: Some(view) };
        }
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
        Leadership { image, broker: broker.id(), offline, cluster: None }
    }

    /// The leader and replicas of a partition.
    pub(crate) fn of_partition(&self, topic: &Topic, index: u32) -> PartitionView {
        let partition = TopicPartition { topic: topic.id, index: PartitionIndex(index) };
        if let Some(view) = &self.cluster {
            return view.partition(topic, partition.index);
        }
        let (error, leader, offline) =
            match self.offline.iter().any(|id| self.image.directory(partition) == Some(*id)) {
                true => (ErrorCode::LeaderNotAvailable, -1, vec![self.broker]),
                false => (ErrorCode::None, self.broker, Vec::new()),
            };
        PartitionView {
            error,
            leader,
            leader_epoch: topic.epochs(partition.index).leader.0,
            replicas: vec![self.broker],
            isr: vec![self.broker],
            offline,
            ..PartitionView::default()
        }
    }
}
