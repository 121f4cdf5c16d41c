//! Errors and warnings for the operator.

use std::fmt;
use std::process::ExitCode;

use corelog_config::problem::Problem;

/// Wrong flags or settings.
pub const MISCONFIGURED: u8 = 2;
/// Could not start, or could not go on.
pub(crate) const FAILED: u8 = 1;

/// What is wrong and where, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// What is wrong, with its place.
    pub what: String,
    /// What to do.
    pub remedy: String,
}

impl Refusal {
    pub(super) fn new(what: impl Into<String>, remedy: impl Into<String>) -> Refusal {
        Refusal { what: what.into(), remedy: remedy.into() }
    }
}

impl From<&Problem> for Refusal {
    fn from(problem: &Problem) -> Refusal {
        Refusal::new(format!("{}: {}", problem.origin, problem.wrong), problem.wrong.remedy())
    }
}

impl From<Refusal> for Vec<Refusal> {
    fn from(refusal: Refusal) -> Vec<Refusal> {
        vec![refusal]
    }
}

/// Logs why the process ends.
pub(crate) fn refuse(refusals: &[Refusal], code: u8) -> ExitCode {
    for refusal in refusals {
        tracing::error!("{refusal}");
    }
    ExitCode::from(code)
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.what, self.remedy)
    }
}
