//! The controller of this process: its status, and the counts that the control thread derives from
//! its metadata.

use std::time::Duration;

use corelog_core::autopilot::settings::{Mode, Settings};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Reason;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::request::ControllerStatus;
use tokio::time::timeout;

use crate::monitor::Monitor;
use crate::report::{Check, Problem};

/// The controller's part of a scrape.
pub(crate) struct ControllerScrape {
    pub(crate) status: ControllerStatus,
    /// `None` until the controller has metadata.
    pub(crate) counts: Option<ClusterCounts>,
}

impl ControllerScrape {
    pub(super) fn of(status: ControllerStatus) -> ControllerScrape {
        let counts = status.image.metadata_version().map(|_| ClusterCounts::of(&status.image));
        ControllerScrape { status, counts }
    }
}

/// Counts over the committed metadata.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClusterCounts {
    pub(crate) high_watermark: u64,
    pub(crate) active_brokers: u64,
    pub(crate) fenced_brokers: u64,
    pub(crate) topics: u64,
    pub(crate) partitions: u64,
    pub(crate) offline: u64,
    /// Partitions that their first replica does not lead. As in Kafka, offline ones count too.
    pub(crate) imbalanced: u64,
    pub(crate) autopilot: Mode,
    /// The reassignments in progress, in the order of [`Reason::ALL`].
    pub(crate) moving: [u64; Reason::ALL.len()],
}

impl ClusterCounts {
    fn of(image: &Image) -> ClusterCounts {
        let fenced_brokers = image.brokers().filter(|broker| broker.is_fenced).count() as u64;
        let mut counts = ClusterCounts {
            high_watermark: image.version(),
            active_brokers: image.brokers().count() as u64 - fenced_brokers,
            fenced_brokers,
            topics: image.topic_count() as u64,
            partitions: image.partition_count(),
            autopilot: Settings::of(image).mode,
            ..ClusterCounts::default()
        };
        for topic in image.topics() {
            for partition in topic.partitions_from(0) {
                let Some(state) = topic.partition(partition.index) else { continue };
                if !state.adding.is_empty() || !state.removing.is_empty() {
                    let last = image.last_move(partition);
                    counts.moving[last.map_or(Reason::Operator, |it| it.reason) as usize] += 1;
                }
                counts.offline += u64::from(state.leader == BrokerId::NONE);
                counts.imbalanced += u64::from(state.replicas.first() != Some(&state.leader));
            }
        }
        counts
    }
}

/// Asks the controller for its status.
pub(super) async fn status(monitor: &Monitor, wait: Duration) -> Result<ControllerStatus, Problem> {
    let starting = || Problem::new(Check::Running, "the controller is starting", "wait");
    let source = monitor.controller.get().ok_or_else(starting)?;
    let status = timeout(wait, source()).await.map_err(|_| {
        let reason = format!("the controller has not responded within {wait:?}");
        let remedy = "check the machine's load; restart the node if this lasts";
        Problem::new(Check::Controller, reason, remedy)
    })?;
    let remedy = "start it again when it has ended";
    status.ok_or_else(|| Problem::new(Check::Running, "the controller is stopping", remedy))
}

/// The failing checks of a controller that responds.
pub(super) fn problems(monitor: &Monitor, status: &ControllerStatus) -> Vec<Problem> {
    let reason = "the controller knows no leader of the quorum";
    let remedy = "start a majority of the voters and check the network between them; see \
                  `corelog cluster status`";
    let problem = || Problem::new(Check::Quorum, reason, remedy);
    status
        .leader
        .voter
        .is_none()
        .then(problem)
        .or_else(|| missing_vote(monitor))
        .into_iter()
        .collect()
}

/// A node is starting until its controller votes, also if its broker serves already.
pub(super) fn missing_vote(monitor: &Monitor) -> Option<Problem> {
    let reason = "the controller is starting, and does not vote yet";
    let remedy = "wait, and stop no other voter; if this lasts, the node's log has the reason";
    monitor.awaits_vote().then(|| Problem::new(Check::Running, reason, remedy))
}
