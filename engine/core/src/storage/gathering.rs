//! Lets clients that wait for each response share a commit (`journal.gather.us`).
//!
//! Such clients send again as soon as a commit has answered them. If the first to return got a
//! commit at once, the others would need further ones, each with its flush and its wake-ups. So a
//! few small batches wait for the commit in flight, and then for as many batches as that one had.
//! If those do not come within the time of a commit, the load is of another kind, and nothing waits
//! for a while.

use std::mem;

use crate::id::Instant;

/// So many batches, or bytes, are worth a commit.
const ENOUGH_BATCHES: u32 = 16;
const ENOUGH_BYTES: u64 = 8 << 10;

/// A wait that succeeds earns one credit, up to the first number. A miss costs the second.
const MOST_CREDIT: u32 = 32;
const MISS_COST: u32 = 4;

/// Commits for which nothing waits once the credit is used up.
const PAUSE_COMMITS: u32 = 512;

/// The batches of the next commit.
#[derive(Clone, Copy, Debug, Default)]
struct Next {
    batches: u32,
    bytes: u64,
    is_urgent: bool,
}

/// Decides whether the next commit waits.
#[derive(Debug, Default)]
pub(super) struct Gathering {
    longest_us: u64,
    next: Next,
    /// Batches in commits in flight, whose clients are expected back.
    in_flight: u32,
    /// The batches that the next commit waits for, and until when.
    expected: Option<(u32, Instant)>,
    credit: u32,
    pause: u32,
}

impl Gathering {
    /// With `longest_us` 0 nothing ever waits.
    pub(super) fn new(longest_us: u64) -> Gathering {
        Gathering { longest_us, ..Gathering::default() }
    }

    /// A batch has been appended. With followers, its client waits for more than the commit.
    pub(super) fn appended(&mut self, bytes: u64, is_replicated: bool) {
        let next = &mut self.next;
        (next.batches, next.bytes) = (next.batches.saturating_add(1), next.bytes + bytes);
        next.is_urgent |=
            is_replicated || next.bytes >= ENOUGH_BYTES || next.batches > ENOUGH_BATCHES;
    }

    /// Whether the next commit is to wait.
    pub(super) fn waits(&mut self, now: Instant) -> bool {
        let Next { batches, is_urgent, .. } = self.next;
        match self.expected {
            Some((expected, _)) if batches >= expected => {
                (self.expected, self.credit) = (None, (self.credit + 1).min(MOST_CREDIT));
            }
            Some((_, until)) if now >= until => self.miss(),
            _ => {}
        }
        batches > 0 && !is_urgent && self.is_on() && (self.in_flight > 0 || self.expected.is_some())
    }

    fn miss(&mut self) {
        self.pause = if self.credit < MISS_COST { PAUSE_COMMITS } else { 0 };
        (self.expected, self.credit) = (None, self.credit.saturating_sub(MISS_COST));
    }

    fn is_on(&self) -> bool {
        self.longest_us > 0 && self.pause == 0
    }

    /// When the wait ends at the latest, unless it is for a commit in flight.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.expected.filter(|_| self.next.batches > 0).map(|(_, until)| until)
    }

    /// A commit has been submitted. Returns its batches for [`durable`](Self::durable).
    pub(super) fn submitted(&mut self) -> u32 {
        let Next { batches, is_urgent, .. } = mem::take(&mut self.next);
        if is_urgent && self.is_on() {
            self.miss();
        }
        let batches = if is_urgent { 0 } else { batches };
        self.in_flight += batches;
        (self.expected, self.pause) = (None, self.pause.saturating_sub(1));
        batches
    }

    /// That commit is durable, so many microseconds after it was submitted.
    pub(super) fn durable(&mut self, batches: u32, us: u64, now: Instant) {
        self.in_flight -= batches;
        let expected = self.next.batches.saturating_add(batches);
        if !self.is_on() || batches == 0 || self.in_flight > 0 || expected == 1 {
            return;
        }
        match expected > ENOUGH_BATCHES {
            true => self.miss(),
            false => self.expected = Some((expected, Instant(now.0 + us.min(self.longest_us)))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeSet, VecDeque};

    use super::*;

    const COMMIT_US: u64 = 100;
    const END_US: u64 = 100_000;

    /// Runs a disk that takes three commits at a time, for batches that arrive at these times. With
    /// `return_us`, a commit's clients send again, one in each such time. Returns the batches of a
    /// commit, and the microseconds that a batch takes, on average.
    fn run(longest_us: u64, mut arrivals: BTreeSet<u64>, return_us: Option<u64>) -> (f64, f64) {
        let (mut gathering, mut waiting) = (Gathering::new(longest_us), Vec::new());
        let mut in_flight: VecDeque<(u64, u32, u64)> = VecDeque::new();
        let (mut commits, mut batches, mut total_us) = (0, 0, 0);
        for now in 0..END_US {
            if let Some((_, expected, all)) = in_flight.pop_front_if(|commit| commit.0 == now) {
                gathering.durable(expected, COMMIT_US, Instant(now));
                for us in return_us.into_iter().cycle().take(all as usize) {
                    arrivals.insert(arrivals.last().map_or(now, |last| now.max(*last)) + us);
                }
            }
            if arrivals.remove(&now) {
                gathering.appended(100, false);
                waiting.push(now);
            }
            if gathering.waits(Instant(now)) {
                assert!(!in_flight.is_empty() || gathering.deadline() > Some(Instant(now)));
            } else if !waiting.is_empty() && in_flight.len() < 3 {
                in_flight.push_back((now + COMMIT_US, gathering.submitted(), waiting.len() as u64));
                (commits, batches) = (commits + 1, batches + waiting.len());
                total_us += waiting.drain(..).map(|since| now + COMMIT_US - since).sum::<u64>();
            }
        }
        (batches as f64 / f64::from(commits), total_us as f64 / batches as f64)
    }

    #[test]
    fn clients_that_return_in_time_share_a_commit() {
        // The setting, the clients, the time between their returns, and the batches of a commit.
        for (longest_us, clients, return_us, expected) in [
            (500, 1, 20, 1),
            (500, 2, 20, 2),
            (500, 4, 20, 4),
            (500, 16, 5, 16),
            (500, 4, 200, 1),
            (50, 3, 20, 1),
            (0, 3, 20, 1),
        ] {
            let (batches, _) = run(longest_us, (0..clients).collect(), Some(return_us));
            assert_eq!(batches.round(), f64::from(expected), "{clients} clients, {longest_us} µs");
        }
    }

    #[test]
    fn batches_that_come_at_their_own_pace_are_hardly_delayed() {
        for mean_gap_us in [2, 5, 12, 30, 100, 300] {
            let mut state = mean_gap_us;
            let arrivals = BTreeSet::from_iter((0..END_US).filter(|_| {
                state = u64::wrapping_mul(state, 6_364_136_223_846_793_005).wrapping_add(1);
                (state >> 33).is_multiple_of(mean_gap_us)
            }));
            let [with, without] = [500, 0].map(|us| run(us, arrivals.clone(), None).1);
            assert!(with < 1.02 * without, "every {mean_gap_us} µs: {with} and {without}");
        }
    }
}
