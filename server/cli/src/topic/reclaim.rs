//! `corelog topic reclaim`

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use std::{fmt, thread};

use clap::Args;
use corelog_core::id::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use corelog_core::metadata::tiering::{LeaderHold, STALE_EPOCH, TieringCommand};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use serde::Serialize;

use crate::client::{ClientArguments, Cluster, Topic, connect, log_end_offsets};
use crate::confirm::Unasked;
use crate::failure::{Failure, check};
use crate::output::print;

/// Partitions of one request.
const AT_ONCE: usize = 1_000;

/// The longest wait for the next leader to serve again.
const PATIENCE: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(crate) struct ReclaimArguments {
    /// The topic's name
    name: String,
    /// Only this partition
    #[arg(long, value_name = "N")]
    partition: Option<i32>,
    #[command(flatten)]
    _yes: Unasked,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Reclaimed {
    name: String,
    partitions: Vec<Served>,
}

#[derive(Debug, Serialize)]
struct Served {
    partition: i32,
    end_offset: i64,
}

pub(super) fn run(arguments: &ReclaimArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let topic = cluster.topic(&arguments.name)?;
    let all = || topic.partitions.iter().map(|partition| partition.index).collect();
    let indexes: Vec<i32> = arguments.partition.map_or_else(all, |index| vec![index]);
    // No leader is held unless each partition has one.
    leader_epochs(&topic, &indexes)?;
    let mut epochs = Vec::new();
    for some in indexes.chunks(AT_ONCE) {
        epochs.extend(hold_current(&mut cluster, &topic.name, some)?);
    }
    let ends = await_release(&mut cluster, &topic.name, epochs)?.into_iter();
    let partitions = ends.map(|(partition, end_offset)| Served { partition, end_offset }).collect();
    print(arguments.client.output, &Reclaimed { name: topic.name, partitions })
}

fn leader_epochs(topic: &Topic, indexes: &[i32]) -> Result<Vec<(i32, i32)>, Failure> {
    let mut epochs = Vec::new();
    for &index in indexes {
        topic.leader(index)?;
        epochs.push((index, topic.partition(index)?.leader_epoch.unwrap_or(0)));
    }
    Ok(epochs)
}

/// Returns the epochs that the holds have ended. An election after the lookup causes another.
fn hold_current(
    cluster: &mut Cluster,
    name: &str,
    indexes: &[i32],
) -> Result<Vec<(i32, i32)>, Failure> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let topic = cluster.topic(name)?;
        let epochs = leader_epochs(&topic, indexes)?;
        let result = cluster.retrying(|cluster| hold(cluster, &topic, &epochs));
        let is_stale = matches!(&result, Err(Failure::Declined(why)) if why.contains(STALE_EPOCH));
        if !is_stale || Instant::now() > deadline {
            return result.map(|()| epochs);
        }
        thread::sleep(POLL);
    }
}

/// A held leader reads the claim in the store, and asks for a higher epoch by itself.
fn hold(cluster: &mut Cluster, topic: &Topic, epochs: &[(i32, i32)]) -> Result<(), Failure> {
    let holds = epochs.iter().map(|&(index, epoch)| {
        let index = PartitionIndex(index.cast_unsigned());
        let partition = TopicPartition { topic: TopicId(topic.id.0), index };
        LeaderHold { partition, epoch: LeaderEpoch(epoch), least: LeaderEpoch(0) }
    });
    let tiering = Some(TieringCommand::Hold(holds.collect()).encode());
    let request =
        DescribeLogDirsRequest { topics: Some(Vec::new()), tiering, ..Default::default() };
    let response = cluster.controller()?.call(&request)?;
    let what = || format!("topic `{}` was not reclaimed", topic.name);
    check(response.error_code, None, what)?;
    match response.tiering.as_deref().unwrap_or("the broker lacks Corelog's tiered storage") {
        "" => Ok(()),
        why => Err(Failure::Declined(format!("{}: {why}", what()))),
    }
}

/// The log end offsets. The hold and the release each take an epoch.
fn await_release(
    cluster: &mut Cluster,
    name: &str,
    mut waiting: Vec<(i32, i32)>,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let (mut ends, mut deadline) = (BTreeMap::new(), Instant::now() + PATIENCE);
    while let Some((first, _)) = waiting.first() {
        if Instant::now() > deadline {
            return Err(Failure::Declined(format!(
                "{name}-{first} is not reclaimed yet; if `corelog cluster status` shows no fault \
                 of the store, run this command again"
            )));
        }
        thread::sleep(POLL);
        let (topic, mut by_leader) = (cluster.topic(name)?, BTreeMap::<_, Vec<_>>::new());
        for &(index, epoch) in &waiting {
            let now = topic.partition(index)?;
            if let Some(leader) = now.leader.filter(|_| now.leader_epoch > epoch.checked_add(1)) {
                by_leader.entry(leader).or_default().push(index);
            }
        }
        for (leader, indexes) in by_leader {
            let Ok(broker) = cluster.broker(leader) else { continue };
            // A leader that is still held refuses.
            for (index, end) in log_end_offsets(broker, &topic, &indexes).unwrap_or_default() {
                ends.insert(index, end);
                deadline = Instant::now() + PATIENCE;
            }
        }
        waiting.retain(|(index, _)| !ends.contains_key(index));
    }
    Ok(ends)
}

impl fmt::Display for Reclaimed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.partitions.iter().map(|Served { partition, end_offset }| {
            format!("reclaimed {}-{partition}; its log ends at offset {end_offset}", self.name)
        });
        f.write_str(&Vec::from_iter(lines).join("\n"))
    }
}
