//! The lines in which the autopilot explains itself. Each is one sentence with its figures.

use std::collections::{BTreeMap, VecDeque};

use crate::id::Timestamp;

/// The past actions that are kept.
pub const KEPT: usize = 200;

/// How a line relates to an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stance {
    /// The action is in progress.
    Does,
    /// It has been taken.
    Did,
    /// It would be taken with `autopilot=on`.
    Advises,
    /// A rule forbids it at present.
    Declines,
}

impl Stance {
    /// Its stable name, for programs.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Stance::Does => "does",
            Stance::Did => "did",
            Stance::Advises => "advises",
            Stance::Declines => "declines",
        }
    }
}

/// An action, or a reason not to act.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// When it was first true.
    pub at: Timestamp,
    /// Whether the autopilot acts.
    pub stance: Stance,
    /// A stable name of its subject, for programs, such as `repair`.
    pub kind: &'static str,
    /// The sentence.
    pub text: String,
}

/// The machines that write lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// Judges slow brokers.
    Slowness,
    /// Replaces dead voters.
    Voters,
    /// Moves replicas and leaderships between brokers.
    Planner,
    /// Moves replicas between the disks of a broker.
    Disks,
}

/// What holds now, and the latest actions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    present: BTreeMap<Source, Vec<Line>>,
    /// The oldest first.
    past: VecDeque<Line>,
}

impl History {
    /// Replaces what a machine does, advises and declines, and adds what it has just done.
    pub fn update(&mut self, source: Source, lines: Vec<Line>) {
        let (past, present): (Vec<_>, _) =
            lines.into_iter().partition(|it| it.stance == Stance::Did);
        self.present.insert(source, present);
        self.past.extend(past);
        self.past.drain(..self.past.len().saturating_sub(KEPT));
    }

    /// What holds now, and then the past actions, the latest first.
    pub fn lines(&self) -> impl Iterator<Item = &Line> {
        self.present.values().flatten().chain(self.past.iter().rev())
    }
}
