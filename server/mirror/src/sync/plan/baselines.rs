//! Tells a group that has read on in this cluster from one that was rewound at the source.
//!
//! A mark is saved before the commit that it announces, so that a crash between the two writes
//! neither loses a rewind nor causes one.

use std::collections::BTreeMap;

use super::offsets::Position;

/// A mark whose offset the source no longer shows leaves the memory after so many rounds.
const REMEMBERED_ROUNDS: u8 = 120;

/// A local partition. An adoption makes it another, since the source has taken over its groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) topic: [u8; 16],
    pub(crate) partition: i32,
    /// The topic's `mirror.adopted`, or 0.
    pub(crate) adopted: i64,
}

/// By group.
#[derive(Debug, Default)]
pub(crate) struct Baselines(BTreeMap<String, Baseline>);

/// One group's offsets at the source, beyond which only a local client can have committed.
#[derive(Debug, Default)]
pub(crate) struct Baseline(BTreeMap<Place, Loaded>);

#[derive(Debug)]
struct Loaded {
    mark: Option<Mark>,
    is_saved: bool,
    age: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    source: i64,
    /// The local offset from which a rewind is due. Any other offset came after that rewind.
    rewinds: Option<i64>,
}

impl Mark {
    /// Nothing for a mark from before the last adoption.
    fn read(saved: &Position, at: Place) -> Option<Mark> {
        let (rewinds, adopted) =
            saved.metadata.split_once('@').unwrap_or((saved.metadata.as_str(), "0"));
        let mark = Mark { source: saved.offset, rewinds: rewinds.parse().ok() };
        (adopted.parse() == Ok(at.adopted)).then_some(mark)
    }

    fn position(self, at: Place) -> Position {
        let mut metadata = self.rewinds.map(|local| local.to_string()).unwrap_or_default();
        if at.adopted != 0 {
            metadata = format!("{metadata}@{}", at.adopted);
        }
        Position { offset: self.source, metadata }
    }
}

impl Loaded {
    fn set(&mut self, mark: Mark) {
        self.is_saved &= self.mark == Some(mark);
        (self.mark, self.age) = (Some(mark), 0);
    }
}

impl Baselines {
    pub(crate) fn of(&mut self, group: &str) -> &mut Baseline {
        self.0.entry(group.to_owned()).or_default()
    }

    pub(crate) fn next_round(&mut self) {
        self.0.retain(|_, group| {
            group.0.retain(|_, loaded| {
                loaded.age += 1;
                loaded.age < REMEMBERED_ROUNDS
            });
            !group.0.is_empty()
        });
    }
}

impl Baseline {
    pub(crate) fn is_loaded(&self, at: Place) -> bool {
        self.0.contains_key(&at)
    }

    /// A mark in memory is at least as new as the saved one.
    pub(crate) fn load(&mut self, at: Place, saved: Option<&Position>) {
        let mark = saved.and_then(|saved| Mark::read(saved, at));
        self.0.entry(at).or_insert(Loaded { mark, is_saved: mark.is_some(), age: 0 });
    }

    /// Whether the local offset stays, because it has passed a source that stands still. Without a
    /// mark, only a leader epoch shows that: the sync commits none. In an adopted topic such a
    /// commit may be older than the source's.
    pub(crate) fn keeps(&mut self, at: Place, source: i64, local: i64, has_epoch: bool) -> bool {
        let Some(loaded) = self.0.get_mut(&at) else { return false };
        let stands = |mark: Mark| mark.source == source && mark.rewinds != Some(local);
        let (stands, is_beyond) =
            (loaded.mark.map_or(has_epoch && at.adopted == 0, stands), local > source);
        loaded.set(Mark { source, rewinds: (is_beyond && !stands).then_some(local) });
        is_beyond && stands
    }

    /// Whether the source has had an offset here.
    pub(crate) fn is_marked(&self, at: Place) -> bool {
        self.0.get(&at).is_some_and(|loaded| loaded.mark.is_some())
    }

    /// Whether a local offset has come from the source, so that it goes when the source's does.
    pub(crate) fn is_copied(&self, at: Place, local: i64, has_epoch: bool) -> bool {
        let mark = self.0.get(&at).and_then(|loaded| loaded.mark);
        mark.is_some_and(|mark| mark.rewinds == Some(local) || !has_epoch && local <= mark.source)
    }

    /// The saved mark is deleted.
    pub(crate) fn forget(&mut self, at: Place) {
        self.0.remove(&at);
    }

    /// Whether the sync may change the local offset.
    pub(crate) fn is_saved(&self, at: Place) -> bool {
        self.0.get(&at).is_some_and(|loaded| loaded.is_saved)
    }

    /// What to save. `renews` saves an unchanged mark too, against its expiry.
    pub(crate) fn due(&self, at: Place, renews: bool) -> Option<Position> {
        self.0
            .get(&at)
            .filter(|loaded| renews || !loaded.is_saved)?
            .mark
            .map(|mark| mark.position(at))
    }

    pub(crate) fn saved(&mut self, at: Place, saved: &Position) {
        if let Some(loaded) = self.0.get_mut(&at) {
            loaded.is_saved = loaded.mark == Mark::read(saved, at);
        }
    }

    /// The source's offset was committed here, or local members have overruled it.
    pub(crate) fn settle(&mut self, at: Place, source: i64) {
        if let Some(loaded) = self.0.get_mut(&at) {
            loaded.set(Mark { source, rewinds: None });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Place = Place { topic: [1; 16], partition: 0, adopted: 0 };
    /// A round's writes: the mark, the group's offset, and the settled mark.
    const ALL: usize = 3;

    /// One partition of a group in this cluster.
    #[derive(Default)]
    struct Site {
        memory: Baseline,
        saved: Option<Position>,
        local: i64,
        has_epoch: bool,
        writes: usize,
    }

    impl Site {
        /// A round that ends after so many steps.
        fn round(&mut self, source: i64, steps: usize) {
            self.memory.load(AT, self.saved.as_ref());
            let stays = self.memory.keeps(AT, source, self.local, self.has_epoch);
            for step in 0..steps {
                if step != 1 {
                    self.save();
                } else if !stays && self.local != source {
                    assert!(self.memory.is_saved(AT));
                    (self.local, self.has_epoch) = (source, false);
                    self.memory.settle(AT, source);
                }
            }
        }

        fn save(&mut self) {
            if let Some(position) = self.memory.due(AT, false) {
                self.memory.saved(AT, &position);
                (self.saved, self.writes) = (Some(position), self.writes + 1);
            }
        }
    }

    #[test]
    fn a_local_offset_stays_until_the_source_commits_another() {
        // Each round has the source's offset, a local client's commit before the round, the steps
        // that the round completes, and the local offset afterwards.
        for rounds in [
            [(5, None, ALL, 5), (5, Some(8), ALL, 8), (5, Some(9), ALL, 9)],
            [(5, None, ALL, 5), (5, Some(8), ALL, 8), (6, None, ALL, 6)],
            [(5, None, ALL, 5), (5, Some(2), ALL, 5), (5, Some(8), ALL, 8)],
            [(5, None, ALL, 5), (8, None, ALL, 8), (5, None, ALL, 5)],
            [(8, None, ALL, 8), (5, None, ALL, 5), (5, Some(8), ALL, 8)],
            [(5, Some(8), ALL, 5), (5, None, ALL, 5), (5, Some(8), ALL, 8)],
            // A step forward is interrupted.
            [(5, None, ALL, 5), (8, None, 1, 5), (8, None, ALL, 8)],
            [(5, None, ALL, 5), (8, None, 1, 5), (8, Some(9), ALL, 9)],
            [(5, None, ALL, 5), (8, None, 2, 8), (8, Some(9), ALL, 9)],
            [(5, None, ALL, 5), (8, None, 2, 8), (5, None, ALL, 5)],
            // A rewind is interrupted.
            [(8, None, ALL, 8), (5, None, 0, 8), (5, None, ALL, 5)],
            [(8, None, ALL, 8), (5, None, 1, 8), (5, None, ALL, 5)],
            [(8, None, ALL, 8), (5, None, 1, 8), (4, None, ALL, 4)],
            [(8, None, ALL, 8), (5, None, 2, 5), (5, Some(7), ALL, 7)],
            [(8, None, ALL, 8), (5, None, 2, 5), (5, Some(9), ALL, 9)],
        ] {
            for restarts in [false, true] {
                let mut site = Site::default();
                for (source, commit, steps, expected) in rounds {
                    if restarts {
                        site.memory = Baseline::default();
                    }
                    site.local = commit.unwrap_or(site.local);
                    site.round(source, steps);
                    assert_eq!(site.local, expected, "{rounds:?} {restarts}");
                }
            }
        }
    }

    #[test]
    fn without_a_mark_a_leader_epoch_shows_a_local_client() {
        let mut site = Site { local: 8, has_epoch: true, ..Site::default() };
        for (source, expected) in [(5, 8), (4, 4)] {
            site.round(source, ALL);
            assert_eq!(site.local, expected);
        }
    }

    #[test]
    fn an_adoption_voids_marks_and_leader_epochs() {
        let (at, mut baseline) = (Place { adopted: 9, ..AT }, Baseline::default());
        baseline.load(at, Some(&Position { offset: 5, metadata: String::new() }));
        assert!(!baseline.keeps(at, 5, 8, true));
        baseline.settle(at, 5);
        let (saved, mut restarted) = (baseline.due(at, false), Baseline::default());
        restarted.load(at, saved.as_ref());
        assert!(restarted.keeps(at, 5, 8, false));
    }

    #[test]
    fn only_an_offset_that_came_from_the_source_goes_with_it() {
        for (mark, local, has_epoch, expected) in [
            (Some(5), 5, false, true),
            (Some(5), 3, false, true),
            (Some(5), 8, false, false),
            (Some(5), 5, true, false),
            (None, 5, false, false),
        ] {
            let mut baseline = Baseline::default();
            baseline
                .load(AT, mark.map(|offset| Position { offset, metadata: String::new() }).as_ref());
            assert_eq!(baseline.is_copied(AT, local, has_epoch), expected, "{mark:?} {local}");
        }
    }

    #[test]
    fn only_a_change_at_the_source_is_saved() {
        let mut site = Site::default();
        for (source, local, writes) in [(5, 0, 1), (5, 5, 0), (6, 5, 1), (6, 9, 0), (4, 9, 2)] {
            (site.local, site.writes) = (local, 0);
            site.round(source, ALL);
            assert_eq!(site.writes, writes, "{source} {local}");
            assert_eq!(site.memory.due(AT, true), site.saved);
        }
    }

    #[test]
    fn an_offset_waits_until_its_mark_is_loaded_and_saved() {
        let mut baseline = Baseline::default();
        assert!(!baseline.keeps(AT, 5, 8, false));
        assert_eq!((baseline.is_saved(AT), baseline.due(AT, true)), (false, None));
        baseline.load(AT, None);
        baseline.keeps(AT, 5, 0, false);
        let outdated = baseline.due(AT, false).expect("a new mark");
        baseline.keeps(AT, 6, 0, false);
        baseline.saved(AT, &outdated);
        assert!(!baseline.is_saved(AT));
    }

    #[test]
    fn a_group_that_the_source_lacks_leaves_the_memory() {
        let mut all = Baselines::default();
        all.of("g").load(AT, None);
        for _ in 0..REMEMBERED_ROUNDS {
            assert!(all.of("g").is_loaded(AT));
            all.next_round();
        }
        assert!(all.0.is_empty());
    }
}
