//! Tells a group that has read on in this cluster from one that was rewound at the source.

use std::collections::BTreeMap;

/// An offset that the source no longer shows is forgotten after so many rounds.
const REMEMBERED_ROUNDS: u8 = 120;

/// A local topic id and a partition.
pub(crate) type Place = ([u8; 16], i32);

/// By group.
#[derive(Debug, Default)]
pub(crate) struct Baselines(BTreeMap<String, Baseline>);

/// One group's offsets at the source, beyond which only a local client can have committed.
#[derive(Debug, Default)]
pub(crate) struct Baseline(BTreeMap<Place, Seen>);

#[derive(Debug)]
struct Seen {
    /// Nothing while a rewind is due.
    offset: Option<i64>,
    age: u8,
}

impl Baselines {
    pub(crate) fn of(&mut self, group: &str) -> &mut Baseline {
        self.0.entry(group.to_owned()).or_default()
    }

    pub(crate) fn next_round(&mut self) {
        self.0.retain(|_, group| {
            group.0.retain(|_, seen| {
                seen.age += 1;
                seen.age < REMEMBERED_ROUNDS
            });
            !group.0.is_empty()
        });
    }
}

impl Baseline {
    /// Whether the local offset stays, because it has passed a source that stands still. At the
    /// first look, only a leader epoch shows that: the sync commits none.
    pub(crate) fn keeps(&mut self, at: Place, source: i64, local: i64, has_epoch: bool) -> bool {
        let stands = self.0.get(&at).map_or(has_epoch, |seen| seen.offset == Some(source));
        let offset = (stands || local <= source).then_some(source);
        self.0.insert(at, Seen { offset, age: 0 });
        stands && local > source
    }

    /// The source's offset was committed here, or local members have overruled it.
    pub(crate) fn settle(&mut self, at: Place, source: i64) {
        self.0.insert(at, Seen { offset: Some(source), age: 0 });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Place = ([1; 16], 0);

    #[test]
    fn a_local_offset_stays_until_the_source_commits_another() {
        // Each round has the source's offset, the local one, and whether the local one stays.
        for (has_epoch, rounds) in [
            (false, [(5, 5, false), (5, 8, true), (5, 9, true)]),
            (false, [(5, -1, false), (5, 8, true), (6, 8, false)]),
            (false, [(8, 8, false), (5, 8, false), (5, 8, false)]),
            (false, [(5, 5, false), (8, 5, false), (5, 8, false)]),
            (false, [(5, 8, false), (5, 8, false), (5, 5, false)]),
            (true, [(5, 8, true), (4, 8, false), (4, 8, false)]),
        ] {
            let mut all = Baselines::default();
            for (source, local, stays) in rounds {
                all.next_round();
                assert_eq!(all.of("g").keeps(AT, source, local, has_epoch), stays, "{rounds:?}");
            }
        }
    }

    #[test]
    fn a_group_that_the_source_lacks_is_forgotten() {
        let mut all = Baselines::default();
        all.of("g").settle(AT, 5);
        assert!(all.of("g").keeps(AT, 5, 8, false));
        for _ in 0..REMEMBERED_ROUNDS {
            all.next_round();
        }
        assert!(all.0.is_empty());
    }
}
