//! Evens out the data directories of one broker (docs/design/placement.md).
//!
//! In each round it takes the broker's own report. Once a goal has been missed for long enough, it
//! plans some moves, and orders one after the other. Then it waits for a report that shows them.
//!
//! - `layout`: the goals, and the moves that serve them
//! - `movable`: the replicas that may move; `words`: the sentences

mod layout;
mod movable;
#[cfg(test)]
mod tests;
mod words;

use std::collections::VecDeque;

use crate::autopilot::history::{Line, Stance};
use crate::autopilot::report::Report;
use crate::autopilot::settings::{Mode, Settings};
use crate::id::{Timestamp, TopicPartition};
use crate::metadata::record::DirectoryId;
use crate::placement::Placement;
use layout::{FILLING_PERCENT, Goal, Layout, Step};
use movable::Movable;

/// Moves of one plan.
const PLANNED: usize = 128;

/// Rounds after which the rest of a plan is dropped, as its figures are too old.
const PLAN_ROUNDS: u32 = 10;

/// Rounds without a possible move after which a goal that has begun counts as near enough.
const STUCK_ROUNDS: u32 = 20;

impl Goal {
    /// The rounds in a row in which it must have been missed before anything moves.
    fn patience(self) -> u32 {
        match self {
            Goal::Space => 1,
            Goal::Cordon => 10,
            Goal::Bytes | Goal::Count => 20,
            Goal::Load => 60,
        }
    }

    /// The first report after a move that it goes by. The next one may have been begun before that
    /// move, and loads are smoothed.
    fn first_report(self) -> u32 {
        if self == Goal::Load { 10 } else { 2 }
    }
}

/// What a broker knows besides its report.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The time of day.
    pub now: Timestamp,
    /// Its mode says what this broker may do.
    pub settings: Settings,
    /// Where the replicas are.
    pub placement: &'a Placement,
    /// The paths of the directories in use, by their indexes.
    pub paths: &'a [String],
    /// The cordoned directories.
    pub cordoned: &'a [DirectoryId],
    /// Whether any replica is on its way to another directory.
    pub is_moving: bool,
}

/// An order to the owner of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Move it to this directory, and tell when that has ended.
    Move {
        /// Its partition.
        partition: TopicPartition,
        /// The directory.
        to: DirectoryId,
        /// Whether the copy does not yield to clients.
        is_urgent: bool,
    },
    /// Give that move up, if it can still be.
    Cancel(TopicPartition),
}

/// The result of a step.
#[derive(Debug, Default)]
pub struct Output {
    /// What is to be done.
    pub order: Option<Order>,
    /// All that holds now, and what has just been done.
    pub lines: Vec<Line>,
    /// Those of them that are worth a line in the log.
    pub news: Vec<Line>,
}

/// The moves for one goal.
#[derive(Debug)]
struct Plan {
    goal: Goal,
    /// The figures that have caused it.
    cause: String,
    current: Step,
    next: VecDeque<Step>,
    rounds: u32,
    is_cancelled: bool,
}

/// How a goal stands.
#[derive(Clone, Copy, Debug, Default)]
struct Pursuit {
    /// The rounds in a row in which it was missed.
    missed: u32,
    /// Whether replicas have moved for it since it was last met.
    has_begun: bool,
    /// The plans in a row that have found none.
    stuck: u32,
    /// Whether the log has said since then that no replica can move.
    is_told: bool,
}

/// The balancer of one broker's disks.
#[derive(Debug, Default)]
pub struct DiskBalancer {
    pursuits: [Pursuit; Goal::ALL.len()],
    movable: Movable,
    plan: Option<Plan>,
    /// The reports since a replica was last on its way, if one ever was.
    reports: Option<u32>,
    present: Vec<Line>,
}

/// The directories of a report that should get no new partitions, as another has more room.
#[must_use]
pub fn crowded(report: &Report, cordoned: &[DirectoryId]) -> Vec<DirectoryId> {
    Layout::new(report, cordoned).crowded()
}

impl DiskBalancer {
    /// An operator has asked for a directory for this replica.
    pub fn on_request(&mut self, partition: TopicPartition) {
        self.movable.rest(partition);
        self.plan.iter_mut().for_each(|plan| plan.next.clear());
        self.reports = Some(0);
    }

    /// Takes the broker's report.
    pub fn on_report(&mut self, report: &Report, facts: &Facts<'_>) -> Output {
        self.movable.begin_round();
        self.reports = self.reports.map(|reports| reports.saturating_add(1));
        let mut layout = Layout::new(report, facts.cordoned);
        for (goal, pursuit) in Goal::ALL.into_iter().zip(&mut self.pursuits) {
            *pursuit = match layout.worst(goal, pursuit.has_begun) {
                Some(_) if facts.settings.mode != Mode::Off && report.disks.len() > 1 => {
                    Pursuit { missed: pursuit.missed.saturating_add(1), ..*pursuit }
                }
                _ => Pursuit::default(),
            };
        }
        if self.plan.is_some() {
            let order = self.watch_plan(&mut layout, report, facts);
            return Output { order, lines: self.present.clone(), news: Vec::new() };
        }
        let (lines, obstacles) = self.make_plan(layout, report, facts);
        let mut output = self.order_current(lines, facts);
        output.news.extend(obstacles);
        output
    }

    /// Plans the moves for the first goal that is due and has any. Returns the lines that hold, and
    /// those of them that name a new obstacle.
    fn make_plan(
        &mut self,
        mut layout: Layout,
        report: &Report,
        facts: &Facts<'_>,
    ) -> (Vec<Line>, Vec<Line>) {
        let (mut lines, mut obstacles, mut has_replicas) = (Vec::new(), Vec::new(), false);
        for goal in Goal::ALL {
            let Pursuit { missed, has_begun, .. } = self.pursuits[goal as usize];
            let Some(worst) = layout.worst(goal, has_begun).filter(|_| missed > 0) else {
                continue;
            };
            let cause = words::cause(goal, worst, &layout, facts);
            if let Some(wait) = self.wait(goal, facts) {
                let text = format!("{cause}, but {wait}");
                lines.push(words::line(goal, Stance::Declines, text, facts));
                break;
            }
            if !std::mem::replace(&mut has_replicas, true) {
                self.movable.add_to(&mut layout, report, facts);
            }
            let steps = std::iter::from_fn(|| layout.next_step(goal));
            let mut next = VecDeque::from_iter(steps.take(PLANNED));
            if facts.settings.mode != Mode::On && !next.is_empty() {
                lines.push(words::advice(goal, &cause, &next, facts));
                break;
            }
            let pursuit = &mut self.pursuits[goal as usize];
            pursuit.stuck = if next.is_empty() { pursuit.stuck.saturating_add(1) } else { 0 };
            pursuit.has_begun = !next.is_empty() || has_begun && pursuit.stuck < STUCK_ROUNDS;
            if let Some(current) = next.pop_front() {
                self.plan =
                    Some(Plan { goal, cause, current, next, rounds: 0, is_cancelled: false });
                break;
            }
            // After some moves, the goal may be near enough.
            if !has_begun {
                let line = words::obstacle(goal, &cause, facts);
                obstacles
                    .extend((!std::mem::replace(&mut pursuit.is_told, true)).then(|| line.clone()));
                lines.push(line);
            }
        }
        (lines, obstacles)
    }

    /// Why a missed goal is not pursued yet, if it is not. Lower goals wait for it.
    fn wait(&mut self, goal: Goal, facts: &Facts<'_>) -> Option<String> {
        let missed = self.pursuits[goal as usize].missed;
        if facts.is_moving && goal != Goal::Space {
            self.reports = Some(0);
            Some("an operator's move is in progress".to_owned())
        } else if facts.placement.image().sidelined() == Some(facts.placement.broker())
            && goal != Goal::Space
        {
            Some("this broker is sidelined as slow".to_owned())
        } else if missed < goal.patience() {
            Some(format!("only for {missed} of {} rounds", goal.patience()))
        } else {
            let is_early = self.reports.is_some_and(|reports| reports < goal.first_report());
            is_early.then(|| "the figures may not show the last move yet".to_owned())
        }
    }

    /// Cancels the move in progress if it must not go on, or holds up the relief of a disk.
    fn watch_plan(
        &mut self,
        layout: &mut Layout,
        report: &Report,
        facts: &Facts<'_>,
    ) -> Option<Order> {
        let plan = self.plan.as_mut().filter(|plan| !plan.is_cancelled)?;
        plan.rounds += 1;
        if plan.rounds >= PLAN_ROUNDS {
            plan.next.clear();
        }
        let Step { from, to, replica } = plan.current;
        let (source, target) = (layout.percent_used(from), layout.percent_used(to));
        let is_filling = target.is_none_or(|used| used >= FILLING_PERCENT)
            && (target > source || target == source && plan.goal != Goal::Cordon);
        let holds_up_relief =
            plan.goal != Goal::Space && layout.worst(Goal::Space, false).is_some() && {
                self.movable.add_to(layout, report, facts);
                layout.next_step(Goal::Space).is_some()
            };
        plan.is_cancelled = facts.settings.mode != Mode::On
            || facts.cordoned.contains(&to)
            || facts.is_held(replica.partition)
            || is_filling
            || holds_up_relief;
        plan.is_cancelled.then_some(Order::Cancel(replica.partition))
    }

    /// The move that was ordered has ended; `failure` is why, if its log's owner knows of one.
    pub fn on_ended(&mut self, failure: Option<&str>, facts: &Facts<'_>) -> Output {
        let mut plan = self.plan.take().expect("a move was ordered");
        let Step { replica, to, .. } = plan.current;
        let has_moved = facts.directory_of(replica.partition) == Some(to);
        match has_moved {
            true => self.movable.rest(replica.partition),
            false if plan.is_cancelled => {}
            false => self.movable.note_failure(replica.partition),
        }
        self.reports = Some(0);
        let result = if has_moved { Ok(&*plan.cause) } else { Err(failure) };
        let ended = words::ended(plan.goal, &plan.current, result, facts);
        let goes_on = has_moved && !plan.is_cancelled && facts.settings.mode == Mode::On;
        let next = plan.next.pop_front().filter(|step| {
            goes_on
                && facts.may_leave(step.replica.partition, step.from)
                && !facts.cordoned.contains(&step.to)
        });
        self.plan = next.map(|current| Plan { current, ..plan });
        let lines = self.present.iter().filter(|line| line.stance != Stance::Does);
        let mut output = self.order_current(lines.cloned().collect(), facts);
        output.lines.push(ended);
        output
    }

    /// Orders the next move of the plan, if there is one. These further lines hold now.
    fn order_current(&mut self, mut lines: Vec<Line>, facts: &Facts<'_>) -> Output {
        let order = self.plan.as_ref().map(|Plan { goal, cause, current, .. }| {
            lines.insert(0, words::moving(*goal, current, cause, facts));
            let (partition, is_urgent) = (current.replica.partition, *goal == Goal::Space);
            Order::Move { partition, to: current.to, is_urgent }
        });
        let mut news = Vec::new();
        for line in &mut lines {
            let is_same = |old: &&Line| (old.kind, old.stance) == (line.kind, line.stance);
            match self.present.iter().find(is_same).filter(|_| line.stance != Stance::Does) {
                Some(old) => line.at = old.at,
                None if line.stance == Stance::Declines => {}
                None => news.push(line.clone()),
            }
        }
        self.present.clone_from(&lines);
        Output { order, lines, news }
    }
}
