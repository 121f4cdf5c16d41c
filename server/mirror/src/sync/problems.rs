//! Collects a round's problems in bounded memory, and decides which are new.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use corelog_client::escape::Escaped;

use crate::report::Problem;

/// Problems of one kind that are listed, and names in one text.
pub(super) const LISTED_MAX: usize = 20;
/// Characters of a name in a text. No topic has a longer name.
const NAME_MAX: usize = 255;
/// A problem that returns within so many rounds is not logged again.
const REMEMBERED_ROUNDS: u64 = 120;
/// A request has failed, and the next round repeats it.
pub(super) const FAILED: &str = "sync_failed";

/// A name from a cluster, safe for a terminal.
pub(super) fn quoted(name: &str) -> String {
    format!("`{}`", Escaped(String::from_iter(name.chars().take(NAME_MAX))))
}

/// The first items, and the number of the others.
pub(super) fn some_of<T: Display>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    let mut items = items.into_iter();
    let first = Vec::from_iter(items.by_ref().take(LISTED_MAX).map(|item| item.to_string()));
    match items.count() {
        0 => first.join(separator),
        more => format!("{}{separator}and {more} more", first.join(separator)),
    }
}

/// [`some_of`] for names.
pub(super) fn names<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> String {
    some_of(names.into_iter().map(|name| quoted(name.as_ref())), ", ")
}

/// By kind, faults first. Each kind keeps its first subjects, whatever the order of arrival.
#[derive(Debug, Default)]
pub(super) struct Problems(BTreeMap<(bool, String), Kind>);

#[derive(Debug, Default)]
struct Kind {
    listed: BTreeMap<String, Problem>,
    unlisted: u64,
}

impl Problems {
    /// `subject` identifies the problem within its kind, also if its text changes.
    pub(super) fn add(&mut self, subject: &str, problem: Problem) {
        let kind = self.0.entry((!problem.is_fault, problem.kind.clone())).or_default();
        if kind.listed.values().any(|listed| *listed == problem) {
            return;
        }
        kind.listed.entry(quoted(subject)).or_insert(problem);
        if kind.listed.len() > LISTED_MAX {
            kind.listed.pop_last();
            kind.unlisted += 1;
        }
    }

    /// Each problem with its subject.
    pub(super) fn list(&self) -> Vec<(String, Problem)> {
        let mut all = Vec::new();
        for ((is_note, name), kind) in &self.0 {
            all.extend(kind.listed.clone());
            if kind.unlisted > 0 {
                let text = format!("{} more problems of the kind {name}", kind.unlisted);
                let more = Problem::note(name, text, "they are listed as the others are resolved");
                all.push((String::new(), Problem { is_fault: !is_note, ..more }));
            }
        }
        all
    }
}

/// The problems of earlier rounds.
#[derive(Debug, Default)]
pub(super) struct History {
    round: u64,
    logged: BTreeMap<(String, String), u64>,
    last_kinds: BTreeSet<String>,
}

impl History {
    /// The problems to report, and those to log. An election fails requests for a moment, so a
    /// failure is a fault only from its second round on.
    pub(super) fn review(&mut self, problems: &Problems) -> (Vec<Problem>, Vec<Problem>) {
        self.round += 1;
        self.logged.retain(|_, seen| *seen + REMEMBERED_ROUNDS > self.round);
        let (mut all, mut new) = (Vec::new(), Vec::new());
        for (subject, mut problem) in problems.list() {
            let kind = problem.kind.as_str();
            let may_pass =
                matches!(kind, FAILED | "unreachable") && !self.last_kinds.contains(kind);
            problem.is_fault &= !may_pass;
            // Any group that reads the newest records is ahead of the copy now and then.
            let is_quiet =
                may_pass || matches!(kind, "group_capped" | "group_held" | "group_pending");
            if !is_quiet && self.logged.insert((kind.to_owned(), subject), self.round).is_none() {
                new.push(problem.clone());
            }
            all.push(problem);
        }
        self.last_kinds = all.iter().map(|problem| problem.kind.clone()).collect();
        (all, new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_notes_are_counted_and_hide_no_fault() {
        let mut problems = Problems::default();
        for group in (0..10_000).rev().map(|number| format!("g{number:04}")) {
            problems.add(&group, Problem::note("group_capped", &group, ""));
        }
        problems.add("z", Problem::fault("group_capped", "z", ""));
        let texts = Vec::from_iter(problems.list().into_iter().map(|(_, one)| one.problem));
        assert_eq!(texts[..2], ["z", "g0000"]);
        assert_eq!(texts[LISTED_MAX + 1..], ["9980 more problems of the kind group_capped"]);
    }

    #[test]
    fn a_problem_is_logged_once_and_one_failed_round_is_no_fault() {
        let mut history = History::default();
        for (round, (kind, is_fault, logged)) in [
            (FAILED, false, 0),
            ("denied", true, 1),
            (FAILED, false, 0),
            (FAILED, true, 1),
            (FAILED, true, 0),
            ("denied", true, 0),
        ]
        .into_iter()
        .enumerate()
        {
            let mut problems = Problems::default();
            problems.add("subject", Problem::fault(kind, round.to_string(), ""));
            let (all, new) = history.review(&problems);
            assert_eq!((all[0].is_fault, new.len()), (is_fault, logged), "round {round}");
        }
    }
}
