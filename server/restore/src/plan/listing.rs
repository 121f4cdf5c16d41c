//! Sums up a topic's manifests for `corelog topic history`.

use corelog_base::id::Timestamp;
use corelog_remote::manifest::RemoteManifest;

use super::known::Known;
use super::{some, time};
use crate::listing::TopicHistory;

/// What one partition's manifest says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    /// It is missing, or lists no object.
    Empty,
    Damaged,
    Saved {
        /// Earlier states have expired.
        from: Timestamp,
        /// When its earliest state ended, or else its last upload.
        first: Timestamp,
        until: Timestamp,
        bytes: u64,
        history_bytes: u64,
        is_ended: bool,
    },
}

impl Extent {
    pub(crate) fn of(manifest: &RemoteManifest) -> Extent {
        let (history, is_ended) = (&manifest.history, manifest.is_ended());
        if manifest.stored_bytes() == 0 {
            return Extent::Empty;
        }
        // The end of the backups is itself no time that can be restored.
        let last = history.changes.iter().rfind(|one| one.before.start < one.before.end);
        let paged_end = history.pages.last().map_or(history.from, |page| page.times[1]);
        let until = match last {
            _ if !is_ended => manifest.log.saved,
            // An upload is listed a little after the time up to which it has the records.
            Some(change) => {
                let earlier = history.changes.iter().take_while(|one| one.time < change.time);
                let listing = earlier.filter(|one| one.before.end < change.before.end);
                listing.map(|one| one.time).fold(change.before.saved, Timestamp::max)
            }
            None => Timestamp(paged_end.0.saturating_sub(1)),
        };
        let paged = history.pages.first().map(|page| page.times[0]);
        Extent::Saved {
            from: manifest.restorable_from(),
            first: paged.or(history.changes.first().map(|one| one.time)).unwrap_or(until),
            until,
            bytes: manifest.stored_bytes(),
            history_bytes: history.bytes(),
            is_ended,
        }
    }
}

/// `extents` has an entry for each partition.
pub(crate) fn row(topic: &Known, extents: &[Extent]) -> TopicHistory {
    let ms = |time: Option<Timestamp>| time.map(|time| time.0);
    let mut row = TopicHistory {
        name: topic.name.clone(),
        id: topic.id.to_string(),
        created_ms: ms(topic.created),
        deleted_ms: ms(topic.deleted),
        expires_ms: ms(topic.expires),
        partitions: topic.past.current.partitions,
        ..TopicHistory::default()
    };
    let mut earliest = i64::MAX;
    for extent in extents {
        if let Extent::Saved { from, first, until, bytes, history_bytes, .. } = *extent {
            earliest = earliest.min(first.0).min(until.0);
            row.from_ms = row.from_ms.max(Some(from.0));
            row.until_ms = row.until_ms.max(Some(until.0));
            row.bytes = row.bytes.saturating_add(bytes);
            row.history_bytes = row.history_bytes.saturating_add(history_bytes);
        }
    }
    row.from_ms = row.from_ms.map(|from| if from > 0 { from } else { earliest });
    if topic.deleted.is_some() {
        row.bytes = row.bytes.max(topic.bytes);
        row.history_bytes = row.bytes;
    }
    row.notes = notes(topic, extents, row.until_ms.map(Timestamp));
    // An idle topic's last upload may be older than its history.
    row.until_ms = row.until_ms.max(row.from_ms);
    row
}

fn notes(topic: &Known, extents: &[Extent], until: Option<Timestamp>) -> Vec<String> {
    let those = |has: &dyn Fn(&Extent) -> bool| {
        let indexes = extents.iter().enumerate().filter(|(_, extent)| has(extent));
        let indexes = Vec::from_iter(indexes.map(|(index, _)| index.to_string()));
        (!indexes.is_empty()).then(|| some(&indexes))
    };
    let is_deleted = topic.deleted.is_some();
    let damaged = those(&|one| *one == Extent::Damaged);
    let empty = those(&|one| *one == Extent::Empty).filter(|_| is_deleted && until.is_some());
    let ended = those(&|one| matches!(one, Extent::Saved { is_ended: true, .. }));
    let unsaved = match until {
        _ if !is_deleted => None,
        Some(last) => Some(format!("it lacks any records that came after {}", time(last))),
        None if damaged.is_none() => Some("the store has none of its records".to_owned()),
        None => None,
    };
    let brief = "it was deleted before its configs and its number of partitions were saved";
    let all = [
        damaged.map(|list| format!("the manifests of these partitions are damaged: {list}")),
        unsaved,
        empty.map(|list| format!("the store has no record of these partitions: {list}")),
        ended.map(|_| "its backups have ended, so a restore needs a time before that".to_owned()),
        (!topic.has_configs).then(|| brief.to_owned()),
    ];
    all.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use corelog_base::id::TopicId;
    use corelog_remote::cluster::TopicObject;
    use corelog_remote::past::DeletedTopic;

    use super::*;

    fn saved(from: i64, first: i64, until: i64) -> Extent {
        let [from, first, until] = [from, first, until].map(Timestamp);
        Extent::Saved { from, first, until, bytes: 10, history_bytes: 1, is_ended: false }
    }

    #[test]
    fn a_row_has_the_times_that_hold_for_all_partitions_and_says_what_is_missing() {
        let (id, last) = (TopicId([1; 16]), TopicObject::default());
        let deleted = |last| Known::deleted(id, DeletedTopic { last, ..Default::default() }, None);
        let (live, gone, brief) =
            (Known::live(id, last.clone(), None), deleted(Some(last)), deleted(None));
        for (topic, extents, times, history_bytes, notes) in [
            (&live, [saved(0, 3, 8), saved(0, 2, 9)], Some((2, 9)), 2, &[][..]),
            (&live, [saved(5, 6, 8), saved(0, 2, 7)], Some((5, 8)), 2, &[]),
            (&live, [saved(0, 9, 8), Extent::Empty], Some((8, 8)), 1, &[]),
            (&gone, [saved(9, 8, 8); 2], Some((9, 9)), 20, &["00.008Z"]),
            (&live, [Extent::Empty, Extent::Damaged], None, 0, &["damaged: 1"]),
            (&gone, [saved(0, 3, 8), Extent::Empty], Some((3, 8)), 10, &["00.008Z", "tions: 1"]),
            (&brief, [Extent::Empty; 2], None, 0, &["none of its records", "before its configs"]),
        ] {
            let row = row(topic, &extents);
            assert_eq!((row.from_ms.zip(row.until_ms), row.history_bytes), (times, history_bytes));
            assert_eq!(row.notes.len(), notes.len(), "{row:?}");
            assert!(row.notes.iter().zip(notes).all(|(note, it)| note.contains(it)), "{row:?}");
        }
    }
}
