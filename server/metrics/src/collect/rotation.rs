//! Chooses the few positions of groups whose age one survey of the recorder reads.
//!
//! A stuck group may be only one record behind, so the largest lags in records would miss it. The
//! positions that have not moved since the last survey therefore take turns as well.

use std::collections::{HashMap, HashSet};

use corelog_core::id::{Offset, TopicPartition};

/// Reads in one survey: for the positions that are furthest behind, and for unmoved ones.
const FURTHEST: usize = if cfg!(test) { 1 } else { 20 };
const UNMOVED: usize = if cfg!(test) { 2 } else { 50 };

/// The offset that a group reads next.
pub(super) type Position = (TopicPartition, Offset);

#[derive(Default)]
pub(super) struct Rotation {
    survey: u64,
    /// The positions of the last survey, each with the survey that has last read it, or 0.
    last_read: HashMap<Position, u64>,
}

impl Rotation {
    /// Begins a survey that has found groups behind at these positions, the furthest first. Each
    /// position comes with whether its age needs a read. Returns the positions to read.
    pub(super) fn choose(&mut self, behind: &[(Position, bool)]) -> HashSet<Position> {
        self.survey += 1;
        let earlier = std::mem::take(&mut self.last_read);
        let (mut chosen, mut unmoved) = (HashSet::new(), Vec::new());
        for &(position, needs_read) in behind {
            let last_read = earlier.get(&position).copied();
            let is_shared = self.last_read.insert(position, last_read.unwrap_or(0)).is_some();
            if is_shared || !needs_read {
                continue;
            }
            if chosen.len() < FURTHEST {
                chosen.insert(position);
            } else {
                unmoved.extend(last_read.map(|survey| (survey, position)));
            }
        }
        unmoved.sort_by_key(|(survey, _)| *survey);
        chosen.extend(unmoved.into_iter().take(UNMOVED).map(|(_, position)| position));
        self.last_read.extend(chosen.iter().map(|position| (*position, self.survey)));
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_unmoved_position_gets_its_turn() {
        let mut rotation = Rotation::default();
        let at = |offset: &i64| (TopicPartition::default(), Offset(*offset));
        // Two groups move, and two share a position. The age at offset 4 is known.
        for (behind, expected) in [
            ([10, 20, 1, 1, 2, 3, 4], &[10][..]),
            ([11, 21, 1, 1, 2, 3, 4], &[11, 1, 2]),
            ([12, 22, 1, 1, 2, 3, 4], &[12, 3, 1]),
            ([13, 23, 1, 1, 2, 3, 4], &[13, 2, 1]),
        ] {
            let chosen = rotation.choose(&behind.map(|offset| (at(&offset), offset != 4)));
            assert_eq!(chosen, expected.iter().map(at).collect::<HashSet<_>>(), "{behind:?}");
        }
    }
}
