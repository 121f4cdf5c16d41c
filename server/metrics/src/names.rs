//! Replaces the names of topics, groups, clients and mirrors for a caller who may not learn them.
//!
//! A pseudonym keeps each series apart, so sums and alerts work without the names.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use corelog_core::finding::INTERNAL_TOPICS;

use crate::report::{Affected, Check, Problem, Status};
use crate::traffic::Traffic;

/// The header of a response that has pseudonyms.
pub const HIDDEN_HEADER: &str = "corelog-names-hidden";

/// The labels whose values users choose.
const LABELS: [&str; 4] = ["topic", "group", "consumergroup", "mirror"];

/// It is random, so that nobody can test a guessed name against a pseudonym.
static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Whether a caller gets names or pseudonyms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Names {
    /// The caller may describe the cluster.
    Shown,
    /// It may not.
    Hidden,
}

impl Names {
    /// The value of a metric's label.
    pub(crate) fn of_label(self, label: &str, value: String) -> String {
        match self == Names::Hidden && LABELS.contains(&label) {
            true => pseudonym(&value).into_owned(),
            false => value,
        }
    }
}

/// Constant while the process runs. The internal topics have the same names in every cluster.
fn pseudonym(name: &str) -> Cow<'_, str> {
    match INTERNAL_TOPICS.contains(&name) {
        true => name.into(),
        false => format!("hidden-{:016x}", KEY.hash_one(name)).into(),
    }
}

fn hide(name: &mut String) {
    *name = pseudonym(name).into_owned();
}

fn hide_keys<T>(map: &mut BTreeMap<String, T>) {
    let hidden = |(name, value): (String, T)| (pseudonym(&name).into_owned(), value);
    *map = std::mem::take(map).into_iter().map(hidden).collect();
}

impl Traffic {
    /// Replaces the names of topics and clients.
    pub fn hide_names(&mut self) {
        hide_keys(&mut self.topics);
        hide_keys(&mut self.clients);
        for shard in &mut self.shards {
            hide_keys(&mut shard.owned);
            shard.pinned_topics.iter_mut().for_each(hide);
        }
    }
}

impl Status {
    /// Replaces the names of groups and partitions.
    pub fn hide_names(&mut self) {
        self.health.problems.iter_mut().for_each(Problem::hide_names);
        let Some(broker) = &mut self.broker else { return };
        broker.lag.iter_mut().for_each(|lag| hide(&mut lag.group));
        if let Some(all) = &mut broker.replication {
            let affected = [&mut all.under_replicated, &mut all.under_min_isr, &mut all.leaderless];
            affected.into_iter().for_each(Affected::hide_names);
        }
    }
}

impl Affected {
    fn hide_names(&mut self) {
        let parts = self.example.as_ref().and_then(|example| example.rsplit_once('-'));
        self.example = parts.map(|(topic, index)| format!("{}-{index}", pseudonym(topic)));
    }
}

impl Problem {
    /// Words the reason without a partition or a directory.
    pub fn hide_names(&mut self) {
        let fault = match self.check {
            Check::Directories => "a data directory is offline",
            Check::Disk => "a disk is full, and producers are refused",
            Check::Partitions => "a partition is offline",
            Check::Replicas => {
                self.reason = "a replica is not in sync yet".to_owned();
                return;
            }
            Check::Running
            | Check::Shards
            | Check::Controller
            | Check::Quorum
            | Check::Unfenced => return,
        };
        self.reason = format!("{fault}; with a login, `corelog status` names it");
    }
}
