//! `corelog schema`: the subjects and settings of a schema registry, and topics as SQL tables.

mod arguments;
mod compare;
mod ddl;
mod delete;
mod diff;
mod export;
mod file;
mod import;
mod keywords;
mod layout;
mod list;
mod meaning;
mod plan;
mod register;
mod restore;
mod settings;
mod show;
mod snapshot;
mod submit;
mod tree;

use std::process::ExitCode;

use clap::Subcommand;

use crate::failure::Failure;
pub(super) use file::read_text;

#[derive(Debug, Subcommand)]
pub(super) enum SchemaCommand {
    /// List the subjects, or the versions of one.
    List(list::ListArguments),
    /// Print a schema.
    Show(show::ShowArguments),
    /// Register a file as a subject's next version, or a directory; also their imports.
    Register(register::RegisterArguments),
    /// Test a file or a directory; exit code 10 if a schema is incompatible or invalid.
    Check(register::CheckArguments),
    /// Compare two versions, or a version and a file.
    Diff(diff::DiffArguments),
    /// Delete a subject or a version.
    Delete(delete::DeleteArguments),
    /// Bring deleted subjects back from the backup, with their ids and versions.
    Restore(restore::RestoreArguments),
    /// Show or set the compatibility level of the registry, a context or a subject.
    Level(settings::LevelArguments),
    /// Show or set the mode of the registry, a context or a subject.
    Mode(settings::ModeArguments),
    /// Write all subjects, configs and modes to a file.
    Export(export::ExportArguments),
    /// Load an export, with its ids and versions. Repeat the command after an interruption.
    Import(import::ImportArguments),
    /// Compare an old registry with this one before a switch; exit code 10 if they differ.
    Compare(compare::CompareArguments),
    /// Print a topic as a table of Flink SQL, from its schema or from sampled JSON records.
    Ddl(ddl::DdlArguments),
}

pub(super) fn run(command: &SchemaCommand) -> Result<ExitCode, Failure> {
    let done = match command {
        SchemaCommand::List(arguments) => list::run(arguments),
        SchemaCommand::Show(arguments) => show::run(arguments),
        SchemaCommand::Register(arguments) => register::run(arguments),
        SchemaCommand::Check(arguments) => return register::check(arguments),
        SchemaCommand::Diff(arguments) => diff::run(arguments),
        SchemaCommand::Delete(arguments) => delete::run(arguments),
        SchemaCommand::Restore(arguments) => restore::run(arguments),
        SchemaCommand::Level(arguments) => settings::level(arguments),
        SchemaCommand::Mode(arguments) => settings::mode(arguments),
        SchemaCommand::Export(arguments) => export::run(arguments),
        SchemaCommand::Import(arguments) => import::run(arguments),
        SchemaCommand::Compare(arguments) => return compare::run(arguments),
        SchemaCommand::Ddl(arguments) => ddl::run(arguments),
    };
    done.map(|()| ExitCode::SUCCESS)
}
