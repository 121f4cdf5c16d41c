//! `corelog group redrive`: sends a share group's dead letters back to their topics.
//!
//! The letters stay in their topic. Progress is committed after the writes, so a redrive that is
//! interrupted repeats some records and skips none.

mod letters;
mod resend;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use clap::Args;
use serde::Serialize;

use super::dead_letters::{self, TOPIC_CONFIG};
use super::{reset, share};
use crate::client::{ClientArguments, Cluster, Topic, connect};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{counted, print};
use crate::{consume, progress};
use letters::Chunk;
use resend::Resender;

#[derive(Debug, Args)]
pub(crate) struct RedriveArguments {
    /// The share group's name
    name: String,
    /// The dead-letter topic [default: the group's errors.deadletterqueue.topic.name]
    #[arg(long, value_name = "TOPIC")]
    from: Option<String>,
    /// End after so many dead letters
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<u64>,
    /// Only count the dead letters
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Default, Serialize)]
struct Redriven {
    group: String,
    /// The dead-letter topic.
    from: String,
    dry_run: bool,
    /// The records for each topic.
    sent: BTreeMap<String, u64>,
    /// Letters without a copy, whose original is deleted. A dry run counts them as sent.
    lost: u64,
    /// Letters that name a partition which the group does not read.
    foreign: u64,
}

struct Redrive {
    cluster: Cluster,
    /// The topics in which the group has a start offset. Anyone who may write to the dead-letter
    /// topic can name others.
    sources: Vec<Topic>,
    /// `None` in a dry run.
    resender: Option<Resender>,
    /// Letters still to take.
    left: u64,
    report: Redriven,
}

pub(super) fn run(arguments: &RedriveArguments) -> Result<(), Failure> {
    let RedriveArguments { name: group, dry_run, client, .. } = arguments;
    let mut cluster = connect(&client.bootstrap)?;
    if share::find(&mut cluster, group)?.is_none() {
        return Err(Failure::NoShareGroup(group.clone()));
    }
    let from = match &arguments.from {
        Some(name) => name.clone(),
        None => dead_letters::topic_of(&mut cluster, group)?.ok_or_else(|| {
            Failure::Declined(format!(
                "group `{group}` has no dead-letter topic; set its {TOPIC_CONFIG}, or add --from"
            ))
        })?,
    };
    let dead = cluster.topic(&from)?;
    let starts = share::offsets::find(&mut cluster, group)?;
    let mut sources = cluster.topics()?;
    sources.retain(|topic| starts.keys().any(|(name, _)| *name == topic.name));
    let waiting = dead_letters::waiting(&mut cluster, group, &dead)?;
    let resender = match dry_run {
        true => None,
        false => Some(Resender::new(connect(&client.bootstrap)?, dead.clone())?),
    };
    let report = Redriven { group: group.clone(), from, dry_run: *dry_run, ..Default::default() };
    let left = arguments.count.unwrap_or(u64::MAX);
    let mut redrive = Redrive { cluster, sources, resender, left, report };
    for (partition, offsets) in waiting {
        redrive.partition(group, &dead, partition, offsets)?;
    }
    print(client.output, &redrive.report)
}

impl Redrive {
    /// `offsets` end where the log ended at the start, so a record that fails again stays dead.
    fn partition(
        &mut self,
        group: &str,
        dead: &Topic,
        partition: i32,
        mut offsets: Range<i64>,
    ) -> Result<(), Failure> {
        // A user who may not commit finds out before anything is written.
        if !offsets.is_empty() && self.left > 0 {
            self.commit(dead, partition, offsets.start)?;
        }
        while !offsets.is_empty() && self.left > 0 {
            let mut chunk = Chunk::new(group, self.left);
            consume::read_range(&mut self.cluster, dead, partition, offsets.clone(), &mut chunk)?;
            offsets.start = chunk.next.filter(|_| chunk.is_full()).unwrap_or(offsets.end);
            self.left -= chunk.count;
            self.send(chunk)?;
            self.commit(dead, partition, offsets.start)?;
            progress::set(format_args!("{} sent back", self.report.sent.values().sum::<u64>()));
        }
        Ok(())
    }

    fn send(&mut self, chunk: Chunk<'_>) -> Result<(), Failure> {
        for ((name, partition), letters) in chunk.letters {
            let count = letters.len() as u64;
            let source = self.sources.iter().find(|topic| topic.name == name);
            let Some(topic) = source.filter(|topic| topic.partition(partition).is_ok()) else {
                self.report.foreign += count;
                continue;
            };
            let lost = match &mut self.resender {
                Some(resender) => resender.resend(&mut self.cluster, topic, partition, letters)?,
                None => 0,
            };
            self.report.lost += lost;
            if count > lost {
                *self.report.sent.entry(name).or_default() += count - lost;
            }
        }
        Ok(())
    }

    fn commit(&mut self, dead: &Topic, partition: i32, offset: i64) -> Result<(), Failure> {
        if self.report.dry_run {
            return Ok(());
        }
        let bookmark = dead_letters::bookmark(&self.report.group);
        reset::commit(&mut self.cluster, &bookmark, dead, partition, offset)
    }
}

impl fmt::Display for Redriven {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letters = |count: u64| counted(count as usize, "dead letter");
        let (from, verb) = (Escaped(&self.from), if self.dry_run { "would send" } else { "sent" });
        let mut lines = Vec::new();
        for (topic, count) in &self.sent {
            lines.push(format!("{verb} {} from `{from}` back to `{topic}`", letters(*count)));
        }
        for (count, why) in [
            (self.lost, "the original is deleted, and the letter has no copy"),
            (self.foreign, "the group does not read the partition that the letter names"),
        ] {
            lines.extend((count > 0).then(|| format!("skipped {}: {why}", letters(count))));
        }
        if lines.is_empty() {
            lines.push(format!("`{from}` has no new dead letters of `{}`", Escaped(&self.group)));
        }
        f.write_str(&lines.join("\n"))
    }
}
