//! The faults of the object store: lost, late and repeated operations, and outages.

use std::ops::Range;

use corelog_core::metadata::record::BrokerId;

use crate::sim::rng::Rng;

/// The longest time from a request to its last effect.
pub(super) const LATEST_US: u64 = 2_000_000;

/// What happens to one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// It takes effect, and its sender gets the result.
    Served,
    /// The same after a long time.
    Slow,
    /// It fails without effect, since the store is down or out of reach.
    Outage,
    /// The same for this operation alone.
    Lost,
    /// It takes effect, and then its sender gets an error.
    ResultLost,
    /// Its sender gets an error, and then it takes effect.
    Late,
    /// It is performed twice, and its sender gets the second result.
    Retried,
    /// It is served, and performed again later.
    Repeated,
}

/// The faults of a run.
#[derive(Debug)]
pub(super) struct StoreFaults {
    rng: Rng,
    /// One operation in so many has a fault; 0 is none.
    odds: u64,
    has_outages: bool,
    /// The current or next outage, and its only victim if it has one.
    outage: (Range<u64>, Option<BrokerId>),
    latency_us: u64,
}

impl StoreFaults {
    pub(super) fn draw(mut rng: Rng) -> StoreFaults {
        StoreFaults {
            odds: rng.pick(&[0, 12, 40, 40]),
            has_outages: rng.one_in(2),
            outage: (0..0, None),
            latency_us: rng.pick(&[2_000, 20_000]),
            rng,
        }
    }

    pub(super) fn heal(&mut self) {
        (self.odds, self.has_outages, self.outage) = (0, false, (0..0, None));
    }

    /// The time for one way.
    pub(super) fn latency(&mut self) -> u64 {
        self.rng.spread(100..=self.latency_us)
    }

    /// A delay that may outlast a crash or an election.
    pub(super) fn delay(&mut self) -> u64 {
        self.rng.spread(50_000..=LATEST_US)
    }

    pub(super) fn fate(&mut self, now: u64, sender: BrokerId) -> Fate {
        use Fate::{Late, Lost, Repeated, ResultLost, Retried, Slow};
        let rng = &mut self.rng;
        if self.has_outages && now >= self.outage.0.end {
            let start = now + rng.within(500_000..=5_000_000);
            let victim = rng.one_in(3).then_some(sender);
            self.outage = (start..start + rng.spread(100_000..=3_000_000), victim);
        }
        let (times, victim) = &self.outage;
        if times.contains(&now) && victim.is_none_or(|victim| victim == sender) {
            Fate::Outage
        } else if rng.one_in(self.odds) {
            rng.pick(&[Slow, Lost, ResultLost, Late, Retried, Repeated])
        } else {
            Fate::Served
        }
    }
}
