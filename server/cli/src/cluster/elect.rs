//! `corelog cluster elect`: preferred and unclean leader elections (KIP-460).

use std::fmt;

use clap::Args;
use corelog_wire::error_code::ErrorCode;
use serde::Serialize;

use super::reassignments::{self, Election, Move, PARTITIONS_PER_REQUEST};
use super::{ids, some_partitions};
use crate::client::{ClientArguments, Cluster, Partition, connect};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{Table, counted, print};

#[derive(Debug, Args)]
pub(crate) struct ElectArguments {
    /// The topic [default: all topics]
    topic: Option<String>,
    /// Only these partitions
    #[arg(short, long, value_name = "N,...", value_delimiter = ',', requires = "topic")]
    partition: Vec<i32>,
    /// Let any running replica lead a partition that has no leader; records that the replica lacks
    /// are lost
    #[arg(long)]
    unclean: bool,
    /// Do not ask for a confirmation of --unclean
    #[arg(long)]
    yes: bool,
    /// List the partitions that need an election, and hold none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Elections {
    unclean: bool,
    dry_run: bool,
    partitions: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    topic: String,
    partition: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    offline: Vec<i32>,
    elected: bool,
    error: Option<String>,
}

impl Row {
    /// A move that keeps the replicas.
    fn as_move(&self) -> Move {
        let (from, to) = (self.replicas.clone(), self.replicas.clone());
        Move { topic: self.topic.clone(), partition: self.partition, from, to, bytes: 0 }
    }
}

/// Elects only for the partitions that it has shown, even if others lose their leader meanwhile.
pub(super) fn run(arguments: &ElectArguments) -> Result<(), Failure> {
    let &ElectArguments { unclean, yes, dry_run, ref client, .. } = arguments;
    let election = if unclean { Election::Unclean } else { Election::Preferred };
    let mut cluster = connect(&client.bootstrap)?;
    let partitions = select(&mut cluster, arguments, election)?;
    let mut found = Elections { unclean, dry_run, partitions };
    if dry_run || found.partitions.is_empty() {
        return print(client.output, &found);
    }
    if unclean && !yes {
        found.dry_run = true;
        print(client.output, &found)?;
        let leaders = counted(found.partitions.len(), "leader");
        confirm(client.output, "elect", &format!("{leaders} that may lack acknowledged records"))?;
        found.dry_run = false;
    }
    for rows in found.partitions.chunks_mut(PARTITIONS_PER_REQUEST) {
        hold(&mut cluster, election, rows)?;
    }
    let printed = print(client.output, &found);
    let failed = found.partitions.iter().filter(|row| row.error.is_some());
    let failed = Vec::from_iter(failed.map(|row| row.as_move().name()));
    if failed.is_empty() {
        return printed;
    }
    Err(Failure::Declined(format!(
        "no leader was elected for {}; `corelog cluster status` shows the brokers",
        some_partitions(&failed)
    )))
}

fn is_needed(election: Election, partition: &Partition) -> bool {
    match election {
        Election::Preferred => partition.leader != partition.replicas.first().copied(),
        Election::Unclean => partition.leader.is_none(),
    }
}

fn select(
    cluster: &mut Cluster,
    arguments: &ElectArguments,
    election: Election,
) -> Result<Vec<Row>, Failure> {
    let topics = match &arguments.topic {
        Some(name) => vec![cluster.topic(name)?],
        None => cluster.topics()?,
    };
    let (named, mut rows) = (&arguments.partition, Vec::new());
    for topic in topics {
        named.iter().try_for_each(|index| topic.partition(*index).map(|_| ()))?;
        let needing = topic.partitions.into_iter().filter(|one| is_needed(election, one));
        let chosen = needing.filter(|one| named.is_empty() || named.contains(&one.index));
        rows.extend(chosen.map(|one| Row {
            topic: topic.name.clone(),
            partition: one.index,
            leader: one.leader,
            replicas: one.replicas,
            offline: one.offline,
            elected: false,
            error: None,
        }));
    }
    Ok(rows)
}

/// Notes each partition's result and its new leader.
fn hold(cluster: &mut Cluster, election: Election, rows: &mut [Row]) -> Result<(), Failure> {
    let moves = Vec::from_iter(rows.iter().map(Row::as_move));
    let results = cluster.retrying(|at| reassignments::elect(at.any()?, election, &moves))?;
    for (row, result) in rows.iter_mut().zip(results) {
        row.elected = result.is_ok();
        let failure = result.err().filter(|one| !one.has_code(ErrorCode::ElectionNotNeeded));
        row.error = failure.map(|failure| failure.to_string());
    }
    let led = Vec::from_iter(rows.iter().filter(|row| row.error.is_none()).map(Row::as_move));
    reassignments::await_partitions(cluster, &led, |_, found| !is_needed(election, found));
    let topics = cluster.retrying(|at| reassignments::topics_of(at.any()?, &moves))?;
    for (row, one) in rows.iter_mut().zip(&moves) {
        row.leader = one.find(&topics).and_then(|found| found.leader);
    }
    Ok(())
}

impl fmt::Display for Elections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.partitions.is_empty() {
            let leader = if self.unclean { "a leader" } else { "its preferred leader" };
            return write!(f, "no election is needed: each partition has {leader}");
        }
        let head = ["topic", "partition", "leader", "replicas", "offline", "result"];
        let mut rows = vec![head.map(str::to_owned).to_vec()];
        for row in &self.partitions {
            let result = match &row.error {
                Some(error) => error.as_str(),
                None if self.dry_run => "needs an election",
                None if row.elected => "elected",
                None => "already elected",
            };
            let [replicas, offline] = [&row.replicas, &row.offline].map(|all| ids(all.clone()));
            let (topic, partition) = (row.topic.clone(), row.partition.to_string());
            rows.push(vec![topic, partition, ids(row.leader), replicas, offline, result.into()]);
        }
        Table(rows).fmt(f)
    }
}
