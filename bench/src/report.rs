//! Where reports go, and whose results they are.

use std::path::PathBuf;

use clap::Args;
use corelog_measure::process::Pid;
use corelog_measure::report::{Labels, Report};
use serde::Serialize;

use crate::failure::Failure;
use crate::timeline::Progress;

/// Flags of every test.
#[derive(Args, Clone, Debug, Default, Serialize)]
pub(crate) struct ResultArgs {
    /// Process of the broker, to account for its processor time
    #[arg(long)]
    broker_pid: Option<u32>,
    /// Append the result to this file as a line of JSON
    #[arg(long)]
    json: Option<PathBuf>,
    /// Fail if anything was answered with an error
    #[arg(long)]
    no_errors: bool,
    /// Print no line for each second on a terminal
    #[arg(long)]
    #[serde(skip)]
    quiet: bool,
    /// Name of the scenario, for the result
    #[arg(long)]
    #[serde(skip)]
    scenario: Option<String>,
    /// Name of what is measured, for the result
    #[arg(long)]
    #[serde(skip)]
    system: Option<String>,
    /// Which repetition this is, for the result
    #[arg(long)]
    #[serde(skip)]
    round: Option<u32>,
}

impl ResultArgs {
    pub(crate) fn broker(&self) -> Option<Pid> {
        self.broker_pid.map(Pid)
    }

    pub(crate) fn progress(&self) -> Progress {
        if self.quiet { Progress::Quiet } else { Progress::Shown }
    }

    /// A report of a run that begins now. `settings` are its flags.
    pub(crate) fn report(&self, test: &'static str, settings: &impl Serialize) -> Report {
        let (scenario, system) = (self.scenario.clone(), self.system.clone());
        Report::new(test, settings, Labels { scenario, system, round: self.round })
    }

    /// Prints the report, and appends it to the JSON file if there is one.
    ///
    /// # Errors
    /// It cannot be written, or there were errors and there should be none.
    pub(crate) fn publish(&self, report: &Report) -> Result<(), Failure> {
        report.publish(report.test(), self.json.as_deref()).map_err(Failure::Output)?;
        match report.first_error().filter(|_| self.no_errors) {
            Some((error, count)) => Err(Failure::Refused { error, count }),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_fail_a_run_that_should_have_none() {
        for (no_errors, lost, succeeds) in
            [(true, 0, true), (true, 5, false), (false, 0, true), (false, 5, true)]
        {
            let args = ResultArgs { no_errors, ..ResultArgs::default() };
            let mut report = args.report("tail", &());
            report.lost(lost);
            assert_eq!(args.publish(&report).is_ok(), succeeds, "{no_errors} {lost}");
        }
    }
}
