//! Findings about partitions and their placement.

use std::collections::BTreeSet;

use corelog_core::metadata::replica_defaults;

use super::{Finding, disks};
use crate::cluster::configs::{MIN_ISR, THROTTLED_RATES};
use crate::cluster::moves::plan::{Goal, Plan, Share};
use crate::cluster::moves::throttle::Throttle;
use crate::cluster::reassignments::Move;
use crate::cluster::survey::Survey;
use crate::cluster::{ids, size, some_partitions};
use crate::output::counted;

/// The replication factor that internal topics should have.
const INTERNAL_FACTOR: usize = 3;

/// The most topics that a finding names.
const NAMED_TOPICS: usize = 10;

/// An imbalance is marked if `balance` would change a broker's share by this percentage, and by
/// more than a few partitions or megabytes.
const MARKED_PERCENT: u64 = 25;
const FEW_PARTITIONS: u64 = 2;
const FEW_BYTES: u64 = 64 << 20;

pub(super) fn findings(survey: &Survey) -> Vec<Finding> {
    let mut findings = replication(survey);
    findings.extend(hidden_configs(survey));
    findings.extend(internal_topics(survey));
    findings.extend(unreplicated(survey));
    findings.extend(low_min_isr(survey));
    findings.extend(reassignments(survey));
    // A broker that is away makes any placement look wrong.
    let is_settled = survey.reassignments.as_ref().is_some_and(|open| open.0.is_empty())
        && survey.available().len() == survey.brokers.len();
    if let Some(plan) = is_settled.then(|| Plan::new(survey, Goal::Balance).ok()).flatten() {
        findings.extend(racks(survey, &plan));
        findings.extend(imbalance(&plan));
    }
    findings
}

/// Each partition counts under its worst state.
fn replication(survey: &Survey) -> Vec<Finding> {
    let mut names: [Vec<String>; 3] = Default::default();
    let mut missing: [BTreeSet<i32>; 3] = Default::default();
    // Whether a partition without a leader has a single replica, and whether one has several.
    let mut offline = [false; 2];
    for (topic, partition) in survey.partitions() {
        offline[usize::from(partition.replicas.len() > 1)] |= partition.leader.is_none();
        let open =
            survey.reassignments.as_ref().and_then(|all| all.get(&topic.name, partition.index));
        let factor = open.map_or(partition.replicas.len(), |one| one.from.len());
        let state = match partition.in_sync.len() {
            _ if partition.leader.is_none() => 0,
            count if count < survey.min_isr(&topic.name, partition.replicas.len()) => 1,
            count if count < factor => 2,
            _ => continue,
        };
        names[state].push(format!("{}-{}", topic.name, partition.index));
        let is_missing = |id: &&i32| partition.leader.is_none() || !partition.in_sync.contains(id);
        missing[state].extend(partition.replicas.iter().filter(is_missing));
    }
    let losses = [
        "; a partition with one replica has its records nowhere else, and loses them with its disk",
        "; if no replica is eligible, `corelog cluster elect --unclean` elects one that may lack \
         records",
    ];
    let losses = losses.into_iter().zip(offline).filter(|(_, applies)| *applies);
    let losses: String = losses.map(|(text, _)| text).collect();
    let states = [
        ("offline", "without a leader", losses.as_str()),
        ("under_min_isr", "under min.insync.replicas, refusing acks=all", ""),
        ("under_replicated", "under-replicated", "; stop no other broker meanwhile"),
    ];
    let found = states.into_iter().zip(names).zip(missing);
    found
        .filter(|((_, names), _)| !names.is_empty())
        .map(|(((kind, state, more), names), missing)| {
            let problem = format!("{} {state}", some_partitions(&names));
            Finding::fault(kind, problem, restore(survey, &missing) + more)
        })
        .collect()
}

/// Without its topic's configs, a partition under min.insync.replicas counts as under-replicated.
fn hidden_configs(survey: &Survey) -> Option<Finding> {
    survey.configs_denial.as_ref()?;
    let doubtful = survey.partitions().filter(|(topic, one)| {
        one.in_sync.len() < one.replicas.len() && !survey.topic_configs.contains_key(&topic.name)
    });
    let names =
        Vec::from_iter(doubtful.map(|(topic, one)| format!("{}-{}", topic.name, one.index)));
    let problem = format!("{} may be under min.insync.replicas", some_partitions(&names));
    let remedy = "ask as a user with DESCRIBE_CONFIGS on those topics";
    (!names.is_empty()).then(|| Finding::note("configs_hidden", problem, remedy))
}

/// How the replicas on these brokers return. Only a broker that is down needs a start.
fn restore(survey: &Survey, brokers: &BTreeSet<i32>) -> String {
    let responds = |id: &i32| survey.brokers.get(id).is_some_and(|one| one.report.is_ok());
    let slow = survey.sidelined().filter(|id| brokers.contains(id));
    let others =
        brokers.iter().copied().filter(|id| !disks::is_full(survey, *id) && slow != Some(*id));
    let (running, down): (Vec<i32>, Vec<i32>) = others.partition(responds);
    let mut steps = Vec::from_iter(disks::remedy(survey, brokers.iter().copied()));
    steps.extend(slow.map(|id| format!("repair broker {id}, which is sidelined as slow")));
    if !down.is_empty() {
        steps.push(format!("start broker {}", ids(down)));
    }
    if !running.is_empty() {
        steps.push(format!(
            "wait for the replicas on broker {} to catch up, or else see the other findings and \
             the log there",
            ids(running)
        ));
    }
    steps.join("; ")
}

fn internal_topics(survey: &Survey) -> impl Iterator<Item = Finding> {
    let possible = survey.brokers.len().min(INTERNAL_FACTOR);
    survey.topics.iter().filter(|topic| topic.internal).filter_map(move |topic| {
        let factor = topic.partitions.iter().map(|partition| partition.replicas.len()).min()?;
        let name = &topic.name;
        let needs_min_isr = possible == INTERNAL_FACTOR
            && survey.topic_configs.contains_key(name)
            && survey.min_isr(name, possible) < 2;
        let min_isr = if needs_min_isr { " --config min.insync.replicas=2" } else { "" };
        (factor < possible).then(|| {
            Finding::note(
                "internal_topic_factor",
                format!("the internal topic {name} has only {}", counted(factor, "replica")),
                format!(
                    "run `corelog topic alter {name} --replication-factor {possible}{min_isr}`"
                ),
            )
        })
    })
}

/// Names the users' topics that one broker's failure would take offline, although others exist.
fn unreplicated(survey: &Survey) -> Option<Finding> {
    let possible = Some(survey.brokers.len().min(INTERNAL_FACTOR)).filter(|count| *count > 1)?;
    let topics = survey.topics.iter().filter(|topic| {
        !topic.internal && topic.partitions.iter().any(|one| one.replicas.len() == 1)
    });
    let names = Vec::from_iter(topics.map(|topic| topic.name.as_str()));
    let first = names.first()?;
    Some(Finding::note(
        "unreplicated",
        topics_with("only one replica", &names),
        format!(
            "replicate each, as with `corelog topic alter {first} --replication-factor {possible}`"
        ),
    ))
}

/// Names the topics that the cluster's minimum keeps below their default of 2. Kafka and earlier
/// releases store that minimum unasked, so only a topic's own value counts as a choice.
fn low_min_isr(survey: &Survey) -> Option<Finding> {
    let topics = survey.topics.iter().filter(|topic| {
        let configs = survey.topic_configs.get(&topic.name);
        configs.is_some_and(|all| all.is_cluster_wide(MIN_ISR) && all.get(MIN_ISR) == Some("1"))
            && topic.partitions.iter().any(|one| replica_defaults::min_isr(one.replicas.len()) > 1)
    });
    let names = Vec::from_iter(topics.map(|topic| topic.name.as_str()));
    let first = names.first()?;
    let raise = match survey.has_corelog_controllers() {
        // They refuse to remove the value.
        Some(false) => format!("run `corelog config set broker all {MIN_ISR}=2`"),
        _ => format!(
            "remove the setting from any node's file, and run `corelog config set broker all \
             --unset {MIN_ISR}`"
        ),
    };
    Some(Finding::note(
        "low_min_isr",
        topics_with("three replicas or more, but the cluster's min.insync.replicas of 1", &names),
        format!(
            "acks=all may rest on one disk: {raise}; or keep the value for each topic, as with \
             `corelog config set topic {first} {MIN_ISR}=1`"
        ),
    ))
}

/// Counts the topics that have something in common, and names the first.
fn topics_with(what: &str, names: &[&str]) -> String {
    let shown = names[..names.len().min(NAMED_TOPICS)].join(", ");
    let more = match names.len().saturating_sub(NAMED_TOPICS) {
        0 => String::new(),
        rest => format!(" and {rest} more, which `corelog topic list` shows"),
    };
    format!("{} with {what}: {shown}{more}", counted(names.len(), "topic"))
}

fn reassignments(survey: &Survey) -> Vec<Finding> {
    let Some(open) = &survey.reassignments else { return Vec::new() };
    if !open.0.is_empty() {
        let names: Vec<String> = open.0.iter().map(Move::name).collect();
        return vec![Finding::note(
            "reassigning",
            format!("{} being reassigned", some_partitions(&names)),
            "if their command was interrupted, run it again; `corelog cluster balance --cancel` \
             cancels them",
        )];
    }
    let (throttle, mut findings) = (Throttle::new(survey, None), Vec::new());
    if throttle.is_set() {
        findings.push(Finding::note(
            "leftover_throttle",
            "an interrupted command has left its throttle".to_owned(),
            "run it again, or remove the throttle with `corelog cluster balance --cancel`",
        ));
    }
    if let Some(brokers) = throttle.operators_rates() {
        let [leader, follower] = THROTTLED_RATES;
        findings.push(Finding::note(
            "throttle",
            format!("replication is throttled on {brokers}, although nothing is reassigned"),
            format!(
                "unless that is intended, run `corelog config set broker all --unset {leader} \
                 --unset {follower}`, or the same with a broker's id for `all`"
            ),
        ));
    }
    findings
}

fn racks(survey: &Survey, plan: &Plan) -> Option<Finding> {
    let racks = |ids: &[i32]| {
        let racks = ids.iter().filter_map(|id| Some(&survey.brokers.get(id)?.rack));
        racks.collect::<BTreeSet<_>>().len()
    };
    let crowded = plan.moves.iter().filter(|one| racks(&one.to) > racks(&one.from));
    let names: Vec<String> = crowded.map(Move::name).collect();
    (!names.is_empty()).then(|| {
        let problem = format!("{} in fewer racks than possible", some_partitions(&names));
        Finding::note("rack_violation", problem, "run `corelog cluster balance`")
    })
}

/// Names the broker and the measure that `balance` would change most.
fn imbalance(plan: &Plan) -> Option<Finding> {
    type Measure = (fn(&Share) -> u64, u64, fn(u64) -> String);
    let measures: [Measure; 3] = [
        (|share| share.bytes, FEW_BYTES, size),
        (|share| share.replicas, FEW_PARTITIONS, |count| counted(count as usize, "replica")),
        (
            |share| share.preferred_leaders,
            FEW_PARTITIONS,
            |count| counted(count as usize, "preferred leader"),
        ),
    ];
    measures.into_iter().find_map(|(of, few, text)| {
        let changes = plan
            .before
            .iter()
            .filter_map(|(id, before)| Some((*id, of(before), of(plan.after.get(id)?))));
        let (id, before, after) =
            changes.max_by_key(|(_, before, after)| before.abs_diff(*after))?;
        let least = few.max(after.saturating_mul(MARKED_PERCENT) / 100);
        (before.abs_diff(after) > least).then(|| {
            let (before, after) = (text(before), text(after));
            let problem = format!("broker {id} has {before}, where its share is {after}");
            Finding::note("imbalance", problem, "run `corelog cluster balance`")
        })
    })
}
