//! `corelog topic history`

use std::fmt;

use clap::Args;
use corelog_metrics::activity::signed;
use corelog_restore::listing::{History, TopicHistory};
use corelog_restore::order::{Order, Task};
use serde::Serialize;

use crate::client::{ClientArguments, connect};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::orders::{follow, time};
use crate::output::{Table, counted, duration, print, size};

#[derive(Debug, Args)]
pub(crate) struct HistoryArguments {
    /// Only the topics that have or had this name
    name: Option<String>,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Serialize)]
#[serde(transparent)]
struct Page(History);

/// A table of topics, with their notes below it.
pub(super) struct Rows<'a>(pub(super) &'a [TopicHistory]);

pub(super) fn run(arguments: &HistoryArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    // Damage becomes a note.
    let task = Task::History(arguments.name.clone());
    let order = Order { task, skip_damaged: true, ..Order::default() };
    print(arguments.client.output, &Page(follow(&mut cluster, order)?))
}

fn cells(topic: &TopicHistory) -> Vec<String> {
    let known = |ms: Option<i64>| ms.map_or_else(|| "-".to_owned(), |_| time(ms));
    vec![
        topic.name.clone(),
        topic.id.clone(),
        known(topic.from_ms),
        known(topic.until_ms),
        known(topic.deleted_ms),
        known(topic.expires_ms),
        size(signed(topic.bytes)),
        size(signed(topic.history_bytes)),
    ]
}

impl fmt::Display for Rows<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let head = ["topic", "id", "from", "last saved", "deleted", "expires", "size", "history"];
        let rows = [head.map(str::to_owned).to_vec()].into_iter().chain(self.0.iter().map(cells));
        write!(f, "{}", Table(rows.collect()))?;
        let notes = self.0.iter().flat_map(|topic| topic.notes.iter().map(move |it| (topic, it)));
        for (at, (TopicHistory { name, id, .. }, note)) in notes.enumerate() {
            let gap = if at == 0 { "\n" } else { "" };
            write!(f, "{gap}\n{} ({}): {}", Escaped(name), Escaped(id), Escaped(note))?;
        }
        Ok(())
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let History { keep_ms, topics, omitted, notes } = &self.0;
        match topics.is_empty() {
            true => writeln!(f, "the store has no topic")?,
            false => writeln!(f, "{}", Rows(topics))?,
        }
        if *omitted > 0 {
            write!(f, "\n{} did not fit; ask for one by name", counted(*omitted, "topic"))?;
        }
        if let Some(ms @ 1..) = keep_ms {
            let keep = duration(signed(*ms));
            write!(
                f,
                "\nwhat is deleted stays for {keep}; `corelog topic restore` brings it back"
            )?;
        }
        notes.iter().try_for_each(|note| write!(f, "\n{}", Escaped(note)))
    }
}
