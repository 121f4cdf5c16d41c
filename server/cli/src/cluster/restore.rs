//! `corelog cluster restore`: has a broker restore the cluster from its store, and follows that.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use std::{fmt, thread};

use clap::Args;
use corelog_restore::report::{Answer, Order, Progress, Report};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use serde::{Serialize, Serializer};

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

/// What any restore may lose. The store cannot show it, so a broker's report leaves it out.
fn usual_losses(report: &Report) -> impl Iterator<Item = String> {
    let admin = report.metadata_ms.map(|ms| format!("any admin changes after {}", time(Some(ms))));
    let seen = match report.last_seen_ms {
        ..0 => String::new(),
        ms => format!("; the cluster was last seen at {}", time(Some(ms))),
    };
    admin.into_iter().chain([
        format!("any records that were written to a partition after its saved end offset{seen}"),
        "unsaved offset commits, group members and transactional ids".to_owned(),
        "where a group or queue, new or not, began to read a topic in the last backup interval; \
         by default it starts at the end and skips the restored records, unless you run \
         `corelog group reset` before its clients start"
            .to_owned(),
    ])
}

impl Serialize for Restored {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut report = self.0.clone();
        report.lost.extend(usual_losses(&self.0));
        report.serialize(serializer)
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
        write!(f, "{}\n\n{verb} {}", Table(rows), counts.join(", "))?;
        report.changed.iter().try_for_each(|line| write!(f, "\nnote: {}", Escaped(line)))?;
        let mut lost = report.lost.iter().cloned().chain(usual_losses(report));
        lost.try_for_each(|line| write!(f, "\nlost: {}", Escaped(&line)))
    }
}
