//! Merges the brokers' reports of a mirror.

use std::collections::BTreeMap;

use corelog_config::mirror::{Mirror, State};
use corelog_mirror::report::{CopyState, NodeReport, PartitionReport, Problem};
use serde::Serialize;

use super::words::{command, some};

/// By broker: its reports by the mirror's name, or why it has none.
pub(super) type Reports = BTreeMap<i32, Result<BTreeMap<String, NodeReport>, String>>;

const SEE_CLUSTER: &str = "see `corelog cluster status` and the brokers' logs";

/// Null stands for an unknown number, and for a total with an unknown part.
#[derive(Debug, Serialize)]
pub(super) struct View {
    pub(super) name: String,
    pub(super) from: String,
    pub(super) state: State,
    pub(super) is_healthy: bool,
    pub(super) limit_bytes_per_second: Option<u64>,
    #[serde(flatten)]
    pub(super) lag: Lag,
    pub(super) groups: Option<u64>,
    pub(super) acls: Option<u64>,
    pub(super) sync_age_seconds: Option<f64>,
    pub(super) problems: Vec<Problem>,
    pub(super) topics: Vec<TopicView>,
    /// Whether any broker has listed the topics.
    #[serde(skip)]
    pub(super) is_reported: bool,
    /// The holding topics that are not paused at the source, each with its target.
    #[serde(skip)]
    pub(super) sending: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(super) struct Lag {
    #[serde(rename = "lag_records")]
    pub(super) records: Option<i64>,
    #[serde(rename = "lag_seconds")]
    pub(super) seconds: Option<f64>,
}

#[derive(Debug, Serialize)]
pub(super) struct TopicView {
    pub(super) topic: String,
    /// The worst of the partitions, or the seal.
    pub(super) state: String,
    #[serde(flatten)]
    pub(super) lag: Lag,
    /// Empty once the topic is sealed.
    pub(super) partitions: Vec<PartitionView>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct PartitionView {
    pub(super) partition: i32,
    /// Null if no broker reports the partition, which then counts as blocked.
    pub(super) node: Option<i32>,
    pub(super) state: CopyState,
    pub(super) end: Option<i64>,
    pub(super) source_end: Option<i64>,
    #[serde(skip)]
    pub(super) source_stable: Option<i64>,
    #[serde(skip)]
    pub(super) has_open_transaction: bool,
    #[serde(flatten)]
    pub(super) lag: Lag,
    /// The age of `source_end`.
    pub(super) contact_age_seconds: Option<f64>,
    pub(super) problem: Option<Problem>,
}

pub(super) fn has_fault(problems: &[Problem]) -> bool {
    problems.iter().any(|problem| problem.is_fault)
}

pub(super) fn is_about_groups(problem: &Problem) -> bool {
    problem.kind.starts_with("group_")
}

/// Faults first, and each problem once.
pub(super) fn tidy(problems: &mut Vec<Problem>) {
    problems.sort_by_cached_key(|one| (!one.is_fault, one.kind.clone(), one.problem.clone()));
    problems.dedup();
}

pub(super) fn copy_state_name(state: CopyState) -> String {
    format!("{state:?}").to_lowercase()
}

fn seconds(ms: Option<u64>) -> Option<f64> {
    ms.map(|ms| ms as f64 / 1000.0)
}

impl Lag {
    /// The sum of the records, and the longest time.
    pub(super) fn total(parts: impl Iterator<Item = Lag>) -> Lag {
        parts.fold(Lag { records: Some(0), seconds: Some(0.0) }, |total, part| Lag {
            records: total.records.zip(part.records).map(|(sum, more)| sum.saturating_add(more)),
            seconds: total.seconds.zip(part.seconds).map(|(most, other)| most.max(other)),
        })
    }
}

impl View {
    pub(super) fn new(mirror: &Mirror, reports: &Reports) -> View {
        let (mut nodes, mut problems) = (Vec::new(), Vec::new());
        for (node, report) in reports {
            match report {
                Ok(mirrors) => nodes.extend(mirrors.get(&mirror.name).map(|own| (*node, own))),
                Err(why) => {
                    let problem = format!("broker {node} gives no report: {why}");
                    problems.push(Problem::fault("no_report", problem, SEE_CLUSTER));
                }
            }
        }
        let syncs = nodes.iter().filter_map(|(_, report)| report.sync.as_ref());
        let sync = syncs.min_by_key(|sync| sync.age_ms.unwrap_or(u64::MAX));
        problems.extend(nodes.iter().flat_map(|(_, report)| &report.problems).cloned());
        problems.extend(sync.iter().flat_map(|sync| &sync.problems).cloned());
        if sync.is_none() && mirror.state == State::Active {
            let problem = "no broker syncs the topics and groups";
            problems.push(Problem::fault("no_sync", problem, SEE_CLUSTER));
        }
        let sending = sync.map(|sync| sync.sending.clone()).unwrap_or_default();
        let sync = sync.filter(|sync| sync.age_ms.is_some());
        let mut view = View {
            name: mirror.name.clone(),
            from: mirror.bootstrap.clone(),
            state: mirror.state,
            is_healthy: false,
            limit_bytes_per_second: mirror.bytes_per_second,
            lag: Lag::default(),
            groups: sync.map(|sync| sync.groups),
            acls: sync.map(|sync| sync.acls),
            sync_age_seconds: seconds(sync.and_then(|sync| sync.age_ms)),
            problems,
            topics: topics(&nodes),
            is_reported: !nodes.is_empty(),
            sending,
        };
        if view.state == State::Sealed {
            view.problems = Vec::from_iter(view.unfinished());
        } else if view.is_reported {
            view.lag = Lag::total(view.mirrored().map(|topic| topic.lag));
            view.problems.extend(view.partition_problems());
        }
        tidy(&mut view.problems);
        view.is_healthy = !has_fault(&view.problems);
        view
    }

    /// The topics that are not sealed.
    pub(super) fn mirrored(&self) -> impl Iterator<Item = &TopicView> {
        self.topics.iter().filter(|topic| !topic.partitions.is_empty())
    }

    /// The partitions of those topics, each with its topic's name.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (&str, &PartitionView)> {
        let topics = self.topics.iter();
        topics.flat_map(|topic| topic.partitions.iter().map(|one| (topic.topic.as_str(), one)))
    }

    fn unfinished(&self) -> Option<Problem> {
        self.mirrored().next()?;
        let topics = some("topic", self.mirrored().map(|topic| &topic.topic));
        let problem = format!("a promotion or failover has left {topics} read-only");
        let remedy = format!("finish with {}", command("failover", &self.name));
        Some(Problem::fault("unfinished", problem, remedy))
    }

    /// One problem of each kind, in the words of its first partition.
    fn partition_problems(&self) -> Vec<Problem> {
        let is_explained = has_fault(&self.problems);
        let mut kinds: BTreeMap<(String, bool), (Problem, Vec<String>)> = BTreeMap::new();
        for (topic, one) in self.partitions() {
            let has_own = one.problem.as_ref().is_some_and(|problem| problem.is_fault);
            let bare = (one.state >= CopyState::Blocked && !is_explained && !has_own).then(|| {
                let state = copy_state_name(one.state);
                Problem::fault(&state, format!("the state is `{state}`"), SEE_CLUSTER)
            });
            for problem in one.problem.iter().cloned().chain(bare) {
                let entry = kinds.entry((problem.kind.clone(), problem.is_fault));
                entry.or_insert((problem, Vec::new())).1.push(format!("{topic}-{}", one.partition));
            }
        }
        let merged = kinds.into_values().map(|(first, names)| {
            let subject = match names.as_slice() {
                [only] => only.clone(),
                _ => format!("{}; the first", some("partition", &names)),
            };
            Problem { problem: format!("{subject}: {}", first.problem), ..first }
        });
        merged.collect()
    }
}

/// A topic counts as mirrored while any broker says so.
fn topics(nodes: &[(i32, &NodeReport)]) -> Vec<TopicView> {
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    let mut led: BTreeMap<(&str, i32), (i32, &PartitionReport)> = BTreeMap::new();
    let mut views = BTreeMap::new();
    for (node, report) in nodes {
        for (name, topic) in &report.topics {
            let count = counts.entry(name).or_default();
            *count = topic.partitions.max(*count);
            for one in &topic.led {
                let known = led.entry((name.as_str(), one.partition)).or_insert((*node, one));
                if one.leader_epoch > known.1.leader_epoch {
                    *known = (*node, one);
                }
            }
        }
        for (name, seal) in &report.sealed {
            let (topic, state, lag) = (name.clone(), seal.clone(), Lag::default());
            views.insert(name.as_str(), TopicView { topic, state, lag, partitions: Vec::new() });
        }
    }
    for (name, count) in counts {
        let partition = |index: i32| match led.get(&(name, index)) {
            Some((node, report)) => PartitionView::new(*node, report),
            None => PartitionView::unreported(index),
        };
        let partitions = Vec::from_iter((0..).take(count as usize).map(partition));
        let worst = partitions.iter().map(|one| one.state).max().unwrap_or_default();
        let lag = Lag::total(partitions.iter().map(|one| one.lag));
        let state = copy_state_name(worst);
        views.insert(name, TopicView { topic: name.to_owned(), state, lag, partitions });
    }
    views.into_values().collect()
}

impl PartitionView {
    fn new(node: i32, report: &PartitionReport) -> PartitionView {
        let ends = report.source_end.zip(report.end);
        PartitionView {
            partition: report.partition,
            node: Some(node),
            state: report.state,
            end: report.end,
            source_end: report.source_end,
            source_stable: report.source_stable,
            has_open_transaction: report.has_open_transaction,
            lag: Lag {
                records: ends.map(|(source, end)| source.saturating_sub(end).max(0)),
                seconds: seconds(report.lag_ms),
            },
            contact_age_seconds: seconds(report.contact_age_ms),
            problem: report.problem.clone(),
        }
    }

    fn unreported(partition: i32) -> PartitionView {
        let problem = Some(Problem::fault("no_report", "no leader reports a copy", SEE_CLUSTER));
        PartitionView { partition, state: CopyState::Blocked, problem, ..PartitionView::default() }
    }
}
