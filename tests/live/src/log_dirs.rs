//! Requests about data directories: what is where, and moves.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use super::calls::{CallError, accepted};
use super::client::Client;

const DESCRIBE_LOG_DIRS: i16 = 4;
const ALTER_REPLICA_LOG_DIRS: i16 = 2;

/// What a directory has of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// Its error.
    pub error: ErrorCode,
    /// Partitions that are served from it.
    pub current: Vec<i32>,
    /// Partitions that are on their way to it.
    pub future: Vec<i32>,
}

/// What the directory at `path` has of a topic.
///
/// # Errors
/// No response, or the directory is not in it, or is online without its sizes.
pub fn held(client: &mut Client, path: &str, topic: &str) -> Result<Held, CallError> {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let response = client.call(DESCRIBE_LOG_DIRS, &request)?;
    let found = response.results.iter().find(|result| &*result.log_dir == path);
    let found = found.ok_or(CallError::Missing)?;
    let has_sizes = (1..=found.total_bytes).contains(&found.usable_bytes);
    if found.error_code == ErrorCode::None && !has_sizes {
        return Err(CallError::Missing);
    }
    let mut held = Held { error: found.error_code, ..Held::default() };
    let topics = found.topics.iter().filter(|one| &*one.name == topic);
    for log in topics.flat_map(|one| &one.partitions) {
        let list = if log.is_future_key { &mut held.future } else { &mut held.current };
        list.push(log.partition_index);
    }
    Ok(held)
}

/// Bytes of all logs of a topic.
///
/// # Errors
/// No response.
pub fn topic_bytes(client: &mut Client, topic: &str) -> Result<i64, CallError> {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let response = client.call(DESCRIBE_LOG_DIRS, &request)?;
    let topics = response.results.iter().flat_map(|result| &result.topics);
    let logs = topics.filter(|one| &*one.name == topic).flat_map(|one| &one.partitions);
    Ok(logs.map(|log| log.partition_size).sum())
}

/// Begins to move a partition to the directory at `path`.
///
/// # Errors
/// No response, or it is an error.
pub fn begin_move(
    client: &mut Client,
    topic: &str,
    partition: i32,
    path: &str,
) -> Result<(), CallError> {
    let topics = vec![AlterReplicaLogDirTopic { name: topic.into(), partitions: vec![partition] }];
    let dirs = vec![AlterReplicaLogDir { path: path.into(), topics }];
    let response = client.call(ALTER_REPLICA_LOG_DIRS, &AlterReplicaLogDirsRequest { dirs })?;
    let result = response.results.first().and_then(|topic| topic.partitions.first());
    accepted(result.ok_or(CallError::Missing)?.error_code)
}
