//! `corelog topic skip-damage`

use std::fmt;

use clap::Args;
use corelog_core::io::notice::repair::after_skip;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::DAMAGED_OFFSETS;
use serde::Serialize;

use super::delete_records::request;
use crate::client::{ClientArguments, Cluster, Topic, connect};
use crate::confirm::Unasked;
use crate::failure::{Failure, check};
use crate::output::print;

#[derive(Debug, Args)]
pub(crate) struct SkipDamageArguments {
    /// The topic's name
    name: String,
    /// The damaged partition
    #[arg(long, value_name = "N")]
    partition: i32,
    #[command(flatten)]
    _yes: Unasked,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Skipped {
    name: String,
    partition: i32,
    replicas: Vec<Replica>,
    /// What the dropped offsets of an internal topic mean.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<&'static str>,
}

#[derive(Debug, Serialize)]
struct Replica {
    broker: i32,
    /// `None` if the broker does not have the command.
    dropped_offsets: Option<i64>,
}

pub(super) fn run(arguments: &SkipDamageArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let (topic, index) = (cluster.topic(&arguments.name)?, arguments.partition);
    let (partition, leader) = (topic.partition(index)?, topic.leader(index)?);
    let running = cluster.brokers()?;
    let follows =
        |id: &i32| *id != leader && running.contains(id) && !partition.offline.contains(id);
    let mut replicas = Vec::new();
    for broker in [leader].into_iter().chain(partition.replicas.iter().copied().filter(follows)) {
        let dropped_offsets = skip(&mut cluster, (&topic, index), broker, broker == leader);
        replicas.push(dropped_offsets.map(|dropped_offsets| Replica { broker, dropped_offsets }));
    }
    // All are asked despite a failure, since one replica may wait for the skip of another.
    let replicas = replicas.into_iter().collect::<Result<Vec<_>, _>>()?;
    let has_dropped = replicas.iter().any(|replica| replica.dropped_offsets > Some(0));
    let warning = after_skip(&topic.name).filter(|_| has_dropped);
    print(
        arguments.client.output,
        &Skipped { name: topic.name, partition: index, replicas, warning },
    )
}

fn skip(
    cluster: &mut Cluster,
    (topic, index): (&Topic, i32),
    broker: i32,
    is_leader: bool,
) -> Result<Option<i64>, Failure> {
    let what = || format!("broker {broker} has not skipped the damage of {}-{index}", topic.name);
    let request = request(topic, &[(index, Some(DAMAGED_OFFSETS))]);
    let response = cluster.broker(broker)?.call(&request)?;
    let result = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let result = result.ok_or_else(|| Failure::NoAnswer { what: what() })?;
    let declined = |why: &str| Err(Failure::Declined(format!("{}: {why}", what())));
    match result.error_code {
        // Other brokers refuse the request as an ordinary deletion.
        ErrorCode::OffsetOutOfRange
        | ErrorCode::PolicyViolation
        | ErrorCode::InvalidTopicException => match is_leader {
            true => declined("it runs Apache Kafka or an older release"),
            false => Ok(None),
        },
        ErrorCode::NotLeaderOrFollower if !is_leader => Ok(None),
        ErrorCode::RequestTimedOut => {
            declined("it keeps trying; see its log, and run this command again for the result")
        }
        code => check(code, None, what).map(|()| Some(result.low_watermark)),
    }
}

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.replicas.iter().try_for_each(|Replica { broker, dropped_offsets }| {
            write!(f, "broker {broker}: ")?;
            match dropped_offsets {
                None => writeln!(f, "cannot skip damage"),
                Some(0) => writeln!(f, "no known damage; `corelog cluster verify` searches for it"),
                Some(count) => writeln!(f, "dropped offsets: {count}; its log names them"),
            }
        })?;
        self.warning.map_or(Ok(()), |warning| writeln!(f, "warning: {warning}"))
    }
}
