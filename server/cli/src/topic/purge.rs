//! `corelog topic purge`

use std::fmt;
use std::io::{self, Write};

use clap::Args;
use corelog_metrics::activity::signed;
use corelog_restore::listing::{PurgeOrder, Purged};
use corelog_restore::order::{Order, Task};
use serde::Serialize;

use super::history::Rows;
use crate::client::{ClientArguments, connect};
use crate::confirm::confirm;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::orders::follow;
use crate::output::{counted, print, size};
use crate::progress;
use crate::stakes::is_attended;
use crate::transaction::milliseconds;

#[derive(Debug, Args)]
pub(crate) struct PurgeArguments {
    /// The name of the live topic and of the deleted ones whose history goes
    #[arg(required_unless_present = "id")]
    name: Option<String>,
    /// Only the topic with this id, as `topic history` shows it
    #[arg(long, value_name = "TOPIC_ID", allow_hyphen_values = true)]
    id: Option<String>,
    /// Only show what would be deleted, and what stays
    #[arg(long)]
    dry_run: bool,
    /// Do not ask. A script needs this
    #[arg(long)]
    yes: bool,
    /// How long to wait for the objects to go. The purge goes on after that
    #[arg(long, value_name = "TIME", value_parser = milliseconds, default_value = "10m")]
    wait: i64,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Serialize)]
#[serde(transparent)]
struct Page(Purged);

pub(super) fn run(arguments: &PurgeArguments) -> Result<(), Failure> {
    let PurgeArguments { name, id, dry_run, yes, wait, client } = arguments;
    let mut cluster = connect(&client.bootstrap)?;
    let mut purge = |dry_run: bool| {
        let (name, id, timeout_ms) = (name.clone(), id.clone(), wait.unsigned_abs());
        let task = Task::Purge(PurgeOrder { name, id, timeout_ms });
        // A damaged object must not keep a topic from being erased.
        let order = Order { task, dry_run, skip_damaged: true, ..Order::default() };
        follow::<Purged>(&mut cluster, order).map(Page)
    };
    if !dry_run && !yes {
        let preview = purge(true)?;
        progress::stop();
        if is_attended(client.output) {
            writeln!(io::stderr(), "{}{}", Rows(&preview.0.topics), Stays(&preview.0.stays))?;
        }
        confirm(client.output, "purge", "the history, which nothing brings back")?;
        progress::start();
    }
    let page = purge(*dry_run)?;
    print(client.output, &page)?;
    if page.0.pending.is_empty() {
        return Ok(());
    }
    Err(Failure::Declined(
        "the purge is not complete, and the brokers go on with it; `corelog topic history` shows \
         it until then, and `corelog cluster status` shows what holds it up"
            .to_owned(),
    ))
}

struct Stays<'a>(&'a [String]);

impl fmt::Display for Stays<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("\n\nthese stay:")?;
        self.0.iter().try_for_each(|line| write!(f, "\n  {}", Escaped(line)))
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Purged { dry_run, topics, pending, stays } = &self.0;
        if *dry_run {
            return write!(
                f,
                "{}{}\n\nnothing was changed (--dry-run)",
                Rows(topics),
                Stays(stays)
            );
        }
        let bytes = topics.iter().fold(0_u64, |sum, one| sum.saturating_add(one.history_bytes));
        let verb = if pending.is_empty() { "purged" } else { "still purging" };
        let (count, bytes) = (counted(topics.len(), "topic"), size(signed(bytes)));
        write!(f, "{verb} the history of {count}, {bytes}")?;
        pending.iter().try_for_each(|line| write!(f, "\n  {}", Escaped(line)))?;
        write!(f, "{}", Stays(stays))
    }
}
