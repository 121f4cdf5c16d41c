//! `corelog topic move`

use std::fmt;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use clap::Args;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use corelog_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResult,
};
use serde::Serialize;

use crate::client::{ClientArguments, Cluster, Topic, connect};
use crate::failure::{Failure, check};
use crate::output::{print, size};
use crate::progress;

const POLL: Duration = Duration::from_millis(200);

/// Polls in a row after which a broker is taken to have no such replica, or no copy of it.
const PATIENCE: u32 = 25;

#[derive(Debug, Args)]
pub(crate) struct MoveArguments {
    /// The topic's name
    name: String,
    /// The partition
    #[arg(long, value_name = "N")]
    partition: i32,
    /// The broker whose replica moves; needed if the partition has several
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// One of that broker's `log.dirs`. The replica's present directory cancels a move
    #[arg(long, value_name = "DIR")]
    to: String,
    /// Return once the move has begun
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Moved {
    name: String,
    partition: i32,
    broker: i32,
    from: String,
    to: String,
    bytes: i64,
    is_complete: bool,
}

/// One broker's replica of a partition.
struct Replica<'a> {
    topic: &'a Topic,
    index: i32,
    broker: i32,
}

/// A log, or the copy of one.
#[derive(Debug, PartialEq, Eq)]
struct Found {
    directory: String,
    bytes: i64,
}

pub(super) fn run(arguments: &MoveArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let (topic, index) = (cluster.topic(&arguments.name)?, arguments.partition);
    let broker = choose_broker(&topic.partition(index)?.replicas, arguments.broker)
        .map_err(|why| Failure::Declined(format!("{}-{index} {why}", topic.name)))?;
    let replica = Replica { topic: &topic, index, broker };
    let directories = replica.describe(&mut cluster)?;
    let to = choose_target(&directories, &arguments.to).map_err(|why| replica.declined(&why))?;
    let Some(Found { directory: from, bytes }) = find(&directories, false) else {
        return Err(replica.declined("it is offline, or the broker has yet to create it"));
    };
    replica.begin(&mut cluster, &to)?;
    let is_complete = from == to || !arguments.no_wait;
    if !arguments.no_wait {
        replica.wait(&mut cluster, &to)?;
    }
    let name = topic.name.clone();
    let moved = Moved { name, partition: index, broker, from, to, bytes, is_complete };
    print(arguments.client.output, &moved)
}

fn choose_broker(replicas: &[i32], wanted: Option<i32>) -> Result<i32, String> {
    let all = Vec::from_iter(replicas.iter().map(i32::to_string)).join(", ");
    match (replicas, wanted) {
        (_, Some(id)) if replicas.contains(&id) => Ok(id),
        (_, Some(id)) => Err(format!("has no replica on broker {id}; its brokers are {all}")),
        ([only], None) => Ok(*only),
        (_, None) => Err(format!("has replicas on brokers {all}; choose one with --broker")),
    }
}

/// The broker's own spelling of the directory.
fn choose_target(directories: &[DescribeLogDirsResult], path: &str) -> Result<String, String> {
    let is_named = |one: &&DescribeLogDirsResult| Path::new(&*one.log_dir) == Path::new(path);
    match directories.iter().find(is_named) {
        None => {
            let all = Vec::from_iter(directories.iter().map(|one| &*one.log_dir)).join(", ");
            Err(format!("{path} is not one of its directories, which are {all}"))
        }
        Some(one) if one.error_code != ErrorCode::None => Err(format!("{path} is offline")),
        Some(one) if one.is_cordoned => Err(format!("{path} is in its cordoned.log.dirs")),
        Some(one) => Ok(one.log_dir.to_string()),
    }
}

/// The one log that was asked for, or its copy.
fn find(directories: &[DescribeLogDirsResult], is_copy: bool) -> Option<Found> {
    directories.iter().find_map(|directory| {
        let mut logs = directory.topics.iter().flat_map(|topic| &topic.partitions);
        let log = logs.find(|log| log.is_future_key == is_copy)?;
        Some(Found { directory: directory.log_dir.to_string(), bytes: log.partition_size })
    })
}

impl Replica<'_> {
    fn what(&self) -> String {
        format!("broker {} has not moved {}-{}", self.broker, self.topic.name, self.index)
    }

    fn declined(&self, why: &str) -> Failure {
        Failure::Declined(format!("{}: {why}", self.what()))
    }

    fn describe(&self, cluster: &mut Cluster) -> Result<Vec<DescribeLogDirsResult>, Failure> {
        let (topic, partitions) = (self.topic.wire_name(), vec![self.index]);
        let topics = Some(vec![DescribableLogDirTopic { topic, partitions }]);
        let request = DescribeLogDirsRequest { topics, ..Default::default() };
        let response = cluster.broker(self.broker)?.call(&request)?;
        check(response.error_code, None, || self.what()).map(|()| response.results)
    }

    fn begin(&self, cluster: &mut Cluster, to: &str) -> Result<(), Failure> {
        let (name, partitions) = (self.topic.wire_name(), vec![self.index]);
        let topics = vec![AlterReplicaLogDirTopic { name, partitions }];
        let dirs = vec![AlterReplicaLogDir { path: to.into(), topics }];
        let request = AlterReplicaLogDirsRequest { dirs };
        for _ in 0..PATIENCE {
            let response = cluster.broker(self.broker)?.call(&request)?;
            let result = response.results.into_iter().flat_map(|topic| topic.partitions).next();
            match result.ok_or_else(|| Failure::NoAnswer { what: self.what() })?.error_code {
                ErrorCode::ReplicaNotAvailable => sleep(POLL),
                ErrorCode::PolicyViolation => {
                    let why = "it runs an older release, or metadata.version is below 3.7-IV2";
                    return Err(self.declined(why));
                }
                code => return check(code, None, || self.what()),
            }
        }
        Err(self.declined("it does not serve that replica at present"))
    }

    fn wait(&self, cluster: &mut Cluster, to: &str) -> Result<(), Failure> {
        let mut missed = 0;
        while missed < PATIENCE {
            let directories = self.describe(cluster)?;
            match (find(&directories, false), find(&directories, true)) {
                (Some(log), None) if log.directory == to => return Ok(()),
                (Some(log), Some(copy)) if copy.directory == to => {
                    let text = format!("copied {} of {}", size(copy.bytes), size(log.bytes));
                    let [done, total] = [copy.bytes, log.bytes].map(i64::unsigned_abs);
                    progress::advance(text, Some(progress::percent(done.min(total), total)), None);
                    missed = 0;
                }
                _ => missed += 1,
            }
            sleep(POLL);
        }
        Err(self
            .declined("the move was cancelled, or has failed for the reason in the broker's log"))
    }
}

impl fmt::Display for Moved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Moved { name, partition, broker, from, to, bytes, is_complete } = self;
        if from == to {
            return writeln!(f, "{name}-{partition} stays in {to} on broker {broker}");
        }
        let (verb, size) = (if *is_complete { "moved" } else { "moving" }, size(*bytes));
        writeln!(f, "{verb} {name}-{partition} ({size}) from {from} to {to} on broker {broker}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_broker_and_the_directory_are_checked_before_a_request() {
        for (replicas, wanted, expected) in [
            (&[4][..], None, Ok(4)),
            (&[1, 2], Some(2), Ok(2)),
            (&[1, 2], None, Err("has replicas on brokers 1, 2; choose one with --broker")),
            (&[1, 2], Some(3), Err("has no replica on broker 3; its brokers are 1, 2")),
        ] {
            assert_eq!(choose_broker(replicas, wanted), expected.map_err(str::to_owned));
        }
        let (none, offline) = (ErrorCode::None, ErrorCode::KafkaStorageError);
        let directories = [("/a", none, false), ("/b", offline, false), ("/c", none, true)];
        let directories =
            directories.map(|(path, error_code, is_cordoned)| DescribeLogDirsResult {
                log_dir: path.into(),
                error_code,
                is_cordoned,
                ..Default::default()
            });
        for (path, expected) in [
            ("/a/", Ok("/a")),
            ("/b", Err("/b is offline")),
            ("/c", Err("/c is in its cordoned.log.dirs")),
            ("a", Err("a is not one of its directories, which are /a, /b, /c")),
        ] {
            let found = choose_target(&directories, path);
            assert_eq!(found.as_deref().map_err(String::as_str), expected);
        }
    }
}
