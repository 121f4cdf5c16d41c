//! Which offsets a group gets here.

use std::collections::BTreeMap;

use crate::report::{CopyState, PartitionReport, Problem};
use crate::sync::problems::quoted;

/// A topic and a partition.
pub(crate) type Key<'a> = (&'a str, i32);

/// A committed offset, or a queue's start offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) offset: i64,
    pub(crate) metadata: String,
}

/// Why a group would not resume here where it stands at the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Obstacle {
    /// The copy ends before the source's offset.
    Capped { offset: i64, end: i64 },
    /// The copy ends before records that a scheduler's progress counts as sent.
    Overreaching { end: i64 },
    /// The copy is not compared yet, or its leader does not respond.
    Unverified,
    /// The source's offsets may name other records than the copy has.
    Stopped,
    /// An open transaction commits an offset.
    Unstable,
    /// Local members use the offset.
    Skipped,
    /// A local client has committed beyond the source's unchanged offset.
    Ahead,
    /// Members at the source may commit again.
    Active,
}

/// The offset up to which the source's offsets hold for a copy.
pub(crate) fn limit(report: &PartitionReport) -> Result<i64, Obstacle> {
    match report.state {
        CopyState::Stopped => Err(Obstacle::Stopped),
        CopyState::Starting | CopyState::Paused => Err(Obstacle::Unverified),
        _ => report.end.ok_or(Obstacle::Unverified),
    }
}

/// The limits of all partitions, each from its latest leader.
#[derive(Debug, Default)]
pub(crate) struct Limits(BTreeMap<String, BTreeMap<i32, Reported>>);

/// A leader epoch, and that leader's limit.
type Reported = (i32, Result<i64, Obstacle>);

impl Limits {
    pub(crate) fn learn(&mut self, topic: String, reports: &[PartitionReport]) {
        let known = self.0.entry(topic).or_default();
        for report in reports {
            if known.get(&report.partition).is_none_or(|(epoch, _)| *epoch < report.leader_epoch) {
                known.insert(report.partition, (report.leader_epoch, limit(report)));
            }
        }
    }

    pub(crate) fn get(&self, (topic, partition): Key<'_>) -> Result<i64, Obstacle> {
        let known = self.0.get(topic).and_then(|known| known.get(&partition));
        known.map_or(Err(Obstacle::Unverified), |(_, limit)| *limit)
    }
}

/// What to commit for one partition. `renews` commits an unchanged offset too, against its expiry.
pub(crate) fn follow(
    source: &Position,
    local: Option<&Position>,
    limit: Result<i64, Obstacle>,
    renews: bool,
) -> (Option<Position>, Option<Obstacle>) {
    let (wanted, obstacle) = match limit {
        _ if local == Some(source) => (local.cloned(), None),
        Ok(end) if source.offset > end => {
            let capped = Position { offset: end, ..source.clone() };
            (Some(capped), Some(Obstacle::Capped { offset: source.offset, end }))
        }
        Ok(_) => (Some(source.clone()), None),
        Err(obstacle) => (local.cloned(), Some(obstacle)),
    };
    (wanted.filter(|wanted| renews || Some(wanted) != local), obstacle)
}

impl Obstacle {
    pub(crate) fn note(self, group: &str, (topic, partition): Key<'_>) -> Problem {
        let (group, topic) = (quoted(group), quoted(topic));
        let place = format!("partition {partition} of {topic}");
        let (kind, text, remedy) = match self {
            Obstacle::Capped { offset, end } => (
                "group_capped",
                format!("is at offset {offset} in {place}, but the copy ends at {end}"),
                "wait for the copy; if the source has no such offset, reset the group there",
            ),
            Obstacle::Overreaching { end } => (
                "group_capped",
                format!("has sent records of {place} beyond the copy's end, {end}"),
                "wait for the copy",
            ),
            Obstacle::Unverified => (
                "group_pending",
                format!("gets its offset in {place} once that partition is copying"),
                "wait for the copy",
            ),
            Obstacle::Stopped => (
                "group_frozen",
                format!("keeps its earlier offset in {place}, which has stopped"),
                "see that partition's remedy",
            ),
            Obstacle::Unstable => (
                "group_pending",
                format!("has an offset for {place} in an open transaction at the source"),
                "stop its application, and wait until the transaction ends",
            ),
            Obstacle::Skipped => (
                "group_skipped",
                format!("has members here, so its offsets in {topic} do not follow"),
                "stop those members, unless the group has moved here",
            ),
            Obstacle::Ahead => (
                "group_ahead",
                format!(
                    "keeps its offset in {place}, where it has read further than at the source"
                ),
                "if that was a trial, run `corelog group delete` in this cluster",
            ),
            Obstacle::Active => (
                "group_active",
                format!("still has members that read {topic} at the source"),
                "stop those consumers",
            ),
        };
        Problem::note(kind, format!("group {group} {text}"), remedy)
    }
}
