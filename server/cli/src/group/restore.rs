//! `corelog group restore`

use std::fmt;

use clap::Args;
use corelog_restore::order::{GroupOrder, Order, Task};
use corelog_restore::undo::GroupRestored;
use serde::Serialize;

use super::number;
use crate::client::{ClientArguments, connect};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::orders::{follow, time};
use crate::output::{Table, counted, print};

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// The name of a group without members, or of a deleted one
    name: String,
    /// Set the positions of this time: @MILLISECONDS, @-1h or 2026-01-31T12:00:00Z [default: give
    /// back those that the last deletion has removed]
    #[arg(long, value_name = "TIME", value_parser = crate::place::as_of)]
    as_of: Option<i64>,
    /// Only in this topic, which may be a restored copy of the one that the group has read
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Give up the commits in damaged and missing objects
    #[arg(long)]
    skip_damaged: bool,
    /// Only show what would be
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Serialize)]
struct Restored(GroupRestored);

pub(super) fn run(arguments: RestoreArguments) -> Result<(), Failure> {
    let RestoreArguments { name, as_of: as_of_ms, topic, skip_damaged, dry_run, client } =
        arguments;
    let task = Task::Group(GroupOrder { name, topic });
    let order = Order { dry_run, skip_damaged, as_of_ms, task, ..Order::default() };
    let report = follow(&mut connect(&client.bootstrap)?, order)?;
    print(client.output, &Restored(report))
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Restored(report) = self;
        let head = ["topic", "partition", "before", "saved", "after", "committed"];
        let mut rows = vec![head.map(str::to_owned).to_vec()];
        rows.extend(report.partitions.iter().map(|row| {
            vec![
                row.topic.clone(),
                row.partition.to_string(),
                number(row.before),
                row.saved.to_string(),
                row.after.to_string(),
                time(Some(row.time_ms)),
            ]
        }));
        write!(
            f,
            "{}\n\n{} {} of the {} `{}`, as they were at {}",
            Table(rows),
            if report.dry_run { "would restore" } else { "restored" },
            counted(report.partitions.len(), "position"),
            if report.is_queue { "queue" } else { "group" },
            Escaped(&report.group),
            time(Some(report.time_ms)),
        )?;
        report.changed.iter().try_for_each(|line| write!(f, "\nnote: {}", Escaped(line)))?;
        report.lost.iter().try_for_each(|line| write!(f, "\nlost: {}", Escaped(line)))
    }
}
