//! `corelog apply`

use std::fmt;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgGroup, Args, ValueEnum};
use serde::Serialize;

use super::NEGATIVE;
use super::agreement::{Planner, Waiting, Witnesses};
use super::model::{Actual, Kind, Problem};
use super::parse::parse;
use super::plan::{Plan, Pruning, plan};
use super::read::Interest;
use super::report::Report;
use super::scope::Scope;
use super::step::{Phase, Step};
use super::submit;
use crate::client::{ClientArguments, Cluster, connect};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{OutputFormat, counted, print, print_error};
use crate::schema::read_text;
use crate::stakes::is_attended;
use crate::{escape, progress};

const FILE_BYTES: u64 = 64 << 20;
/// The most problems that are printed as text.
const SHOWN: usize = 100;
/// How long the brokers get to learn of a state that the controller has.
const CATCH_UP: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("stated").args(["kinds", "prefixes"]).multiple(true).requires("prune")
)]
pub(crate) struct ApplyArguments {
    /// A file as `corelog export` prints it, or - for standard input
    file: PathBuf,
    /// Check the file and show the difference, but change nothing; exit code 10 if there is one
    #[arg(long)]
    dry_run: bool,
    /// Delete and unset what the file lacks, within the scope of --kind and --prefix. Protected,
    /// mirrored, dead-letter and internal topics stay, and so do holding topics' targets
    #[arg(long, requires = "stated")]
    prune: bool,
    #[command(flatten)]
    scope: Scope,
    /// Prune even if the file has nothing of a kind in the scope, which deletes all of that kind
    #[arg(long, requires = "prune")]
    allow_empty: bool,
    /// Leave these kinds alone, such as acls on a cluster without an authorizer
    #[arg(long, value_enum, value_name = "KIND,...", value_delimiter = ',')]
    skip: Vec<Kind>,
    /// Do not ask on a terminal before changes that delete something or send records
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    client: ClientArguments,
}

pub(crate) fn run(arguments: &ApplyArguments) -> Result<ExitCode, Failure> {
    let ApplyArguments { file, dry_run, client, .. } = arguments;
    let text = read_text(file, FILE_BYTES).map_err(|why| Failure::Usage(why.to_string()))?;
    let (mut wanted, mut problems) = parse(&text);
    wanted.entries.retain(|id, _| !arguments.skip.contains(&id.kind()));
    // An entry with a problem would look like one to delete.
    let scope = arguments.pruned_scope().filter(|_| problems.is_empty());
    let pruning =
        scope.as_ref().map(|scope| Pruning { scope, allows_empty: arguments.allow_empty });
    let planner = |actual: &Actual| plan(&wanted, actual, pruning);
    let interest = Interest { named: wanted.entries.keys().collect(), scope: scope.as_ref() };
    let mut witnesses = Witnesses::default();
    let checked = connect(&client.bootstrap).map_err(Failure::from).and_then(|mut cluster| {
        Ok((checked_plan(&mut cluster, &mut witnesses, &interest, &planner)?, cluster))
    });
    let (mut plan, mut cluster) = match checked {
        Err(failure) if !problems.is_empty() => {
            progress::warn(format_args!("the file was checked without the cluster: {failure}"));
            return Err(refuse(file, problems, client.output));
        }
        checked => checked?,
    };
    problems.append(&mut plan.problems);
    if !problems.is_empty() {
        return Err(refuse(file, problems, client.output));
    }
    let mut report = Report::new(&plan, *dry_run);
    let may_ask = !dry_run && !arguments.yes && is_attended(client.output);
    if *dry_run || may_ask {
        report.count_losses(&mut cluster, &plan.steps)?;
    }
    let deletes = report.deletes_records() || plan.steps.iter().any(Step::removes);
    let asks = may_ask && (deletes || report.has_losses());
    if asks {
        progress::stop();
        writeln!(io::stderr(), "{}", escape::lines(report.details().trim_end()))?;
        match deletes {
            true => confirm(client.output, "delete", "all this, and make the other changes")?,
            false => confirm(client.output, "apply", "these changes")?,
        }
        progress::start();
    }
    if !dry_run {
        perform(&mut cluster, &mut witnesses, &plan.steps, &planner)?;
    }
    let printed =
        if asks { print(client.output, &report.summary()) } else { print(client.output, &report) };
    match printed {
        Err(failure) if !failure.is_closed_pipe() => Err(failure),
        _ => {
            Ok(if *dry_run && !plan.steps.is_empty() { NEGATIVE.into() } else { ExitCode::SUCCESS })
        }
    }
}

impl ApplyArguments {
    /// `None` if nothing is pruned.
    fn pruned_scope(&self) -> Option<Scope> {
        let is_pruned = |kind: &Kind| self.scope.has_kind(*kind) && !self.skip.contains(kind);
        let kinds = Vec::from_iter(Kind::value_variants().iter().copied().filter(is_pruned));
        (self.prune && !kinds.is_empty()).then(|| Scope { kinds, ..self.scope.clone() })
    }
}

/// The plan, with the problems that the brokers find in it.
fn checked_plan(
    cluster: &mut Cluster,
    witnesses: &mut Witnesses,
    interest: &Interest<'_>,
    planner: Planner<'_>,
) -> Result<Plan, Failure> {
    let mut waiting = None;
    loop {
        let mut plan = witnesses.plan(cluster, interest, planner)?;
        let verdict = submit::check(cluster, &plan.steps)?;
        if !verdict.is_outdated || !waiting.get_or_insert_with(|| Waiting::new(CATCH_UP)).pause() {
            plan.problems.extend(verdict.problems);
            return Ok(plan);
        }
    }
}

/// The brokers are awaited before the revocations too, after which the caller may see less.
fn perform(
    cluster: &mut Cluster,
    witnesses: &mut Witnesses,
    steps: &[Step],
    planner: Planner<'_>,
) -> Result<(), Failure> {
    let (first, last) = steps.split_at(steps.partition_point(|step| step.phase() < Phase::Revoke));
    let mut done = 0;
    for some in [first, last] {
        submit::perform(cluster, some, &mut done).inspect_err(|_| {
            let all = counted(steps.len(), "change");
            progress::warn(format_args!("{done} of {all} are confirmed; another run continues"));
        })?;
        witnesses.await_steps(cluster, some, planner);
    }
    Ok(())
}

/// The output of `-o json` for a file that cannot be applied.
#[derive(Serialize)]
struct Refusal {
    problems: Vec<Problem>,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the file has {}; nothing was changed", counted(self.problems.len(), "problem"))
    }
}

/// Prints the problems in the order of their lines.
fn refuse(file: &Path, mut problems: Vec<Problem>, format: OutputFormat) -> Failure {
    problems.sort();
    problems.dedup();
    let refusal = Refusal { problems };
    if format == OutputFormat::Json {
        // The exit code must not depend on a closed pipe.
        let _ = print(format, &refusal);
        return Failure::Usage(refusal.to_string());
    }
    let file = if file == Path::new("-") { Path::new("standard input") } else { file }.display();
    for Problem { line, message } in refusal.problems.iter().take(SHOWN) {
        let line = line.map(|line| format!(":{line}")).unwrap_or_default();
        print_error(format_args!("{file}{line}: {message}"));
    }
    let more = if refusal.problems.len() > SHOWN { ". -o json lists them all" } else { "" };
    Failure::Usage(format!("{refusal}{more}"))
}
