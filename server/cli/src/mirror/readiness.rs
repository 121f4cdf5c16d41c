//! Decides when a promotion loses nothing. Times count from the start of the command.

use std::collections::BTreeMap;
use std::time::Duration;

use corelog_config::mirror::State;
use corelog_mirror::report::{CopyState, Problem};

use super::arguments::Scope;
use super::view::{PartitionView, View};
use super::words::{command, some};

/// How long the source's ends must stand.
const QUIET: Duration = Duration::from_secs(5);
/// An idle copier hears from the source more often than this.
const STALE_SECONDS: f64 = 30.0;

/// Each topic's end offsets, by partition.
pub(super) type Ends = BTreeMap<String, Vec<i64>>;

/// A problem's kind, its text and its remedy.
type Obstacle = (&'static str, &'static str, &'static str);

const STOP_PRODUCERS: &str = "stop the source's producers, or give a longer --wait";
const BEHIND: Obstacle = ("behind", "the copy does not end where the source does", STOP_PRODUCERS);
const MOVING: Obstacle = ("source_written", "the source still gets records", STOP_PRODUCERS);
const OPEN: Obstacle = (
    "open_transaction",
    "a transaction is open",
    "end the transaction at the source, or wait for its timeout",
);
const UNMARKED: Obstacle = (
    "open_transaction",
    "the copy has an open transaction, whose marker the source's compaction may have removed,",
    "a seal would abort it; if this lasts, delete the local topic to have it copied again",
);
const UNKNOWN: Obstacle = (
    "not_copying",
    "the source's end is not confirmed",
    "see `corelog mirror status`; if the source is lost, use `corelog mirror failover`",
);
const STOPPED: Obstacle = (
    "stopped",
    "the copy has stopped",
    "leave the topic out with --topics, or take it as it is with `corelog mirror failover`",
);

/// What a promotion does next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Waiting would not help.
    Fail(Problem),
    Wait(Vec<Problem>),
    /// The ends are equal, and the source has yet to confirm that they stand.
    Watch,
    /// Run the last round for these topics.
    Sync(Vec<String>),
    Seal(Ends),
}

#[derive(Debug, Default)]
pub(super) struct Readiness(Option<Level>);

/// A period in which both clusters have the same ends.
#[derive(Debug)]
struct Level {
    ends: Ends,
    /// Only a request to the source from this time on confirms the ends.
    confirm_from: Duration,
    is_synced: bool,
}

impl Readiness {
    /// Takes a view that was requested at `asked`, and has arrived `now`.
    pub(super) fn observe(
        &mut self,
        view: &View,
        scope: &Scope,
        asked: Duration,
        now: Duration,
    ) -> Step {
        let before = self.0.take();
        let ends = match equal_ends(view, scope) {
            Ok(ends) => ends,
            Err(step) => return step,
        };
        let level = match before {
            Some(level) if level.ends == ends => self.0.insert(level),
            _ => {
                let moved = before.map_or_else(Vec::new, |level| moved(&level.ends, &ends));
                self.0 = Some(Level { ends, confirm_from: now + QUIET, is_synced: false });
                return match moved.is_empty() {
                    true => Step::Watch,
                    false => Step::Wait(vec![problem(MOVING, &moved)]),
                };
            }
        };
        let allowed = asked.as_secs_f64() - level.confirm_from.as_secs_f64();
        let mut own = view.partitions().filter(|(topic, _)| scope.has(topic));
        match own.all(|(_, one)| one.contact_age_seconds.is_some_and(|age| age <= allowed)) {
            false => Step::Watch,
            true if level.is_synced => Step::Seal(ends),
            true => Step::Sync(ends.into_keys().collect()),
        }
    }

    /// The round of [`Step::Sync`] has ended without a fault.
    pub(super) fn synced(&mut self, now: Duration) {
        let level = self.0.as_mut().expect("a round follows equal ends");
        (level.confirm_from, level.is_synced) = (now, true);
    }
}

fn equal_ends(view: &View, scope: &Scope) -> Result<Ends, Step> {
    if view.state != State::Active {
        let state = view.state.name();
        let verb = if view.state == State::Paused { "resume" } else { "status" };
        let remedy = format!("run {}", command(verb, &view.name));
        return Err(Step::Fail(Problem::fault(state, format!("the mirror is {state}"), remedy)));
    }
    if !view.is_reported {
        return Err(Step::Wait(vec![Problem::fault(UNKNOWN.0, UNKNOWN.1, UNKNOWN.2)]));
    }
    let (mut ends, mut obstacles) = (Ends::new(), BTreeMap::<Obstacle, Vec<String>>::new());
    for (topic, one) in view.partitions().filter(|(topic, _)| scope.has(topic)) {
        match equal_end(one) {
            Ok(end) => ends.entry(topic.to_owned()).or_default().push(end),
            Err(why) => {
                obstacles.entry(why).or_default().push(format!("{topic}-{}", one.partition))
            }
        }
    }
    if let Some(names) = obstacles.get(&STOPPED) {
        return Err(Step::Fail(problem(STOPPED, names)));
    }
    // A scheduler that sends keeps the ends from standing, so no last round would name it.
    let is_own = |name: &String| scope.has(name) && view.mirrored().any(|one| one.topic == *name);
    let sending = view.sending.iter().filter(|(topic, target)| is_own(topic) || is_own(target));
    let mut problems =
        Vec::from_iter(sending.map(|(topic, _)| Problem::sending(topic, &view.from)));
    problems.extend(obstacles.iter().map(|(why, names)| problem(*why, names)));
    if problems.is_empty() { Ok(ends) } else { Err(Step::Wait(problems)) }
}

fn equal_end(one: &PartitionView) -> Result<i64, Obstacle> {
    let is_fresh = one.contact_age_seconds.is_some_and(|age| age < STALE_SECONDS);
    match (one.state, one.end.zip(one.source_end), one.source_stable) {
        (CopyState::Stopped, ..) => Err(STOPPED),
        (CopyState::Copying, Some((end, source)), _) if end != source => Err(BEHIND),
        (CopyState::Copying, Some((end, _)), Some(stable)) if stable < end => Err(OPEN),
        (CopyState::Copying, ..) if one.has_open_transaction => Err(UNMARKED),
        (CopyState::Copying, Some((end, _)), Some(_)) if is_fresh => Ok(end),
        _ => Err(UNKNOWN),
    }
}

fn moved(before: &Ends, after: &Ends) -> Vec<String> {
    let mut names = Vec::new();
    for (topic, ends) in after {
        let known = before.get(topic).map_or(&[][..], Vec::as_slice);
        let differing = (0..ends.len()).filter(|index| known.get(*index) != ends.get(*index));
        names.extend(differing.map(|index| format!("{topic}-{index}")));
    }
    names
}

fn problem((kind, text, remedy): Obstacle, partitions: &[String]) -> Problem {
    Problem::fault(kind, format!("{text} in {}", some("partition", partitions)), remedy)
}

/// A fault if the copy lacks any of the source's topics or partitions. Sealed topics do not count.
pub(super) fn absent(
    view: &View,
    scope: &Scope,
    source: &BTreeMap<String, u32>,
) -> Option<Problem> {
    let local = BTreeMap::from_iter(view.topics.iter().map(|one| (&one.topic, &one.partitions)));
    let absent = source.iter().filter(|(topic, count)| {
        let own = local.get(topic).map(|partitions| partitions.len());
        scope.has(topic) && own.is_none_or(|own| (1..**count as usize).contains(&own))
    });
    let absent = Vec::from_iter(absent.map(|(topic, _)| topic));
    let problem = format!("the copy lacks partitions of {}", some("topic", &absent));
    let remedy = format!("see {}", command("status", &view.name));
    (!absent.is_empty()).then(|| Problem::fault("incomplete", problem, remedy))
}
