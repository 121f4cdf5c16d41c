//! `corelog doctor`: checks the host, and gives a remedy for each finding.

mod cgroup;
mod disks;
mod file_systems;
mod kernel;

use std::fmt;
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use corelog_daemon::{Patient, shell_word};
use corelog_host::Host;
use serde::Serialize;

use crate::adjustment;
use crate::deployment::{Deployment, DeploymentArguments};
use crate::failure::Failure;
use crate::finding::{Finding, Severity};
use crate::output::{self, OutputFormat, counted};
use crate::start::refuse;
use crate::status::UNHEALTHY;

#[derive(Debug, Args)]
pub(super) struct DoctorArguments {
    #[command(flatten)]
    deployment: DeploymentArguments,
    /// The mildest finding that gives exit code 10
    #[arg(long, value_enum, default_value_t = FailOn::Error)]
    fail_on: FailOn,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FailOn {
    Warning,
    Error,
}

#[derive(Serialize)]
struct Report {
    errors: usize,
    warnings: usize,
    findings: Vec<Finding>,
}

pub(super) fn run(arguments: &DoctorArguments) -> Result<ExitCode, Failure> {
    let report = match arguments.deployment.load() {
        Ok(deployment) => {
            let mut findings = kernel::check(&deployment);
            findings.extend(file_systems::check(&deployment, deployment.host.is_live()));
            examine(&deployment, findings, &arguments.deployment.directory_flags())
        }
        Err(rejected) => return Ok(refuse(&rejected)),
    };
    match output::print(arguments.output, &report) {
        Err(failure) if !failure.is_closed_pipe() => return Err(failure),
        _ => {}
    }
    let fails = report.errors > 0 || (arguments.fail_on == FailOn::Warning && report.warnings > 0);
    Ok(if fails { UNHEALTHY.into() } else { ExitCode::SUCCESS })
}

/// The report of a node about itself, as JSON. It only reads: the start has made the test write
/// and the probes of the kernel.
pub(super) fn of_running_node(patient: Patient) -> Vec<u8> {
    let Patient { config, machine, backend } = patient;
    let directories = Vec::from_iter(config.data_dirs.iter().map(|path| path.to_string_lossy()));
    let flags = format!(" --data-dir {}", shell_word(&directories.join(",")));
    let deployment = Deployment::new(&Host::at("/".as_ref()), machine, config);
    let mut findings = kernel::check_running(&deployment, backend);
    findings.extend(file_systems::check(&deployment, false));
    serde_json::to_vec_pretty(&examine(&deployment, findings, &flags)).expect("a report is JSON")
}

/// Completes the findings about the kernel and the file systems. `flags` select the directories.
fn examine(deployment: &Deployment, found: Vec<Finding>, flags: &str) -> Report {
    let adjustments = adjustment::all(deployment).into_iter();
    let mut findings: Vec<Finding> = adjustments.map(|adjustment| adjustment.finding).collect();
    findings.extend(found);
    findings.extend(disks::check(deployment, flags));
    findings.extend(cgroup::check(deployment));
    // A check's summary stands only if it has found nothing.
    for summary in kernel::summaries(deployment).into_iter().chain(disks::summaries(deployment)) {
        if findings.iter().all(|finding| finding.check != summary.check) {
            findings.push(summary);
        }
    }
    findings.sort_by_key(|finding| finding.check);
    let count = |severity| findings.iter().filter(|one| one.severity == severity).count();
    Report { errors: count(Severity::Error), warnings: count(Severity::Warning), findings }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.findings.iter().try_for_each(|finding| writeln!(f, "{finding}"))?;
        write!(f, "\n{}, {}", counted(self.errors, "error"), counted(self.warnings, "warning"))?;
        if self.errors > 0 {
            write!(f, "; a start would fail")?;
        }
        Ok(())
    }
}
