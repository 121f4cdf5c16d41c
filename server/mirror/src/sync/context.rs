//! What the parts of one round share.

use std::collections::BTreeSet;
use std::sync::Mutex;

use super::peer::{Peer, lock};
use super::plan::configs::Described;
use super::plan::topics::Cluster;
use super::problems::Problems;
use crate::assignment::Assignment;
use crate::report::Problem;

pub(super) const DEFAULT_REPLICAS: &str = "default.replication.factor";
pub(super) const OFFSETS_RETENTION: &str = "offsets.retention.minutes";

pub(super) struct Context<'a> {
    pub(super) work: &'a Assignment,
    pub(super) local: &'a Peer,
    pub(super) source: &'a Peer,
    pub(super) local_cluster: Cluster,
    pub(super) source_cluster: Cluster,
    /// This node's values of the two configs above.
    pub(super) settings: Described,
    /// The mirrored topics whose originals the source still has.
    pub(super) followed: BTreeSet<&'a str>,
    pub(super) promoted: BTreeSet<&'a str>,
    pub(super) problems: Mutex<Problems>,
}

impl Context<'_> {
    pub(super) fn promotes(&self) -> bool {
        !self.promoted.is_empty()
    }

    pub(super) fn report(&self, subject: &str, problem: Problem) {
        lock(&self.problems).add(subject, problem);
    }

    /// A topic's fault is no obstacle to the promotion of other topics.
    pub(super) fn report_topic(&self, topic: &str, mut problem: Problem) {
        problem.is_fault &= !self.promotes() || self.promoted.contains(topic);
        self.report(topic, problem);
    }

    /// Reports a failure, and lets the round go on.
    pub(super) fn tolerate<T>(&self, subject: &str, result: Result<T, Problem>) -> Option<T> {
        result.map_err(|problem| self.report(subject, problem)).ok()
    }
}
