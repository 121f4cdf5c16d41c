//! The interface between the console and the command line, whose commands the console runs.

use std::io;
use std::sync::Arc;

use axum::http::{Request, Response};
use bytes::Bytes;
use corelog_client::blocking::Dialer;
use corelog_client::nonblocking::Caller;

use crate::messages::{CommandError, NoteKind, Progress};

/// The command line.
pub trait Commands: Send + Sync + 'static {
    /// Parses a command. `args` lacks `corelog` and `-o json`.
    ///
    /// # Errors
    /// The words are no command, or one that the console may not run.
    fn prepare(&self, args: &[String]) -> Result<Box<dyn Command>, String>;
}

/// A parsed command.
pub trait Command: Send {
    /// What the command does to the cluster.
    fn effect(&self) -> Effect;

    /// Whether the command prints a `.tar.gz` without records, which can only be downloaded.
    fn is_archive(&self) -> bool;

    /// Runs the command on this thread, to its end.
    fn run(self: Box<Self>, invocation: Invocation) -> Exit;
}

/// What a command does to the cluster. A dry run reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    /// The command reads metadata or state, and ends by itself.
    Reads,
    /// The command reads records, maybe without an end.
    ReadsRecords,
    /// The command changes something.
    Changes,
}

/// How a command has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// The exit code that the command has at a terminal.
    pub code: u8,
    /// Why the command has failed.
    pub error: Option<CommandError>,
}

impl Exit {
    /// The exit of a command that was stopped, or could not start.
    #[must_use]
    pub fn stopped(why: &str) -> Exit {
        Exit { code: 1, error: Some(CommandError::other(why)) }
    }
}

/// What a command has in place of a process's environment.
pub struct Invocation {
    /// Opens connections that act for the caller. After a cancellation its sockets are shut down,
    /// and it opens no more.
    pub dialer: Arc<dyn Dialer>,
    /// Standard output and standard error.
    pub terminal: Arc<dyn Terminal>,
    /// Standard input.
    pub input: Bytes,
    /// The schema registry and Kafka Connect.
    pub services: Arc<dyn Services>,
}

/// Takes a command's output to the browser.
pub trait Terminal: Send + Sync {
    /// Standard output: compact JSON with one value a line, CSV, or an archive. Blocks while the
    /// browser is slow.
    ///
    /// # Errors
    /// `BrokenPipe` after a cancellation.
    fn write(&self, bytes: &[u8]) -> io::Result<()>;

    /// Replaces the line of progress.
    fn progress(&self, progress: Progress);

    /// A warning or a remark, which a terminal would show on standard error.
    fn note(&self, kind: NoteKind, text: &str);

    /// Says why the command ends with a bad verdict. The list of jobs has no other output.
    fn verdict(&self, _why: &str) {}

    /// Whether the command should end, as after Ctrl-C.
    fn is_cancelled(&self) -> bool;

    /// Cancels the command from any thread, also while it waits in `write`. The user reads `why`.
    fn abort(&self, why: &'static str);
}

/// The services besides Kafka that a command may use for its caller. The methods block.
pub trait Services: Send + Sync {
    /// Sends a request to this node's schema registry, also while its listener is off.
    ///
    /// # Errors
    /// The command is cancelled, or the response is too large.
    fn registry(&self, request: Request<Bytes>) -> io::Result<Response<Bytes>>;

    /// The comma-separated URLs of a Connect cluster of the settings. They may hold
    /// `USER:PASSWORD@`. `changes` describes a change for the audit log.
    ///
    /// # Errors
    /// No cluster has this name, or the caller lacks DescribeConfigs on the Kafka cluster, or for
    /// a change Alter.
    fn connect_urls(&self, name: &str, changes: Option<&str>) -> Result<String, CommandError>;
}

/// The source of each command's connections.
pub trait Dialers: Send + Sync + 'static {
    /// A dialer for one command of this caller.
    fn dialer(&self, caller: &Caller) -> Arc<dyn Dialer>;
}
