//! Phrases that several mirror commands print.

use std::fmt::{self, Display};

use corelog_client::shell;
use corelog_mirror::report::Problem;

use crate::escape::Escaped;
use crate::output::{Table, counted, duration};

const NAMED: usize = 10;

/// `2 topics (a, b)`, with the first few names.
pub(super) fn some<T: Display>(noun: &str, names: impl IntoIterator<Item = T>) -> String {
    let names = Vec::from_iter(names);
    let first = Vec::from_iter(names.iter().take(NAMED).map(|name| Escaped(name).to_string()));
    let more = if names.len() > NAMED { ", ..." } else { "" };
    match names.len() {
        0 => format!("no {noun}"),
        count => format!("{} ({}{more})", counted(count, noun), first.join(", ")),
    }
}

/// A mirror command to paste into a shell, in backticks.
pub(super) fn command(verb: &str, mirror: &str) -> String {
    format!("`{}`", shell::command(&format!("mirror {verb}"), mirror, ""))
}

pub(super) fn number(number: Option<impl Display>) -> String {
    number.map_or_else(|| "-".to_owned(), |number| number.to_string())
}

pub(super) fn time(seconds: Option<f64>) -> String {
    number(seconds.map(|seconds| duration((seconds * 1000.0) as i64)))
}

/// A table after an empty line; nothing without rows.
pub(super) fn table<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> fmt::Result {
    let rows = Vec::from_iter([head.map(str::to_owned)].into_iter().chain(rows).map(Vec::from));
    if rows.len() > 1 { write!(f, "\n\n{}", Table(rows)) } else { Ok(()) }
}

/// Faults and then notes, as `cluster status` has them.
pub(super) fn problems(f: &mut fmt::Formatter<'_>, problems: &[Problem]) -> fmt::Result {
    for (heading, is_fault) in [("problems", true), ("notes", false)] {
        for (position, one) in problems.iter().filter(|one| one.is_fault == is_fault).enumerate() {
            if position == 0 {
                write!(f, "\n\n{heading}")?;
            }
            write!(f, "\n- {}\n  {}", Escaped(&one.problem), Escaped(&one.remedy))?;
        }
    }
    Ok(())
}

/// A problem and its remedy on one line.
pub(super) fn line(Problem { kind, problem, remedy, .. }: &Problem) -> String {
    format!("{} ({kind}); {remedy}", problem.trim_end_matches('.'))
}
