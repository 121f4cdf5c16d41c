//! Finds the objects that a partition had at some time.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Offset, Timestamp, TopicPartition};

use super::{Change, HistoryPage, State};
use crate::frame::Malformed;
use crate::manifest::{ObjectRef, PageRef, Purpose, RemoteLog, RemoteManifest};
use crate::{keys, page};

/// The objects that the caller has read, by key.
pub type Pages = BTreeMap<String, Bytes>;

/// Why there is no result, or none yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unresolved {
    /// The caller must read these objects, and ask again.
    Needs(Vec<String>),
    /// The history begins only at this time.
    Before(Timestamp),
    /// Backups were off at that time.
    NotSaved,
    /// The history has not begun, since the first copy is incomplete.
    Filling,
    /// The object with this key is unusable.
    Damaged(String, Malformed),
}

impl fmt::Display for Unresolved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unresolved::Needs(keys) => write!(f, "{} of its pages are not read", keys.len()),
            Unresolved::Before(_) => f.write_str("its history begins after that time"),
            Unresolved::NotSaved => f.write_str("it had no backup at that time"),
            Unresolved::Filling => f.write_str("its first backup is incomplete"),
            Unresolved::Damaged(key, why) => write!(f, "the object {key} has {why}"),
        }
    }
}

/// A partition as of some time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    /// What the manifest listed then. It has no pages.
    pub log: RemoteLog,
    /// The same in short.
    pub state: State,
    later: Vec<ObjectRef>,
    epochs: Vec<(LeaderEpoch, Offset)>,
    saved: Timestamp,
}

impl Resolved {
    /// The log with the objects that were listed later, but may have records from before the time.
    /// None of their batches is compacted, so they may be cut anywhere.
    #[must_use]
    pub fn extended(self) -> RemoteLog {
        let mut log = RemoteLog { saved: self.saved, ..self.log };
        self.later.into_iter().for_each(|object| log.push(object, &self.epochs));
        log
    }
}

struct Reader<'a> {
    partition: TopicPartition,
    manifest: &'a RemoteManifest,
    pages: &'a Pages,
}

/// The entries of one generation, from the changes that have retired them and from the manifest.
#[derive(Default)]
struct Found {
    epochs: Vec<(LeaderEpoch, Offset)>,
    pages: Vec<PageRef>,
    objects: Vec<ObjectRef>,
}

/// The state that the manifest listed at a time.
pub fn resolve(
    partition: TopicPartition,
    manifest: &RemoteManifest,
    time: Timestamp,
    pages: &Pages,
) -> Result<Resolved, Unresolved> {
    if manifest.is_filling() {
        return Err(Unresolved::Filling);
    }
    if time < manifest.restorable_from() {
        return Err(Unresolved::Before(manifest.restorable_from()));
    }
    let reader = Reader { partition, manifest, pages };
    let (mut changes, mut next) = reader.changes_after(time)?;
    let (state, keep_ms) = match changes.first() {
        Some(change) => (change.before, change.keep_ms),
        None => (manifest.state(), manifest.history.keep_ms),
    };
    let is_off = keep_ms.is_none() && !manifest.history.is_old_format;
    if is_off && state.purpose == Purpose::Backup && state.start == state.end {
        return Err(Unresolved::NotSaved);
    }
    let (mut last, mut at) = (state, 1);
    while last.saved < time && at <= changes.len() {
        if at == changes.len() && next <= manifest.history.pages.len() {
            changes.extend(reader.changes(next)?);
            next += 1;
        }
        let later = changes.get(at).map_or(manifest.state(), |change| change.before);
        let is_whole = later.start <= last.end && later.compacted <= state.end.max(state.compacted);
        if later.generation != state.generation || later.end < last.end || !is_whole {
            break;
        }
        (last, at) = (later, at + 1);
    }
    let found = reader.find(changes, next, State { end: last.end, ..state })?;
    reader.assemble(found, state, last)
}

/// All states, each with the time at which it began. The present one is the last.
pub fn states(
    partition: TopicPartition,
    manifest: &RemoteManifest,
    pages: &Pages,
) -> Result<Vec<(Timestamp, State)>, Unresolved> {
    let (reader, paged) = (Reader { partition, manifest, pages }, &manifest.history.pages);
    reader.need(paged.iter().map(|page| keys::history(partition, page.name)))?;
    let (mut since, mut all) = (manifest.restorable_from(), Vec::new());
    for index in 0..=paged.len() {
        for change in reader.changes(index)? {
            if change.time > since || !all.is_empty() {
                all.push((std::mem::replace(&mut since, change.time), change.before));
            }
        }
    }
    all.push((since, manifest.state()));
    Ok(all)
}

impl Reader<'_> {
    fn need(&self, keys: impl Iterator<Item = String>) -> Result<(), Unresolved> {
        let missing = Vec::from_iter(keys.filter(|key| !self.pages.contains_key(key)));
        if missing.is_empty() { Ok(()) } else { Err(Unresolved::Needs(missing)) }
    }

    fn read<T>(
        &self,
        key: String,
        decode: impl FnOnce(&[u8]) -> Result<T, Malformed>,
    ) -> Result<T, Unresolved> {
        match self.pages.get(&key) {
            Some(bytes) => decode(bytes).map_err(|why| Unresolved::Damaged(key, why)),
            None => Err(Unresolved::Needs(vec![key])),
        }
    }

    /// The changes of a page. The manifest's own count as one more page.
    fn changes(&self, index: usize) -> Result<Vec<Change>, Unresolved> {
        let history = &self.manifest.history;
        let Some(page) = history.pages.get(index) else { return Ok(history.changes.clone()) };
        self.read(keys::history(self.partition, page.name), |bytes| page.decode(bytes))
    }

    /// The changes of one page from the first after `time` on, and the index of the next page.
    /// The search runs backwards, so that a time from a clock that was ahead hides no later state.
    fn changes_after(&self, time: Timestamp) -> Result<(Vec<Change>, usize), Unresolved> {
        let history = &self.manifest.history;
        let count = history.pages.len();
        let mut index = match history.pages.iter().rposition(|page| page.times[0] <= time) {
            _ if history.changes.iter().any(|change| change.time <= time) => count,
            Some(index) => index + usize::from(history.pages[index].times[1] <= time),
            None => 0,
        };
        loop {
            let mut changes = self.changes(index)?;
            let past = changes.iter().rposition(|change| change.time <= time);
            changes.drain(..past.map_or(0, |at| at + 1));
            index += 1;
            if !changes.is_empty() || index > count {
                return Ok((changes, index));
            }
        }
    }

    /// The entries for the offsets of `wanted`: in `changes`, from the page `next` on, or live.
    fn find(&self, changes: Vec<Change>, next: usize, wanted: State) -> Result<Found, Unresolved> {
        let (paged, mut changes) = (&self.manifest.history.pages, changes);
        let matters =
            |page: &HistoryPage| page.offsets.start < wanted.end && page.offsets.end > wanted.start;
        let is_over = changes.iter().any(|change| change.before.generation != wanted.generation);
        let rest = (next..=paged.len()).filter(|at| !is_over && paged.get(*at).is_none_or(matters));
        let unread = rest.clone().filter_map(|at| paged.get(at));
        self.need(unread.map(|page| keys::history(self.partition, page.name)))?;
        for index in rest {
            changes.extend(self.changes(index)?);
        }
        let mut found = Found::default();
        changes.retain(|change| change.before.generation == wanted.generation);
        for Change { retired, .. } in changes {
            found.epochs.extend(retired.epochs);
            found.pages.extend(retired.pages);
            found.objects.extend(retired.objects);
        }
        if self.manifest.history.generation.number == wanted.generation {
            let log = &self.manifest.log;
            found.epochs.extend(&log.epochs);
            found.pages.extend(&log.pages);
            found.objects.extend(&log.objects);
        }
        found.pages.retain(|page| page.end > wanted.start && page.name.base < wanted.end);
        found.pages.dedup();
        Ok(found)
    }

    /// The log of `state`, and its further objects up to the end of `last`.
    fn assemble(&self, found: Found, state: State, last: State) -> Result<Resolved, Unresolved> {
        let Found { epochs, pages, mut objects } = found;
        self.need(pages.iter().map(|one| keys::page(self.partition, one.name)))?;
        for one in &pages {
            let key = keys::page(self.partition, one.name);
            objects.extend(self.read(key, |bytes| page::decode(one, bytes))?);
        }
        objects.retain(|one| one.end > state.start && one.end <= last.end);
        objects.sort_by_key(|one| one.name);
        objects.dedup();
        let is_consecutive = objects.windows(2).all(|pair| pair[0].end == pair[1].name.base)
            && objects.last().map_or(state.start, |one| one.end) == last.end;
        let later = objects.split_off(objects.partition_point(|one| one.end <= state.end));
        let epochs = ascending(epochs, state.start);
        let State { start, end, saved, compacted, .. } = state;
        let log = RemoteLog {
            start,
            end,
            bytes: objects.iter().map(|one| u64::from(one.bytes)).sum(),
            saved,
            dropped_until: self.manifest.log.dropped_until,
            compacted,
            epochs: epochs.iter().copied().filter(|(_, first)| *first < end).collect(),
            pages: Vec::new(),
            objects,
        };
        if !is_consecutive || !log.is_valid() || later.first().is_some_and(|it| it.name.base != end)
        {
            return Err(Unresolved::Damaged(keys::manifest(self.partition), Malformed::Invalid));
        }
        Ok(Resolved { log, state, later, epochs, saved: last.saved })
    }
}

/// Joins lists of epochs, each of which may repeat the last epoch of its predecessor.
fn ascending(all: Vec<(LeaderEpoch, Offset)>, start: Offset) -> Vec<(LeaderEpoch, Offset)> {
    let mut epochs: Vec<(LeaderEpoch, Offset)> = Vec::new();
    for (epoch, first) in all {
        if epochs.last().is_none_or(|(last, _)| *last < epoch) {
            let first = first.max(start);
            while epochs.pop_if(|(_, other)| *other >= first).is_some() {}
            epochs.push((epoch, first));
        }
    }
    epochs
}
