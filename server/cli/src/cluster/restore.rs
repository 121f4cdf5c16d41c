//! `corelog cluster restore`: has a broker restore the cluster from its store, and follows that.

use std::fmt;

use clap::Args;
use corelog_restore::order::Order;
use corelog_restore::report::Report;
use serde::{Serialize, Serializer};

use super::size;
use crate::client::{ClientArguments, connect};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::orders::{follow, time};
use crate::output::{Table, counted, print};

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// Go back to this time: @MILLISECONDS, @-1h or 2026-01-31T12:00:00Z. Users and ACLs are the
    /// latest ones [default: the last saved state]
    #[arg(long, value_name = "TIME", value_parser = crate::place::as_of)]
    as_of: Option<i64>,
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
    let &RestoreArguments { as_of: as_of_ms, dry_run, take_over, skip_damaged, ref client } =
        arguments;
    let order = Order { dry_run, take_over, skip_damaged, as_of_ms, ..Order::default() };
    let report = follow(&mut connect(&client.bootstrap)?, order)?;
    print(client.output, &Restored(report))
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
        if report.as_of_ms.is_some() {
            write!(f, ", as of {}", time(report.as_of_ms))?;
        }
        report.changed.iter().try_for_each(|line| write!(f, "\nnote: {}", Escaped(line)))?;
        let mut lost = report.lost.iter().cloned().chain(usual_losses(report));
        lost.try_for_each(|line| write!(f, "\nlost: {}", Escaped(&line)))
    }
}
