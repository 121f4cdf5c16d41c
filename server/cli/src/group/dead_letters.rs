//! Where the dead letters of a share group go (KIP-1191), and how far they are sent back.

use std::collections::BTreeMap;
use std::ops::Range;

use corelog_core::group::redrive::{SUFFIX, TOPIC_CONFIG};
use corelog_core::record::Record;
use corelog_wire::error_code::ErrorCode;

use super::dead_letter_topic::is_true;
use super::{committed, some};
use crate::acl;
use crate::client::{Cluster, EARLIEST, Found, LATEST, Resource, Topic};
use crate::consume::{self, Print, schema_header as last_header};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::counted;

pub(crate) const COPY_CONFIG: &str = "errors.deadletterqueue.copy.record.enable";

/// The most records, and bytes of their keys and values, that are read to count a group's letters.
const COUNTED_RECORDS: i64 = 50_000;
const COUNTED_BYTES: usize = 16 << 20;

/// The dead-letter topic of a share group, if it has one.
pub(super) fn topic_of(cluster: &mut Cluster, group: &str) -> Result<Option<String>, Failure> {
    let configs = cluster.configs(&Resource::group(group))?;
    let config = configs.iter().find(|config| config.name == TOPIC_CONFIG);
    Ok(config.and_then(|config| config.text()).and_then(some))
}

/// Whether a redrive sends the copy of a deleted record. Nothing can confirm such a copy, so
/// any producer of the dead-letter topic could write to the group's topics. The group's own
/// config decides. Without one, copies are trusted only where everybody may write everywhere.
pub(super) fn trusts_copies(cluster: &mut Cluster, group: &str) -> Result<bool, Failure> {
    let configs = match cluster.configs(&Resource::group(group)) {
        Err(failure) if failure.has_code(ErrorCode::GroupAuthorizationFailed) => return Ok(false),
        configs => configs?,
    };
    match configs.iter().find(|config| config.name == COPY_CONFIG && !config.is_default()) {
        Some(config) => Ok(config.text().is_some_and(is_true)),
        None => acl::has_authorizer(cluster).map(|has| !has),
    }
}

/// The consumer group whose offsets say how far the dead letters of `group` are sent back.
pub(super) fn bookmark(group: &str) -> String {
    format!("{group}{SUFFIX}")
}

/// Whether a record says that it is a dead letter of `group`.
pub(super) fn is_letter_of(group: &str, record: &Record<'_>) -> bool {
    last_header(record, "__dlq.errors.group") == Some(group.as_bytes())
}

/// The letters of a group that no redrive has passed. Other groups may use the same topic.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Waiting {
    pub(super) letters: i64,
    /// Offsets that were not read, and may hold further letters.
    pub(super) unread: i64,
    /// Offsets that were deleted before a redrive had passed them.
    pub(super) deleted: i64,
}

/// The offsets of a log that were deleted before a redrive had `passed` them.
pub(super) fn deleted_unpassed(log: &Range<i64>, passed: Option<i64>) -> i64 {
    committed::records_behind(passed.unwrap_or(0), log.start)
}

/// Nothing shows whose letters the deleted offsets held, since groups may share the topic.
pub(super) fn deletion_notice(topic: &str, offsets: i64) -> String {
    format!(
        "dead letters may be lost: retention or `topic delete-records` deleted {} of `{}` that no \
         redrive had read; to keep letters longer, raise that topic's retention.ms",
        counted(offsets as usize, "offset"),
        Escaped(topic)
    )
}

struct Tally<'a> {
    group: &'a str,
    letters: i64,
    records: i64,
    bytes: usize,
    /// The offset behind the last record that was read.
    next: i64,
}

impl Print for Tally<'_> {
    fn record(&mut self, partition: i32, record: &Record<'_>) -> Result<bool, Failure> {
        if self.wants(partition) {
            self.letters += i64::from(is_letter_of(self.group, record));
            self.records += 1;
            self.bytes +=
                [record.key, record.value].iter().flatten().map(|it| it.len()).sum::<usize>();
            self.next = record.offset.0 + 1;
        }
        Ok(true)
    }

    fn wants(&self, _: i32) -> bool {
        self.records < COUNTED_RECORDS && self.bytes < COUNTED_BYTES
    }
}

/// Counts the waiting letters, as far as the limits and the caller's right to read allow.
pub(super) fn waiting(
    cluster: &mut Cluster,
    group: &str,
    topic: &Topic,
) -> Result<Waiting, Failure> {
    let (mut tally, mut unread) = (Tally { group, letters: 0, records: 0, bytes: 0, next: 0 }, 0);
    let (logs, deleted) = unpassed(cluster, group, topic)?;
    for (partition, offsets) in logs {
        tally.next = offsets.start;
        if !offsets.is_empty() && tally.wants(partition) {
            match consume::read_range(cluster, topic, partition, offsets.clone(), &mut tally) {
                Ok(()) if tally.wants(partition) => continue,
                Err(failure) if failure.has_code(ErrorCode::TopicAuthorizationFailed) => {}
                result => result?,
            }
        }
        unread += committed::records_behind(tally.next, offsets.end);
    }
    Ok(Waiting { letters: tally.letters, unread, deleted })
}

/// By partition of the dead-letter topic, the offsets that no redrive of `group` has passed.
/// With them comes the number of such offsets that are deleted.
fn unpassed(
    cluster: &mut Cluster,
    group: &str,
    topic: &Topic,
) -> Result<(BTreeMap<i32, Range<i64>>, i64), Failure> {
    let passed = committed::find(cluster, &bookmark(group), std::slice::from_ref(topic))?;
    let partitions: Vec<i32> = topic.partitions.iter().map(|one| one.index).collect();
    let mut logs = extents(cluster, topic, &partitions)?;
    let mut deleted = 0;
    for (index, log) in &mut logs {
        let offset = passed.get(&(topic.name.clone(), *index));
        deleted += deleted_unpassed(log, offset.copied());
        // An offset beyond the end belongs to records that the log has lost.
        log.start = log.start.max(offset.copied().filter(|it| *it <= log.end).unwrap_or(0));
    }
    Ok((logs, deleted))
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
