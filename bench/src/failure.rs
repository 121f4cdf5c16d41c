//! Why a run has no result.

use std::io;
use std::path::PathBuf;

use corelog_base::record::builder::BatchTooLarge;

use crate::client::ClientError;
use crate::topic::TopicError;

/// Everything that ends a run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Topic(#[from] TopicError),
    #[error(transparent)]
    Batch(#[from] BatchTooLarge),
    #[error("records need at least {0} bytes for the time they were sent at")]
    NoRoomForMark(usize),
    #[error("consumers follow only records that are not compressed, idempotent or of a schema")]
    NoMark,
    #[error("a consumer reads from one broker here, and the topic has {0} leaders")]
    SeveralLeaders(usize),
    #[error("the batch at offset {offset} of partition {partition} does not match its CRC")]
    Crc { partition: i32, offset: i64 },
    #[error("the consumer expected offset {expected} of partition {partition}, and got {found}")]
    OffsetGap { partition: i32, expected: i64, found: i64 },
    #[error("the consumer has not reached the end of the log a minute after the last record")]
    ConsumerBehind,
    #[error("the workers have used up the backlog while they joined; raise --fill")]
    SmallBacklog,
    #[error("the workers have accepted {accepted} records of a backlog of {records}")]
    Undrained { accepted: u64, records: u64 },
    #[error("there were errors: {error}, {count} times")]
    Refused { error: String, count: u64 },
    #[error(
        "a connection has {there} partitions, which requests of {each} do not divide; choose \
         --connections and --partitions-per-request so that each connection's partitions do"
    )]
    Remainder { there: usize, each: usize },
    #[error("a thread for each member cannot be started: {0}; take fewer of them")]
    Spawn(io::Error),
    #[error("topic {0} has not shrunk meanwhile; measure for longer, or choose another --by")]
    NotCleaned(String),
    #[error("the files of topic {0} remain a minute after its deletion")]
    NotDeleted(String),
    #[error("{} is no directory; set --jars to the directory of Kafka's jars", .0.display())]
    NoJars(PathBuf),
    #[error("{tool} printed no summary of all records; its last line is {last_line:?}")]
    Tool { tool: &'static str, last_line: String },
    #[error("no round has results of both Corelog and Kafka for {0}")]
    NoRatio(String),
    #[error("{0}")]
    Security(String),
    #[error("a thread panicked")]
    Thread,
    #[error("the account of a process cannot be read: {0}")]
    Account(io::Error),
    #[error("the result cannot be written: {0}")]
    Output(io::Error),
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {what}", path.display())]
    Scenario { path: PathBuf, what: String },
    #[error("the disk below {} could not be measured", .0.display())]
    Disk(PathBuf),
    #[error("Corelog is absent, and without it there is nothing that others are held against")]
    NothingToCompare,
    #[error("{0} measurements failed")]
    Comparison(usize),
    #[error("signals cannot be waited for: {0}")]
    Signals(io::Error),
    #[error("no port is free: {0}")]
    NoPort(io::Error),
    #[error("where will the broker listen? say --bootstrap, or use {{port}} in its command")]
    NoAddress,
    #[error("`{command}` cannot be started: {source}")]
    Start { command: String, source: io::Error },
    #[error("the broker ended before it served, see {}", .0.display())]
    Ended(PathBuf),
    #[error("the broker did not serve within {0} s")]
    Unready(u64),
    #[error("{}:{line}: {source}", path.display())]
    Line { path: PathBuf, line: usize, source: serde_json::Error },
    #[error("there are results of scenario {0}, but no file of that name")]
    UnknownScenario(String),
    #[error(
        "scenario {scenario} has two results of {system} in round {round}; each comparison needs \
         a file of its own"
    )]
    Twice { scenario: String, system: String, round: u32 },
}

impl From<corelog_client::ClientError> for Failure {
    fn from(error: corelog_client::ClientError) -> Failure {
        ClientError::from(error).into()
    }
}
