//! Asks all live brokers at once, and their copiers.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use corelog_console::FailureKind;
use corelog_mirror::report::{Answer, Check, Checked, Problem, Query, Round};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use super::view::Reports;
use super::words::line;
use crate::client::{Cluster, Connection, address, open_within};
use crate::cluster::nodes::{BULK, symptom};
use crate::cluster::survey::{describe_brokers, in_parallel};
use crate::embedded;
use crate::failure::{self, Failure};

/// For a broker's first response, and for an answer that a command can do without.
pub(super) const BRIEF: Duration = Duration::from_secs(4);
/// For a copier that has to ask the source.
pub(super) const LONG: Duration = Duration::from_secs(150);
const PAUSE: Duration = Duration::from_millis(250);

/// Waits before the next look at the cluster.
pub(super) fn pause() -> Result<(), Failure> {
    thread::sleep(PAUSE);
    if embedded::is_cancelled() { Err(Failure::Declined("cancelled".to_owned())) } else { Ok(()) }
}

/// Each unfenced broker's result, or why it has none. A denial fails all.
pub(super) fn each<T: Send>(
    cluster: &mut Cluster,
    patience: Duration,
    ask: impl Fn(i32, &mut Connection) -> Result<T, Failure> + Sync,
) -> Result<BTreeMap<i32, Result<T, String>>, Failure> {
    let mut brokers = cluster.retrying(|cluster| describe_brokers(cluster.any()?))?.brokers;
    brokers.retain(|broker| !broker.is_fenced);
    let results = in_parallel(&brokers, |broker| -> Result<T, Failure> {
        let mut connection = open_within(&address(&broker.host, broker.port), BRIEF)?;
        connection.set_timeout(patience)?;
        ask(broker.broker_id, &mut connection)
    });
    let results = brokers.iter().zip(results).map(|(broker, result)| match result {
        Err(denial) if denial.kind() == FailureKind::Denied => Err(denial),
        result => Ok((broker.broker_id, result.map_err(|failure| symptom(&failure)))),
    });
    results.collect()
}

fn call(broker: &mut Connection, query: &Query) -> Result<Answer, Failure> {
    let mirrors = Some(serde_json::to_vec(query).expect("a query is plain data").into());
    let topics = Some(Vec::new());
    let response =
        broker.call(&DescribeLogDirsRequest { topics, mirrors, ..Default::default() })?;
    let address = broker.address();
    failure::check(response.error_code, None, || format!("the mirrors of {address}"))?;
    let answer = response.mirrors.ok_or_else(|| {
        Failure::Declined(format!(
            "{address} cannot mirror: it is Apache Kafka or an older Corelog; --bootstrap names \
             the cluster that gets the copy"
        ))
    })?;
    serde_json::from_slice(&answer).map_err(|why| {
        Failure::Declined(format!(
            "the answer of {address} cannot be read: {why}; use the `corelog` of its release"
        ))
    })
}

fn unexpected(answer: &Answer) -> Failure {
    match answer {
        Answer::Failed(problem) => Failure::Declined(line(problem)),
        _ => Failure::NoAnswer { what: "mirrors".to_owned() },
    }
}

/// The brokers' parts of one mirror, or of all.
pub(super) fn status(
    cluster: &mut Cluster,
    mirror: Option<&str>,
    patience: Duration,
) -> Result<Reports, Failure> {
    let query = Query::Status(mirror.map(str::to_owned));
    each(cluster, patience, |_, broker| match call(broker, &query)? {
        Answer::Status(reports) => Ok(reports),
        other => Err(unexpected(&other)),
    })
}

/// Gives the copiers a moment to show a change, so that the next command finds it.
pub(super) fn status_when(
    cluster: &mut Cluster,
    mirror: &str,
    is_shown: impl Fn(&Reports) -> bool,
) -> Result<Reports, Failure> {
    let began = Instant::now();
    loop {
        let reports = status(cluster, Some(mirror), BRIEF)?;
        if is_shown(&reports) || began.elapsed() > 2 * BRIEF {
            return Ok(reports);
        }
        pause()?;
    }
}

/// Has one broker try a mirror's settings.
pub(super) fn check(
    cluster: &mut Cluster,
    check: Check,
) -> Result<Result<Checked, Problem>, Failure> {
    let query = Query::Check(check);
    cluster.retrying(|cluster| {
        let broker = cluster.any()?;
        broker.set_timeout(LONG)?;
        let answer = call(broker, &query)?;
        broker.set_timeout(BULK)?;
        match answer {
            Answer::Checked(checked) => Ok(Ok(checked)),
            Answer::Failed(problem) => Ok(Err(problem)),
            other => Err(unexpected(&other)),
        }
    })
}

/// Has the syncing node run a round. The inner error says why none has ended.
pub(super) fn round(
    cluster: &mut Cluster,
    mirror: &str,
    promoted: Vec<String>,
    patience: Duration,
) -> Result<Result<Vec<Problem>, Problem>, Failure> {
    let query = Query::Sync(Round { mirror: mirror.to_owned(), promoted });
    let (mut synced, mut failed) = (None::<Vec<Problem>>, None);
    let mut why = "no broker has synced the topics and groups".to_owned();
    for (node, answer) in each(cluster, patience, |_, broker| call(broker, &query))? {
        match answer {
            Ok(Answer::Synced(problems)) => synced.get_or_insert_default().extend(problems),
            Ok(Answer::Failed(problem)) => failed = Some(problem),
            Ok(_) => {}
            Err(symptom) => why = format!("{why}; broker {node}: {symptom}"),
        }
    }
    let unsynced = Problem::fault("no_sync", why, "see `corelog cluster status`");
    Ok(synced.ok_or(failed.unwrap_or(unsynced)))
}

/// Waits briefly for the last round of a mirror that is no longer active.
pub(super) fn await_rest(cluster: &mut Cluster, mirror: &str) -> Result<(), Failure> {
    round(cluster, mirror, Vec::new(), BRIEF).map(drop)
}
