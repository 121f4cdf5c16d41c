//! Decides when logs and connections move between shards (docs/design/balancing.md). It gathers the
//! reports of a round, and has [`Layout`] choose moves for the shards that have stayed overloaded.

mod layout;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::id::ShardId;
use crate::placement::load::{Plan, Report, Subject};
use layout::{Layout, Site, percent};

/// Percent of its capacity below which a shard is never overloaded.
const QUIET: u64 = 10;

/// When a shard is overloaded.
#[derive(Clone, Copy)]
struct Limit {
    /// Its load has exceeded so many percent of the mean in so many rounds in a row.
    percent: u64,
    rounds: u32,
    /// Its excesses over that, less its shortfalls, add up to so many percent of the mean. So a
    /// slight excess takes long to count, and the noise of a measurement does not add up at all.
    sum: u64,
}

/// The second limit applies just after a plan, so that a correction ends below the load that starts
/// the next.
const TO_BEGIN: Limit = Limit { percent: 120, rounds: 3, sum: 60 };
const TO_GO_ON: Limit = Limit { percent: 112, rounds: 2, sum: 25 };

/// Rounds from one plan to the next. A plan goes by two rounds, and both must show the last one.
const PAUSE: u64 = 2;

/// Each plan after so many doubles that pause, up to so many times. That bounds the moves for a
/// load that never settles, or that does not respond as the reports predict.
const PROMPT_PLANS: u32 = 8;
const MOST_DOUBLINGS: u32 = 5;

/// Rounds without a wanted move after which half of the plans are forgotten.
const CALM: u32 = 40;

/// Rounds for which a log or connection stays where it was sent, or where it has refused to leave.
const REST: u64 = 10;

/// What a report has brought about.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Decided {
    /// A sleeping shard does not report. These must be woken, because another shard is busy.
    pub wake: Vec<ShardId>,
    /// The moves to make now.
    pub plan: Option<Plan>,
}

/// A shard in the last round in which it has reported.
#[derive(Clone, Copy, Debug)]
struct Past {
    round: u64,
    load: u64,
    /// The rounds in a row, up to that one, in which its load was too high.
    excesses: u32,
    /// See [`Limit::sum`]. It begins again with each plan, and stops at its limit.
    sum: u64,
}

/// The balancer of one broker.
#[derive(Debug)]
pub struct Planner {
    round: u64,
    /// By shard; empty once the round is closed.
    reports: Vec<Option<Report>>,
    has_woken: bool,
    /// By shard.
    past: Vec<Option<Past>>,
    /// With the round from which they may move again.
    resting: BTreeMap<Subject, u64>,
    /// The round in which the last plan was made.
    planned: Option<u64>,
    plans: u32,
    calm: u32,
}

impl Planner {
    /// For so many shards.
    #[must_use]
    pub fn new(shards: u16) -> Planner {
        Planner {
            round: 0,
            reports: Vec::new(),
            has_woken: false,
            past: vec![None; shards.into()],
            resting: BTreeMap::new(),
            planned: None,
            plans: 0,
            calm: 0,
        }
    }

    /// Takes in a report. A round closes with its last report, or else with the first of the next
    /// round. A shard that has not reported by then neither gives nor gets anything.
    pub fn on_report(&mut self, from: ShardId, report: Report) -> Decided {
        let mut decided = Decided::default();
        if report.round > self.round {
            if report.round == self.round + 1 {
                decided.plan = self.close(report.round);
            }
            (self.round, self.has_woken) = (report.round, false);
            self.reports = vec![None; self.past.len()];
        }
        if report.round < self.round || self.reports.is_empty() {
            return decided;
        }
        let wakes = is_busy(&report) && !std::mem::replace(&mut self.has_woken, true);
        self.reports[usize::from(from.0)] = Some(report);
        let missing = (0..).zip(&self.reports).filter(|(_, report)| report.is_none());
        if missing.clone().next().is_none() {
            decided.plan = self.close(self.round).or(decided.plan);
        } else if wakes {
            decided.wake.extend(missing.map(|(shard, _)| ShardId(shard)));
        }
        decided
    }

    /// Ends the present round during the round `now`.
    fn close(&mut self, now: u64) -> Option<Plan> {
        let reports = (0..).zip(std::mem::take(&mut self.reports));
        let reports = reports.filter_map(|(shard, report)| Some((ShardId(shard), report?)));
        let reports = Vec::from_iter(reports.filter(|(_, report)| !report.is_reserved));
        if reports.len() < 2 {
            return None;
        }
        self.resting.retain(|_, until| *until > now);
        let sites = self.assess(reports);
        let pause = PAUSE << self.plans.saturating_sub(PROMPT_PLANS);
        let may_plan = self.planned.is_none_or(|planned| self.round >= planned + pause);
        if !may_plan && sites.iter().any(Site::is_overloaded) {
            return None;
        }
        let plan = may_plan.then(|| Layout::new(sites).plan()).flatten();
        if let Some(plan) = &plan {
            self.resting.extend(plan.moves.iter().map(|one| (one.subject, now + REST)));
            (self.planned, self.calm) = (Some(now), 0);
            self.past.iter_mut().flatten().for_each(|past| past.sum = 0);
            self.plans = (self.plans + 1).min(PROMPT_PLANS + MOST_DOUBLINGS);
        } else {
            self.calm += 1;
            if self.calm == CALM {
                (self.plans, self.calm) = (self.plans / 2, 0);
            }
        }
        plan
    }

    /// Notes which shards have too much load. A site's load is the mean of two rounds.
    fn assess(&mut self, reports: Vec<(ShardId, Report)>) -> Vec<Site> {
        let round = self.round;
        let goes_on = self.planned.is_some_and(|planned| round <= planned + 2 * PAUSE);
        let limit = if goes_on { TO_GO_ON } else { TO_BEGIN };
        let mean = reports.iter().map(|(_, one)| one.load).sum::<u64>() / reports.len() as u64;
        let site = |(shard, mut report): (ShardId, Report)| {
            let past = &mut self.past[usize::from(shard.0)];
            let last = past.filter(|last| last.round + 1 == round);
            let is_high = is_busy(&report) && report.load > percent(mean, limit.percent);
            let excesses = last.map_or(0, |last| last.excesses).saturating_add(1);
            let excesses = if is_high { excesses } else { 0 };
            let recent = past.filter(|past| past.round + REST >= round);
            let sum = recent.map_or(0, |past| past.sum) + 100 * report.load / mean.max(1);
            let sum = sum.saturating_sub(limit.percent).min(limit.sum);
            *past = Some(Past { round, load: report.load, excesses, sum });
            report.load = last.map_or(report.load, |last| last.load.midpoint(report.load));
            report.items.retain(|item| !self.resting.contains_key(&item.subject));
            Site::new(shard, report, excesses >= limit.rounds && sum == limit.sum)
        };
        reports.into_iter().map(site).collect()
    }
}

fn is_busy(report: &Report) -> bool {
    !report.is_reserved && report.load >= percent(report.capacity, QUIET)
}
