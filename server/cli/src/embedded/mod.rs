//! The command line inside the process of the services, where it runs for a user of the console.
//!
//! - `allowed`: the commands and flags that the console may use
//! - `parser`: from the words of a request to a command
//! - `current`: the invocation that a thread works for, in place of the terminal and the login

mod allowed;
mod current;
mod parser;

use std::process::ExitCode;
use std::sync::{Arc, LazyLock};

use clap::{CommandFactory, FromArgMatches};
use corelog_console::{Command, CommandError, Commands, Effect, Exit, Invocation};

use super::{Cli, execute, explained, failure_code};
pub(super) use current::{
    current, forbid_terminal, inherit, is_cancelled, is_stdin_terminal, is_terminal_forbidden,
    stdin,
};
use parser::{Parsed, Parser};

/// The error of a command that has failed after its cancellation.
const CANCELLED: &str = "cancelled";

/// Runs commands in this process.
pub(super) struct CommandLine {
    /// Made at the first command: most of these processes serve no console.
    parser: LazyLock<Parser>,
}

impl CommandLine {
    pub(super) fn new() -> CommandLine {
        CommandLine { parser: LazyLock::new(|| Parser::new(&Cli::command())) }
    }
}

impl Commands for CommandLine {
    fn prepare(&self, args: &[String]) -> Result<Box<dyn Command>, String> {
        let Parsed { name, effect, matches } = self.parser.parse(args)?;
        let cli = Cli::from_arg_matches(&matches).map_err(|error| parser::message(&error))?;
        Ok(Box::new(Prepared { name, effect, cli }))
    }
}

struct Prepared {
    name: &'static str,
    effect: Effect,
    cli: Cli,
}

impl Command for Prepared {
    fn effect(&self) -> Effect {
        self.effect
    }

    fn is_archive(&self) -> bool {
        self.name == allowed::BUNDLE
    }

    fn run(self: Box<Self>, invocation: Invocation) -> Exit {
        let Prepared { name, cli, .. } = *self;
        let terminal = invocation.terminal.clone();
        match current::within(Some(Arc::new(invocation)), || execute(cli.command)) {
            Ok(code) => Exit { code: number(code), error: None },
            Err(_) if terminal.is_cancelled() => Exit::stopped(CANCELLED),
            Err(failure) => {
                let error =
                    CommandError { kind: failure.kind(), message: explained(name, &failure) };
                Exit { code: failure_code(&failure), error: Some(error) }
            }
        }
    }
}

/// An `ExitCode` can only be compared.
fn number(code: ExitCode) -> u8 {
    (0..=u8::MAX).find(|number| ExitCode::from(*number) == code).expect("it was made from a byte")
}
