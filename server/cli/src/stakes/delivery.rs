//! What follows for a topic's records when it begins or ceases to be a holding topic.

use super::backup::Backup;
use super::count::Count;
use super::{Cut, Effect, Stakes, words};
use crate::client::{Cluster, Config, Topic};

/// A bound, since only the scheduler knows which records it has sent. `None` for an empty topic.
fn records(cluster: &mut Cluster, topic: &Topic, configs: &[Config]) -> Option<Count> {
    Some(Count::of(cluster, topic, configs, Cut::Topic).at_most()).filter(|it| !it.is_nothing())
}

/// Of giving a target to a topic that has none.
pub(super) fn of_start(
    cluster: &mut Cluster,
    topic: &Topic,
    configs: &[Config],
    target: &str,
) -> Option<Stakes> {
    let count = records(cluster, topic, configs)?;
    let (summary, backup) =
        (words::start(&topic.name, target, &count), Backup::of(cluster, &count));
    Some(Stakes { effect: Effect::Send, count, backup, summary, undo: None })
}

/// Of removing a topic's target.
pub(super) fn of_stop(
    cluster: &mut Cluster,
    topic: &Topic,
    configs: &[Config],
    target: &str,
) -> Option<Stakes> {
    let count = records(cluster, topic, configs)?;
    let (summary, backup) = (words::stop(&topic.name, target, &count), Backup::of(cluster, &count));
    Some(Stakes { effect: Effect::Stop, count, backup, summary, undo: None })
}
