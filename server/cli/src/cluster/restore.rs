//! `corelog cluster restore`: has a broker restore the cluster from its store, and follows that.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use std::{fmt, thread};

use clap::Args;
use corelog_restore::report::{Answer, Order, Progress, Report};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use serde::Serialize;

use super::size;
use crate::client::{ClientArguments, Cluster, connect};
use crate::consume::time::write_time;
use crate::escape::Escaped;
use crate::failure::{self, Failure};
use crate::output::{Table, counted, print};
use crate::progress;

const POLL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// Show what would be restored, and write nothing
    #[arg(long)]
    dry_run: bool,
    /// Take the store even from a cluster that may still run; its uploads then fail
    #[arg(long)]
    take_over: bool,
    /// Give up the contents of damaged and missing objects, and list them as lost
    #[arg(long)]
    skip_damaged: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Serialize)]
struct Restored(Report);

pub(super) fn run(arguments: &RestoreArguments) -> Result<(), Failure> {
    let &RestoreArguments { dry_run, take_over, skip_damaged, ref client } = arguments;
    let order = Order { dry_run, take_over, skip_damaged, ..Order::default() };
    let report = follow(&mut connect(&client.bootstrap)?, order)?;
    print(client.output, &Restored(report))
}

/// Gives an order an id, and repeats it until it is done.
pub(super) fn follow(cluster: &mut Cluster, order: Order) -> Result<Report, Failure> {
    let order = Order { id: RandomState::new().hash_one(0), ..order };
    let (mut runner, mut shown) = (None, Progress::default());
    loop {
        match cluster.persisting(|cluster| ask(cluster, &mut runner, order))? {
            Answer::Elsewhere(broker) => runner = Some(broker),
            Answer::Working(now) => show(now, &mut shown),
            Answer::Failed(why) => return Err(Failure::Declined(why)),
            Answer::Done(report) => return Ok(report),
        }
        thread::sleep(POLL);
    }
}

/// Asks the broker that runs the restore, which is forgotten after a failure.
fn ask(cluster: &mut Cluster, runner: &mut Option<i32>, order: Order) -> Result<Answer, Failure> {
    let id = match runner.take() {
        Some(id) => Some(id),
        None => cluster.brokers()?.into_iter().min(),
    };
    let broker = match id {
        Some(id) => cluster.broker(id)?,
        None => cluster.any()?,
    };
    let restore = Some(serde_json::to_vec(&order).expect("an order is plain data").into());
    let request =
        DescribeLogDirsRequest { topics: Some(Vec::new()), restore, ..Default::default() };
    let (response, address) = (broker.call(&request)?, broker.address());
    let what = || "the cluster cannot be restored".to_owned();
    failure::check(response.error_code, None, what)?;
    let answer = response.restore.ok_or_else(|| {
        Failure::Declined(format!(
            "{address} has no object store; start all nodes with this release of Corelog, \
             remote.log.storage.system.enable=true and the lost cluster's remote.log.storage.url"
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

fn time(ms: Option<i64>) -> String {
    let mut text = Vec::new();
    match ms.map(|ms| write_time(&mut text, ms)) {
        Some(Ok(())) => String::from_utf8_lossy(&text).into_owned(),
        _ => "never".to_owned(),
    }
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Restored(report) = self;
        let head = ["topic", "partition", "from", "replicas", "start", "end", "size", "saved"];
        let mut rows = vec![head.map(str::to_owned).to_vec()];
        for topic in &report.topics {
            rows.extend(topic.partitions.iter().map(|one| {
                vec![
                    topic.name.clone(),
                    one.partition.to_string(),
                    if topic.tiered { "tier" } else { "backup" }.to_owned(),
                    topic.replication_factor.to_string(),
                    one.start_offset.to_string(),
                    one.end_offset.to_string(),
                    size(one.bytes),
                    time(one.saved_ms),
                ]
            }));
        }
        let verb = match (report.was_complete, report.dry_run) {
            (true, _) => "an earlier command has restored",
            (false, true) => "would restore",
            (false, false) => "restored",
        };
        let counts = [
            counted(report.topics.len(), "topic"),
            counted(report.groups, "group"),
            counted(report.queues, "queue"),
            counted(report.users, "user"),
            counted(report.acls, "ACL"),
            counted(report.quotas, "quota"),
        ];
        writeln!(f, "{}\n\n{verb} {}", Table(rows), counts.join(", "))?;
        report.changed.iter().try_for_each(|line| writeln!(f, "note: {}", Escaped(line)))?;
        report.lost.iter().try_for_each(|line| writeln!(f, "lost: {}", Escaped(line)))?;
        if report.metadata_ms.is_some() {
            writeln!(f, "lost: any admin changes after {}", time(report.metadata_ms))?;
        }
        write!(f, "lost: any records from each end on")?;
        match report.last_seen_ms {
            ..0 => writeln!(f)?,
            ms => writeln!(f, "; the cluster was last seen at {}", time(Some(ms)))?,
        }
        write!(
            f,
            "lost: unsaved offset commits, group members and transactional ids, and groups and \
             queues that began in the last backup interval"
        )
    }
}
