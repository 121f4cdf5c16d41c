//! Chooses the route of large runs by trying both.
//!
//! The direct route writes a byte once but syncs each file. The journal writes it twice but syncs
//! one file. Either can be several times as fast, depending on the disk and the load.
//!
//! Time is divided into windows, and now and then one takes the other route. Windows go by the
//! clock, so that the shards of a disk try at the same time and see the effect on all of them.

use crate::id::Instant;
use crate::limits::{DirectLimits, RouteLimits};

/// One window in so many is a trial: the fewest while in doubt, the most after many that agree.
const PERIODS: [u64; 2] = [2, 64];

/// Percent by which one route's throughput must be higher to decide.
const THROUGHPUT_MARGIN: i64 = 4;

/// Otherwise the journal is worth its second write if its latency is lower by so many percent.
const LATENCY_MARGIN: i64 = 25;

/// The route of large runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Direct,
    Journal,
}

/// The bytes of a commit's entries.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CommitBytes {
    pub(super) all: u64,
    /// Those in runs that are large enough for the direct route.
    pub(super) large: u64,
}

/// The work that was completed in a window.
#[derive(Clone, Copy, Debug, Default)]
struct Window {
    index: u64,
    durable: CommitBytes,
    flushed: u64,
    /// The sum of each durable byte's microseconds in its commit.
    byte_us: u64,
}

/// Percent by which the journal is better than the direct route; negative if it is worse.
#[derive(Clone, Copy, Debug)]
struct Advantage {
    throughput: i64,
    latency: i64,
}

/// A shard's choice of the route.
#[derive(Debug)]
pub(super) struct Routes {
    limits: RouteLimits,
    chosen: Route,
    period: u64,
    is_trial: bool,
    window: Window,
    /// The window before a trial.
    usual: Window,
    /// The average of recent trials.
    advantage: Option<Advantage>,
}

impl CommitBytes {
    pub(super) fn add(&mut self, entry_bytes: u64, limits: DirectLimits) {
        self.all += entry_bytes;
        self.large += if entry_bytes >= limits.least { entry_bytes } else { 0 };
    }
}

impl Window {
    fn is_evidence(&self, limits: RouteLimits) -> bool {
        let CommitBytes { all, large } = self.durable;
        large >= limits.least_bytes.max(1) && large >= all / 8
    }

    /// A byte that is only in the journal is half done.
    fn progress(&self) -> u64 {
        self.durable.all + self.flushed
    }

    fn latency_us(&self) -> u64 {
        self.byte_us / self.durable.all
    }
}

impl Advantage {
    fn of(journal: &Window, direct: &Window) -> Advantage {
        Advantage {
            throughput: percent_above(journal.progress(), direct.progress()),
            latency: percent_above(direct.latency_us(), journal.latency_us()),
        }
    }

    fn averaged(self, new: Advantage) -> Advantage {
        let average = |old: i64, new: i64| (3 * old + new) / 4;
        Advantage {
            throughput: average(self.throughput, new.throughput),
            latency: average(self.latency, new.latency),
        }
    }

    /// Under a load that both routes keep up with, their throughput is the same.
    fn route(self) -> Route {
        let is_journal_better = match self.throughput.abs() > THROUGHPUT_MARGIN {
            true => self.throughput > 0,
            false => self.latency > LATENCY_MARGIN,
        };
        if is_journal_better { Route::Journal } else { Route::Direct }
    }
}

/// The difference in percent of the larger value; at most 50, so that no outlier decides alone.
fn percent_above(value: u64, other: u64) -> i64 {
    let difference = i128::from(value) - i128::from(other);
    (100 * difference / i128::from(value.max(other).max(1))).clamp(-50, 50) as i64
}

impl Routes {
    pub(super) fn new(limits: RouteLimits) -> Routes {
        Routes {
            limits,
            chosen: Route::Direct,
            period: PERIODS[0],
            is_trial: false,
            window: Window::default(),
            usual: Window::default(),
            advantage: None,
        }
    }

    /// The route of the next commits.
    pub(super) fn current(&self) -> Route {
        match (self.is_trial, self.chosen) {
            (false, chosen) => chosen,
            (true, Route::Direct) => Route::Journal,
            (true, Route::Journal) => Route::Direct,
        }
    }

    /// A commit has become durable, so many microseconds after it was submitted.
    pub(super) fn durable(&mut self, bytes: CommitBytes, us: u64) {
        self.window.durable.all += bytes.all;
        self.window.durable.large += bytes.large;
        self.window.byte_us = self.window.byte_us.saturating_add(bytes.all.saturating_mul(us));
    }

    /// Bytes have reached their segment, by either route.
    pub(super) fn flushed(&mut self, bytes: u64) {
        self.window.flushed += bytes;
    }

    /// Begins the next window if it is time. A trial follows only a window that it can be compared
    /// with, so a light load keeps its route.
    pub(super) fn advance(&mut self, now: Instant) {
        let index = now.0 / self.limits.window_us;
        if index == self.window.index {
            return;
        }
        let ended = std::mem::replace(&mut self.window, Window { index, ..Window::default() });
        let is_evidence = ended.is_evidence(self.limits) && ended.index + 1 == index;
        if std::mem::take(&mut self.is_trial) {
            if is_evidence {
                self.judge(&ended);
            } else {
                // The other route may be so slow that it has completed next to nothing.
                self.period = (self.period * 2).min(PERIODS[1]);
            }
        } else if is_evidence && index.is_multiple_of(self.period) {
            (self.usual, self.is_trial) = (ended, true);
        }
    }

    fn judge(&mut self, trial: &Window) {
        let new = match self.chosen {
            Route::Direct => Advantage::of(trial, &self.usual),
            Route::Journal => Advantage::of(&self.usual, trial),
        };
        let advantage = self.advantage.map_or(new, |old| old.averaged(new));
        let period = if new.route() == self.chosen { self.period * 2 } else { self.period / 4 };
        self.period = period.clamp(PERIODS[0], PERIODS[1]);
        (self.advantage, self.chosen) = (Some(advantage), advantage.route());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: RouteLimits = RouteLimits { window_us: 100, least_bytes: 10 };

    /// The bytes that a route makes durable and flushes in a window, and its latency.
    type Cost = (u64, u64, u64);

    /// Runs these windows; the number of them that have taken the journal.
    fn run(
        routes: &mut Routes,
        windows: std::ops::Range<u64>,
        direct: Cost,
        journal: Cost,
    ) -> usize {
        let takes_journal = |index: &u64| {
            routes.advance(Instant(index * LIMITS.window_us));
            let is_journal = routes.current() == Route::Journal;
            let (all, flushed, us) = if is_journal { journal } else { direct };
            routes.durable(CommitBytes { all, large: all }, us);
            routes.flushed(flushed);
            is_journal
        };
        windows.filter(takes_journal).count()
    }

    #[test]
    fn the_better_route_gets_all_windows_but_the_trials() {
        let direct = (100, 100, 10);
        for (name, journal, expected) in [
            ("more throughput", (150, 150, 7), 630),
            ("less throughput, although faster", (70, 70, 5), 10),
            ("more only by falling behind", (120, 60, 8), 10),
            ("the same load, faster", (100, 100, 5), 630),
            ("the same load, as fast", (100, 100, 9), 10),
            ("next to nothing", (1, 1, 500), 10),
        ] {
            let mut routes = Routes::new(LIMITS);
            run(&mut routes, 1..128, direct, journal);
            assert_eq!(run(&mut routes, 128..768, direct, journal), expected, "{name}");
        }
    }

    #[test]
    fn the_choice_follows_a_lasting_change_and_not_an_outlier() {
        let (slow, fast) = ((100, 100, 15), (150, 150, 10));
        let mut routes = Routes::new(LIMITS);
        run(&mut routes, 1..255, slow, fast);
        run(&mut routes, 255..257, fast, (10, 10, 900));
        run(&mut routes, 257..258, slow, fast);
        assert_eq!(routes.chosen, Route::Journal);
        run(&mut routes, 258..400, fast, slow);
        assert_eq!(routes.chosen, Route::Direct);
    }

    #[test]
    fn a_light_load_has_no_trials() {
        assert_eq!(run(&mut Routes::new(LIMITS), 1..500, (9, 9, 10), (9, 9, 1)), 0);
    }
}
