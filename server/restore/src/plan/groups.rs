//! Replays the coordinators' logs into offsets and share state, and lowers both to the restored
//! ends: a position beyond an end would skip new records. An offset below a restored start is
//! raised, or its consumer might begin at the end.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use corelog_base::id::{Offset, ProducerId, TopicPartition};
use corelog_base::record::compress::MAX_DECOMPRESSED;
use corelog_base::record::{BatchHeader, Marker, Record, Records, TransactionEnd, split};
use corelog_coordinator::group::record::{self as group, Committed, OffsetKey};
use corelog_coordinator::share::ShareKey;
use corelog_coordinator::share::state::Backup;
use corelog_coordinator::share::state::record::{self as share, Progress};
use corelog_metadata::mirror::is_reserved_group;
use corelog_metadata::schedule;
use corelog_remote::manifest::RemoteLog;

use super::topics::Planned;
use super::{SHOWN, progress, some};
use crate::report::{Names, Report};

/// A commit or a deletion, with the offset of its record. The later record wins.
type Entry = (Offset, Option<Committed>);

/// One partition of `__consumer_offsets` or of `__share_group_state`.
#[derive(Default)]
pub(crate) struct Replay {
    offsets: BTreeMap<OffsetKey, Entry>,
    pending: BTreeMap<ProducerId, BTreeMap<OffsetKey, Entry>>,
    shares: Option<Backup>,
}

/// What a replayed partition restores.
#[derive(Default)]
pub(crate) struct Positions {
    /// Sorted. Each has its topic's id.
    pub(crate) offsets: Vec<(OffsetKey, Committed)>,
    pub(crate) shares: Vec<(ShareKey, Progress)>,
    /// The groups and queues with a position beyond a restored end.
    pub(crate) lowered: Vec<String>,
    /// The groups with an offset below a restored start.
    pub(crate) raised: BTreeSet<String>,
    /// The groups that began to read a partition after the saved positions.
    pub(crate) restarted_groups: BTreeSet<String>,
    /// The queues that did.
    pub(crate) restarted_queues: BTreeSet<String>,
    /// The holding topics with a partition whose scheduler has lost its progress.
    pub(crate) resent: BTreeSet<String>,
}

impl Positions {
    /// Joins the positions of all partitions, and reports them.
    pub(crate) fn join(parts: Vec<Positions>, report: &mut Report) -> Positions {
        let (mut found, mut lowered) = (Positions::default(), BTreeSet::new());
        for one in parts {
            found.offsets.extend(one.offsets);
            found.shares.extend(one.shares);
            lowered.extend(one.lowered);
            found.raised.extend(one.raised);
            found.restarted_groups.extend(one.restarted_groups);
            found.restarted_queues.extend(one.restarted_queues);
            found.resent.extend(one.resent);
        }
        found.lowered.extend(lowered);
        let mut groups =
            BTreeSet::from_iter(found.offsets.iter().map(|(key, _)| key.group.as_str()));
        groups.retain(|group| !is_reserved_group(group) && *group != schedule::GROUP);
        let queues = BTreeSet::from_iter(found.shares.iter().map(|(key, _)| &*key.group));
        // The two topics were saved at different times, so an id may be in both.
        let dropped = Vec::from_iter(queues.intersection(&groups));
        (report.groups, report.queues) = (groups.len(), queues.len() - dropped.len());
        if !dropped.is_empty() {
            let names = some(&dropped);
            report.lost.insert(format!("the queues whose ids also have consumer offsets: {names}"));
        }
        found.shares.retain(|(key, _)| !groups.contains(&*key.group));
        found.restarted_queues.retain(|queue| !groups.contains(queue.as_str()));
        if !found.lowered.is_empty() {
            let names = some(&found.lowered);
            report.changed.insert(format!("offsets are lowered to the restored ends: {names}"));
        }
        if !found.raised.is_empty() {
            let names = some(&Vec::from_iter(&found.raised));
            report.changed.insert(format!("offsets are raised to the restored starts: {names}"));
        }
        if !found.resent.is_empty() {
            report.changed.insert(format!(
                "holding topics send their records again, in the partitions without a usable \
                 saved progress: {}",
                some(&Vec::from_iter(&found.resent))
            ));
        }
        report.restarted_groups =
            note_restarts(&found.restarted_groups, "groups", "at the first record", report);
        report.restarted_queues =
            note_restarts(&found.restarted_queues, "queues", "where they began", report);
        found
    }
}

/// Adds the line about the groups or queues that start over, and returns their list.
fn note_restarts(all: &BTreeSet<String>, kind: &str, place: &str, report: &mut Report) -> Names {
    let listed = Names::of(all);
    let rest = match listed.omitted {
        0 if all.len() <= SHOWN => String::new(),
        0 => "; `-o json` lists all".to_owned(),
        _ => format!("; `-o json` has room for only the first {}", listed.names.len()),
    };
    if !all.is_empty() {
        report.changed.insert(format!(
            "{kind} that began to read a partition after the saved positions start over there, \
             {place}: {}{rest}",
            some(&Vec::from_iter(all))
        ));
    }
    listed
}

impl Replay {
    pub(crate) fn of_shares() -> Replay {
        Replay { shares: Some(Backup::default()), ..Replay::default() }
    }

    /// Takes the next batches, but no record below `start`.
    pub(crate) fn add(&mut self, batches: &Bytes, start: Offset) -> Result<(), String> {
        for batch in split(batches) {
            let (header, batch) = batch.map_err(|why| why.to_string())?;
            if let Some(marker) = Marker::of(&header, &batch) {
                self.end(header.producer_id, marker.end);
            }
            let within = header.is_transactional().then_some(header.producer_id);
            each_record(&header, &batch, |record| {
                if record.offset >= start { self.record(record, within) } else { Ok(()) }
            })?;
        }
        Ok(())
    }

    fn record(
        &mut self,
        record: &Record<'_>,
        within: Option<ProducerId>,
    ) -> Result<(), group::DecodeError> {
        let Some(key) = record.key else { return Ok(()) };
        if let Some(shares) = &mut self.shares {
            share::Record::decode(key, record.value)?.iter().for_each(|one| shares.apply(one));
        } else if let Some(group::Record::Offset(key, value)) =
            group::Record::decode(key, record.value)?
        {
            let table = match within {
                Some(producer) => self.pending.entry(producer).or_default(),
                None => &mut self.offsets,
            };
            table.insert(key, (record.offset, value));
        }
        Ok(())
    }

    /// Ends a producer's transaction.
    pub(crate) fn end(&mut self, producer: ProducerId, end: TransactionEnd) {
        let pending = self.pending.remove(&producer).filter(|_| end == TransactionEnd::Committed);
        for (key, entry) in pending.into_iter().flatten() {
            if self.offsets.get(&key).is_none_or(|(at, _)| *at < entry.0) {
                self.offsets.insert(key, entry);
            }
        }
    }

    /// The positions in these topics, which are sorted by name.
    pub(crate) fn positions(self, topics: &[Planned]) -> Positions {
        let mut positions = Positions::default();
        for (key, (_, committed)) in self.offsets {
            let Some(mut committed) = committed else { continue };
            let Some(log) = log_of(&key, &mut committed, topics) else { continue };
            // The checkpoints and marks of mirrors are offsets at their sources.
            let is_local = !is_reserved_group(key.group.as_str());
            let is_scheduler = key.group.as_str() == schedule::GROUP;
            if is_scheduler {
                progress::truncate(&mut committed, log.end);
            }
            if is_local && committed.offset > log.end {
                committed.offset = log.end;
                // Uploads were late, so the target may lack any record that counts as sent.
                if is_scheduler {
                    committed.metadata = "".into();
                    positions.resent.insert(key.topic.to_string());
                } else {
                    positions.lowered.push(key.group.to_string());
                }
            } else if is_local && (Offset::ZERO..log.start).contains(&committed.offset) {
                committed.offset = log.start;
                positions.raised.extend((!is_scheduler).then(|| key.group.to_string()));
            }
            positions.offsets.push((key, committed));
        }
        if let Some(shares) = self.shares {
            let restored = restored_log(topics);
            let end = |one| restored(one).map(|log| log.end);
            positions.shares = shares.lowered(end);
            let whole = shares.lowered(|one| end(one).map(|_| Offset(i64::MAX)));
            let changed = whole.iter().zip(&positions.shares).filter(|(old, new)| old.1 != new.1);
            positions.lowered.extend(changed.map(|(old, _)| old.0.group.to_string()));
        }
        positions
    }
}

/// Passes the records of a batch to `take`, unless they are markers.
pub(super) fn each_record(
    header: &BatchHeader,
    batch: &Bytes,
    mut take: impl FnMut(&Record<'_>) -> Result<(), group::DecodeError>,
) -> Result<(), String> {
    if header.is_control() || header.count() == 0 {
        return Ok(());
    }
    let records = Records::open(header, batch, MAX_DECOMPRESSED).map_err(|why| why.to_string())?;
    for record in records.iter() {
        let record = record.map_err(|why| why.to_string())?;
        take(&record).map_err(|why| format!("offset {}: {why}", record.offset))?;
    }
    Ok(())
}

/// The restored log that a commit is for. A commit without a topic id gets that of its topic.
pub(super) fn log_of<'a>(
    key: &OffsetKey,
    committed: &mut Committed,
    topics: &'a [Planned],
) -> Option<&'a RemoteLog> {
    let topic = &topics[topics.binary_search_by(|topic| topic.name().cmp(&key.topic)).ok()?];
    let is_same_topic = *committed.topic.get_or_insert(topic.id) == topic.id;
    topic.logs.get(usize::try_from(key.partition).ok()?).filter(|_| is_same_topic)
}

/// Finds the restored log of a partition.
pub(super) fn restored_log<'a>(
    topics: &'a [Planned],
) -> impl Fn(TopicPartition) -> Option<&'a RemoteLog> {
    let logs = BTreeMap::from_iter(topics.iter().map(|topic| (topic.id, &topic.logs[..])));
    move |one| logs.get(&one.topic).copied()?.get(one.index.0 as usize)
}
