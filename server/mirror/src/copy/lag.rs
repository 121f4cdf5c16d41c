//! How old the oldest record may be that a copy lacks.

use std::collections::VecDeque;

/// Milliseconds since 1970, on a clock that does not jump while the process runs.
pub(super) type Millis = i64;

const PENDING_MAX: usize = 32;

/// The source's ends over time, as far as the copy has yet to reach them.
#[derive(Debug, Default)]
pub(super) struct Lag {
    caught_up: Option<Millis>,
    pending: VecDeque<(i64, Millis)>,
}

impl Lag {
    pub(super) fn since(caught_up: Option<Millis>) -> Lag {
        Lag { caught_up, pending: VecDeque::new() }
    }

    /// The copy has committed all that the source had at this time.
    pub(super) fn caught_up(&self) -> Option<Millis> {
        self.caught_up
    }

    /// The source ended at `end` at that time.
    pub(super) fn observe(&mut self, end: i64, at: Millis) {
        self.pending.pop_back_if(|last| last.0 >= end);
        self.pending.push_back((end, at));
        if self.pending.len() > PENDING_MAX {
            let span = |index: &usize| self.pending[index + 1].1 - self.pending[index - 1].1;
            let densest = (1..PENDING_MAX).min_by_key(span).expect("the range is not empty");
            self.pending.remove(densest);
        }
    }

    pub(super) fn commit(&mut self, end: i64) {
        while let Some((_, at)) = self.pending.pop_front_if(|first| first.0 <= end) {
            self.caught_up = self.caught_up.max(Some(at));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_backlog_takes_little_memory_and_is_never_understated() {
        let mut lag = Lag::default();
        (1..=10_000).for_each(|end| lag.observe(end, end));
        assert_eq!(lag.pending.len(), PENDING_MAX);
        for end in (1..=10_000).step_by(99) {
            lag.commit(end);
            assert!((end - 700..=end).contains(&lag.caught_up().unwrap()), "{end}: {lag:?}");
        }
    }
}
