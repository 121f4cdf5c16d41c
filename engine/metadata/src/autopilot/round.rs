//! The input and the output of one round of the planner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::autopilot::history::Line;
use crate::autopilot::report::Reports;
use crate::finding::Finding;
use crate::id::{Now, TopicPartition};
use crate::metadata::Image;
use crate::metadata::image::Reason;
use crate::metadata::record::BrokerId;

/// What the active controller knows. It is cheap to build, and owns its data.
#[derive(Clone, Debug)]
pub struct Situation {
    /// The controller's clocks.
    pub now: Now,
    /// Its newest metadata, with the settings and the moves in progress.
    pub image: Arc<Image>,
    /// The reports that it has received since it became active.
    pub reports: Reports,
    /// The nodes in `drained.nodes`, which are in maintenance.
    pub drained: BTreeSet<BrokerId>,
    /// The broker that is sidelined as slow.
    pub sidelined: Option<BrokerId>,
    /// The `replica.memory.bytes` of the brokers that have a limit.
    pub replica_memory: BTreeMap<BrokerId, u64>,
}

/// A change of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The partition.
    pub partition: TopicPartition,
    /// Its partition epoch in the situation. The controller drops the move if that has changed.
    pub partition_epoch: i32,
    /// The new replicas; `None` cancels the move in progress. If they differ from the present ones
    /// only in their order, the controller also elects the first.
    pub replicas: Option<Vec<BrokerId>>,
    /// The goal that it serves.
    pub reason: Reason,
    /// What the history says once the controller has committed it.
    pub line: Line,
}

/// The result of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// The moves to begin now, at most one for each partition.
    pub moves: Vec<Move>,
    /// What is in progress, has just ended, is advised, or is declined.
    pub lines: Vec<Line>,
    /// What an operator must know of.
    pub findings: Vec<Finding>,
}
