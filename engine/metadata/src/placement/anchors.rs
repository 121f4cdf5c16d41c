//! Replicas that stay in their directory although the metadata name another
//! (docs/design/placement.md).
//!
//! A controller may commit the assignment of a move that the broker has given up, or has lost in a
//! crash. The log is then *anchored* where it is, until the controller's record is true again.

use std::sync::Arc;

use crate::metadata::Delta;
use crate::metadata::recorded::Anchors;
use crate::placement::{DefaultOwners, Placement};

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
