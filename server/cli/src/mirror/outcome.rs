//! The result of a promotion or a failover, and the checks of the sealed logs.

use std::collections::BTreeMap;
use std::fmt;

use corelog_mirror::report::Problem;
use serde::{Deserialize, Serialize};

use super::logs::{Logs, Open};
use super::readiness::Ends;
use super::topics::MAX_VALUE_BYTES;
use super::view::{Lag, View};
use super::words::{self, number, some, time};
use crate::failure::Failure;

/// The text has every partition that lacks records, and others up to this many rows.
const ROWS: usize = 20;

#[derive(Debug, Default, Serialize)]
pub(super) struct Outcome {
    pub(super) name: String,
    pub(super) dry_run: bool,
    /// Whether the command is about the whole mirror.
    pub(super) is_whole: bool,
    pub(super) promoted: Vec<String>,
    pub(super) failed_over: Vec<String>,
    pub(super) sealed_before: Vec<String>,
    /// The partitions of the topics that failed over, the worst first.
    pub(super) losses: Vec<Loss>,
    pub(super) aborted_transactions: Vec<Open>,
    pub(super) problems: Vec<Problem>,
}

/// What a partition may lack.
#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Loss {
    topic: String,
    partition: i32,
    end: Option<i64>,
    source_end: Option<i64>,
    #[serde(flatten)]
    pub(super) lag: Lag,
    /// The age of `source_end`. Nothing is known of later records.
    contact_age_seconds: Option<f64>,
}

/// A partition's end, the source's end, the lag in seconds, and the age of the last contact.
type Row = (Option<i64>, Option<i64>, Option<f64>, Option<f64>);

/// One topic's `mirror.sealed.losses`. Other releases read it, so fields are only ever added.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Recorded {
    /// By index.
    partitions: Vec<Row>,
    /// Each transaction's partition, first offset and producer.
    aborted: Vec<(i32, i64, Option<i64>)>,
}

impl Loss {
    fn new(topic: &str, partition: i32, (end, source_end, seconds, age): Row) -> Loss {
        let records = source_end.zip(end).map(|(source, end)| source.saturating_sub(end).max(0));
        let (topic, lag) = (topic.to_owned(), Lag { records, seconds });
        Loss { topic, partition, end, source_end, lag, contact_age_seconds: age }
    }
}

/// Each topic's value of `mirror.sealed.losses`. A topic has none if it is too long.
pub(super) fn record(losses: &[Loss], aborted: &[Open]) -> BTreeMap<String, String> {
    let mut all = BTreeMap::<&str, Recorded>::new();
    for one in losses {
        let (rows, at) =
            (&mut all.entry(&one.topic).or_default().partitions, one.partition as usize);
        rows.resize(rows.len().max(at + 1), Row::default());
        rows[at] = (one.end, one.source_end, one.lag.seconds, one.contact_age_seconds);
    }
    for one in aborted {
        let open = (one.partition, one.start_offset, one.producer_id);
        all.entry(&one.topic).or_default().aborted.push(open);
    }
    let text = |one: &Recorded| serde_json::to_string(one).expect("numbers are JSON");
    let fitting = all.iter().map(|(topic, one)| ((*topic).to_owned(), text(one)));
    fitting.filter(|(_, text)| text.len() <= MAX_VALUE_BYTES).collect()
}

/// Compares the logs with the last that the copiers knew of the source.
pub(super) fn losses(view: &View, logs: &Logs, topics: &[String]) -> Vec<Loss> {
    let known = view.partitions().map(|(topic, one)| ((topic, one.partition), one));
    let known = BTreeMap::from_iter(known);
    let mut losses = Vec::new();
    for topic in topics {
        let reported = known.range((topic.as_str(), 0)..=(topic.as_str(), i32::MAX)).count();
        let ends = logs.get(topic).map_or_else(|| vec![None; reported], |log| log.ends.clone());
        for (partition, end) in (0..).zip(ends) {
            let report = known.get(&(topic.as_str(), partition));
            let end = end.or(report.and_then(|one| one.end));
            let source_end = report.and_then(|one| one.source_end);
            let seconds = report.and_then(|one| one.lag.seconds);
            let age = report.and_then(|one| one.contact_age_seconds);
            losses.push(Loss::new(topic, partition, (end, source_end, seconds, age)));
        }
    }
    worst_first(&mut losses);
    losses
}

pub(super) fn worst_first(losses: &mut [Loss]) {
    let age = |loss: &Loss| loss.contact_age_seconds.unwrap_or(f64::MAX);
    losses.sort_by(|one, other| age(other).total_cmp(&age(one)));
    losses.sort_by_key(|loss| -loss.lag.records.unwrap_or(i64::MAX));
}

/// Compares the logs with the ends that a promotion has recorded. Applications or schedulers have
/// had time to write to the topics that are `in_use`, which are sorted.
pub(super) fn verify(recorded: &Ends, logs: &Logs, in_use: &[String]) -> Vec<Problem> {
    let mut found: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for (topic, ends) in recorded {
        let actual = logs.get(topic).map_or(&[][..], |log| log.ends.as_slice());
        for index in 0..ends.len().max(actual.len()) {
            let expected = ends.get(index).copied().unwrap_or(0);
            let end = actual.get(index).copied().flatten();
            let (is_fault, kind, remedy) = match end {
                Some(end) if end == expected => continue,
                None => (true, "unverified", "run the command again when each has a leader"),
                Some(end) if end < expected => {
                    (true, "end_lower", "keep the source: it has records that this cluster lacks")
                }
                Some(_) => (
                    in_use.binary_search(topic).is_err(),
                    "end_higher",
                    "unless applications write here already, a producer still writes to the \
                     source: stop it, and compare the ends with `corelog topic describe`",
                ),
            };
            let name = format!("{topic}-{index}: {} for {expected}", number(end));
            found.entry((is_fault, kind, remedy)).or_default().push(name);
        }
    }
    let problems = found.into_iter().map(|((is_fault, kind, remedy), names)| {
        let problem = format!("the end is not the promotion's in {}", some("partition", names));
        Problem { is_fault, ..Problem::fault(kind, problem, remedy) }
    });
    problems.collect()
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match (self.dry_run, self.is_whole) {
            (true, _) => "is unchanged: this is a dry run",
            (false, true) => "is sealed, and no longer follows its source",
            (false, false) => "keeps its other topics",
        };
        write!(f, "mirror `{}` {state}", self.name)?;
        for (done, planned, topics) in [
            ("promoted", "would promote", &self.promoted),
            ("failed over", "would fail over", &self.failed_over),
            ("sealed before", "sealed before", &self.sealed_before),
        ] {
            if !topics.is_empty() {
                let verb = if self.dry_run { planned } else { done };
                write!(f, "\n{verb}: {}", some("topic", topics))?;
            }
        }
        if !self.losses.is_empty() {
            self.write_losses(f)?;
        }
        words::problems(f, &self.problems)
    }
}

impl Outcome {
    /// Adds what an earlier failover has recorded. Returns whether there is such a record.
    pub(super) fn recall(&mut self, topic: &str, text: Option<&str>) -> bool {
        let recorded = text.and_then(|text| serde_json::from_str::<Recorded>(text).ok());
        let Some(Recorded { partitions, aborted }) = recorded else { return false };
        self.losses.extend((0..).zip(partitions).map(|(index, row)| Loss::new(topic, index, row)));
        for (partition, start_offset, producer_id) in aborted {
            let topic = topic.to_owned();
            self.aborted_transactions.push(Open { topic, partition, start_offset, producer_id });
        }
        true
    }

    /// Turns a failure into a fault if there are losses to print.
    pub(super) fn interrupt(&mut self, failure: Failure) -> Result<(), Failure> {
        if self.dry_run || self.losses.is_empty() {
            return Err(failure);
        }
        let problem = format!("topics may still be read-only: {failure}");
        let remedy = "run the command again";
        self.problems.push(Problem::fault("unfinished", problem, remedy));
        Ok(())
    }

    fn write_losses(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = Lag::total(self.losses.iter().map(|loss| loss.lag)).records;
        write!(
            f,
            "\n\nmay be lost: the last known lag ({}), and what the source got after the last \
             contact",
            total.map_or_else(|| "unknown".to_owned(), |total| format!("{total} in all"))
        )?;
        let shown = self.losses.partition_point(|loss| loss.lag.records != Some(0)).max(ROWS);
        let rows = self.losses.iter().take(shown).map(|one| {
            [
                format!("{}-{}", one.topic, one.partition),
                number(one.end),
                number(one.source_end),
                number(one.lag.records),
                time(one.lag.seconds),
                time(one.contact_age_seconds),
            ]
        });
        words::table(f, ["partition", "end", "source end", "lag", "behind", "last contact"], rows)?;
        if self.losses.len() > shown {
            write!(f, "\nand {} more without a known lag", self.losses.len() - shown)?;
        }
        if !self.aborted_transactions.is_empty() {
            f.write_str(
                "\n\ntransactions that are aborted, even if the source has committed them:",
            )?;
        }
        let rows = self.aborted_transactions.iter().map(|one| {
            let name = format!("{}-{}", one.topic, one.partition);
            [name, one.start_offset.to_string(), number(one.producer_id)]
        });
        words::table(f, ["partition", "from offset", "producer"], rows)
    }
}
