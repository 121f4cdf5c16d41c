//! T7 and T8: the earlier states of one partition in the store, and the objects that they need.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::id::{Timestamp, TopicPartition};
use corelog_core::remote::history::{self, Item, State, Unresolved};
use corelog_core::remote::keys;
use corelog_core::remote::manifest::{RemoteLog, RemoteManifest};
use corelog_core::remote::memory::MemoryStore;

use super::history::SKEW_MS;
use super::listing::{Listing, Parsed, objects};
use crate::sim::model::Check;
use crate::sim::rng::mix;

/// What a broker with backups promises.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Promise {
    /// The keep time of the manifest's writer.
    pub(super) keep_ms: i64,
    /// The shortest keep time of any broker.
    pub(super) least_ms: i64,
    /// The most by which a state is older than the time that it stands for.
    pub(super) spacing_ms: i64,
}

/// A version of the manifest.
#[derive(Debug)]
struct Version {
    /// The time that its writer has given it.
    since: i64,
    state: State,
    /// The keys of its log.
    keys: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(super) struct Past {
    versions: Vec<Version>,
    /// When the last version reached the store.
    written: i64,
    /// The keys that a log has dropped, each with the end of its keep time.
    retired: BTreeMap<String, i64>,
}

impl Past {
    /// Notes a new manifest of a broker with backups.
    pub(super) fn relist(&mut self, new: &Listing, promise: Promise, wall: i64) -> Check {
        let (history, state) = (&new.manifest.history, new.manifest.state());
        if history.is_old_format || new.manifest.is_filling() {
            self.versions.clear();
            return Ok(());
        }
        let (since, written) =
            (history.last_change().0, std::mem::replace(&mut self.written, wall));
        if let Some(old) = self.versions.last() {
            if (old.since, old.state) == (since, state) {
                self.versions.pop();
            } else if old.state != state && !(written - SKEW_MS..=wall + SKEW_MS).contains(&since) {
                return Err(format!("T8: {state:?} is dated {since}, not {written}..{wall}"));
            } else {
                let dropped = old.keys.difference(&new.keys);
                self.retired.extend(dropped.map(|key| (key.clone(), since + promise.keep_ms)));
            }
        }
        self.versions.push(Version { since, state, keys: new.keys.clone() });
        Ok(())
    }

    /// T7: nothing that a log has dropped is deleted before its keep time. Returns whether it is
    /// such a key.
    pub(super) fn on_deleted(&self, key: &str, wall: i64) -> Result<bool, String> {
        match self.retired.get(key) {
            Some(until) if wall + SKEW_MS < *until => {
                Err(format!("T7: {key} is deleted {} ms before its keep time", until - wall))
            }
            retired => Ok(retired.is_some()),
        }
    }

    /// T8: a random time resolves to the state of then, with its objects. Returns them, at times
    /// with the objects that were listed later, unless the time is rightly beyond the history.
    pub(super) fn recall(
        &self,
        (partition, manifest): (TopicPartition, &RemoteManifest),
        (store, parsed): (&MemoryStore, &mut Parsed),
        (promise, wall): (Promise, i64),
    ) -> Result<Option<Listing>, String> {
        let (random, count) = (mix(manifest.writes ^ wall as u64), self.versions.len());
        // Most of the older versions have expired.
        let age = (random % 64).min(random >> 58) as usize;
        let Some(chosen) = self.versions.get(count.saturating_sub(1 + age)) else {
            return Ok(None);
        };
        let time = chosen.since + (random >> 8) as i64 % (2 * promise.spacing_ms);
        let resolved = match history::resolve(partition, manifest, Timestamp(time), &store.objects)
        {
            Ok(resolved) => resolved,
            Err(Unresolved::Before(from)) => {
                let is_right = from.0 <= wall + SKEW_MS - promise.least_ms
                    || from <= manifest.history.generation.began
                    || self.versions.first().is_some_and(|first| from.0 <= first.since);
                let why = || format!("T8: the history begins at {}, and it is {wall}", from.0);
                return is_right.then_some(None).ok_or_else(why);
            }
            Err(why) => return Err(format!("T8: as of {time}: {why:?}")),
        };
        let listing = |log: RemoteLog, parsed: &mut Parsed| {
            let then = RemoteManifest::new(String::new(), manifest.claim, manifest.purpose, log);
            Listing::of(partition, then, store, parsed).map_err(|why| format!("T8: {why}"))
        };
        let then = listing(resolved.log.clone(), parsed)?;
        self.check_state(resolved.state, &then, time, promise)?;
        Ok(Some(if random & 128 == 0 { then } else { listing(resolved.extended(), parsed)? }))
    }

    /// One write may add objects and drop others, so a state may have the start of one version and
    /// the end of the next.
    fn check_state(&self, state: State, then: &Listing, time: i64, promise: Promise) -> Check {
        let last = self.versions.iter().rposition(|one| one.since <= time).unwrap_or(0);
        let earliest = time - promise.spacing_ms - SKEW_MS;
        let first = self.versions[..last].iter().rposition(|one| one.since < earliest).unwrap_or(0);
        let close = &self.versions[first..=last];
        let close = || close.iter().filter(|one| one.state.generation == state.generation);
        let ends = |it: State| it.end == state.end || (it.start == it.end && it.end > state.end);
        let lacked = close().flat_map(|one| &one.keys).find(|key| {
            Item::of(key).is_some_and(|Item { name, kind }| {
                kind == history::Kind::Object
                    && (state.start..state.end).contains(&name.base)
                    && !then.keys.contains(*key)
            })
        });
        if close().any(|one| one.state.start == state.start)
            && close().any(|one| ends(one.state))
            && lacked.is_none()
        {
            return Ok(());
        }
        let expected = self.versions[last].state;
        Err(format!(
            "T8: as of {time} the state is {state:?}, not {expected:?}, without {lacked:?}"
        ))
    }
}

/// T3: the keys that the history lists must exist, except its strays, which a deposed leader may
/// delete. Returns them all.
pub(super) fn retired_keys(
    (partition, manifest): (TopicPartition, &RemoteManifest),
    store: &MemoryStore,
) -> Result<BTreeSet<String>, String> {
    let (mut used, mut changes) = (BTreeSet::new(), manifest.history.changes.clone());
    for page in &manifest.history.pages {
        let key = keys::history(partition, page.name);
        let bytes = store.objects.get(&key).ok_or_else(|| format!("T3: {key} is missing"))?;
        changes.extend(page.decode(bytes).map_err(|why| format!("T3: {key}: {why:?}"))?);
        used.insert(key);
    }
    for history::Change { before, retired, .. } in changes {
        used.extend(retired.strays.iter().map(|stray| stray.key(partition)));
        let (pages, inline) = (retired.pages, retired.objects);
        let log = RemoteLog { pages, objects: inline, ..RemoteLog::starting_at(before.start) };
        objects((partition, &log), store, &mut used)?;
    }
    Ok(used)
}
