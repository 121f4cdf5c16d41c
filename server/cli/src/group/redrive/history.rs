//! Finds the earlier letters of a job. A broker writes a letter again if it cannot know that the
//! first one has arrived, and a redrive may have run in between.

use std::collections::BTreeMap;

use super::letters::{Claim, Letter, Origin};
use super::position::Fate;

/// A set of origins, as a bitmap for each 64 offsets.
#[derive(Default)]
struct Origins(BTreeMap<Origin, u64>);

impl Origins {
    fn place(origin: &Origin) -> (Origin, u64) {
        (Origin { offset: origin.offset >> 6, ..origin.clone() }, 1 << (origin.offset & 63))
    }

    fn insert(&mut self, origin: &Origin) {
        let (word, bit) = Origins::place(origin);
        *self.0.entry(word).or_default() |= bit;
    }

    fn contains(&self, origin: &Origin) -> bool {
        let (word, bit) = Origins::place(origin);
        self.0.get(&word).is_some_and(|bits| bits & bit != 0)
    }
}

/// Keeps a passed letter only if a waiting one has the same origin.
#[derive(Default)]
pub(super) struct History {
    waiting: Origins,
    /// The origins of several waiting letters.
    repeated: Origins,
    passed: BTreeMap<Origin, Vec<Claim>>,
    /// The passed letters of unknown fate, each with its partition.
    uncertain: BTreeMap<Origin, Vec<(i32, Claim)>>,
}

impl History {
    /// Notes a letter that this redrive may take. All of these come first.
    pub(super) fn note_waiting(&mut self, letter: &Letter) {
        match self.waiting.contains(&letter.key.origin) {
            true => self.repeated.insert(&letter.key.origin),
            false => self.waiting.insert(&letter.key.origin),
        }
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.0.is_empty()
    }

    /// Notes a letter that an earlier redrive has passed. A job's letters come in their order.
    pub(super) fn note_earlier(&mut self, partition: i32, letter: &Letter, fate: Fate) {
        let (origin, claim) = (&letter.key.origin, &letter.claim);
        if !self.waiting.contains(origin) {
            return;
        }
        match fate {
            Fate::Taken => self.passed.entry(origin.clone()).or_default().push(claim.clone()),
            Fate::Unknown => {
                self.uncertain.entry(origin.clone()).or_default().push((partition, claim.clone()));
            }
            // This letter was no duplicate, so no equal letter before it was sent.
            Fate::Unsent => {
                if let Some(earlier) = self.uncertain.get_mut(origin) {
                    let own = (partition, claim.copy, &claim.topic_id);
                    earlier.retain(|(at, other)| (*at, other.copy, &other.topic_id) != own);
                }
            }
        }
    }

    /// The letters for this origin that an earlier redrive may or may not have sent.
    pub(super) fn uncertain(&self, origin: &Origin) -> impl Iterator<Item = &Claim> {
        self.uncertain.get(origin).into_iter().flatten().map(|(_, claim)| claim)
    }

    /// A waiting letter is taken.
    pub(super) fn note_taken(&mut self, letter: &Letter) {
        if self.repeated.contains(&letter.key.origin) {
            self.passed.entry(letter.key.origin.clone()).or_default().push(letter.claim.clone());
        }
    }

    /// The topic has refused the job of a taken letter.
    pub(super) fn forget(&mut self, origin: &Origin, claim: &Claim) {
        if let Some(claims) = self.passed.get_mut(origin) {
            claims.retain(|other| other != claim);
        }
    }

    /// The letters so far that name this origin.
    pub(super) fn of(&self, origin: &Origin) -> &[Claim] {
        self.passed.get(origin).map_or(&[], Vec::as_slice)
    }
}
