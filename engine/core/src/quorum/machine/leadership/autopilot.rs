//! The rounds of the autopilot. The planner decides on another thread; the leader commits the moves
//! that are still valid, and says what it has done once they are committed.

use std::collections::BTreeMap;

use super::Leadership;
use crate::autopilot::history::{Line, Source, Stance};
use crate::autopilot::planner::Planner;
use crate::autopilot::round::{Decision, Situation};
use crate::autopilot::settings::{Mode, Settings};
use crate::finding::Finding;
use crate::id::Offset;
use crate::quorum::io::{Effect, Planned, Round};
use crate::quorum::machine::node::Context;
use crate::quorum::machine::tasks::Task;
use crate::quorum::notice::ControllerNotice;
use crate::quorum::partitions::{begin_move, drained_nodes};
use crate::tiered;

/// A line without its figures, which change from round to round.
type Shape = (Stance, &'static str, String);

/// The leader's part of the rounds.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    stage: Stage,
    /// Those of the last round.
    pub(super) findings: Vec<Finding>,
    /// How many lines of each shape hold at present, and so have been logged.
    logged: BTreeMap<Source, BTreeMap<Shape, usize>>,
}

#[derive(Debug)]
enum Stage {
    Idle(Box<Planner>),
    /// The planner is with the round of this number.
    Planning(u64),
    /// The lines are true once the log is committed up to the offset.
    Committing(Box<Planner>, Offset, Vec<Line>),
}

impl Default for Stage {
    fn default() -> Stage {
        Stage::Idle(Box::default())
    }
}

fn shape(line: &Line) -> Shape {
    (line.stance, line.kind, line.text.replace(|sign: char| sign.is_ascii_digit(), ""))
}

impl Leadership {
    /// A round is skipped while the previous one lasts.
    pub(super) fn begin_round(&mut self, cx: &mut Context<'_>) {
        let image = self.pipeline.image().clone();
        let interval_ms = Settings::of(&image).interval_ms;
        self.tasks.schedule(Task::Plan, cx.now.instant.plus_ms(interval_ms));
        let Stage::Idle(planner) = &mut self.rounds.stage else { return };
        let planner = std::mem::take(&mut **planner);
        let limits =
            image.brokers().map(|it| (it.id, self.fitness.reports().replica_memory(it.id)));
        let situation = Situation {
            now: cx.now,
            reports: self.reports.clone(),
            drained: drained_nodes(&image),
            sidelined: image.sidelined(),
            replica_memory: limits.filter(|(_, limit)| *limit < u64::MAX).collect(),
            image,
        };
        cx.node.rounds += 1;
        self.rounds.stage = Stage::Planning(cx.node.rounds);
        cx.effects.push(Effect::Plan(Box::new(Round {
            number: cx.node.rounds,
            planner,
            situation,
        })));
    }

    /// Drops the result of an earlier leadership's round. The mode may have changed meanwhile, and
    /// unless it is `on`, moves are only cancelled.
    pub(in crate::quorum::machine) fn on_planned(
        &mut self,
        planned: Planned,
        cx: &mut Context<'_>,
    ) {
        let Planned { number, planner, decision: Decision { mut moves, mut lines, findings } } =
            planned;
        if !matches!(self.rounds.stage, Stage::Planning(awaited) if awaited == number) {
            return;
        }
        let (image, now) = (self.pipeline.image(), cx.now.wall);
        if Settings::of(image).mode != Mode::On || tiered::is_restoring(image) {
            moves.retain(|one| one.replicas.is_none());
        }
        let begun = self.write(cx, |draft| {
            moves.retain(|one| begin_move(draft, one, now));
            moves
        });
        for one in begun.into_iter().flatten() {
            cx.node.counters.moves[one.reason as usize] += u64::from(one.replicas.is_some());
            lines.push(one.line);
        }
        self.rounds.findings = findings;
        self.rounds.stage = Stage::Committing(Box::new(planner), self.pipeline.end(), lines);
        self.publish_round(cx);
    }

    /// Ends a round whose moves are committed.
    pub(super) fn publish_round(&mut self, cx: &mut Context<'_>) {
        if let Stage::Committing(planner, end, lines) = &mut self.rounds.stage
            && *end <= cx.node.log.end().end
        {
            let lines = std::mem::take(lines);
            self.rounds.stage = Stage::Idle(std::mem::take(planner));
            self.explain(Source::Planner, lines, cx);
        }
    }

    /// Puts a machine's lines into the history. Logs its actions, and each other line once.
    pub(super) fn explain(&mut self, source: Source, lines: Vec<Line>, cx: &mut Context<'_>) {
        let logged = self.rounds.logged.entry(source).or_default();
        let before = std::mem::take(logged);
        for line in &lines {
            let (shape, is_action) = (shape(line), line.stance == Stance::Did);
            let known = before.get(&shape).copied().unwrap_or(0);
            let count = logged.entry(shape).or_default();
            *count += 1;
            if is_action || *count > known {
                cx.notice(ControllerNotice::Autopilot(line.clone()));
            }
        }
        self.history.update(source, lines);
    }
}
