//! Replicas that stay in their directory although the metadata name another
//! (docs/design/placement.md).
//!
//! A controller may commit the assignment of a move that the broker has given up, or has lost in a
//! crash. The log is then *anchored* where it is, until the controller's record is true again.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::TopicPartition;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::{Delta, Image};
use crate::placement::{DefaultOwners, NO_DIRECTORY, Placement};

/// The directory in which each anchored replica is.
pub type Anchors = BTreeMap<TopicPartition, DirectoryId>;

/// The directory that the metadata name for a broker's replica, if they name one.
#[must_use]
pub fn recorded_directory(
    image: &Image,
    broker: BrokerId,
    partition: TopicPartition,
) -> Option<DirectoryId> {
    let mut replicas = image.topic_by_id(partition.topic)?.replicas(partition.index);
    replicas.find(|(id, _)| *id == broker)?.1.filter(|id| !NO_DIRECTORY.contains(id))
}

impl Placement {
    /// The replicas that are not where the metadata say.
    #[must_use]
    pub fn anchors(&self) -> &Arc<Anchors> {
        &self.owners.defaults.anchors
    }

    /// The same with other anchors.
    #[must_use]
    pub fn anchored(mut self, anchors: Arc<Anchors>) -> Placement {
        Arc::make_mut(&mut self.owners.defaults).anchors = anchors;
        self
    }

    /// As [`defaults_for`](Self::defaults_for), for a change after which these anchors hold.
    #[must_use]
    pub fn anchored_defaults_for(
        &self,
        delta: &Delta,
        anchors: Arc<Anchors>,
    ) -> Arc<DefaultOwners> {
        if *self.anchors() == anchors {
            return self.defaults_for(delta);
        }
        // Neither the beginning of an anchor nor its end moves a replica.
        let both = self.anchors().iter().chain(&*anchors).map(|(one, id)| (*one, *id));
        let mut defaults = self.clone().anchored(Arc::new(both.collect())).defaults_for(delta);
        Arc::make_mut(&mut defaults).anchors = anchors;
        defaults
    }
}
