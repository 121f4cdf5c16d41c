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

    /// Only for sources that exist: a deleted topic has no queue.
    pub(super) fn add_findings(
        &self,
        findings: &mut Findings,
        exists: impl Fn(TopicPartition) -> bool,
        now: Instant,
    ) {
        for (topic, Delay { source, first, last }) in &self.0 {
            let is_lasting = last.ms_since(*first) >= LASTING_MS;
            if is_lasting && now.ms_since(*last) < ABANDONED_MS && exists(*source) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{PartitionIndex, TopicId};

    #[test]
    fn lasting_failures_are_a_fault_until_they_end_or_the_source_is_deleted() {
        let source = TopicPartition { topic: TopicId([1; 16]), index: PartitionIndex(0) };
        for (failing_ms, quiet_ms, exists, expected) in [
            (LASTING_MS - 1, 0, true, 0),
            (LASTING_MS, 0, true, 1),
            (LASTING_MS, ABANDONED_MS, true, 0),
            (LASTING_MS, 0, false, 0),
        ] {
            let (mut delayed, mut findings) = (DelayedLetters::default(), Findings::default());
            let last = Instant(0).plus_ms(failing_ms);
            for now in [Instant(0), last] {
                delayed.on_failed(&"letters".into(), source, now);
            }
            delayed.add_findings(&mut findings, |_| exists, last.plus_ms(quiet_ms));
            assert_eq!(findings.kinds().count(), expected, "{failing_ms} {quiet_ms} {exists}");
        }
    }
}
