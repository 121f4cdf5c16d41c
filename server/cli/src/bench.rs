//! `corelog bench`: runs the load generator's default suite, shows its progress and summary, and
//! writes the HTML report.

use std::fmt::{self, Display};
use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, value_parser};
use corelog_bench::suite::{Event, MIN_BYTES, Options, Outcome, Setup, Suite};
use corelog_config::setting::Unit;
use corelog_config::units;
use serde::Serialize;

use crate::client::ClientArguments;
use crate::failure::Failure;
use crate::output::{self, Table, counted};
use crate::progress;

const SHORTEST: Duration = Duration::from_secs(1);
/// Records expire after an hour.
const LONGEST: Duration = Duration::from_secs(3600);

#[derive(Debug, Args)]
pub(super) struct BenchArguments {
    /// How long the whole suite may take, from 1s to 1h
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = duration)]
    duration: Duration,
    /// The most bytes to produce [default: a tenth of the fullest broker's free space, at most
    /// 100GiB; 2GiB if that is unknown]
    #[arg(long, value_name = "SIZE", value_parser = max_bytes)]
    max_bytes: Option<u64>,
    /// Replicas of each partition [default: 3, or the number of brokers if that is less]
    #[arg(long, value_name = "N", value_parser = value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Where to write the HTML report [default: corelog-bench-ID.html]
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    client: ClientArguments,
}

fn duration(text: &str) -> Result<Duration, String> {
    let time = humantime::parse_duration(text).ok();
    time.filter(|time| (SHORTEST..=LONGEST).contains(time))
        .ok_or_else(|| "expected a time from 1s to 1h, such as 30s or 5m".to_owned())
}

fn max_bytes(text: &str) -> Result<u64, String> {
    let bytes = units::parse(text, Unit::Bytes).and_then(|bytes| u64::try_from(bytes).ok());
    bytes
        .filter(|bytes| *bytes >= MIN_BYTES)
        .ok_or_else(|| format!("expected a size of at least {}MiB, such as 10GiB", MIN_BYTES >> 20))
}

#[derive(Serialize)]
struct Summary<'a> {
    #[serde(flatten)]
    outcome: &'a Outcome,
    /// `None` if it could not be written.
    report: Option<String>,
}

impl Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n\n{}", describe(&self.outcome.setup), Table(self.outcome.table()))?;
        self.report.iter().try_for_each(|path| write!(f, "\n\nreport: {path}"))
    }
}

fn describe(setup: &Setup) -> String {
    let Setup { bootstrap, replication_factor, .. } = setup;
    let brokers = counted(setup.brokers, "broker");
    format!("{brokers} at {bootstrap}, replication factor {replication_factor}, acks=all")
}

/// Prints the summary also if a scenario has failed.
///
/// # Errors
/// The cluster is unreachable or refuses, a scenario fails, or the report cannot be written.
pub(super) fn run(arguments: &BenchArguments) -> Result<(), Failure> {
    let options = Options {
        bootstrap: arguments.client.bootstrap.clone(),
        duration: arguments.duration,
        max_bytes: arguments.max_bytes,
        replication_factor: arguments.replication_factor,
    };
    progress::set(format_args!("checking the cluster at {}", options.bootstrap));
    let suite = Suite::prepare(&options, |message| output::print_error(message))
        .map_err(|error| Failure::Bench(error.to_string()))?;
    let setup = suite.setup();
    let path =
        arguments.report.clone().unwrap_or_else(|| format!("{}.html", setup.topic_prefix).into());
    let unwritable = |error| Failure::Write { path: path.clone(), error };
    check_writable(&path).map_err(unwritable)?;
    progress::note(format_args!(
        "{}; writing at most {} to the topics `{}-*` for up to {}",
        describe(setup),
        output::size(i64::try_from(setup.max_bytes).unwrap_or(i64::MAX)),
        setup.topic_prefix,
        output::duration(arguments.duration.as_millis() as i64),
    ));

    let outcome = suite.run(show);
    let written = fs::write(&path, outcome.html());
    let report = written.is_ok().then(|| path.display().to_string());
    let printed = output::print(arguments.client.output, &Summary { outcome: &outcome, report });
    let failures = outcome.failures();
    if !failures.is_empty() {
        return Err(Failure::Bench(failures.join("; ")));
    }
    written.map_err(unwritable).and(printed)
}

/// Fails before the run rather than after it. An earlier report stays as it is.
fn check_writable(path: &Path) -> io::Result<()> {
    let existed = fs::symlink_metadata(path).is_ok();
    OpenOptions::new().append(true).create(true).open(path)?;
    if existed { Ok(()) } else { fs::remove_file(path) }
}

fn show(event: Event<'_>) {
    match event {
        Event::Started { number, count, title, time } => {
            let left = time.as_millis() as i64 * (count - number + 1) as i64;
            let text = format!("{number}/{count} {title}");
            if progress::is_shown() {
                progress::set(text);
            } else {
                progress::note(format_args!("{text}; up to {} left", output::duration(left)));
            }
        }
        Event::Finished(row) => progress::note(format_args!("{}: {}", row.title, row.brief())),
    }
}
