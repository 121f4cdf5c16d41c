//! A partition's failures that may pass: when to try again, and when to tell.

use crate::copy::lag::Millis;
use crate::report::{CopyState, Problem};

/// For this long a failure may be an election, or stale metadata.
pub(crate) const GRACE: Millis = 10_000;
const FIRST_PAUSE: Millis = 50;
const LONGEST_PAUSE: Millis = 2_000;

/// The failures of one side, the source or the local log, since its last success.
#[derive(Debug, Default)]
pub(super) struct Trouble {
    since: Option<Millis>,
    problem: Option<Box<Problem>>,
    pause: Millis,
    retry_at: Option<Millis>,
}

impl Trouble {
    pub(super) fn note(&mut self, problem: Option<Problem>, now: Millis) {
        self.since.get_or_insert(now);
        self.problem = problem.map(Box::new);
    }

    /// Notes a failure, and delays the next attempt.
    pub(super) fn back_off(&mut self, problem: Problem, now: Millis) {
        self.note(Some(problem), now);
        self.pause = (2 * self.pause).clamp(FIRST_PAUSE, LONGEST_PAUSE);
        self.retry_at = Some(now + self.pause);
    }

    pub(super) fn retry_at(&self) -> Option<Millis> {
        self.retry_at
    }

    pub(super) fn wake(&mut self, now: Millis) {
        self.retry_at.take_if(|at| *at <= now);
    }

    pub(super) fn exists(&self) -> bool {
        self.since.is_some()
    }

    /// `state` with the latest problem, once the failures have lasted.
    pub(super) fn lasting(
        &self,
        state: CopyState,
        now: Millis,
    ) -> Option<(CopyState, Option<Problem>)> {
        (now >= self.since? + GRACE).then(|| (state, self.problem.as_deref().cloned()))
    }
}
