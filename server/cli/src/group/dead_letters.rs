//! Where the dead letters of a share group go (KIP-1191), and how far they are sent back.

use std::collections::BTreeMap;
use std::ops::Range;

use corelog_wire::error_code::ErrorCode;

use super::{committed, some};
use crate::client::{Cluster, EARLIEST, Found, LATEST, Resource, Topic};
use crate::failure::Failure;

/// The group config that names the dead-letter topic.
pub(super) const TOPIC_CONFIG: &str = "errors.deadletterqueue.topic.name";

/// The dead-letter topic of a share group, if it has one.
pub(super) fn topic_of(cluster: &mut Cluster, group: &str) -> Result<Option<String>, Failure> {
    let configs = cluster.configs(&Resource::group(group))?;
    let config = configs.iter().find(|config| config.name == TOPIC_CONFIG);
    Ok(config.and_then(|config| config.text()).and_then(some))
}

/// Whether the group's letters in `topic` can have copies, as far as the caller may know.
pub(super) fn may_have_copies(
    cluster: &mut Cluster,
    group: &str,
    topic: &str,
) -> Result<bool, Failure> {
    let configs = match cluster.configs(&Resource::group(group)) {
        Err(failure) if failure.has_code(ErrorCode::GroupAuthorizationFailed) => return Ok(true),
        configs => configs?,
    };
    let is = |name: &str, wanted: &str| {
        let text = configs.iter().find(|config| config.name == name).and_then(|it| it.text());
        text.is_some_and(|text| text.trim().eq_ignore_ascii_case(wanted))
    };
    Ok(!is(TOPIC_CONFIG, topic) || is("errors.deadletterqueue.copy.record.enable", "true"))
}

/// The consumer group whose offsets say how far the dead letters of `group` are sent back.
pub(super) fn bookmark(group: &str) -> String {
    format!("{group}.redrive")
}

/// By partition of the dead-letter topic, the offsets that no redrive of `group` has passed.
pub(super) fn waiting(
    cluster: &mut Cluster,
    group: &str,
    topic: &Topic,
) -> Result<BTreeMap<i32, Range<i64>>, Failure> {
    let passed = committed::find(cluster, &bookmark(group), std::slice::from_ref(topic))?;
    let partitions: Vec<i32> = topic.partitions.iter().map(|one| one.index).collect();
    let mut logs = extents(cluster, topic, &partitions)?;
    for (index, log) in &mut logs {
        let offset = passed.get(&(topic.name.clone(), *index));
        // An offset beyond the end belongs to records that the log has lost.
        log.start = log.start.max(offset.copied().filter(|it| *it <= log.end).unwrap_or(0));
    }
    Ok(logs)
}

/// The offsets that the logs of these partitions have.
pub(super) fn extents(
    cluster: &mut Cluster,
    topic: &Topic,
    partitions: &[i32],
) -> Result<BTreeMap<i32, Range<i64>>, Failure> {
    let earliest = cluster.offsets(topic, partitions, EARLIEST)?;
    let latest = cluster.offsets(topic, partitions, LATEST)?;
    let at = |found: &Found, index: &i32| found.get(index).copied().flatten().unwrap_or(0);
    Ok(partitions.iter().map(|index| (*index, at(&earliest, index)..at(&latest, index))).collect())
}
