//! Dead-letter topics whose writes keep failing. A queue stops behind its unwritten letters.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::finding::{Finding, Findings};
use crate::id::{Instant, TopicPartition};

/// Failures for so many milliseconds are a fault. An election takes less.
const LASTING_MS: u64 = 20_000;

/// Letters that have not failed for so long are no longer sent, as after a change of leader.
const ABANDONED_MS: u64 = 40_000;

/// By dead-letter topic.
#[derive(Debug, Default)]
pub(super) struct DelayedLetters(BTreeMap<Arc<str>, Delay>);

/// The failures of the first partition whose letters were delayed.
#[derive(Debug)]
struct Delay {
    source: TopicPartition,
    first: Instant,
    last: Instant,
}

impl DelayedLetters {
    pub(super) fn on_failed(&mut self, topic: &Arc<str>, source: TopicPartition, now: Instant) {
        self.0.retain(|_, delay| now.ms_since(delay.last) < ABANDONED_MS);
        let delay = self.0.entry(topic.clone()).or_insert(Delay { source, first: now, last: now });
        if delay.source == source {
            delay.last = now;
        }
    }

    pub(super) fn on_written(&mut self, topic: &str, source: TopicPartition) {
        if self.0.get(topic).is_some_and(|delay| delay.source == source) {
            self.0.remove(topic);
        }
    }

    pub(super) fn add_findings(&self, findings: &mut Findings, now: Instant) {
        for (topic, Delay { source, first, last }) in &self.0 {
            if last.ms_since(*first) >= LASTING_MS && now.ms_since(*last) < ABANDONED_MS {
                let problem = format!(
                    "dead letters cannot be written to {topic}, and the queue stops behind them"
                );
                let remedy = "give that topic a leader and enough in-sync replicas, and allow the \
                              brokers to write to it; the broker's log has the error";
                findings.add(Finding::fault("dead_letters_delayed", problem, remedy).of(*source));
            }
        }
    }
}
