//! `corelog mirror promote`

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_config::mirror::{State, key};
use corelog_mirror::report::{Check, Problem};

use super::arguments::Sealing;
use super::readiness::{Ends, Readiness, Step, absent};
use super::seal::Sealer;
use super::stored::Stored;
use super::view::{View, has_fault, is_about_groups};
use super::words::{line, some};
use super::{ask, outcome};
use crate::cluster::nodes::BULK;
use crate::failure::Failure;
use crate::progress;

/// Between rounds that have faults, since each one loads the source.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);
/// Problems in the message of a failure.
const NAMED: usize = 10;

#[derive(Debug, Args)]
pub(crate) struct PromoteArguments {
    /// Give up, with nothing changed, if anything is in the way after this time
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    #[arg(value_parser = humantime::parse_duration)]
    wait: Duration,
    /// Go on although groups still run at the source, or their offsets cannot be synced
    #[arg(long)]
    ignore_groups: bool,
    #[command(flatten)]
    sealing: Sealing,
}

pub(super) fn run(arguments: &PromoteArguments) -> Result<ExitCode, Failure> {
    let mut sealer = Sealer::open(&arguments.sealing)?;
    let (left, mut recorded) = (sealer.unsealed(), sealer.recorded_ends());
    let must_wait = match sealer.scope.is_whole() {
        true => sealer.view.state != State::Sealed,
        false => !left.is_empty(),
    };
    if arguments.sealing.target.dry_run {
        if must_wait {
            sealer.outcome.problems = preview(&sealer)?;
            sealer.outcome.promoted = left;
        } else {
            sealer.fail_over(&left)?;
        }
        sealer.stop_mirror()?;
        return sealer.print();
    }
    // The mirror stays active until its topics are sealed, so that a second run can wait again.
    if must_wait {
        let ends = wait(&mut sealer, arguments)?;
        sealer.promote(&ends)?;
        recorded.extend(ends);
    }
    sealer.stop_mirror()?;
    let logs = sealer.settle(&recorded)?;
    let in_use = sealer.in_use();
    let outcome = &mut sealer.outcome;
    outcome.problems.extend(outcome::verify(&recorded, &logs, &in_use));
    if !outcome.failed_over.is_empty() {
        let topics = some("topic", &outcome.failed_over);
        let problem = format!("the mirror was sealed before the copy of {topics} was confirmed");
        let remedy = "compare the ends with the source's, using `corelog topic describe`";
        outcome.problems.push(Problem::fault("late_topic", problem, remedy));
    }
    sealer.print()
}

/// What a promotion would wait for now. A dry run starts no round.
fn preview(Sealer { view, scope, .. }: &Sealer<'_>) -> Result<Vec<Problem>, Failure> {
    match Readiness::default().observe(view, scope, Duration::ZERO, Duration::ZERO) {
        Step::Fail(problem) => Err(refusal(view, &[problem])),
        Step::Wait(obstacles) => Ok([obstacles, view.problems.clone()].concat()),
        _ => Ok(view.problems.clone()),
    }
}

fn wait(sealer: &mut Sealer<'_>, arguments: &PromoteArguments) -> Result<Ends, Failure> {
    let name = arguments.sealing.target.name.as_str();
    let (began, mut readiness) = (Instant::now(), Readiness::default());
    loop {
        let mirror = Stored::read(&mut sealer.cluster)?.mirror(name)?;
        let asked = began.elapsed();
        sealer.view = View::new(&mirror, &ask::status(&mut sealer.cluster, Some(name), BULK)?);
        let mut next_look = Duration::ZERO;
        let problems = match readiness.observe(&sealer.view, &sealer.scope, asked, began.elapsed())
        {
            Step::Fail(problem) => return Err(refusal(&sealer.view, &[problem])),
            Step::Seal(ends) => return Ok(ends),
            Step::Wait(obstacles) => obstacles,
            Step::Watch => Vec::new(),
            Step::Sync(topics) => {
                let patience = arguments.wait.saturating_sub(asked).clamp(BULK, ask::LONG);
                let mut problems = last_round(sealer, topics, patience)?;
                excuse_groups(&mut problems, arguments.ignore_groups);
                if has_fault(&problems) {
                    next_look = began.elapsed() + ROUND_INTERVAL;
                } else {
                    readiness.synced(began.elapsed());
                    sealer.outcome.problems.clone_from(&problems);
                }
                problems
            }
        };
        match problems.iter().find(|one| one.is_fault) {
            Some(_) if began.elapsed() >= arguments.wait => {
                return Err(refusal(&sealer.view, &problems));
            }
            Some(first) => show(sealer, first),
            None => progress::set("the copy is complete; confirming that the source stands still"),
        }
        ask::pause()?;
        while began.elapsed() < next_look {
            ask::pause()?;
        }
    }
}

fn show(Sealer { view, scope, .. }: &Sealer<'_>, obstacle: &Problem) {
    let own = view.partitions().filter(|(topic, _)| scope.has(topic));
    let lag = own.filter_map(|(_, one)| one.lag.records).fold(0, i64::saturating_add);
    progress::set(format_args!("waiting at a lag of {lag}: {}", obstacle.problem));
}

/// Syncs, and then looks for topics and partitions that only the source has.
fn last_round(
    Sealer { cluster, view, scope, .. }: &mut Sealer<'_>,
    topics: Vec<String>,
    patience: Duration,
) -> Result<Vec<Problem>, Failure> {
    progress::set("syncing topics and groups for the last time");
    let mut problems = match ask::round(cluster, &view.name, topics, patience)? {
        Ok(problems) => problems,
        Err(why) => return Ok(vec![Problem { is_fault: true, ..why }]),
    };
    let changes = vec![(key(&view.name, "acls"), None)];
    match ask::check(cluster, Check { mirror: view.name.clone(), changes, ..Check::default() })? {
        Ok(checked) => problems.extend(absent(view, scope, &checked.topics)),
        Err(why) if why.kind == "no_topics" => {}
        // The cause may be outside the scope, and a mirror that goes on can still add topics.
        Err(why) => problems.push(Problem { is_fault: scope.is_whole(), ..why }),
    }
    Ok(problems)
}

fn excuse_groups(problems: &mut [Problem], ignores_groups: bool) {
    for one in problems.iter_mut().filter(|one| one.is_fault && is_about_groups(one)) {
        match ignores_groups {
            true => one.is_fault = false,
            false => one.remedy.push_str(" (--ignore-groups goes on regardless)"),
        }
    }
}

/// Names the obstacles, and then what else the mirror reports of partitions and groups.
fn refusal(view: &View, obstacles: &[Problem]) -> Failure {
    let others = view.problems.iter().filter(|one| {
        (one.is_fault || is_about_groups(one)) && obstacles.iter().all(|own| own.kind != one.kind)
    });
    let all = obstacles.iter().filter(|one| one.is_fault).chain(others);
    let reasons = Vec::from_iter(all.take(NAMED).map(line)).join(". Also: ");
    let name = &view.name;
    Failure::Declined(format!(
        "mirror `{name}` is not promoted, and nothing was changed: {reasons}"
    ))
}
