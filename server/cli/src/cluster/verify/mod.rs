//! `corelog cluster verify`. Each broker reads its replicas from the device and returns digests.
//! Records cross the network only where the digests differ, as they do after compaction.

mod committed;
mod compare;
mod remote;
mod scan;
mod unsaved;

use std::collections::BTreeMap;
use std::fmt;
use std::process::ExitCode;

use clap::Args;
use corelog_wire::error_code::ErrorCode::{ClusterAuthorizationFailed, TopicAuthorizationFailed};
use serde::Serialize;

use super::configs::{self, Kind};
use super::nodes::symptom;
use super::{print_verdict, size};
use crate::client::{ClientArguments, Cluster, Partition, Topic, connect};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::counted;
use crate::progress;
use committed::Fetcher;
use compare::Difference;
use scan::{Scan, Scanner};

const POLICY: &str = "cleanup.policy";

/// Retention and compaction change replicas during a comparison, so only the result of the last of
/// so many attempts can be a difference or a failure.
const ATTEMPTS: usize = 3;

#[derive(Debug, Args)]
pub(crate) struct VerifyArguments {
    /// Only this topic; without one, all topics, internal ones included
    topic: Option<String>,
    /// Read the objects of tiered storage and backups instead of the replicas
    #[arg(long)]
    remote: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Default, Serialize)]
struct Verdict {
    healthy: bool,
    partitions: usize,
    /// Replicas that their brokers have read.
    replicas: usize,
    bytes: u64,
    /// Replicas on brokers that cannot verify: Java brokers, and earlier releases.
    unsupported_replicas: usize,
    findings: Vec<Finding>,
}

#[derive(Debug, Serialize)]
struct Finding {
    /// `damaged`, `different` or `unverified`.
    kind: &'static str,
    /// Empty for the metadata in the store.
    topic: String,
    partition: i32,
    broker: i32,
    problem: String,
    remedy: String,
}

/// A partition to verify.
#[derive(Clone, Copy)]
struct Target<'a> {
    topic: &'a Topic,
    partition: &'a Partition,
    is_compacted: bool,
}

pub(super) fn run(arguments: &VerifyArguments) -> Result<ExitCode, Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let topics = match &arguments.topic {
        Some(name) => vec![cluster.topic(name)?],
        None => cluster.topics()?,
    };
    if arguments.remote {
        return remote::run(&mut cluster, &topics, arguments);
    }
    let total: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    let (mut verdict, mut scanner) = (Verdict::default(), Scanner::default());
    for Topic { name, .. } in &topics {
        // Hours may have passed since the topics were listed.
        let Some(topic) = &cluster.find_topic(name)? else { continue };
        let configs = configs::describe(cluster.any()?, Kind::Topic, &[name], &[POLICY])?;
        let is_compacted = configs.values().any(|all| all.list(POLICY).any(|one| one == "compact"));
        for partition in &topic.partitions {
            verdict.partitions += 1;
            let place = format!("{name}-{} ({} of {total})", partition.index, verdict.partitions);
            let target = Target { topic, partition, is_compacted };
            let end = target.stable_offset(&mut cluster);
            let (start, scans) =
                scanner.scan(&mut cluster, target, *end.as_ref().unwrap_or(&0), |bytes| {
                    progress::set(format_args!("verifying {place}, {} read", size(bytes)));
                });
            let sound = verdict.add_scans(target, scans)?;
            progress::set(format_args!("comparing the replicas of {place}"));
            match (end, sound.keys().nth(1)) {
                (_, None) => {}
                (Ok(end), _) => verdict.compare(&mut cluster, target, &sound, (start, end))?,
                (Err(failure), Some(broker)) => verdict.add_failure(target, *broker, failure)?,
            }
        }
    }
    (verdict.healthy, verdict.bytes) = (verdict.findings.is_empty(), scanner.bytes());
    print_verdict(arguments.client.output, &verdict, verdict.healthy)
}

impl Target<'_> {
    /// The offset below which all in-sync replicas must agree.
    fn stable_offset(self, cluster: &mut Cluster) -> Result<i64, Failure> {
        let index = self.partition.index;
        self.topic.leader(index)?;
        let found = cluster.stable_offsets(self.topic, &[index])?.remove(&index).flatten();
        found.ok_or_else(|| Failure::NoAnswer { what: "the last stable offset".to_owned() })
    }

    fn finding(self, kind: &'static str, broker: i32, problem: String, remedy: &str) -> Finding {
        let (topic, partition) = (self.topic.name.clone(), self.partition.index);
        Finding { kind, topic, partition, broker, problem, remedy: remedy.to_owned() }
    }

    fn unverified(self, broker: i32, problem: String) -> Finding {
        let remedy = "verify again when `corelog cluster status` succeeds";
        self.finding("unverified", broker, problem, remedy)
    }
}

impl Verdict {
    /// Returns the replicas to compare, each with its digest if its broker has computed one.
    fn add_scans(
        &mut self,
        target: Target<'_>,
        scans: BTreeMap<i32, Result<Option<Scan>, Failure>>,
    ) -> Result<BTreeMap<i32, Option<i64>>, Failure> {
        let mut sound = BTreeMap::new();
        for (broker, scan) in scans {
            self.replicas += usize::from(matches!(scan, Ok(Some(_))));
            self.unsupported_replicas += usize::from(matches!(scan, Ok(None)));
            match scan {
                Err(failure) => self.add_failure(target, broker, failure)?,
                Ok(Some(Scan { damage: Some((mut problem, remedy)), damaged_ranges, .. })) => {
                    if damaged_ranges > 1 {
                        problem += &format!(" (the first of {damaged_ranges} ranges)");
                    }
                    self.findings.push(target.finding("damaged", broker, problem, &remedy));
                }
                Ok(_) if !target.partition.in_sync.contains(&broker) => {
                    let problem = "the replica is out of sync, and was not compared".to_owned();
                    self.findings.push(target.unverified(broker, problem));
                }
                Ok(scan) => drop(sound.insert(broker, scan.map(|scan| scan.digest))),
            }
        }
        Ok(sound)
    }

    fn add_failure(
        &mut self,
        target: Target<'_>,
        broker: i32,
        why: Failure,
    ) -> Result<(), Failure> {
        if why.has_code(ClusterAuthorizationFailed) || why.has_code(TopicAuthorizationFailed) {
            return Err(why);
        }
        self.findings.push(target.unverified(broker, symptom(&why)));
        Ok(())
    }

    /// Compares each replica with one that has the most common digest, preferably the leader.
    fn compare(
        &mut self,
        cluster: &mut Cluster,
        target: Target<'_>,
        digests: &BTreeMap<i32, Option<i64>>,
        (mut start, end): (i64, i64),
    ) -> Result<(), Failure> {
        let rank = |(broker, digest): &(&i32, &Option<i64>)| {
            let equal = digests.values().filter(|other| other == digest).count();
            (equal, target.partition.leader == Some(**broker))
        };
        let (&reference, expected) = digests.iter().max_by_key(rank).expect("there are replicas");
        for (&broker, digest) in digests {
            if broker == reference || (digest.is_some() && digest == expected) {
                continue;
            }
            let (brokers, mut result) = ([reference, broker], Ok(None));
            for _ in 0..ATTEMPTS {
                let mut fetcher = Fetcher { cluster, target, brokers, end };
                result = compare::replicas(&mut fetcher, start..end, target.is_compacted);
                if matches!(result, Ok(None)) {
                    break;
                }
                let starts = brokers.map(|broker| scan::log_start(cluster, target, broker));
                start = starts.into_iter().flatten().fold(start, i64::max);
            }
            match result {
                Ok(None) => {}
                Ok(Some(Difference { offset, holder })) => {
                    let problem = match holder.map(|side| brokers[side]) {
                        None => format!("offset {offset} has another record on broker {reference}"),
                        Some(holder) => format!(
                            "the replica differs from that of broker {reference}: only broker \
                             {holder} serves the record at offset {offset}"
                        ),
                    };
                    let remedy = "compare the replicas with `corelog log dump`; to rebuild the \
                                  wrong one, reassign the partition off its broker and back";
                    self.findings.push(target.finding("different", broker, problem, remedy));
                }
                Err(failure) => self.add_failure(target, broker, failure)?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (replicas, bytes) = (counted(self.replicas, "replica"), size(self.bytes));
        write!(f, "read {replicas} of {} ({bytes}): ", counted(self.partitions, "partition"))?;
        match self.findings.len() {
            0 => f.write_str("no damage, no difference")?,
            count => f.write_str(&counted(count, "problem"))?,
        }
        if self.unsupported_replicas > 0 {
            let replicas = counted(self.unsupported_replicas, "replica");
            write!(f, "\n{replicas} on brokers that cannot verify could only be compared")?;
        }
        self.findings.iter().try_for_each(|finding| write!(f, "\n{finding}"))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finding { topic, partition, broker, problem, remedy, .. } = self;
        let (topic, problem, remedy) = (Escaped(topic), Escaped(problem), Escaped(remedy));
        if self.topic.is_empty() {
            return write!(f, "- the store: {problem}\n  {remedy}");
        }
        write!(f, "- broker {broker}, {topic}-{partition}: {problem}\n  {remedy}")
    }
}
