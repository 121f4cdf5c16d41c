//! `corelog topic restore`: has a broker bring a topic back from the backup, and follows that.

use std::fmt;

use clap::Args;
use corelog_restore::order::{Order, Task, TopicOrder};
use corelog_restore::report::TopicRestored;
use serde::Serialize;

use crate::client::{ClientArguments, connect};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::orders::{follow, time};
use crate::output::{Table, counted, print, size};
use crate::place;

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// The name that the topic had
    name: String,
    /// Go back to this time, such as @-1h or 2026-01-31T12:00:00Z, instead of the last saved state
    #[arg(long, value_name = "TIME", value_parser = place::as_of)]
    as_of: Option<i64>,
    /// Choose among several topics that had the name; `corelog topic history` shows their ids
    #[arg(long, allow_hyphen_values = true)]
    id: Option<String>,
    /// Give the restored topic this name
    #[arg(long = "as", value_name = "NEW")]
    new: Option<String>,
    /// Also give its groups and queues their positions of that time
    #[arg(long)]
    groups: bool,
    /// Give up the records of damaged and missing objects, and list them as lost
    #[arg(long)]
    skip_damaged: bool,
    /// Show what would be restored, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Serialize)]
#[serde(transparent)]
struct Restored(TopicRestored);

pub(super) fn run(arguments: RestoreArguments) -> Result<(), Failure> {
    let RestoreArguments { name: source, as_of, id, new, groups, skip_damaged, dry_run, client } =
        arguments;
    let name = new.unwrap_or_else(|| source.clone());
    let task = Task::Topic(TopicOrder { source, source_id: id, name, groups });
    let order = Order { dry_run, skip_damaged, as_of_ms: as_of, task, ..Order::default() };
    let report: TopicRestored = follow(&mut connect(&client.bootstrap)?, order)?;
    print(client.output, &Restored(report))
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Restored(report) = self;
        let mut rows =
            vec![["partition", "start", "end", "size", "saved"].map(str::to_owned).to_vec()];
        rows.extend(report.partitions.iter().map(|one| {
            let offsets = [one.partition.into(), one.start_offset, one.end_offset];
            let bytes = size(i64::try_from(one.bytes).unwrap_or(i64::MAX));
            offsets.iter().map(i64::to_string).chain([bytes, time(one.saved_ms)]).collect()
        }));
        let verb = if report.dry_run { "would restore" } else { "restored" };
        let (source, id) = (Escaped(&report.source), Escaped(&report.source_id));
        write!(f, "{}\n\n{verb} `{source}` (id {id})", Table(rows))?;
        if report.as_of_ms.is_some() {
            write!(f, " of {}", time(report.as_of_ms))?;
        }
        let replicas = counted(report.replication_factor.into(), "replica");
        write!(f, " as `{}`, with {replicas}", Escaped(&report.name))?;
        for (name, value) in &report.configs {
            write!(f, "\nconfig: {}={}", Escaped(name), Escaped(value))?;
        }
        report.groups.iter().try_for_each(|group| write!(f, "\ngroup: {}", Escaped(group)))?;
        report.changed.iter().try_for_each(|line| write!(f, "\nnote: {}", Escaped(line)))?;
        report.lost.iter().try_for_each(|line| write!(f, "\nlost: {}", Escaped(line)))
    }
}
