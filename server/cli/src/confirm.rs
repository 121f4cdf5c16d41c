//! The confirmation of a change that cannot be undone.

use std::io::{self, Write};

use clap::Args;

use crate::embedded::is_stdin_terminal;
use crate::failure::Failure;
use crate::output::OutputFormat;

// For a deleting command that never asks. As a doc comment, this would replace the command's help.
#[derive(Debug, Args)]
pub(super) struct Unasked {
    /// Has no effect, since this command asks for no confirmation
    #[arg(long = "yes")]
    _yes: bool,
}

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

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn every_deleting_command_takes_yes() {
        let root = crate::Cli::command();
        let (mut commands, mut count) = (vec![&root], 0);
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands());
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let is_verb = |verb: &&str| {
                command.get_name().contains(verb) || about.to_lowercase().starts_with(verb)
            };
            if ["delete", "remove", "drop", "decommission"].iter().any(is_verb) {
                let has_yes = command.get_arguments().any(|flag| flag.get_long() == Some("yes"));
                assert!(has_yes, "`{command}`: {about}");
                count += 1;
            }
        }
        assert!(count >= 11, "only {count} commands delete");
    }
}
