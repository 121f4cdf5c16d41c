//! The suite's results: a row for each scenario, and the HTML report.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::cluster::{Setup, SuiteError};
use super::loads::Load;
use crate::claims::Claim;
use crate::comparison::Comparison;
use crate::failure::Failure;
use crate::grid::Grid;
use crate::page;
use crate::results::Line;
use crate::scale::digits;

const COLUMNS: [&str; 7] =
    ["scenario", "records/s", "MB/s", "p50 ms", "p99 ms", "p99.9 ms", "seconds"];

/// The results of a run.
#[derive(Debug, Serialize)]
pub struct Outcome {
    /// The cluster, and the choices made for it.
    #[serde(flatten)]
    pub setup: Setup,
    /// Those that were run, in order.
    pub scenarios: Vec<Row>,
    /// Why the run ended early, or left a topic behind.
    pub stopped: Option<String>,
    #[serde(skip)]
    lines: Vec<Line>,
    #[serde(skip)]
    claims: Vec<Claim>,
}

/// The result of one scenario.
#[derive(Debug, Serialize)]
pub struct Row {
    /// Identifies the scenario.
    pub name: &'static str,
    /// Describes the load.
    pub title: &'static str,
    /// `None` if the load failed.
    pub result: Option<Figures>,
    /// Why the load failed, or the errors that the brokers responded with.
    pub error: Option<String>,
}

/// The headline numbers of a scenario.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Figures {
    /// Acknowledged or fetched.
    pub records_per_second: f64,
    /// Millions of bytes of record batches.
    pub mb_per_second: f64,
    /// The median latency of a request, or from producer to consumer.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The 99.9th percentile.
    pub p999_ms: f64,
    /// The time that was measured, which is shorter if the load ran out of bytes.
    pub seconds: f64,
}

impl Figures {
    /// `None` if no request succeeded.
    fn of(line: &Line, planned: Duration) -> Option<Figures> {
        let latency = if line.latency("receipt").is_some() { "receipt" } else { "answer" };
        line.latency(latency).filter(|latency| latency.count > 0)?;
        let ms = |part| Some(line.number(&format!("{latency} {part}"))? / 1e3);
        Some(Figures {
            records_per_second: line.number("records").or(line.number("achieved rate"))?,
            mb_per_second: line.number("throughput")?,
            p50_ms: ms("p50")?,
            p99_ms: ms("p99")?,
            p999_ms: ms("p99.9")?,
            seconds: line.number("measured for").unwrap_or(planned.as_secs_f64()),
        })
    }
}

impl Row {
    /// The result in a few words.
    pub fn brief(&self) -> String {
        let figures = self.result.map(|one| {
            let [records, mb, p99] =
                [one.records_per_second, one.mb_per_second, one.p99_ms].map(digits);
            format!("{records} records/s, {mb} MB/s, p99 {p99} ms")
        });
        let error = self.error.as_ref().map(|error| format!("failed: {error}"));
        figures.into_iter().chain(error).collect::<Vec<_>>().join("; ")
    }

    fn cells(&self) -> Vec<String> {
        let numbers = self.result.map(|one| {
            let Figures { p50_ms, p99_ms, p999_ms, seconds, .. } = one;
            [one.records_per_second, one.mb_per_second, p50_ms, p99_ms, p999_ms, seconds]
        });
        let cells = numbers.map_or(["-"; 6].map(str::to_owned), |numbers| numbers.map(digits));
        [self.title.to_owned()].into_iter().chain(cells).collect()
    }
}

impl Outcome {
    pub(super) fn new(setup: Setup) -> Outcome {
        let (scenarios, lines, claims) = Default::default();
        Outcome { setup, scenarios, stopped: None, lines, claims }
    }

    pub(super) fn stop(&mut self, error: &SuiteError) {
        let earlier = self.stopped.take().map(|earlier| earlier + "; ").unwrap_or_default();
        self.stopped = Some(format!("{earlier}{error}"));
    }

    pub(super) fn add(&mut self, load: &Load, measured: Result<(Line, Duration), Failure>) -> &Row {
        let (result, error) = match measured {
            Ok((line, planned)) => {
                let result = Figures::of(&line, planned);
                let error = errors(&line.errors)
                    .or_else(|| result.is_none().then(|| "no request succeeded".to_owned()));
                self.lines.push(line);
                (result, error)
            }
            Err(failure) => (None, Some(failure.to_string())),
        };
        self.claims.push(Claim {
            name: load.name.to_owned(),
            title: load.title.to_owned(),
            claim: load.description.to_owned(),
            systems: Vec::new(),
            goals: Vec::new(),
        });
        self.scenarios.push(Row { name: load.name, title: load.title, result, error });
        &self.scenarios[self.scenarios.len() - 1]
    }

    /// The summary table: the column names, then a row for each scenario.
    pub fn table(&self) -> Vec<Vec<String>> {
        let head = COLUMNS.map(str::to_owned).to_vec();
        [head].into_iter().chain(self.scenarios.iter().map(Row::cells)).collect()
    }

    /// Every failure, as a sentence.
    pub fn failures(&self) -> Vec<String> {
        let failed = |row: &Row| Some(format!("{} failed: {}", row.name, row.error.as_ref()?));
        self.scenarios.iter().filter_map(failed).chain(self.stopped.clone()).collect()
    }

    /// The report, as a page that needs no other file.
    pub fn html(&self) -> String {
        let comparison = Comparison::new(self.lines.clone(), self.claims.clone())
            .expect("each scenario has a claim and one result");
        let Setup { bootstrap, brokers, replication_factor, .. } = &self.setup;
        let mut notes = vec![format!(
            "Brokers: {brokers}. Replication factor {replication_factor}, acks=all. Whether an \
             acknowledged record is on a disk depends on the brokers."
        )];
        notes.extend(self.failures());
        let mut rows = self.table();
        let summary = Grid { head: rows.remove(0), rows };
        page::of_one_cluster(&format!("Benchmark of {bootstrap}"), &notes, &summary, &comparison)
    }
}

fn errors(counts: &BTreeMap<String, u64>) -> Option<String> {
    let each: Vec<_> =
        counts.iter().map(|(name, count)| format!("{name} ({count} times)")).collect();
    (!each.is_empty()).then(|| each.join(", "))
}
