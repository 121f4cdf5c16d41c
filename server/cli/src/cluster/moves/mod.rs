//! Plans reassignments and carries them out, for `balance`, `decommission` and
//! `topic alter --replication-factor`.
//!
//! A run plans from the cluster's state, as it will be after the reassignments in progress. It
//! waits for those, and meanwhile moves the other partitions. That is also how it resumes an
//! interrupted run. The autopilot may keep beginning moves, so later ones count only if they
//! concern the goal.

mod mover;
pub(super) mod plan;
pub(super) mod reports;
mod stall;
pub(super) mod throttle;

use std::collections::BTreeMap;
use std::fmt;
use std::thread;
use std::time::Duration;

use clap::Args;
use corelog_config::setting::Unit;
use corelog_config::units;
use serde::Serialize;

use super::reassignments::{self, Move, bytes_to_copy, elect_preferred};
use super::survey::Survey;
use super::{ids, size, some_partitions};
use crate::client::Cluster;
use crate::failure::Failure;
use crate::output::{Table, counted};
use crate::progress;
use mover::Mover;
use plan::{Goal, Plan, Share};
use throttle::Throttle;

/// After so many plans, something else keeps changing the partitions.
const MOST_ROUNDS: usize = 20;
/// For a broker to learn that a reassignment has ended.
const METADATA_LAG: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct MoveArguments {
    /// Only print the plan
    #[arg(long)]
    pub(super) dry_run: bool,
    /// The most bytes a second that each broker sends or receives for new copies, such as 50MiB
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub(super) throttle: Option<i64>,
}

/// Bytes a second, as written on the command line.
pub(crate) fn rate(text: &str) -> Result<i64, String> {
    let rate = units::parse(text.strip_suffix("/s").unwrap_or(text), Unit::Bytes);
    rate.filter(|rate| *rate > 0).ok_or_else(|| match text.contains('.') {
        true => crate::quota::NO_FRACTION.to_owned(),
        false => format!("not {}, above 0", Unit::Bytes.written()),
    })
}

/// The moves that were made, or in a dry run would be.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Outcome {
    dry_run: bool,
    moves: Vec<Move>,
    /// To be copied.
    bytes: u64,
    /// Leaderships that went to their preferred replica afterwards.
    elections: usize,
    brokers: Vec<BrokerChange>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct BrokerChange {
    id: i32,
    before: Share,
    after: Share,
}

/// Gives each partition of a topic this many replicas.
pub(crate) fn set_factor(
    cluster: &mut Cluster,
    topic: &str,
    factor: usize,
    throttle: Option<i64>,
) -> Result<Outcome, Failure> {
    cluster.topic(topic)?;
    let survey = cluster.retrying(|cluster| match Survey::complete(cluster)? {
        survey if survey.topics.iter().any(|one| one.name == topic) => Ok(survey),
        _ => Err(Failure::NoTopic(topic.to_owned())),
    })?;
    let arguments = MoveArguments { dry_run: false, throttle };
    relocate(cluster, survey, Goal::Factor(topic, factor), &arguments)
}

/// Plans, and surveys again before it refuses: a broker that lags shows the old and the new
/// replicas of a completed reassignment, which looks like a higher replication factor.
pub(super) fn settled_plan(
    cluster: &mut Cluster,
    survey: &mut Survey,
    goal: Goal<'_>,
) -> Result<Plan, Failure> {
    if let Ok(plan) = Plan::new(survey, goal) {
        return Ok(plan);
    }
    thread::sleep(METADATA_LAG);
    *survey = cluster.persisting(Survey::complete)?;
    Plan::new(survey, goal)
}

/// Reaches a goal, starting from a complete survey.
pub(super) fn relocate(
    cluster: &mut Cluster,
    mut survey: Survey,
    goal: Goal<'_>,
    arguments: &MoveArguments,
) -> Result<Outcome, Failure> {
    let mut plan = settled_plan(cluster, &mut survey, goal)?;
    plan.check_space(&survey)?;
    plan.warnings(&survey, goal).iter().for_each(progress::warn);
    let before = plan.before.clone();
    if arguments.dry_run {
        let moves = [plan::in_progress(&survey), plan.moves].concat();
        let elections = plan::elections(&survey, goal, &moves).len();
        return Ok(Outcome {
            dry_run: true,
            ..Outcome::new(moves, elections, &before, &plan.after)
        });
    }
    let mut mover = Mover::new(cluster, Throttle::new(&survey, arguments.throttle));
    for round in 0.. {
        let mut pending = plan.pending(&survey, goal);
        if round > 0 {
            plan.retain_concerned(&mut pending.kept, goal);
        }
        if pending.is_empty() && plan.moves.is_empty() {
            break;
        }
        if round == MOST_ROUNDS {
            let why = "the partitions keep changing; is another command reassigning them?";
            return Err(Failure::Declined(why.to_owned()));
        }
        // Sizes keep changing, so `balance` ends with its first undisturbed plan.
        let may_end = pending.is_empty() && goal == Goal::Balance;
        cancel(mover.cluster, &pending.cancelled)?;
        mover.adopt(pending.kept, &pending.retargeted)?;
        let is_final = mover.carry_out(plan.take_ready(&survey))? && may_end;
        survey = mover.cluster.persisting(Survey::complete)?;
        plan = settled_plan(mover.cluster, &mut survey, goal)?;
        if is_final {
            break;
        }
    }
    let moves = mover.end()?;
    let elections = elect_preferred(cluster, &plan::elections(&survey, goal, &[]))?;
    if !plan.leaderless.is_empty() {
        return Err(Failure::Declined(format!(
            "{} cannot move without a leader: start a broker that has their records, or delete \
             their topics, and run this again",
            some_partitions(&plan.leaderless)
        )));
    }
    Ok(Outcome::new(moves, elections, &before, &plan.before))
}

/// Cancels reassignments, and waits until the brokers know.
pub(super) fn cancel(cluster: &mut Cluster, moves: &[Move]) -> Result<(), Failure> {
    if !moves.is_empty() {
        cluster.persisting(|cluster| reassignments::cancel(cluster.any()?, moves))?;
        reassignments::await_partitions(cluster, moves, |one, found| {
            found.replicas.len() == one.from.len() || found.replicas == one.to
        });
    }
    Ok(())
}

impl Outcome {
    fn new(
        moves: Vec<Move>,
        elections: usize,
        before: &BTreeMap<i32, Share>,
        after: &BTreeMap<i32, Share>,
    ) -> Outcome {
        let share =
            |shares: &BTreeMap<i32, Share>, id| shares.get(&id).copied().unwrap_or_default();
        let change =
            |&id: &i32| BrokerChange { id, before: share(before, id), after: share(after, id) };
        let brokers = before.keys().chain(after.keys().filter(|id| !before.contains_key(id)));
        let (bytes, brokers) = (bytes_to_copy(&moves), brokers.map(change).collect());
        Outcome { dry_run: false, moves, bytes, elections, brokers }
    }

    /// Adds the outcome of a later run.
    pub(super) fn extend(&mut self, later: Outcome) {
        self.moves.extend(later.moves);
        self.bytes = self.bytes.saturating_add(later.bytes);
        self.elections += later.elections;
        for change in &mut self.brokers {
            let latest = later.brokers.iter().find(|one| one.id == change.id);
            change.after = latest.map_or(change.after, |latest| latest.after);
        }
    }

    /// One line.
    pub(crate) fn summary(&self) -> String {
        let [reassign, copy, elect] = match self.dry_run {
            true => ["would reassign", "copy", "would elect"],
            false => ["reassigned", "copied", "elected"],
        };
        let copies = self.moves.iter().map(|one| one.adding().count()).sum();
        let mut line = match self.moves.len() {
            0 => "nothing to move".to_owned(),
            count => format!("{reassign} {}", counted(count, "partition")),
        };
        if copies > 0 {
            line += &format!(" and {copy} {} ({})", counted(copies, "replica"), size(self.bytes));
        }
        if self.elections > 0 {
            line += &format!("; {elect} {}", counted(self.elections, "preferred leader"));
        }
        line
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.dry_run && !self.moves.is_empty() {
            let row = |one: &Move| {
                let (from, to) = (ids(one.from.iter().copied()), ids(one.to.iter().copied()));
                let copied = one.adding().next().map_or("-".into(), |_| size(one.bytes_to_copy()));
                vec![one.name(), from, to, copied]
            };
            let head = ["partition", "from", "to", "to copy"].map(str::to_owned).to_vec();
            let rows = [head].into_iter().chain(self.moves.iter().map(row));
            write!(f, "{}\n\n", Table(rows.collect()))?;
        }
        let change = |before: String, after: String| match before == after {
            true => after,
            false => format!("{before} -> {after}"),
        };
        let ratio = |share: fn(&BrokerChange) -> u64, own: u64| {
            let sum: f64 = self.brokers.iter().map(|one| share(one) as f64).sum();
            let ratio = own as f64 * self.brokers.len() as f64 / sum;
            if sum > 0.0 { format!("{ratio:.2}") } else { "-".to_owned() }
        };
        let row = |BrokerChange { id, before, after }: &BrokerChange| {
            let cell = |text: fn(&Share) -> String| change(text(before), text(after));
            vec![
                id.to_string(),
                cell(|share| share.replicas.to_string()),
                cell(|share| share.preferred_leaders.to_string()),
                cell(|share| size(share.bytes)),
                change(
                    ratio(|it| it.before.load, before.load),
                    ratio(|it| it.after.load, after.load),
                ),
            ]
        };
        let head = ["broker", "replicas", "preferred leaders", "size", "load/mean"]
            .map(str::to_owned)
            .to_vec();
        let rows = [head].into_iter().chain(self.brokers.iter().map(row));
        write!(f, "{}\n\n{}", Table(rows.collect()), self.summary())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_a_positive_size() {
        for (text, expected) in [
            ("1000", Some(1000)),
            ("2KiB", Some(2048)),
            ("1MiB/s", Some(1 << 20)),
            ("0", None),
            ("-1", None),
            ("1MB", None),
        ] {
            assert_eq!(rate(text).ok(), expected, "{text}");
        }
    }

    #[test]
    fn a_later_run_adds_its_moves_and_sets_the_final_shares() {
        let shares = |replicas| BTreeMap::from([(2, Share { replicas, ..Share::default() })]);
        let one = Move { from: vec![1], to: vec![2], bytes: 7, ..Move::default() };
        let mut outcome = Outcome::new(vec![one.clone()], 1, &shares(0), &shares(1));
        outcome.extend(Outcome::new(vec![one.clone()], 2, &shares(1), &shares(2)));
        assert_eq!(outcome, Outcome::new(vec![one; 2], 3, &shares(0), &shares(2)));
    }

    #[test]
    fn a_dry_run_prints_its_moves_and_their_effect() {
        let topic = "t".to_owned();
        let moves = vec![Move { topic, partition: 0, from: vec![1], to: vec![2], bytes: 2048 }];
        let share = Share { replicas: 1, preferred_leaders: 1, bytes: 2048, load: 5 };
        let outcome = Outcome::new(moves, 0, &[(1, share)].into(), &[(2, share)].into());
        let expected = "partition  from  to  to copy\n\
                        t-0        1     2   2.0 KiB\n\n\
                        broker  replicas  preferred leaders  size            load/mean\n\
                        1       1 -> 0    1 -> 0             2.0 KiB -> 0 B  2.00 -> 0.00\n\
                        2       0 -> 1    0 -> 1             0 B -> 2.0 KiB  0.00 -> 2.00\n\n\
                        would reassign 1 partition and copy 1 replica (2.0 KiB)";
        assert_eq!(Outcome { dry_run: true, ..outcome }.to_string(), expected);
    }
}
