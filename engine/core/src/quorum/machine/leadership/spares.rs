//! Puts a spare controller in the place of a voter that stays absent.
//!
//! Each roll call leads to at most one step, which depends only on the roll, the voters and the
//! stored [`Replacement`]. So a new leader continues wherever its predecessor has stopped.

use super::Leadership;
use crate::autopilot::history::{Line, Source, Stance};
use crate::autopilot::settings::{Mode, Settings};
use crate::autopilot::voters::Replacement;
use crate::finding::Finding;
use crate::id::{Instant, Timestamp};
use crate::metadata::Image;
use crate::metadata::record::BrokerId;
use crate::quorum::io::{Effect, Roll};
use crate::quorum::machine::node::Context;
use crate::quorum::machine::tasks::{Task, drain_interval_ms};
use crate::quorum::partitions::drained_nodes;
use crate::quorum::request::{Refused, VoterChange};
use crate::quorum::voters::{Voter, VoterId};

/// The most milliseconds between two roll calls.
const ROLL_MS: u64 = 5_000;

/// Milliseconds that a spare has to catch up. Operators' changes are refused meanwhile, and their
/// commands try for longer than this.
const CHANGE_MS: u64 = 25_000;

/// The leader's part of the replacements.
#[derive(Debug)]
pub(super) struct Spares {
    /// The start of the leadership. It has seen no absence before that.
    since: Instant,
    tolerated_failures: Option<usize>,
    /// Since when a voter has been due for its replacement.
    due_since: Option<Timestamp>,
    /// When the change in progress has begun, and what it will have done.
    changing: Option<(Instant, String)>,
    /// After a failed change, others get twice its time for their own changes and hand-overs.
    not_before: Instant,
    /// Why the last change has failed.
    failure: Option<String>,
    /// The number of failed changes, so that the spares take turns.
    failures: usize,
    pub(super) finding: Option<Finding>,
}

/// A voter that is due for its replacement.
#[derive(Clone, Copy)]
struct Absent {
    id: VoterId,
    seconds: u64,
}

/// The next step of a replacement.
enum Step {
    Record(Option<Replacement>),
    /// With what it will have done.
    Change(VoterChange, String),
}

impl Spares {
    pub(super) fn new(since: Instant) -> Spares {
        let (tolerated_failures, due_since, changing, failure, failures, finding) =
            Default::default();
        Spares {
            since,
            not_before: since,
            tolerated_failures,
            due_since,
            changing,
            failure,
            failures,
            finding,
        }
    }

    /// The voter of the stored replacement while it is silent, or else the one that has been absent
    /// for longest, if that is long enough. A drained voter is in maintenance.
    fn absent(&self, roll: &Roll, image: &Image, cx: &Context<'_>) -> Option<Absent> {
        let (stored, drained) = (Replacement::of(image), drained_nodes(image));
        let is_due = |id: VoterId, ms| match stored {
            Some(stored) => stored.absent == id.node,
            None => ms >= Settings::of(image).replace_after_ms,
        };
        let seen_ms = cx.now.instant.ms_since(self.since);
        let silent = silent_voters(roll, cx).into_iter().map(|(id, ms)| (ms.min(seen_ms), id));
        let due = silent.filter(|(ms, id)| is_due(*id, *ms) && !drained.contains(&id.node));
        due.max().map(|(ms, id)| Absent { id, seconds: ms / 1_000 })
    }

    /// A spare in the absent voter's rack comes first, and a slow one last.
    fn spare(&self, roll: &Roll, of: BrokerId, image: &Image, cx: &Context<'_>) -> Option<Voter> {
        let drained = drained_nodes(image);
        let is_voter = |node| cx.node.voters.iter().any(|voter| voter.id.node == node);
        let is_free = |it: &&Voter| !is_voter(it.id.node) && !drained.contains(&it.id.node);
        let rack = |node| image.broker(node).and_then(|broker| broker.rack.as_deref());
        let mut spares = Vec::from_iter(roll.spares.iter().filter(is_free));
        let is_slow = |node| image.sidelined() == Some(node);
        spares.sort_by_key(|it| (is_slow(it.id.node), rack(it.id.node) != rack(of), it.id));
        spares.get(self.failures % spares.len().max(1)).copied().cloned()
    }

    /// Why a voter stays although it is due, and what an operator can do.
    fn finding(&self, Absent { id, seconds }: Absent, why: &str) -> Finding {
        let node = id.node.0;
        let risk = match self.tolerated_failures {
            Some(0) => "; no further voter may fail",
            _ => "",
        };
        Finding::fault(
            "voter_not_replaced",
            format!("voter {node} has been absent for {seconds} s, and {why}{risk}"),
            format!(
                "start it; or start a new controller, which with autopilot=on takes its place, or \
                 else add that with `corelog cluster add-voter`, and run `corelog cluster \
                 remove-voter {node}`"
            ),
        )
    }
}

/// The roll may be older than the last change of the voters, and names learners too.
fn silent_voters(roll: &Roll, cx: &Context<'_>) -> Vec<(VoterId, u64)> {
    let is_other =
        |id: VoterId| id != cx.node.own.id && cx.node.voters.iter().any(|it| it.id == id);
    roll.silent.iter().copied().filter(|(id, _)| is_other(*id)).collect()
}

/// The step that replaces a voter; `None` if that needs a spare, and there is none.
fn step(absent: Absent, spare: Option<Voter>, image: &Image, voters: usize) -> Option<Step> {
    let node = absent.id.node;
    Some(match Replacement::of(image) {
        Some(stored) if voters > stored.voters => Step::Change(
            VoterChange::Remove(absent.id),
            format!("removed the absent voter {}", node.0),
        ),
        Some(_) => {
            let spare = spare?;
            let (new, old) = (spare.id.node.0, node.0);
            let done =
                format!("added the spare controller {new} in place of the absent voter {old}");
            Step::Change(VoterChange::Add(spare), done)
        }
        None => spare.map(|_| Step::Record(Some(Replacement { absent: node, voters })))?,
    })
}

impl Leadership {
    pub(in crate::quorum::machine) fn tolerated_failures(&self) -> Option<usize> {
        self.spares.tolerated_failures
    }

    pub(super) fn call_roll(&mut self, cx: &mut Context<'_>) {
        let ms = Settings::of(self.pipeline.image()).interval_ms.min(ROLL_MS);
        self.tasks.schedule(Task::CallRoll, cx.now.instant.plus_ms(ms));
        cx.effects.push(Effect::CallRoll);
    }

    pub(in crate::quorum::machine) fn on_roll(&mut self, roll: &Roll, cx: &mut Context<'_>) {
        let (image, voters) = (self.pipeline.image().clone(), cx.node.voters.len());
        let heard = voters.saturating_sub(silent_voters(roll, cx).len());
        self.spares.tolerated_failures = Some(heard.saturating_sub(voters / 2 + 1));
        let is_recorded = Replacement::of(&image) == Replacement::of(&cx.node.image);
        if !self.has_room()
            || !is_recorded
            || self.voter_change.is_some()
            || cx.node.is_changing_voters
        {
            return;
        }
        let Some(absent) = self.spares.absent(roll, &image, cx) else {
            if Replacement::of(&image).is_some() {
                self.take_step(Step::Record(None), cx);
            }
            (self.spares.finding, self.spares.failure, self.spares.due_since) = (None, None, None);
            return self.explain(Source::Voters, Vec::new(), cx);
        };
        let spare = self.spares.spare(roll, absent.id.node, &image, cx);
        let (step, mode) = (step(absent, spare, &image, voters), Settings::of(&image).mode);
        let (stance, why) = match (&step, &self.spares.failure) {
            (None, _) => (Stance::Declines, "no spare controller runs".to_owned()),
            _ if mode != Mode::On => (Stance::Advises, "a spare should take its place".to_owned()),
            (_, Some(why)) => (Stance::Does, format!("its replacement has failed so far: {why}")),
            (_, None) => (Stance::Does, "a spare takes its place".to_owned()),
        };
        let finding = self.spares.finding(absent, &why);
        let at = *self.spares.due_since.get_or_insert(cx.now.wall);
        let line = Line { at, stance, kind: "voter", text: finding.problem.clone() };
        self.explain(Source::Voters, Vec::from_iter((mode != Mode::Off).then_some(line)), cx);
        let is_stuck = stance != Stance::Does || self.spares.failure.is_some();
        self.spares.finding = is_stuck.then_some(finding);
        if let Some(step) =
            step.filter(|_| mode == Mode::On && cx.now.instant >= self.spares.not_before)
        {
            self.take_step(step, cx);
        }
    }

    fn take_step(&mut self, step: Step, cx: &mut Context<'_>) {
        match step {
            Step::Record(replacement) => {
                self.write(cx, |draft| draft.write(Replacement::record(replacement)));
                self.call_roll_soon(cx);
            }
            Step::Change(change, done) => {
                self.spares.changing = Some((cx.now.instant, done));
                cx.node.is_changing_voters = true;
                cx.effects.push(Effect::ChangeVoters(change, CHANGE_MS));
            }
        }
    }

    /// A change has ended that no request of this leadership has asked for.
    pub(super) fn on_spare_changed(&mut self, result: Result<(), Refused>, cx: &mut Context<'_>) {
        let Some((began, text)) = self.spares.changing.take() else { return };
        self.spares.failure =
            result.err().map(|Refused { error, message }| match message.is_empty() {
                true => format!("{error:?}"),
                false => message.trim_end_matches('.').to_owned(),
            });
        if self.spares.failure.is_some() {
            self.spares.failures += 1;
            self.spares.not_before = cx.now.instant.plus_ms(2 * cx.now.instant.ms_since(began));
        } else {
            let line = Line { at: cx.now.wall, stance: Stance::Did, kind: "voter", text };
            self.explain(Source::Voters, vec![line], cx);
            self.call_roll_soon(cx);
        }
    }

    fn call_roll_soon(&mut self, cx: &Context<'_>) {
        self.tasks.schedule(Task::CallRoll, cx.now.instant.plus_ms(drain_interval_ms(cx.settings)));
    }
}
