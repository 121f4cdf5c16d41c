//! Decides, once in each round, which replicas and leaderships move between brokers
//! (docs/design/autopilot.md). `balance` chooses the moves; this decides when, and by what.
//!
//! Modules, lowest first:
//!
//! - `words`, `round`: the figures in lines; the facts of a round
//! - `flights`, `watch`: the moves in progress, and the rests; the brokers and their reports
//! - `survey`, `day`: the figures of all partitions; their means over a day
//! - `gate`, `launch`, `cancel`: when nothing may move; the limits on moves; their cancellation
//! - `heal`, `leaders`, `replicas`: the remedies, the most urgent first

mod cancel;
mod day;
mod flights;
mod gate;
mod heal;
mod launch;
mod leaders;
mod replicas;
mod round;
mod survey;
mod watch;
pub(super) mod words;

use std::collections::BTreeMap;

use crate::autopilot::figures::CORE;
use crate::autopilot::history::{Line, Stance};
use crate::autopilot::round::{Decision, Situation};
use crate::autopilot::settings::{Mode, Settings};
use crate::finding::Finding;
use crate::id::Timestamp;
use day::{Day, SAMPLE};
use flights::Flights;
use heal::{Healer, Needs};
use launch::Launcher;
pub use launch::MOST_MOVES;
use leaders::Leaders;
use replicas::Replicas;
use round::{EXAMPLES, Round};
use survey::Survey;
use watch::{Seen, Watch};

/// The planner of one term of a controller. All that must outlast it is in the metadata.
#[derive(Debug, Default)]
pub struct Planner {
    rounds: u64,
    flights: Flights,
    watch: Watch,
    day: Day,
    healer: Healer,
    leaders: Leaders,
    replicas: Replicas,
    /// The partitions that were hotter than a core in the last survey.
    hot: Vec<Finding>,
    /// Since when each kind of line has been there.
    since: BTreeMap<(Stance, &'static str), Timestamp>,
}

impl Planner {
    /// Takes one round. Unless the mode is `on`, its only moves cancel its earlier ones.
    pub fn decide(&mut self, situation: &Situation) -> Decision {
        let (image, mut out) = (&*situation.image, Decision::default());
        let round = Round { situation, image, settings: Settings::of(image), number: self.rounds };
        self.rounds += 1;
        let ended = self.flights.update(round, &mut out);
        let moved = ended.brokers.iter().map(|(id, got)| {
            (*id, got.iter().map(|it| self.day.bytes(*it)).fold(0, u64::saturating_add))
        });
        self.watch.update(round, self.flights.lagging.keys().copied(), moved);
        cancel::cancel(round, &self.watch, &self.flights, &mut out);
        if round.settings.mode == Mode::Off {
            (self.day, self.healer, self.leaders, self.replicas) = Default::default();
            return out;
        }
        self.leaders.observe(&self.watch);
        self.replicas.observe(round, &self.watch, &self.flights, ended.has_copied);
        if ended.has_copied {
            self.leaders.wake(round);
            self.replicas.wake(round);
        }
        let mut out = self.plan(round, out);
        out.findings.extend_from_slice(&self.hot);
        self.date(&mut out.lines);
        self.flights.describe(round, |id| self.day.bytes(id), &mut out);
        out
    }

    fn plan(&mut self, round: Round<'_>, mut out: Decision) -> Decision {
        let is_stopped = gate::stops_all(round, &self.watch, &mut out);
        let needs = Needs::of(round, &self.watch);
        let mut hindrance = gate::stops_balance(round, &self.watch, &self.flights);
        let balances = self.leaders.wants_survey(round)
            || self.replicas.wants_survey(
                round,
                &self.watch,
                &self.flights,
                self.day.is_complete(),
            );
        let is_wanted = self.healer.wants_survey(&needs) || (balances && hindrance.is_none());
        let is_sample = round.number.is_multiple_of(SAMPLE);
        let is_unsized = self.flights.all.keys().any(|id| !self.day.knows(*id));
        let mut survey = None;
        let has_jump = self.watch.brokers.values().any(Seen::needs_comparison);
        if is_sample || is_unsized || has_jump || (is_wanted && !is_stopped) {
            let survey = survey.insert(Survey::new(round, &mut self.watch));
            self.day.note(survey, &self.watch);
            self.hot = hot_partitions(round, survey);
            hindrance = gate::stops_balance(round, &self.watch, &self.flights);
        }
        if is_sample && round.number > 0 {
            self.day.sample();
        }
        if is_stopped {
            return out;
        }
        let mut cx = Launcher::new(round, &self.watch, &self.flights, &self.day, out);
        self.healer.run(needs, &mut cx, survey.as_mut());
        // The urgent moves have not counted those that wait, so together they could gather a topic.
        if !cx.out.moves.is_empty() && self.replicas.is_busy() {
            self.replicas.interrupt(round);
        }
        if let Some(text) = hindrance {
            round.decline(&mut cx.out, "balance", text);
            return cx.out;
        }
        survey.iter_mut().for_each(|survey| self.replicas.anticipate(survey));
        let were_exhausted = self.leaders.are_exhausted;
        self.leaders.run(&mut cx, survey.as_mut());
        if self.leaders.are_exhausted && !were_exhausted && !self.day.is_complete() {
            self.replicas.wake(round);
        }
        self.replicas.run(&mut cx, survey.as_mut(), self.leaders.are_exhausted);
        cx.out
    }

    /// Gives the lines that hold for a while the time at which their kind has appeared.
    fn date(&mut self, lines: &mut [Line]) {
        let earlier = std::mem::take(&mut self.since);
        for line in lines.iter_mut().filter(|line| line.stance != Stance::Did) {
            let key = (line.stance, line.kind);
            line.at = *self.since.entry(key).or_insert(*earlier.get(&key).unwrap_or(&line.at));
        }
    }
}

fn hot_partitions(round: Round<'_>, survey: &Survey) -> Vec<Finding> {
    let hot = survey.traits.iter().enumerate().filter(|(_, it)| it.is_hot && it.is_measured);
    let finding = |(position, _): (usize, _)| {
        let (id, partition) = (survey.ids[position], &survey.partitions[position]);
        let cores = partition.load.saturating_add(partition.leader_load) as f64 / CORE as f64;
        let problem = format!(
            "{} has the load of {cores:.1} cores, and no move can divide it",
            round.name(id)
        );
        let remedy = "give its topic more partitions, or spread the keys more evenly";
        Finding::note("partition_hot", problem, remedy).of(id)
    };
    hot.take(EXAMPLES).map(finding).collect()
}
