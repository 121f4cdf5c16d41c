//! The sentences in which the balancer of disks explains itself.

use std::collections::VecDeque;

use crate::autopilot::disks::Facts;
use crate::autopilot::disks::layout::{CROWDED_PERCENT, Goal, Layout, Level, Step};
use crate::autopilot::history::{Line, Stance};
use crate::autopilot::planner::words::bytes as size;
use crate::id::TopicId;
use crate::metadata::record::DirectoryId;

pub(super) fn line(goal: Goal, stance: Stance, text: String, facts: &Facts<'_>) -> Line {
    let kind = match goal {
        Goal::Space => "disk_space",
        Goal::Cordon => "disk_cordon",
        Goal::Bytes => "disk_bytes",
        Goal::Load => "disk_load",
        Goal::Count => "disk_count",
    };
    Line { at: facts.now, stance, kind, text }
}

fn path(id: DirectoryId, facts: &Facts<'_>) -> String {
    let at = facts.placement.directories().iter().position(|other| *other == id);
    let path = at.and_then(|at| facts.paths.get(at));
    path.map_or_else(|| format!("directory {}", TopicId(id.0)), String::clone)
}

/// How the worst directory misses a goal.
pub(super) fn cause(
    goal: Goal,
    (id, level): (DirectoryId, Level),
    layout: &Layout,
    facts: &Facts<'_>,
) -> String {
    let (path, Level { value, share, .. }) = (path(id, facts), level);
    match goal {
        Goal::Space => format!("{path} is {}% full", layout.percent_used(id).unwrap_or(0)),
        Goal::Cordon => format!("{path} is cordoned, and has {value} replicas"),
        Goal::Bytes => {
            format!("the disk of {path} has {} for a share of {}", size(value), size(share))
        }
        Goal::Load => format!("{path} has {}% of its share of the load", level.ratio() / 10_000),
        Goal::Count => format!("{path} has {value} replicas for a share of {share}"),
    }
}

fn step(Step { replica, from, to }: &Step, facts: &Facts<'_>) -> String {
    let (id, index) = (replica.partition.topic, replica.partition.index.0);
    let topic = facts.placement.image().topic_by_id(id);
    let name = topic.map_or_else(|| id.to_string(), |topic| topic.name.to_string());
    let (from, to) = (path(*from, facts), path(*to, facts));
    format!("{name}-{index} ({}) from {from} to {to}", size(replica.bytes))
}

pub(super) fn moving(goal: Goal, current: &Step, cause: &str, facts: &Facts<'_>) -> Line {
    line(goal, Stance::Does, format!("moves {}, as {cause}", step(current, facts)), facts)
}

/// `result` has the cause of a move, or the reason for its failure.
pub(super) fn ended(
    goal: Goal,
    current: &Step,
    result: Result<&str, Option<&str>>,
    facts: &Facts<'_>,
) -> Line {
    let text = match (step(current, facts), result) {
        (step, Ok(cause)) => format!("moved {step}, as {cause}"),
        (step, Err(Some(why))) => format!("could not move {step}: {why}"),
        (step, Err(None)) => format!("gave up the move of {step}"),
    };
    line(goal, Stance::Did, text, facts)
}

pub(super) fn advice(goal: Goal, cause: &str, steps: &VecDeque<Step>, facts: &Facts<'_>) -> Line {
    let more = match steps.len() - 1 {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let text = format!("would move {}{more}, as {cause}", step(&steps[0], facts));
    line(goal, Stance::Advises, text, facts)
}

pub(super) fn obstacle(goal: Goal, cause: &str, facts: &Facts<'_>) -> Line {
    let why = match goal {
        Goal::Space | Goal::Cordon => format!(
            "no other directory has room below {CROWDED_PERCENT}% for a replica that is in sync, \
             and neither pinned nor opted out"
        ),
        _ => format!(
            "its replicas are too large, pinned, opted out or resting, or would fill another disk \
             beyond {CROWDED_PERCENT}% or its share"
        ),
    };
    line(goal, Stance::Declines, format!("{cause}, but {why}"), facts)
}
