//! `corelog completion` and `corelog man`: the definition of the command line, for other programs.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use clap::Command;
use clap_complete::Shell;

use super::failure::Failure;

/// Prints the script with which a shell completes commands and flags.
pub(super) fn completion(mut command: Command, shell: Shell) -> Result<(), Failure> {
    // By way of memory: the generator panics on a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "corelog", &mut script);
    Ok(io::stdout().lock().write_all(&script)?)
}

/// Writes a page for each command.
pub(super) fn pages(command: Command, directory: &Path) -> Result<(), Failure> {
    fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(command, directory))
        .map_err(|error| Failure::Write { path: directory.to_owned(), error })
}
