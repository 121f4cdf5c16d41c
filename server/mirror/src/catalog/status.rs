//! A node's status: the topics by its metadata, with whatever its copier says of them. A failover
//! depends on these lists, also while no copier runs.

use std::collections::BTreeMap;

use corelog_config::mirror::State;

use super::{Catalog, has_work};
use crate::assignment::{Assignment, MirroredTopic};
use crate::report::{CopyState, NodeReport, PartitionReport, Problem, TopicReport};

type Reports = BTreeMap<String, NodeReport>;

impl Catalog {
    /// The reports on one mirror, or on all. `live` has the copier's, or why there are none.
    #[must_use]
    pub fn status(&self, only: Option<&str>, mut live: Result<Reports, Problem>) -> Reports {
        let mut reports = Reports::new();
        for (name, own) in &self.assignments {
            let is_deleted = !self.mirrors.contains_key(name) && own.topics.is_empty();
            if is_deleted || only.is_some_and(|only| only != name) {
                continue;
            }
            let state = match own.mirror.state {
                State::Active if live.is_err() => CopyState::Blocked,
                State::Active => CopyState::Starting,
                State::Paused | State::Sealed => CopyState::Paused,
            };
            let with = |problem| NodeReport { problems: vec![problem], ..NodeReport::default() };
            let (report, state) = match (self.fault(name, own), &mut live) {
                (Some(fault), _) => (with(fault), CopyState::Stopped),
                (None, _) if !has_work(own) => (NodeReport::default(), state),
                (None, Ok(live)) => (live.remove(name).unwrap_or_default(), state),
                (None, Err(problem)) => (with(problem.clone()), state),
            };
            reports.insert(name.clone(), complete(report, own, state));
        }
        reports
    }

    fn fault(&self, name: &str, own: &Assignment) -> Option<Problem> {
        let (kind, problem) = match self.mirrors.get(name) {
            Some(Ok(_)) => return None,
            Some(Err(why)) => ("invalid", format!("the mirror's configs are invalid: {why}")),
            None => {
                let first = own.topics.keys().next()?;
                let what = "the mirror does not exist, but its topics still refuse writes";
                ("mirror_missing", format!("{what}, such as {first}"))
            }
        };
        let remedy = format!(
            "run `corelog mirror create {name} --from HOST:PORT` again, or make the topics \
             writable with `corelog mirror failover {name}`"
        );
        Some(Problem::fault(kind, problem, remedy))
    }
}

/// Partitions that the copier has yet to take up get `state`.
fn complete(mut report: NodeReport, own: &Assignment, state: CopyState) -> NodeReport {
    let topic = |(name, topic): (&String, &MirroredTopic)| {
        let live = report.topics.remove(name).unwrap_or_default().led.into_iter();
        let mut live = BTreeMap::from_iter(live.map(|it| ((it.partition, it.leader_epoch), it)));
        let led = topic.led.iter().map(|(&partition, &leader_epoch)| {
            let unknown = PartitionReport { partition, leader_epoch, state, ..Default::default() };
            live.remove(&(partition, leader_epoch)).unwrap_or(unknown)
        });
        (name.clone(), TopicReport { partitions: topic.partitions, led: led.collect() })
    };
    let topics = own.topics.iter().map(topic).collect();
    NodeReport { topics, sealed: own.sealed.clone(), ..report }
}
