//! How long compaction lets others go first: so long that journal writes take what they take
//! without it, or nearly. A `backlog` shortens these pauses.

/// While producers write, cleaning pauses at least so many times as long as it has just taken.
const LEAST: u64 = 3;

/// And at most: it must get on.
const MOST: u64 = 48;

/// Microseconds beyond which a pause is only the least: a step that has waited for a busy disk or
/// processor would else stop compaction for many seconds.
const LONG_US: u64 = 100_000;

/// What journal writes take now and then, in microseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Average(Option<u64>);

/// Whether a log was being cleaned when a journal write began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Beside {
    Cleaning,
    Nothing,
}

/// The length of pauses, as a multiple of the steps before them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pauses {
    times: u64,
    usual: Average,
    beside_cleaning: Average,
    /// Whether there was such a write since the last pause.
    is_news: bool,
}

impl Average {
    /// Of the last 16 or so.
    fn take(&mut self, us: u64) {
        self.0 = Some(self.0.map_or(us, |average| (average * 15 + us) / 16));
    }
}

impl Default for Pauses {
    fn default() -> Pauses {
        let unknown = Average::default();
        Pauses { times: LEAST, usual: unknown, beside_cleaning: unknown, is_news: false }
    }
}

impl Pauses {
    /// A journal write has taken so long.
    pub(super) fn written(&mut self, us: u64, beside: Beside) {
        match beside {
            Beside::Cleaning => {
                self.beside_cleaning.take(us);
                self.is_news = true;
            }
            Beside::Nothing => self.usual.take(us),
        }
    }

    /// Microseconds to wait after a step that has taken so many.
    pub(super) fn after(&mut self, took_us: u64) -> u64 {
        (took_us * self.next()).min(LONG_US).max(took_us * LEAST)
    }

    /// A step has ended: how many times as long as that the next one has to wait.
    fn next(&mut self) -> u64 {
        let is_news = std::mem::take(&mut self.is_news);
        if let (true, Some(usual), Some(now)) = (is_news, self.usual.0, self.beside_cleaning.0) {
            let is_felt = now > usual + usual / 2;
            self.times = if is_felt { self.times * 2 } else { self.times / 2 }.clamp(LEAST, MOST);
        }
        self.times
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_step_does_not_stop_compaction() {
        for (took_us, pause_us) in [(1_000, 48_000), (10_000, 100_000), (500_000, 1_500_000)] {
            assert_eq!(Pauses { times: MOST, ..Pauses::default() }.after(took_us), pause_us);
        }
    }

    #[test]
    fn pauses_grow_while_the_journal_feels_it() {
        let mut pauses = Pauses::default();
        assert_eq!(pauses.next(), LEAST, "nothing is known");
        pauses.written(400, Beside::Nothing);
        pauses.written(500, Beside::Cleaning);
        assert_eq!(pauses.next(), LEAST, "it is not felt");
        let mut after = |us| {
            pauses.written(us, Beside::Cleaning);
            pauses.next()
        };
        assert_eq!([10_000; 5].map(&mut after), [6, 12, 24, 48, MOST]);
        let shorter = [400; 100].map(&mut after);
        assert_eq!(shorter[95..], [LEAST; 5]);
        pauses.written(100_000, Beside::Cleaning);
        assert_eq!([(); 2].map(|()| pauses.next()), [6, 6], "once for each write");
    }
}
