//! `corelog cluster verify --remote`. Each leader reads its partitions' objects from the store.

use std::fmt;
use std::process::ExitCode;

use corelog_restore::order::Order;
use corelog_restore::report::Report;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::error_code::ErrorCode::{ClusterAuthorizationFailed, TopicAuthorizationFailed};
use corelog_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, RemoteLogFacts, VerifiedRange,
};
use serde::Serialize;

use super::{Finding, Target, VerifyArguments, scan, unsaved};
use crate::client::{Cluster, Topic};
use crate::cluster::nodes::symptom;
use crate::cluster::{print_verdict, size};
use crate::failure::{Failure, check};
use crate::output::counted;
use crate::{orders, progress};

#[derive(Debug, Default, Serialize)]
struct Verdict {
    healthy: bool,
    /// Partitions that are tiered or backed up.
    partitions: usize,
    /// The sound objects, and their length.
    objects: usize,
    bytes: u64,
    /// The same for what only the history has.
    history_objects: usize,
    history_bytes: u64,
    findings: Vec<Finding>,
}

pub(super) fn run(
    cluster: &mut Cluster,
    topics: &[Topic],
    arguments: &VerifyArguments,
) -> Result<ExitCode, Failure> {
    let (mut verdict, interval_ms) = (Verdict::default(), unsaved::interval_ms(cluster));
    for Topic { name, .. } in topics {
        let Some(topic) = &cluster.find_topic(name)? else { continue };
        for partition in &topic.partitions {
            let target = Target { topic, partition, is_compacted: false };
            if let Err(why) = verdict.add(cluster, target, interval_ms) {
                if why.has_code(ClusterAuthorizationFailed)
                    || why.has_code(TopicAuthorizationFailed)
                {
                    return Err(why);
                }
                let leader = partition.leader.unwrap_or(-1);
                verdict.findings.push(target.unverified(leader, symptom(&why)));
            }
        }
    }
    if arguments.topic.is_none() && (verdict.partitions > 0 || interval_ms.is_some()) {
        verdict.add_metadata(cluster);
    }
    verdict.healthy = verdict.findings.is_empty();
    print_verdict(arguments.client.output, &verdict, verdict.healthy)
}

impl Verdict {
    /// Checks the metadata and the history, which only the code of a restore reads.
    fn add_metadata(&mut self, cluster: &mut Cluster) {
        let mut add = |kind: &'static str, problem: String, remedy: &str| {
            let (topic, remedy) = (String::new(), remedy.to_owned());
            self.findings.push(Finding { kind, topic, partition: -1, broker: -1, problem, remedy });
        };
        let order = Order { dry_run: true, skip_damaged: true, verify: true, ..Order::default() };
        match orders::follow::<Report>(cluster, order) {
            Ok(report) => {
                (self.history_objects, self.history_bytes) = report.verified.unwrap_or_default();
                for loss in report.lost {
                    add("damaged", loss, "put back a sound version of the object");
                }
            }
            Err(why) if why.has_code(ClusterAuthorizationFailed) => {
                let problem = "its metadata were not read".to_owned();
                add("unverified", problem, "verify with Alter and AlterConfigs on the cluster");
            }
            Err(why) => {
                let remedy = "verify again when `corelog cluster status` succeeds";
                add("unverified", symptom(&why), remedy);
            }
        }
    }

    fn add(
        &mut self,
        cluster: &mut Cluster,
        target: Target<'_>,
        interval_ms: Option<i64>,
    ) -> Result<(), Failure> {
        let (name, index) = (&target.topic.name, target.partition.index);
        let leader = target.topic.leader(index)?;
        let facts = remote_facts(cluster, target, leader)?;
        if let Some((problem, remedy)) =
            interval_ms.and_then(|ms| unsaved::problem(name, facts.as_ref(), ms))
        {
            self.findings.push(target.finding("unsaved", leader, problem, remedy));
        }
        // Uploads do not prolong the verification.
        let end = match facts {
            None => return Ok(()),
            Some(facts) if facts.remote_end_offset < 0 => i64::MAX,
            Some(facts) => facts.remote_end_offset.max(facts.local_start_offset),
        };
        self.partitions += 1;
        let mut from = 0;
        loop {
            progress::set(format_args!("verifying {name}-{index}, {} read", size(self.bytes)));
            let request = scan::request(target, &(from..end));
            let request = DescribeLogDirsRequest { verify_remote: true, ..request };
            let response = cluster.broker(leader)?.call(&request)?;
            check(response.error_code, None, what)?;
            let step = response.verified.ok_or_else(|| Failure::NoAnswer { what: what() })?;
            let VerifiedRange { error_code, next_offset, problem, remedy, .. } = step;
            if step.damaged_ranges == 0 {
                check(error_code, None, what)?;
                self.objects += usize::from(step.bytes > 0);
                self.bytes = self.bytes.saturating_add_signed(step.bytes);
            } else if error_code == ErrorCode::None {
                let problem = match next_offset {
                    i64::MAX => problem.into(),
                    next => format!("{} (up to offset {})", &*problem, next.saturating_sub(1)),
                };
                self.findings.push(target.finding("damaged", leader, problem, &remedy));
            } else {
                self.findings.push(target.finding("unverified", leader, problem.into(), &remedy));
                return Ok(());
            }
            if step.is_complete || next_offset <= from {
                return Ok(());
            }
            from = next_offset;
        }
    }
}

fn what() -> String {
    "the objects cannot be verified".to_owned()
}

/// `None` if the partition uses no store, as on a broker that would ignore `verify_remote`.
fn remote_facts(
    cluster: &mut Cluster,
    target: Target<'_>,
    leader: i32,
) -> Result<Option<RemoteLogFacts>, Failure> {
    let (topic, partitions) = (target.topic.wire_name(), vec![target.partition.index]);
    let topics = Some(vec![DescribableLogDirTopic { topic, partitions }]);
    let request = DescribeLogDirsRequest { topics, include_remote: true, ..Default::default() };
    let response = cluster.broker(leader)?.call(&request)?;
    check(response.error_code, None, what)?;
    let topics = response.results.into_iter().flat_map(|directory| directory.topics);
    let log = topics.flat_map(|topic| topic.partitions).find(|log| !log.is_future_key);
    let log = log.ok_or_else(|| Failure::Replica("the replica is offline".to_owned()))?;
    Ok(log.remote)
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (objects, bytes) = (counted(self.objects, "object"), size(self.bytes));
        write!(f, "read {objects} of {} ({bytes})", counted(self.partitions, "partition"))?;
        if self.history_objects > 0 {
            write!(
                f,
                ", and {} of the history ({})",
                self.history_objects,
                size(self.history_bytes)
            )?;
        }
        f.write_str(": ")?;
        match self.findings.len() {
            0 if self.partitions == 0 => f.write_str("nothing is tiered or backed up")?,
            0 => f.write_str("no damage")?,
            count => f.write_str(&counted(count, "problem"))?,
        }
        self.findings.iter().try_for_each(|finding| write!(f, "\n{finding}"))
    }
}
