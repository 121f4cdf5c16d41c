//! The confirmation of a change that cannot be undone.

use std::io::{self, Write};

use crate::embedded::is_stdin_terminal;
use crate::failure::Failure;
use crate::output::OutputFormat;

/// Asks a person at a terminal to type `verb`. A script needs `--yes`.
pub(super) fn confirm(format: OutputFormat, verb: &str, object: &str) -> Result<(), Failure> {
    let mut line = String::new();
    if format == OutputFormat::Text && is_stdin_terminal() {
        write!(io::stderr(), "\nType `{verb}` to {verb} {object}: ")?;
        io::stdin().read_line(&mut line).map_err(Failure::Input)?;
    }
    if line.trim() == verb {
        return Ok(());
    }
    Err(Failure::Declined(format!("nothing was changed; to {verb} {object}, add --yes")))
}
