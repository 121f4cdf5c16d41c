//! Why a client command was not done. `Display` is what the person at the keyboard reads.

use std::io;
use std::path::{Path, PathBuf};

use corelog_console::{CommandError, FailureKind};
use corelog_core::metadata::name::is_internal;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;

use corelog_client::failure::{self, Cause, Fault, refusal};
use corelog_client::{ClientError, shell};

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// The connection to a broker failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A broker responded with an error.
    #[error("{what}: {}", refusal(*.code, .message.as_ref()))]
    Refused {
        /// What the request was for.
        what: String,
        /// The error code.
        code: ErrorCode,
        /// The error message, if there is one.
        message: Option<Str>,
    },
    /// The response lacks what was requested.
    #[error("{what}: the broker did not answer that part of the request")]
    NoAnswer {
        /// What the request was for.
        what: String,
    },
    /// Why a replica cannot be verified.
    #[error("{0}")]
    Replica(String),
    #[error("there is no topic `{0}`; {remedy}", remedy = how_to_create(.0))]
    NoTopic(String),
    /// A failure of the client that the command line neither words differently nor creates.
    #[error(transparent)]
    Cluster(failure::Failure),
    #[error("there is no group `{0}`; `corelog group list` shows all there are")]
    NoGroup(String),
    #[error("there is no share group `{0}`; `corelog group list --type share` shows all there are")]
    NoShareGroup(String),
    #[error(
        "{what}: it has members, which `{}` shows; end them, and try again (one with an instance \
         leaves when its session times out)",
        shell::command("group describe", .group, "")
    )]
    GroupInUse {
        /// What was requested.
        what: String,
        group: String,
    },
    #[error(
        "group `{group}` has committed nothing in partition {partition} of `{topic}`: say where it \
         is to begin with --to"
    )]
    NothingCommitted { group: String, topic: String, partition: i32 },
    #[error("there is no transactional id `{0}`; `corelog transaction list` shows all there are")]
    NoTransactionalId(String),
    #[error("`{id}` has no open transaction that could be aborted, its state is {state}")]
    NoTransaction { id: String, state: String },
    #[error(
        "no open transaction begins at offset {offset} of partition {partition} of `{topic}`; \
         `{}` shows where the oldest does",
        shell::command("topic describe", .topic, "")
    )]
    NoTransactionAt { topic: String, partition: i32, offset: i64 },
    #[error("the brokers are too old for {0}: leave it out")]
    NoFilter(&'static str),
    /// With the evidence.
    #[error("no active controller responds: {0}; `corelog cluster status` shows the quorum")]
    NoQuorum(String),
    /// A change of the cluster that is unsafe or impossible, with the reason and the remedy.
    #[error("{0}")]
    Declined(String),
    /// Flags or settings that cannot be used, with the reason and the remedy.
    #[error("{0}")]
    Usage(String),
    /// The benchmark could not start, or some of its scenarios failed.
    #[error("{0}")]
    Bench(String),
    #[error("there is no setting `{name}` of {resource}; --all shows all there are")]
    NoSetting { resource: String, name: String },
    #[error("line {line} {why}; only the lines before it were sent")]
    BadLine { line: u64, why: String },
    #[error(
        "partition {partition} of `{topic}` has no offset {offset}, it has {earliest} to {latest}"
    )]
    NoOffset { topic: String, partition: i32, offset: i64, earliest: i64, latest: i64 },
    #[error(
        "partition {partition} of `{topic}` was truncated to offset {end}: records from there to \
         offset {before} are lost, as after an unclean leader election"
    )]
    Truncated { topic: String, partition: i32, end: i64, before: i64 },
    #[error("topic `{0}` was deleted and created again; read it from its start")]
    Recreated(String),
    #[error(
        "an offset is one of a partition, and `{topic}` has {count} of them: add --partition, or \
         give one for each, as in 0:10,1:4"
    )]
    WhichPartition { topic: String, count: usize },
    /// What is stored, or came over the network, is not a record batch.
    #[error("the batch at offset {offset} of partition {partition} cannot be read: {why}")]
    BadBatch { partition: i32, offset: i64, why: String },
    #[error("a record batch cannot be made: {0}")]
    Batch(#[from] corelog_core::record::builder::BatchTooLarge),
    #[error(
        "{} is no file that ends in .log, .index, .journal, .rescue or .manifest, and no directory \
         with one; say with --as what a file of another name is",
        .0.display()
    )]
    NothingToDump(PathBuf),
    #[error(
        "{first}; damaged places in all: {count}; if a broker is writing these files, stop it and \
         look again, else copy them before one starts"
    )]
    Damaged { first: String, count: usize },
    #[error("the metadata in {} cannot be read: {why}", .path.display())]
    NoMetadata { path: PathBuf, why: String },
    #[error("{} cannot be read: {error}", .path.display())]
    Read { path: PathBuf, error: io::Error },
    #[error("{} cannot be written: {error}", .path.display())]
    Write { path: PathBuf, error: io::Error },
    #[error("{url}: {why}; does the broker run, and is --http its http.listener?")]
    Http { url: String, why: String },
    /// The listener responds, but TLS or the login fails.
    #[error("{url}: {why}")]
    HttpSecurity { url: String, why: String },
    /// A schema registry cannot be reached, or TLS or the login fails.
    #[error("{url}: {why}")]
    Registry { url: String, why: String },
    #[error("{0}")]
    RegistryRefused(RegistryRefusal),
    /// A Connect worker cannot be reached, or has refused with this HTTP status.
    #[error("{why}")]
    Connect { status: Option<u16>, why: String },
    /// The console has refused the use of a service.
    #[error("{}", .0.message)]
    Console(CommandError),
    /// A schema, its file or its records cannot be used, with the reason.
    #[error("{0}")]
    BadSchema(String),
    #[error(
        "the input is {0}, and nothing was sent: save it as UTF-8, or pipe it through \
         `iconv -f {0} -t UTF-8`; --raw sends the bytes unchanged"
    )]
    WideInput(&'static str),
    #[error("no thread can be started: {0}; try again")]
    Thread(io::Error),
    #[error("standard input cannot be read: {0}")]
    Input(io::Error),
    #[error("standard output cannot be written: {0}")]
    Output(#[from] io::Error),
}

/// A schema registry's response with an error.
#[derive(Debug, serde::Deserialize, thiserror::Error)]
#[error("{message} (error {code}){}", self.remedy())]
pub(super) struct RegistryRefusal {
    #[serde(skip)]
    pub(super) status: u16,
    #[serde(rename = "error_code")]
    pub(super) code: u32,
    pub(super) message: String,
}

impl RegistryRefusal {
    fn remedy(&self) -> &'static str {
        match self.code {
            40401 => "; `corelog schema list --deleted` shows the subjects",
            40402 => "; `corelog schema list SUBJECT --deleted` shows the versions",
            42205 if self.message.contains("mode") => "; `corelog schema mode` sets the mode",
            _ => "",
        }
    }
}

impl Failure {
    /// For `map_err`: an error of reading this file or directory.
    pub(super) fn reading(path: &Path) -> impl FnOnce(io::Error) -> Failure {
        |error| Failure::Read { path: path.to_owned(), error }
    }

    /// Whether a broker has responded with this error.
    pub(super) fn has_code(&self, wanted: ErrorCode) -> bool {
        matches!(self, Failure::Refused { code, .. } if *code == wanted)
    }

    /// What the console's page decides by. A worker's 403 is no denial: it concerns the node's
    /// login, and no right of the user.
    pub(super) fn kind(&self) -> FailureKind {
        match self {
            Failure::Refused { code, .. } => kind_of(*code),
            Failure::RegistryRefused(RegistryRefusal { status: 403, .. }) => FailureKind::Denied,
            Failure::NoTopic(_) | Failure::Recreated(_) => FailureKind::NoTopic,
            Failure::NoGroup(_) | Failure::NoShareGroup(_) => FailureKind::NoGroup,
            Failure::NoTransactionalId(_) => FailureKind::NoTransactionalId,
            Failure::Console(error) => error.kind,
            _ => FailureKind::Other,
        }
    }

    /// Whether the reader of our output has closed the pipe.
    pub(super) fn is_closed_pipe(&self) -> bool {
        matches!(self, Failure::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }
}

/// The kind of a refusal with this code.
pub(super) fn kind_of(code: ErrorCode) -> FailureKind {
    match code {
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed
        | ErrorCode::TransactionalIdAuthorizationFailed
        | ErrorCode::DelegationTokenAuthorizationFailed => FailureKind::Denied,
        ErrorCode::SecurityDisabled => FailureKind::NoAuthorizer,
        _ => FailureKind::Other,
    }
}

/// `Ok` without an error code, else the refusal of `what`.
pub(super) fn check(
    code: ErrorCode,
    message: Option<Str>,
    what: impl FnOnce() -> String,
) -> Result<(), Failure> {
    Ok(failure::check(code, message, what)?)
}

impl From<failure::Failure> for Failure {
    fn from(failure: failure::Failure) -> Failure {
        use failure::Failure as Shared;
        match failure {
            Shared::Client(error) => Failure::Client(error),
            Shared::Refused { what, code, message } => Failure::Refused { what, code, message },
            Shared::NoAnswer { what } => Failure::NoAnswer { what },
            Shared::NoTopic(name) => Failure::NoTopic(name),
            other => Failure::Cluster(other),
        }
    }
}

impl Fault for Failure {
    fn cause(&self) -> Cause<'_> {
        match self {
            Failure::Client(error) => Cause::Client(error),
            Failure::Refused { code, .. } => Cause::Code(*code),
            Failure::Cluster(failure) => failure.cause(),
            Failure::NoQuorum(_) => Cause::Leaderless,
            _ => Cause::Final,
        }
    }
}

/// An internal topic that is created by hand lacks its partitions and its compaction.
fn how_to_create(topic: &str) -> String {
    if is_internal(topic) {
        return "the brokers create it with the right settings at its first use".to_owned();
    }
    format!("create it with `{}`", shell::command("topic create", topic, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_is_told_to_create_an_internal_topic() {
        for (name, is_told) in [("t", true), ("__t", true), ("__transaction_state", false)] {
            let text = Failure::NoTopic(name.to_owned()).to_string();
            assert_eq!(text.contains("corelog topic create"), is_told, "{text}");
        }
    }

    #[test]
    fn refusals_have_the_brokers_words_or_ours() {
        let refused = |message: Option<&str>| Failure::Refused {
            what: "topic `t`".to_owned(),
            code: ErrorCode::TopicAlreadyExists,
            message: message.map(Str::from),
        };
        assert_eq!(
            refused(Some("Topic 't' already exists.")).to_string(),
            "topic `t`: Topic 't' already exists. (TOPIC_ALREADY_EXISTS)"
        );
        let ours = ErrorCode::TopicAlreadyExists.message();
        assert_eq!(refused(None).to_string(), format!("topic `t`: {ours} (TOPIC_ALREADY_EXISTS)"));
    }

    #[test]
    fn only_a_closed_pipe_is_no_failure() {
        let output = |kind: io::ErrorKind| Failure::from(io::Error::from(kind));
        assert!(output(io::ErrorKind::BrokenPipe).is_closed_pipe());
        assert!(!output(io::ErrorKind::StorageFull).is_closed_pipe());
        assert!(!Failure::Input(io::ErrorKind::BrokenPipe.into()).is_closed_pipe());
    }
}
