//! What a redrive has sent, and which letters it has skipped.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::letters::{Key, Origin};
use super::position::UNSENT_RANGES;
use super::range::LetterRange;
use crate::escape::Escaped;
use crate::group::dead_letters::deletion_notice;
use crate::output::counted;
use crate::progress;

/// Entries of the list of skipped letters. Standard error names all.
const LISTED: usize = 1_000;

/// Why a letter is passed without a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Reason {
    Lost,
    Foreign,
    Mismatched,
    Aborted,
    Duplicate,
    Refused,
    Uncertain,
}

impl Reason {
    const ALL: [Reason; 7] = {
        use Reason::{Aborted, Duplicate, Foreign, Lost, Mismatched, Refused, Uncertain};
        [Lost, Foreign, Mismatched, Aborted, Duplicate, Refused, Uncertain]
    };

    fn words(self) -> &'static str {
        match self {
            Reason::Lost => "the original is deleted, and the letter has no copy",
            Reason::Foreign => "the group does not read the partition that the letter names",
            Reason::Mismatched => {
                "the offset has another record or none, the topic was created again, or the \
                 original is deleted and its copy is not trusted"
            }
            Reason::Aborted => {
                "the record's transaction was aborted, or is not known to be committed"
            }
            Reason::Duplicate => {
                "an earlier letter names the same record; --letters sends it again"
            }
            Reason::Refused => "the topic refuses the record",
            Reason::Uncertain => {
                "the job has an earlier letter too, which a previous redrive may have sent; look \
                 for the job in its topic, and send it with --letters only if it is missing"
            }
        }
    }
}

/// Consecutive letters for one partition that are skipped for one reason.
#[derive(Debug, Serialize)]
struct Skipped {
    letters: LetterRange,
    /// Of the first letter.
    #[serde(flatten)]
    origin: Origin,
    reason: Reason,
    /// The broker's words for a refusal, or why a copy is not trusted.
    error: Option<String>,
}

impl Skipped {
    fn kind(&self) -> (i32, &str, i32, Reason, Option<&str>) {
        let Skipped { letters, origin, reason, error } = self;
        (letters.partition, &origin.topic, origin.partition, *reason, error.as_deref())
    }

    fn append_to(self, list: &mut Vec<Skipped>) {
        match list.last_mut() {
            Some(last)
                if last.kind() == self.kind() && last.letters.last + 1 == self.letters.first =>
            {
                last.letters.last = self.letters.last;
            }
            _ => list.push(self),
        }
    }
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Report {
    group: String,
    /// The dead-letter topic.
    from: String,
    dry_run: bool,
    /// The records for each topic.
    sent: BTreeMap<String, u64>,
    /// Letters whose copy stands in for a deleted original.
    from_copy: u64,
    /// Offsets of the dead-letter topic that were deleted before a redrive had passed them.
    pub(super) deleted_offsets: i64,
    #[serde(flatten)]
    counts: BTreeMap<Reason, u64>,
    skipped: Vec<Skipped>,
    /// The letters at which partitions have stopped for an open transaction.
    undecided: Vec<LetterRange>,
    /// By partition of the dead-letter topic, the offset from which passed letters were lost.
    #[serde(skip)]
    losses: BTreeMap<i32, i64>,
    #[serde(skip)]
    unnamed: Vec<Skipped>,
}

impl Report {
    pub(super) fn new(group: String, from: String, dry_run: bool) -> Report {
        let counts = Reason::ALL.map(|reason| (reason, 0)).into();
        Report { group, from, dry_run, counts, ..Report::default() }
    }

    pub(super) fn note_sent(&mut self, topic: &str, count: usize) {
        *self.sent.entry(topic.to_owned()).or_default() += count as u64;
        progress::set(format_args!("{} sent back", self.sent.values().sum::<u64>()));
    }

    pub(super) fn note_skipped(
        &mut self,
        partition: i32,
        key: &Key,
        reason: Reason,
        error: Option<String>,
    ) {
        *self.counts.entry(reason).or_default() += 1;
        let letters = LetterRange { partition, first: key.letter, last: key.letter };
        Skipped { letters, origin: key.origin.clone(), reason, error }.append_to(&mut self.unnamed);
    }

    /// Names a loss once, on standard error.
    pub(super) fn note_loss(&mut self, partition: i32, offset: i64) {
        if self.losses.insert(partition, offset) != Some(offset) {
            progress::note(format_args!(
                "partition {partition} of `{}` has lost its end since the last redrive; the \
                 letters from offset {offset} on are new",
                self.from
            ));
        }
    }

    pub(super) fn warn_of_overflow(&self, partition: i32) {
        progress::note(format_args!(
            "limit reached: partition {partition} of `{}` has more than {UNSENT_RANGES} ranges of \
             refused or mismatched letters, so a later redrive skips a second letter for a job \
             in those ranges as uncertain",
            self.from
        ));
    }

    pub(super) fn note_copy(&mut self) {
        self.from_copy += 1;
    }

    pub(super) fn note_undecided(&mut self, partition: i32, key: &Key) {
        self.undecided.push(LetterRange { partition, first: key.letter, last: key.letter });
    }

    /// Names the letters that were skipped since the last call, on standard error.
    pub(super) fn name_skipped(&mut self) {
        let mut unnamed = std::mem::take(&mut self.unnamed);
        unnamed.sort_by_key(|skipped| skipped.letters.first);
        for skipped in unnamed {
            let Skipped { letters, origin: Origin { topic, partition, offset }, reason, error } =
                &skipped;
            let (noun, at) =
                if letters.first < letters.last { ("letters", "from") } else { ("letter", "for") };
            progress::note(format_args!(
                "skipping {noun} {letters}, {at} offset {offset} of partition {partition} of \
                 `{topic}`: {}",
                error.as_deref().unwrap_or(reason.words())
            ));
            skipped.append_to(&mut self.skipped);
            self.skipped.truncate(LISTED);
        }
    }

    /// The skipped letters that an operator must look at.
    pub(super) fn failures(&self) -> u64 {
        [Reason::Lost, Reason::Refused, Reason::Mismatched, Reason::Uncertain]
            .iter()
            .map(|it| self.counts[it])
            .sum()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letters = |count: u64| counted(count as usize, "dead letter");
        let (from, verb) = (Escaped(&self.from), if self.dry_run { "would send" } else { "sent" });
        let mut lines = Vec::new();
        for (topic, count) in &self.sent {
            lines.push(format!("{verb} {} from `{from}` back to `{topic}`", letters(*count)));
        }
        if self.from_copy > 0 {
            let copies = letters(self.from_copy);
            lines.push(format!(
                "{verb} the trusted copy in {copies}, because the original record is deleted"
            ));
        }
        for (reason, count) in self.counts.iter().filter(|(_, count)| **count > 0) {
            lines.push(format!("skipped {}: {}", letters(*count), reason.words()));
        }
        for letter in &self.undecided {
            lines.push(format!(
                "stopped at letter {letter}, whose record waits for an open transaction; run the \
                 command again when that has ended"
            ));
        }
        if lines.is_empty() {
            lines.push(format!("`{from}` has no new dead letters of `{}`", Escaped(&self.group)));
        }
        if self.deleted_offsets > 0 {
            lines.push(deletion_notice(&self.from, self.deleted_offsets));
        }
        f.write_str(&lines.join("\n"))
    }
}
