//! Finds the partition that makes a fetch response unreadable, such as by a batch above the limit
//! for responses. Otherwise that partition would hold up all others of its connection. No I/O.

use std::collections::BTreeSet;

use corelog_wire::messages::fetch::{FetchRequest, FetchResponse};

use super::place::{self, Id};
use super::session::{Session, Wanted};
use crate::batches::Malformed;
use crate::source::lacks_memory;

const TRIAL_BYTES: usize = 1 << 20;

/// The batch to blame for a response that was unreadable with its partition alone.
pub(super) fn batch(offset: i64, why: String) -> Malformed {
    Malformed { offset, lacks_memory: lacks_memory(&why), why }
}

/// A bisection by fetches whose records are dropped.
pub(super) struct Search {
    suspects: Vec<(Id, Wanted)>,
    /// The first half of the suspects.
    trial: Session,
}

impl Search {
    pub(super) fn new(suspects: Vec<(Id, Wanted)>) -> Search {
        Search { suspects, trial: Session::default() }
    }

    fn half(&self) -> usize {
        self.suspects.len().div_ceil(2)
    }

    /// The next fetch and its version, unless all partitions are cleared.
    pub(super) fn request(&mut self, newest: i16) -> Option<(FetchRequest, i16)> {
        self.trial = Session::default();
        for (id, wanted) in &self.suspects[..self.half()] {
            self.trial.set(*id, Some(wanted.clone()));
        }
        let request = FetchRequest { session_epoch: -1, ..self.trial.request(0, TRIAL_BYTES) };
        (!self.trial.is_empty()).then_some((request, self.trial.version(newest)))
    }

    /// A broker withholds a large batch behind any other, so records clear only their partitions.
    pub(super) fn read(&mut self, response: FetchResponse) {
        let mut answers = self.trial.answers(response).ok().flatten().unwrap_or_default();
        answers.retain(|one| one.result.as_ref().is_ok_and(|found| place::has_batch(&found.1)));
        let served = BTreeSet::from_iter(answers.iter().map(|one| one.id));
        if served.is_empty() {
            let half = self.half();
            self.suspects.drain(..half);
        }
        self.suspects.retain(|(id, _)| !served.contains(id));
    }

    /// The response was unreadable. Returns the partition if the fetch had only one.
    pub(super) fn failed(&mut self) -> Option<(Id, Wanted)> {
        self.suspects.truncate(self.half());
        if self.suspects.len() == 1 { self.suspects.pop() } else { None }
    }
}
