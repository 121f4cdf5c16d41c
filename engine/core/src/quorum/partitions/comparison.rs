//! Elects the leader of an offline partition by the logs of its replicas.
//!
//! Every eligible replica has had all committed records, but a restarted one may have lost some
//! without knowing. If at most one node's files are wrong, the better of two such logs is complete.

use crate::id::{BrokerEpoch, LeaderEpoch, TopicPartition};
use crate::io::log_end::LogEnd;
use crate::metadata::holds;
use crate::metadata::record::{BrokerId, HoldReason, LeaderRecovery};
use crate::placement::MIGRATING;
use crate::quorum::draft::Draft;
use crate::quorum::notice::ChangeCause;
use crate::quorum::partitions::brokers::is_online;
use crate::quorum::partitions::builder::Target;
use crate::quorum::partitions::has_elr;
use crate::quorum::partitions::planner::{Partition, Plan, Planner};
use crate::quorum::partitions::writer::write_all;
use crate::settings::cluster::reports_log_ends;

/// The reports about one partition.
#[derive(Debug, Default)]
pub struct Comparison {
    /// The leader epoch of all of them.
    pub leader_epoch: LeaderEpoch,
    /// Each counts only for the registration that has sent it.
    pub logs: Vec<(BrokerId, BrokerEpoch, LogEnd)>,
    /// Whether the wait for further reports is over.
    pub is_overdue: bool,
}

/// The result of a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The partition is gone, or has another leader epoch.
    Outdated,
    /// No eligible replica is able to lead.
    NoCandidate,
    /// One is, but its log has yet to be compared with those of these brokers.
    Waiting(Vec<BrokerId>),
    /// The partition has a leader.
    Elected {
        /// The leader.
        leader: BrokerId,
        /// The brokers whose logs were needed but not reported.
        missing: Vec<BrokerId>,
        /// An eligible replica that has lost committed records, and is not eligible any more.
        stale: Option<BrokerId>,
    },
}

type Report<'a> = (BrokerId, &'a LogEnd);

/// The replicas of a partition that are in online directories.
#[derive(Default)]
struct Replicas<'a> {
    /// The reports of active brokers, in the order of preference.
    eligible: Vec<Report<'a>>,
    others: Vec<Report<'a>>,
    /// Brokers that may still report, or be elected without a report.
    awaited: Vec<BrokerId>,
    /// The remaining Java brokers, and those of earlier releases.
    unable: Vec<BrokerId>,
}

/// Decides the comparisons of distinct partitions.
pub fn elect_by_logs<'a>(
    draft: &mut Draft<'_>,
    comparisons: impl Iterator<Item = (TopicPartition, &'a Comparison)>,
) -> Vec<Verdict> {
    let (mut planner, mut plans) = (Planner::new(draft), Vec::new());
    planner.has_compared = true;
    let verdicts = comparisons.map(|(id, comparison)| match Partition::get(planner.image, id) {
        Ok(one) if one.is_offline() && one.state.epochs.leader == comparison.leader_epoch => {
            decide(&planner, &one, comparison, &mut plans)
        }
        _ => Verdict::Outdated,
    });
    let verdicts = verdicts.collect();
    write_all(draft, ChangeCause::Comparison, plans);
    verdicts
}

fn decide(
    planner: &Planner<'_>,
    partition: &Partition<'_>,
    comparison: &Comparison,
    plans: &mut Vec<Plan>,
) -> Verdict {
    let state = &partition.state;
    let (candidates, is_clean) = match (state.isr, state.eligible_leaders) {
        ([], []) if has_elr(planner.image) => (state.last_eligible_leaders, false),
        ([], complete) | (complete, _) => (complete, true),
    };
    let Replicas { eligible, others, awaited, unable } =
        classify(planner, partition, comparison, candidates);
    let Some(first) = best(eligible.iter()) else { return Verdict::NoCandidate };
    let ((leader, log), missing) = match eligible.iter().find(|(_, log)| log.has_stayed_up) {
        Some(survivor) => (*survivor, Vec::new()),
        None if eligible.len() > 1 => (first, Vec::new()),
        None if !awaited.is_empty() && !comparison.is_overdue => return Verdict::Waiting(awaited),
        None => {
            let better = others.iter().filter(|(_, log)| log.supersedes(first.1));
            (best(better).unwrap_or(first), [awaited, unable].concat())
        }
    };
    let is_stale = |(id, other): &&Report<'_>| *id != leader && log.has_committed_beyond(other);
    let stale = eligible.iter().find(is_stale).map(|(id, _)| *id);
    // The builder elects the last known leader by itself, and marks that election as unclean.
    let isr: &[BrokerId] = if !is_clean && candidates == [leader] { &[] } else { &[leader] };
    let target = Target { isr, unclean_shutdown: stale, ..Target::of(state) };
    let mut plan = planner.plan(partition, target).expect("the partition gets a leader");
    assert_eq!(plan.built.change.leader, Some(leader), "the leader of {:?}", partition.id());
    plan.unclean = (!is_clean).then(|| (partition.topic.name.clone(), leader));
    let is_behind = others.iter().any(|(_, other)| other.has_committed_beyond(log));
    if is_behind || !missing.is_empty() {
        let recovery = LeaderRecovery::Held(HoldReason::Unconfirmed);
        holds::mark(planner.image, &mut plan.built.change, recovery);
    }
    plans.push(plan);
    Verdict::Elected { leader, missing, stale }
}

fn classify<'a>(
    planner: &Planner<'_>,
    partition: &Partition<'_>,
    comparison: &'a Comparison,
    candidates: &[BrokerId],
) -> Replicas<'a> {
    let mut all = Replicas::default();
    for (id, directory) in partition.topic.replicas(partition.index) {
        let directory = directory.unwrap_or(MIGRATING);
        let broker = planner.image.broker(id).filter(|broker| is_online(broker, directory));
        let Some(broker) = broker else { continue };
        let report = comparison.logs.iter().find(|one| (one.0, one.1) == (id, broker.epoch));
        match (report.filter(|_| broker.is_active()), candidates.contains(&id)) {
            (Some((.., log)), true) => all.eligible.push((id, log)),
            (Some((.., log)), false) => all.others.push((id, log)),
            (None, false) if !reports_log_ends(broker) => all.unable.push(id),
            (None, _) => all.awaited.push(id),
        }
    }
    all.eligible.sort_by_key(|(id, _)| planner.handicap(partition, *id));
    all
}

/// The first of the most complete logs.
fn best<'a: 'b, 'b>(reports: impl Iterator<Item = &'b Report<'a>>) -> Option<Report<'a>> {
    reports.copied().reduce(|best, next| if next.1.outranks(best.1) { next } else { best })
}
