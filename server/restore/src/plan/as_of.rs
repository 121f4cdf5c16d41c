//! The time of a cluster's restore, and the topics of that time.

use std::collections::{BTreeMap, BTreeSet};

use corelog_base::id::{Timestamp, TopicId};
use corelog_remote::cluster::TopicObject;
use corelog_remote::manifest::{Purpose, RemoteLog, RemoteManifest};

use super::{some, time};
use crate::report::Report;

/// The folder of [`Rewind`].
pub(crate) const REWINDS: &str = "rewinds";

/// Which state of the partitions comes back. The default is the one that their manifests list.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct When {
    pub(crate) as_of: Option<Timestamp>,
    /// Backups were turned off, so any that is left may have records that were deleted since.
    pub(crate) is_ended: bool,
}

impl When {
    /// Whether a partition gets another log than that of its manifest.
    pub(crate) fn replaces(self, is_tiered: bool) -> bool {
        self.as_of.is_some() || (self.is_ended && !is_tiered)
    }
}

/// Makes `log` the state of a manifest. The earlier state stays for `keep_ms`.
pub(crate) fn rewind(
    manifest: &mut RemoteManifest,
    (log, purpose): (&RemoteLog, Purpose),
    now: Timestamp,
    keep_ms: u64,
) {
    let outline = |log: &RemoteLog| (log.start, log.end, log.objects.last().map(|it| it.name));
    // The history gives a log without its pages.
    let log = if outline(log) == outline(&manifest.log) { &manifest.log } else { log }.clone();
    if manifest.history.is_old_format {
        (manifest.log, manifest.purpose) = (log, purpose);
    } else {
        manifest.restore(log, purpose, now, keep_ms);
    }
    // No replica of the new cluster has missed the end of a tier.
    manifest.log.dropped_until = manifest.log.dropped_until.min(manifest.log.start);
}

/// A restore to an earlier time. From its beginning to its cluster's first snapshot, the manifests
/// and the snapshots in the store are of different times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rewind {
    /// The store's, under that cluster.
    pub(crate) generation: u32,
    pub(crate) began: Timestamp,
    pub(crate) as_of: Timestamp,
}

impl Rewind {
    /// Its object has no other content.
    pub(crate) fn key(self) -> String {
        format!("{REWINDS}/{}-{}-{}", self.generation, self.began.0, self.as_of.0)
    }

    pub(crate) fn parse(key: &str) -> Option<Rewind> {
        let mut parts = key.strip_prefix(REWINDS)?.strip_prefix('/')?.split('-');
        let generation = parts.next()?.parse().ok()?;
        let mut next = || parts.next()?.parse().ok().map(Timestamp);
        Some(Rewind { generation, began: next()?, as_of: next()? })
    }
}

/// Fails if the store has no consistent state for a time, or without one for now. `snapshot` is the
/// generation of that time's snapshot, and `own` that of this restore.
pub(crate) fn check_rewinds(
    all: &[Rewind],
    as_of: Option<Timestamp>,
    snapshot: u32,
    own: u32,
) -> Result<(), String> {
    let later = all.iter().filter(|one| one.generation > snapshot && one.generation != own);
    match later.min_by_key(|one| one.began) {
        Some(one) if as_of.is_none_or(|asked| asked >= one.began) => Err(format!(
            "a restore to {} began at {}, and its cluster had saved no metadata by then; pass \
             --as-of @{} to repeat it, or --as-of @{} for the state before it",
            time(one.as_of),
            time(one.began),
            one.as_of.0,
            one.began.0.saturating_sub(1)
        )),
        _ => Ok(()),
    }
}

/// The time of a restore that has `begun`, with a time or without, or else the `asked` one.
pub(crate) fn kept_time(
    begun: Option<Option<Timestamp>>,
    asked: Option<Timestamp>,
) -> Result<Option<Timestamp>, String> {
    match begun {
        Some(None) if asked.is_some() => Err("this restore has begun without a time; repeat it \
             without --as-of, or empty the data directories of this cluster and restore again"
            .to_owned()),
        Some(kept) => Ok(kept),
        None => Ok(asked),
    }
}

/// What has become of the topics since a snapshot.
#[derive(Debug, Default)]
pub(crate) struct Fates {
    /// Those that existed last.
    pub(crate) live: BTreeMap<TopicId, String>,
    /// The deleted ones that the store keeps, each with the time of its deletion.
    pub(crate) kept: BTreeMap<TopicId, Timestamp>,
    /// The deletions by the snapshot's own cluster. A restore may have revived such a topic, and
    /// its cluster may have deleted it again.
    pub(crate) ended: BTreeMap<TopicId, Timestamp>,
    /// All that were ever deleted.
    pub(crate) flagged: BTreeSet<TopicId>,
}

impl Fates {
    /// Keeps the topics that existed at `as_of`, as far as the store still has them. `taken` is the
    /// time of the snapshot. Returns the live topics that do not come back.
    pub(crate) fn choose(
        mut self,
        topics: &mut Vec<(TopicId, TopicObject)>,
        (taken, as_of): (Timestamp, Timestamp),
        report: &mut Report,
    ) -> BTreeMap<TopicId, String> {
        let mut revived = Vec::new();
        topics.retain(|(id, TopicObject { name, .. })| {
            if self.ended.get(id).is_some_and(|deleted| (taken..=as_of).contains(deleted)) {
                return false;
            }
            if self.live.remove(id).is_some() {
                return true;
            }
            match self.kept.get(id) {
                Some(deleted) if (taken..=as_of).contains(deleted) => return false,
                None if self.flagged.contains(id) => {
                    let loss = format!("topic {name}, whose history was purged or has expired");
                    report.lost.insert(loss);
                    return false;
                }
                _ => revived.push(name.clone()),
            }
            true
        });
        if !revived.is_empty() {
            report
                .changed
                .insert(format!("topics that were deleted come back: {}", some(&revived)));
        }
        if !self.live.is_empty() {
            report.changed.insert(format!(
                "topics of a later time count as deleted, so `corelog topic restore` can bring \
                 them back: {}",
                some(&Vec::from_iter(self.live.values()))
            ));
        }
        self.live
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_restore_starts_within_another_ones_rewind() {
        let rewind = Rewind { generation: 2, began: Timestamp(100), as_of: Timestamp(40) };
        assert_eq!(Rewind::parse(&rewind.key()), Some(rewind));
        for (as_of, snapshot, own, is_refused) in [
            (None, 1, 3, true),
            (Some(100), 1, 3, true),
            (Some(99), 1, 3, false),
            (None, 2, 3, false),
            (Some(150), 2, 3, false),
            (Some(101), 1, 2, false),
        ] {
            let result = check_rewinds(&[rewind], as_of.map(Timestamp), snapshot, own);
            assert_eq!(result.is_err(), is_refused, "{as_of:?} {snapshot} {own}");
            assert!(result.err().is_none_or(|why| why.contains("@40") && why.contains("@99")));
        }
    }

    #[test]
    fn a_resumed_restore_keeps_its_time() {
        let (one, two) = (Some(Timestamp(1)), Some(Timestamp(2)));
        for (begun, asked, expected) in [
            (None, two, Some(two)),
            (None, None, Some(None)),
            (Some(one), two, Some(one)),
            (Some(one), None, Some(one)),
            (Some(None), None, Some(None)),
            (Some(None), two, None),
        ] {
            assert_eq!(kept_time(begun, asked).ok(), expected, "{begun:?} {asked:?}");
        }
    }

    #[test]
    fn the_topics_of_a_time_come_back_unless_they_are_gone() {
        let id = |name: char| TopicId([name as u8; 16]);
        let topic =
            |name: char| (id(name), TopicObject { name: name.into(), ..Default::default() });
        let fates = Fates {
            live: ['a', 'z'].map(|name| (id(name), name.to_string())).into(),
            kept: [(id('b'), Timestamp(30)), (id('c'), Timestamp(15))].into(),
            flagged: ['a', 'b', 'c', 'd'].map(id).into(),
            ..Fates::default()
        };
        let (mut topics, mut report) =
            (Vec::from_iter("abcde".chars().map(topic)), Report::default());
        let later = fates.choose(&mut topics, (Timestamp(10), Timestamp(20)), &mut report);
        assert_eq!(String::from_iter(topics.into_iter().map(|one| one.1.name)), "abe");
        assert_eq!(Vec::from_iter(later.into_values()), ["z"]);
        assert!(report.lost.len() == 1 && report.lost.iter().all(|it| it.contains("topic d,")));
    }

    #[test]
    fn a_revived_topic_stays_deleted_at_a_time_after_its_deletion() {
        let id = TopicId([1; 16]);
        for (ended, kept, is_live, comes_back) in [
            (Some(15), Some(15), true, false),
            (Some(15), Some(40), false, false),
            (Some(25), Some(25), true, true),
            (Some(25), Some(40), false, true),
            // A fenced cluster has deleted it.
            (None, Some(15), true, true),
        ] {
            let fates = Fates {
                live: BTreeMap::from_iter(is_live.then(|| (id, "t".to_owned()))),
                kept: BTreeMap::from_iter(kept.map(|at| (id, Timestamp(at)))),
                ended: BTreeMap::from_iter(ended.map(|at| (id, Timestamp(at)))),
                flagged: [id].into(),
            };
            let (mut topics, times) =
                (vec![(id, TopicObject::default())], (Timestamp(10), Timestamp(20)));
            let later = fates.choose(&mut topics, times, &mut Report::default());
            let expected = (comes_back, is_live && !comes_back);
            assert_eq!((!topics.is_empty(), !later.is_empty()), expected, "{ended:?} {kept:?}");
        }
    }
}
