//! Gives an order to the broker that runs restores, and follows its job.

use std::hash::{BuildHasher, RandomState};
use std::thread;
use std::time::{Duration, Instant};

use corelog_restore::order::{Order, Task};
use corelog_restore::report::{Answer, Progress};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use serde::de::DeserializeOwned;

use crate::client::Cluster;
use crate::consume::time::write_time;
use crate::failure::{self, Failure};
use crate::{embedded, progress};

/// The pauses between two questions grow with the job's age, from the first to the second.
const FIRST_POLL: Duration = Duration::from_millis(10);
const POLL: Duration = Duration::from_millis(200);

/// Gives an order an id, and repeats it until it is done. `R` is the report of its task.
pub(super) fn follow<R: DeserializeOwned>(
    cluster: &mut Cluster,
    order: Order,
) -> Result<R, Failure> {
    let order = Order { id: RandomState::new().hash_one(0), ..order };
    let (mut runner, mut shown, began) = (None, Progress::default(), Instant::now());
    loop {
        match cluster.persisting(|cluster| ask(cluster, &mut runner, &order))? {
            Answer::Elsewhere(broker) => runner = Some(broker),
            Answer::Working(now) => show(now, &mut shown),
            Answer::Failed(why) => return Err(Failure::Declined(why)),
            Answer::Done(report) => return Ok(report),
        }
        if embedded::is_cancelled() {
            let why = "the command is cancelled, but its job goes on in the broker";
            return Err(Failure::Declined(why.to_owned()));
        }
        thread::sleep((began.elapsed() / 20).clamp(FIRST_POLL, POLL));
    }
}

/// Asks the broker that runs the restore, which is forgotten after a failure.
fn ask<R: DeserializeOwned>(
    cluster: &mut Cluster,
    runner: &mut Option<i32>,
    order: &Order,
) -> Result<Answer<R>, Failure> {
    let id = match runner.take() {
        Some(id) => Some(id),
        None => cluster.brokers()?.into_iter().min(),
    };
    let broker = match id {
        Some(id) => cluster.broker(id)?,
        None => cluster.any()?,
    };
    let restore = Some(serde_json::to_vec(order).expect("an order is plain data").into());
    let request =
        DescribeLogDirsRequest { topics: Some(Vec::new()), restore, ..Default::default() };
    let (response, address) = (broker.call(&request)?, broker.address());
    let (what, needed) = match order.task {
        Task::Cluster => ("the cluster cannot be restored", "the lost cluster's"),
        _ => ("the backup cannot be used", "a"),
    };
    let what = || what.to_owned();
    failure::check(response.error_code, None, what)?;
    let answer = response.restore.ok_or_else(|| {
        Failure::Declined(format!(
            "{address} has no object store; start all nodes with this release of Corelog, \
             remote.log.storage.system.enable=true and {needed} remote.log.storage.url"
        ))
    })?;
    *runner = id;
    serde_json::from_slice(&answer).map_err(|why| {
        Failure::Declined(format!(
            "the answer of {address} cannot be read: {why}; use the `corelog` of its release"
        ))
    })
}

/// Without a terminal, each step and each tenth of it gets a line.
fn show(now: Progress, shown: &mut Progress) {
    let percent = |of: &Progress| (of.total > 0).then(|| progress::percent(of.done, of.total));
    let text = percent(&now).map_or(now.step.clone(), |done| format!("{}: {done}%", now.step));
    let tenths = |of| percent(of).map(|done| done / 10);
    if progress::is_shown() {
        progress::set(text);
    } else if !text.is_empty() && (now.step != shown.step || tenths(&now) != tenths(shown)) {
        progress::note(text);
    }
    if let Some(why) = now.obstacle.as_ref().filter(|_| shown.obstacle.is_none()) {
        progress::warn(format_args!("still retrying: {why}"));
    }
    *shown = now;
}

/// A time in a report.
pub(super) fn time(ms: Option<i64>) -> String {
    let mut text = Vec::new();
    match ms.map(|ms| write_time(&mut text, ms)) {
        Some(Ok(())) => String::from_utf8_lossy(&text).into_owned(),
        _ => "never".to_owned(),
    }
}
