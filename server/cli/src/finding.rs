//! One result of a check of the host.

use std::fmt;

use corelog_daemon::Refusal;
use serde::Serialize;

use super::escape::Escaped;

/// The checks, in the order of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Check {
    Settings,
    Kernel,
    IoUring,
    FileSystem,
    WriteCache,
    Scheduler,
    Interrupts,
    Numa,
    Governor,
    Limits,
    Cgroup,
}

impl Check {
    fn label(self) -> &'static str {
        match self {
            Check::Settings => "settings",
            Check::Kernel => "kernel",
            Check::IoUring => "io_uring",
            Check::FileSystem => "file system",
            Check::WriteCache => "write cache",
            Check::Scheduler => "scheduler",
            Check::Interrupts => "interrupts",
            Check::Numa => "NUMA",
            Check::Governor => "governor",
            Check::Limits => "limits",
            Check::Cgroup => "cgroup",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Severity {
    Ok,
    /// The host does not show the fact to this process.
    Unknown,
    /// A small gain is possible.
    Note,
    /// The broker runs, but is slower or less safe than it could be.
    Warning,
    /// The broker does not start.
    Error,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Finding {
    pub(super) check: Check,
    pub(super) severity: Severity,
    pub(super) message: String,
    pub(super) remedy: Option<String>,
    /// A shell command that carries out the remedy, or its first step.
    pub(super) command: Option<String>,
}

impl Finding {
    pub(super) fn ok(check: Check, message: impl Into<String>) -> Finding {
        Finding {
            check,
            severity: Severity::Ok,
            message: message.into(),
            remedy: None,
            command: None,
        }
    }

    pub(super) fn unknown(check: Check, message: impl Into<String>) -> Finding {
        Finding { severity: Severity::Unknown, ..Finding::ok(check, message) }
    }

    pub(super) fn note(
        check: Check,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        Finding {
            severity: Severity::Note,
            remedy: Some(remedy.into()),
            ..Finding::ok(check, message)
        }
    }

    pub(super) fn warning(
        check: Check,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Finding {
        Finding { severity: Severity::Warning, ..Finding::note(check, message, remedy) }
    }

    /// In the words with which a start refuses.
    pub(super) fn error(check: Check, refusal: Refusal) -> Finding {
        Finding { severity: Severity::Error, ..Finding::note(check, refusal.what, refusal.remedy) }
    }

    pub(super) fn command(self, command: impl Into<String>) -> Finding {
        Finding { command: Some(command.into()), ..self }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Ok => "ok",
            Severity::Unknown => "unknown",
            Severity::Note => "note",
            Severity::Warning => "WARNING",
            Severity::Error => "ERROR",
        };
        write!(f, "{severity:<8} {:<12} {}", self.check.label(), Escaped(&self.message))?;
        if let Some(remedy) = &self.remedy {
            write!(f, "\n{:22}remedy: {}", "", Escaped(remedy))?;
        }
        if let Some(command) = &self.command {
            write!(f, "\n{:24}{}", "", Escaped(command))?;
        }
        Ok(())
    }
}
