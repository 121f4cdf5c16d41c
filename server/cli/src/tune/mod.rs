//! `corelog tune`: writes a per-core configuration for this host. Only `tune apply` and `tune undo`
//! change the host.

mod apply;
mod document;
mod measure;
mod plan;
mod profile;
mod propose;
pub(super) mod replace;
mod undo_log;

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use corelog_config::load::{ConfigFile, Flags, Sources, load};
use corelog_config::origin::Origin;
use corelog_config::problem::Rejected;
use corelog_host::core_list;
use serde::Serialize;

use crate::deployment::{Deployment, DeploymentArguments, shell_path};
use crate::failure::Failure;
use crate::output::{self, OutputFormat, print_error};
use crate::start::refuse;
use document::Document;
use measure::Measurement;
use profile::Profile;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(super) struct TuneArguments {
    #[command(subcommand)]
    command: Option<TuneCommand>,
    #[command(flatten)]
    deployment: DeploymentArguments,
    /// The goal to tune for [default: a balance]
    #[arg(long, value_enum)]
    profile: Option<Profile>,
    /// Write the configuration to this file, not to standard output
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
    /// Replace the file of --write if it exists, and keep its old text in FILE.bak
    #[arg(long, requires = "write")]
    force: bool,
    /// Do not measure the disks, which writes up to 768 MiB to each
    #[arg(long)]
    no_measure: bool,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

#[derive(Debug, Subcommand)]
enum TuneCommand {
    /// Change this host's kernel settings for the broker, until the next reboot; needs root.
    Apply(apply::ApplyArguments),
    /// Restore the kernel settings that `tune apply` has changed.
    Undo(apply::UndoArguments),
}

/// The reasons for which no configuration is written.
enum Stop {
    Rejected(Rejected),
    Failed(Failure),
}

impl From<Rejected> for Stop {
    fn from(rejected: Rejected) -> Stop {
        Stop::Rejected(rejected)
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Stop {
        Stop::Failed(failure)
    }
}

#[derive(Serialize)]
struct Tuned {
    config: String,
    written: Option<String>,
    backup: Option<String>,
    directories: Vec<TunedDirectory>,
}

#[derive(Serialize)]
struct TunedDirectory {
    path: String,
    numa_node: Option<u16>,
    measured: Option<Measurement>,
}

pub(super) fn run(arguments: &TuneArguments) -> Result<ExitCode, Failure> {
    let tuned = match &arguments.command {
        Some(TuneCommand::Apply(arguments)) => return apply::apply(arguments),
        Some(TuneCommand::Undo(arguments)) => return apply::undo(arguments),
        None => tune(arguments),
    };
    match tuned {
        // The text is a file's, so it must not be escaped.
        Ok(Tuned { config, written: None, .. }) if arguments.output == OutputFormat::Text => {
            document::print(&config)?;
        }
        Ok(tuned) => output::print(arguments.output, &tuned)?,
        Err(Stop::Rejected(rejected)) => return Ok(refuse(&rejected)),
        Err(Stop::Failed(failure)) => return Err(failure),
    }
    Ok(ExitCode::SUCCESS)
}

fn tune(arguments: &TuneArguments) -> Result<Tuned, Stop> {
    let mut sources = arguments.deployment.sources()?;
    let given = given_document(&arguments.deployment, &sources)?;
    let target = arguments.write.as_deref();
    if let Some(target) = target {
        check_target(target, &given, arguments.force)?;
        if arguments.deployment.config.is_none() {
            check_nothing_is_lost(target, &given)?;
        }
    }
    sources.flags = Flags::default();
    sources.file = Some(given.file());
    let mut deployment = Deployment::load(&arguments.deployment.root.host, &sources)?;
    // A core that lists the metadata's own directory would put partitions there.
    let dedicated = deployment.config.layout().dedicated_metadata_dir.as_ref();
    deployment.directories.retain(|one| Some(&one.path) != dedicated);
    if !deployment.has_shards() {
        let why = "this node is only a controller, and has no shards to tune";
        return Err(Failure::Declined(why.to_owned()).into());
    }
    check_cores(&deployment)?;
    // The disks of a recorded host are not this machine's.
    let measure = |directory| match arguments.no_measure || !deployment.host.is_live() {
        true => Ok(None),
        false => measure::directory(directory).map(Some),
    };
    let measured: Vec<_> = deployment.directories.iter().map(measure).collect::<Result<_, _>>()?;
    let config = given.with(&propose::settings(&deployment, &measured, arguments.profile));
    sources.file = Some(given.file_of(config.clone()));
    load(&sources)
        .inspect_err(|_| print_error("the tuned settings conflict with the given ones"))?;
    let source = arguments.deployment.config.as_deref();
    let write = |target| replace::write(target, &config, arguments.force, source);
    let backup = target.map(write).transpose()?;
    let directories = deployment.directories.iter().zip(measured).map(|(directory, measured)| {
        let path = directory.path.display().to_string();
        TunedDirectory { path, numa_node: directory.numa_node(), measured }
    });
    Ok(Tuned {
        config,
        written: target.map(|path| path.display().to_string()),
        backup: backup.flatten().map(|path| path.display().to_string()),
        directories: directories.collect(),
    })
}

/// The operator's own settings: the file without an earlier run's blocks, and the flags.
fn given_document(arguments: &DeploymentArguments, sources: &Sources) -> Result<Document, Stop> {
    let mut document = match (&sources.file, &arguments.config) {
        (Some(file), Some(path)) => match file.is_toml() {
            Some(is_toml) => Document::of(path, file, is_toml)?,
            None => return Err(load(sources).expect_err("the format is refused").into()),
        },
        _ => Document::empty(),
    };
    let with = |flags| load(&Sources { file: Some(document.file()), flags, ..sources.clone() });
    let (flagged, unflagged) = (with(sources.flags.clone())?.config, with(Flags::default()).ok());
    let dedicated = flagged.layout().dedicated_metadata_dir.as_ref();
    let listed = flagged.data_dirs.iter().filter(|path| Some(*path) != dedicated);
    let directories = listed.map(|path| path.to_string_lossy());
    let directories = arguments.data_dir.as_ref().map(|_| Vec::from_iter(directories).join(","));
    for (name, flag, value) in
        [("cores", "--cores", arguments.cores.clone()), ("data.dir", "--data-dir", directories)]
    {
        let Some(value) = value else { continue };
        let origin = unflagged.as_ref().map(|loaded| loaded.config.settings().origin(name));
        if let Some(origin) = origin.filter(|origin| *origin != Origin::Default) {
            let why =
                format!("`{name}` is already set ({origin}); change it there, without {flag}");
            return Err(Failure::Declined(why).into());
        }
        document.prepend(name, &value);
    }
    Ok(document)
}

/// The broker may have another affinity than this process, so any online core is accepted.
fn check_cores(deployment: &Deployment) -> Result<(), Failure> {
    let Some(online) = deployment.host.online_cores() else { return Ok(()) };
    let mut missing = deployment.shard_cores();
    missing.retain(|core| !online.contains(core));
    if missing.is_empty() {
        return Ok(());
    }
    let (missing, online) = (core_list::format(&missing), core_list::format(&online));
    Err(Failure::Declined(format!("`cores` lists {missing}, but this host has only {online}")))
}

/// Fails before the disks are measured.
fn check_target(target: &Path, given: &Document, force: bool) -> Result<(), Failure> {
    let name = target.display();
    if !force && target.symlink_metadata().is_ok() {
        let why = format!("{name} exists; choose another file, or replace it with --force");
        return Err(Failure::Declined(why));
    }
    let other_format = if given.is_toml() { "properties" } else { "toml" };
    if target.extension().is_some_and(|extension| extension == other_format) {
        let why = format!("the result is no .{other_format} file; give {name} another extension");
        return Err(Failure::Declined(why));
    }
    Ok(())
}

/// Without --config, the result has none of the settings in the file that it replaces.
fn check_nothing_is_lost(target: &Path, given: &Document) -> Result<(), Failure> {
    let Some(Ok(file)) = target.is_file().then(|| ConfigFile::read(target)) else { return Ok(()) };
    let lost = Document::of(target, &file, given.is_toml())?.first_setting_outside(given);
    lost.map_or(Ok(()), |line| {
        Err(Failure::Declined(format!(
            "{}:{line}: this setting would be lost; add --config {} to keep the file's settings, \
             or remove the file",
            target.display(),
            shell_path(target)
        )))
    })
}

impl fmt::Display for Tuned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for TunedDirectory { path, measured, .. } in &self.directories {
            measured.iter().try_for_each(|measured| writeln!(f, "{path}: {measured}"))?;
        }
        self.backup.iter().try_for_each(|path| writeln!(f, "the previous file is in {path}"))?;
        let file = shell_path(Path::new(self.written.as_deref().unwrap_or_default()));
        writeln!(f, "wrote {file}; it takes effect at the broker's next start")?;
        write!(f, "to see the kernel settings for it: corelog tune apply --dry-run --config {file}")
    }
}
