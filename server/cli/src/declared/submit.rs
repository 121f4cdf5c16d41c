//! Has the brokers check or perform steps, in batches that any Kafka accepts.

use std::time::Duration;

use corelog_client::failure::refusal;
use corelog_wire::error_code::ErrorCode;

use super::agreement::Waiting;
use super::model::{Id, Problem};
use super::requests::{Answer, send};
use super::step::{Action, Phase, Step};
use crate::client::Cluster;
use crate::cluster::configs::RESOURCES_PER_REQUEST;
use crate::failure::Failure;
use crate::{embedded, progress};

/// Metadata records of one request. Kafka's controllers take 10,000.
const RECORDS: usize = 5_000;
/// What counts for a topic whose partitions the broker chooses.
const UNKNOWN_PARTITIONS: i32 = 50;
/// How long one batch waits for the user's `controller_mutation_rate`.
const QUOTA_PATIENCE: Duration = Duration::from_secs(600);
const HIDDEN: &str = "it exists, but you may not describe it; choose another name or, if it is \
                      yours, first get the rights DESCRIBE and DESCRIBE_CONFIGS on it";

/// The brokers' verdict on a plan.
#[derive(Default)]
pub(super) struct Verdict {
    pub(super) problems: Vec<Problem>,
    /// Whether the controller knows a later state than the one for which the plan was made.
    pub(super) is_outdated: bool,
}

fn records(step: &Step) -> usize {
    let partitions = match (&step.id, step.action) {
        (Id::Topic(_), Action::Create { partitions, .. }) => {
            partitions.unwrap_or(UNKNOWN_PARTITIONS)
        }
        (_, Action::Grow { from, to }) => to - from,
        _ => 0,
    };
    // A long value counts as several records, since a request's bytes are limited too.
    let values = step.changes.iter().map(|one| 1 + one.new.as_ref().map_or(0, String::len) / 100);
    1 + partitions.unsigned_abs() as usize + values.sum::<usize>()
}

/// Runs of steps that fit into one request each.
pub(super) fn batches(steps: &[Step]) -> Vec<Vec<&Step>> {
    let (mut batches, mut sum) = (Vec::<Vec<&Step>>::new(), 0);
    for step in steps {
        sum += records(step);
        let fits = |batch: &&mut Vec<&Step>| {
            batch[0].phase() == step.phase()
                && (batch.len() < RESOURCES_PER_REQUEST || step.phase() >= Phase::AddOnCluster)
                && sum <= RECORDS
        };
        match batches.last_mut().filter(fits) {
            Some(batch) => batch.push(step),
            None => {
                batches.push(vec![step]);
                sum = records(step);
            }
        }
    }
    batches
}

/// Whether this error says that the cluster is not as it was read.
fn shows_later_state(step: &Step, code: ErrorCode) -> bool {
    match code {
        ErrorCode::InvalidPartitions => matches!(step.action, Action::Grow { .. }),
        ErrorCode::TopicAlreadyExists
        | ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId => true,
        _ => false,
    }
}

/// Whether a topic that exists may be somebody else's, since the caller may not describe it.
fn is_hidden(cluster: &mut Cluster, step: &Step) -> bool {
    cluster.topic(step.id.name()).is_err_and(|it| it.has_code(ErrorCode::TopicAuthorizationFailed))
}

/// Sends a batch until each step has a final answer, and returns the steps that were refused.
fn submit<'a>(
    cluster: &mut Cluster,
    mut left: Vec<&'a Step>,
    validate_only: bool,
) -> Result<Vec<(&'a Step, Answer)>, Failure> {
    let (mut refused, mut waiting) = (Vec::new(), Waiting::new(QUOTA_PATIENCE));
    loop {
        let result = cluster.retrying(|cluster| {
            let answers = send(cluster, &left, validate_only)?;
            let mut result = Ok(());
            for (step, (code, message)) in std::mem::take(&mut left).into_iter().zip(answers) {
                if code.retriable() && !shows_later_state(step, code) {
                    result = Err(Failure::Refused { what: step.id.to_string(), code, message });
                    left.push(step);
                } else if code != ErrorCode::None {
                    refused.push((step, (code, message)));
                }
            }
            result
        });
        match result {
            Err(it) if it.has_code(ErrorCode::ThrottlingQuotaExceeded) && waiting.pause() => {
                progress::retry(it);
            }
            result => return result.map(|()| refused),
        }
    }
}

/// The position of the change that a broker's message names.
fn blamed(step: &Step, message: &str) -> Option<usize> {
    let named = step.changes.iter().enumerate().filter_map(|(at, change)| {
        Some((message.find(&change.name)?, std::cmp::Reverse(change.name.len()), at))
    });
    named.min().map(|(.., at)| at)
}

/// Has the brokers validate all steps. A broker names only the first wrong config of a resource, so
/// such a step is checked again without that config.
pub(super) fn check(cluster: &mut Cluster, all: &[Step]) -> Result<Verdict, Failure> {
    let (mut verdict, mut steps) = (Verdict::default(), all.to_vec());
    while !steps.is_empty() {
        let mut again = Vec::new();
        for batch in batches(&steps) {
            progress::set(format_args!("checking {}", batch[0].id));
            for (step, (code, message)) in submit(cluster, batch, true)? {
                if code == ErrorCode::TopicAlreadyExists && is_hidden(cluster, step) {
                    verdict
                        .problems
                        .push(Problem::new(step.line, format!("{}: {HIDDEN}", step.id)));
                    continue;
                }
                verdict.is_outdated |= shows_later_state(step, code);
                let (mut rest, mut line) = (step.clone(), step.line);
                if let Some(at) = message.as_ref().and_then(|text| blamed(step, text)) {
                    line = rest.changes.remove(at).line.or(line);
                    again.extend(Some(rest).filter(|rest| !rest.changes.is_empty()));
                }
                let why = format!("{}: {}", step.id, refusal(code, message.as_ref()));
                verdict.problems.push(Problem::new(line, why));
            }
        }
        steps = again;
    }
    Ok(verdict)
}

/// Performs steps in their order, and counts them in `done`. It stops after a batch with a refusal,
/// so that nothing is deleted unless all before it has worked.
pub(super) fn perform(
    cluster: &mut Cluster,
    steps: &[Step],
    done: &mut usize,
) -> Result<(), Failure> {
    for batch in batches(steps) {
        if embedded::is_cancelled() {
            return Err(Failure::Declined("the run was stopped".to_owned()));
        }
        progress::set(format_args!("{done} changes are made; next is {}", batch[0].id));
        let count = batch.len();
        let mut refused = submit(cluster, batch, false)?;
        // An attempt whose response was lost has done these.
        refused.retain(|(step, (code, _))| match (step.action, *code) {
            (Action::Delete { .. }, code) => !shows_later_state(step, code),
            (_, ErrorCode::TopicAlreadyExists) => is_hidden(cluster, step),
            (Action::Grow { to, .. }, ErrorCode::InvalidPartitions) => !cluster
                .topic(step.id.name())
                .is_ok_and(|topic| topic.partitions.len() == to.unsigned_abs() as usize),
            _ => true,
        });
        *done += count - refused.len();
        if let Some((step, (code, message))) = refused.into_iter().next() {
            let place = step.line.map(|line| format!(" (line {line})")).unwrap_or_default();
            let message =
                if code == ErrorCode::TopicAlreadyExists { Some(HIDDEN.into()) } else { message };
            return Err(Failure::Refused { what: format!("{}{place}", step.id), code, message });
        }
    }
    Ok(())
}
