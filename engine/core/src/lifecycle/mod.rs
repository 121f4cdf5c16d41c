//! The broker's registration, heartbeats, fencing and shutdown in a cluster.

#![allow(unused_variables, dead_code)]

use crate::id::{EffectId, Instant};
use crate::io::setup::ShardSetup;

#[derive(Debug)]
pub(crate) struct Lifecycle {}

impl Lifecycle {
    /// `None` on a single node.
    pub(crate) fn new(setup: &ShardSetup) -> Option<Lifecycle> {
        setup.limits.cluster.as_ref().map(|_| Lifecycle {})
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        None
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        false
    }
}
