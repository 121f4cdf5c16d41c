//! `corelog group redrive`: sends a share group's dead letters back to their topics.
//!
//! The letters stay in their topic. Each batch's producer id and sequence are committed with the
//! position before the batch is sent, so the next redrive can tell whether the batch was written.
//! A transaction would not do: with `read_uncommitted`, a group delivers aborted records too.

mod bookmark;
mod content;
mod history;
mod letters;
mod pass;
mod position;
mod range;
mod report;
mod resend;
mod selection;
mod source;
mod verdict;

use std::ops::Range;

use clap::Args;
use corelog_client::shell;
use corelog_core::group::redrive::TOPIC_CONFIG;

use super::{dead_letter_topic, dead_letters, share};
use crate::client::{ClientArguments, Cluster, Topic, connect};
use crate::embedded;
use crate::failure::Failure;
use crate::output::{counted, print};
use crate::progress;
use bookmark::Bookmark;
use history::History;
use letters::Letters;
use pass::Pass;
use position::Position;
use range::LetterRange;
use report::Report;
use resend::Resender;
use selection::Selection;
use source::Source;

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
    /// Send only these letters, which an earlier redrive has skipped
    #[arg(long, value_name = "PARTITION:FIRST[-LAST]", value_delimiter = ',')]
    letters: Vec<LetterRange>,
    /// Send these letters even if they do not match their topic, or if the original is deleted and
    /// the letter's copy is not trusted
    #[arg(long, requires = "letters")]
    trust: bool,
    /// Forget the progress of an unfinished redrive of other letters
    #[arg(long, requires = "letters")]
    abandon: bool,
    #[command(flatten)]
    client: ClientArguments,
}

struct Redrive<'a> {
    cluster: Cluster,
    letters: Letters<'a>,
    /// The topics in which the group has a start offset. Anyone who may write to the dead-letter
    /// topic can name others.
    sources: &'a [Topic],
    bookmark: Bookmark<'a>,
    /// `None` without `--letters`.
    selection: Option<Selection<'a>>,
    history: History,
    /// `None` in a dry run.
    resender: Option<Resender>,
    /// Found out at the first deleted record.
    trusts_copies: Option<bool>,
    trusts: bool,
    /// Letters still to take. Duplicates do not count.
    left: u64,
    report: Report,
}

/// Offsets of the dead-letter topic. Those from the position on are to be sent back.
struct Span {
    partition: i32,
    offsets: Range<i64>,
    position: Position,
}

pub(super) fn run(arguments: &RedriveArguments) -> Result<(), Failure> {
    let RedriveArguments { name: group, dry_run, client, .. } = arguments;
    let mut cluster = connect(&client.bootstrap)?;
    if share::find(&mut cluster, group)?.is_none() {
        return Err(Failure::NoShareGroup(group.clone()));
    }
    let dead = match &arguments.from {
        Some(name) => cluster.topic(name)?,
        None => configured_topic(&mut cluster, group)?,
    };
    let from = dead.name.clone();
    let starts = share::offsets::find(&mut cluster, group)?;
    let mut sources = cluster.topics()?;
    sources.retain(|topic| starts.keys().any(|(name, _)| *name == topic.name));
    let resender = match dry_run {
        true => None,
        false => Some(Resender::new(connect(&client.bootstrap)?, dead.clone())?),
    };
    let mut redrive = Redrive {
        cluster,
        letters: Letters { group, topic: &dead, only: &arguments.letters },
        sources: &sources,
        bookmark: Bookmark::new(group, &dead),
        selection: Selection::new(&arguments.letters, arguments.trust, arguments.abandon),
        history: History::default(),
        resender,
        trusts_copies: None,
        trusts: arguments.trust,
        left: arguments.count.unwrap_or(u64::MAX),
        report: Report::new(group.clone(), from, *dry_run),
    };
    let result = redrive.run();
    redrive.bookmark.leave(&mut redrive.cluster);
    result?;
    print(client.output, &redrive.report)?;
    // The console shows these letters as part of the result.
    let failures = redrive.report.failures();
    if failures == 0 || embedded::current().is_some() {
        return Ok(());
    }
    let verb = if *dry_run { "would skip" } else { "skipped" };
    Err(Failure::Declined(format!(
        "{verb} {} as lost, refused, mismatched or uncertain; a lost job must be produced again; \
         if another job named above is missing, fix the cause or add --trust, and pass only its \
         letter to --letters",
        counted(failures as usize, "dead letter")
    )))
}

/// The group's dead-letter topic.
fn configured_topic(cluster: &mut Cluster, group: &str) -> Result<Topic, Failure> {
    let Some(name) = dead_letters::topic_of(cluster, group)? else {
        return Err(Failure::Declined(format!(
            "group `{group}` has no dead-letter topic; set its {TOPIC_CONFIG}, or add --from"
        )));
    };
    let failure = match cluster.topic(&name) {
        Ok(topic) => return Ok(topic),
        Err(failure) => failure,
    };
    let why = match (dead_letter_topic::obstacle(cluster, &name)?, failure) {
        (Some(why), _) => why,
        (None, Failure::NoTopic(_)) => format!("topic `{name}` does not exist yet"),
        (None, failure) => return Err(failure),
    };
    Err(Failure::Declined(format!(
        "group `{group}` has no dead letters, and its failed jobs stay in their queues until its \
         {TOPIC_CONFIG} names a topic that takes letters: {why}"
    )))
}

impl Redrive<'_> {
    fn run(&mut self) -> Result<(), Failure> {
        let mut spans = self.spans()?;
        if self.selection.as_ref().is_some_and(Selection::is_resumed) {
            progress::note(format_args!(
                "continuing an earlier run with the same --letters; to retry letters that it \
                 skipped, name only those"
            ));
        }
        if self.left == 0 || spans.iter().all(|it| it.position.offset >= it.offsets.end) {
            return Ok(());
        } else if self.resender.is_some() {
            self.bookmark.join(&mut self.cluster)?;
            spans = self.spans()?;
            for (partition, position) in self.selection.iter().flat_map(|it| it.opening(&spans)) {
                self.bookmark.commit(&mut self.cluster, partition, &position)?;
            }
        }
        self.read_history(&spans)?;
        // Another partition may have duplicates of an interrupted chunk's letters.
        for Span { partition, offsets, position } in &mut spans {
            *position = Pass::new(self, *partition, position.clone()).recover(offsets.end)?;
        }
        spans
            .sort_by_key(|span| (span.position.batch.is_none(), span.position.chunk_end.is_none()));
        spans.into_iter().try_for_each(|Span { partition, offsets, position }| {
            Pass::new(self, partition, position).run(offsets.end)
        })
    }

    /// The partitions that this redrive reads.
    fn spans(&mut self) -> Result<Vec<Span>, Failure> {
        let all = self.all_spans()?;
        let Some(selection) = &mut self.selection else { return Ok(all) };
        let mut spans = selection.narrow(all)?;
        for Span { partition, offsets, position } in &mut spans {
            self.forget_lost(*partition, offsets, position)?;
        }
        Ok(spans)
    }

    /// Moves a position back to where the dead-letter topic has lost its end, if it has.
    fn forget_lost(
        &mut self,
        partition: i32,
        offsets: &Range<i64>,
        position: &mut Position,
    ) -> Result<(), Failure> {
        let log = Source { topic: self.letters.topic, partition, log: offsets.clone() };
        if let Some(epoch) = position.epoch
            && let Some(lost) =
                log.divergence(&mut self.cluster, (epoch, position.time), position.read_end())?
        {
            position.truncate(lost);
            self.report.note_loss(partition, lost);
        }
        Ok(())
    }

    /// All partitions of the dead-letter topic.
    fn all_spans(&mut self) -> Result<Vec<Span>, Failure> {
        let (committed, topic) = (self.bookmark.load(&mut self.cluster)?, self.letters.topic);
        let partitions = Vec::from_iter(topic.partitions.iter().map(|one| one.index));
        let logs = dead_letters::extents(&mut self.cluster, topic, &partitions)?;
        let deleted = logs.iter().map(|(partition, log)| {
            dead_letters::deleted_unpassed(log, committed.get(partition).map(|it| it.0))
        });
        self.report.deleted_offsets = deleted.sum();
        let spans = logs.into_iter().map(|(partition, offsets)| {
            let mut position = Position::load(committed.get(&partition), &offsets);
            self.forget_lost(partition, &offsets, &mut position)?;
            if position.offset <= offsets.end {
                return Ok(Span { partition, offsets, position });
            }
            let (name, group) = (&topic.name, dead_letters::bookmark(self.letters.group));
            let flags = format!("{} --partition {partition} --to TIME", shell::flag("topic", name));
            Err(Failure::Declined(format!(
                "partition {partition} of `{name}` has lost letters that were sent back, and new \
                 ones may have their offsets; run `{}` with the time of the last redrive",
                shell::command("group reset", &group, &flags)
            )))
        });
        spans.collect()
    }

    fn read_history(&mut self, spans: &[Span]) -> Result<(), Failure> {
        let Redrive { cluster, letters, history, .. } = self;
        for Span { partition, offsets, position } in spans {
            letters.scan(cluster, *partition, position.offset..offsets.end, |letter| {
                history.note_waiting(&letter);
                true
            })?;
        }
        if !history.has_waiting() {
            return Ok(());
        }
        for Span { partition, offsets, position } in spans {
            letters.scan(cluster, *partition, offsets.start..position.offset, |letter| {
                history.note_earlier(*partition, &letter, position.fate(letter.key.letter));
                true
            })?;
        }
        Ok(())
    }
}
