//! Dead-letter topics whose writes keep failing. A queue stops behind its unwritten letters.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::finding::{Finding, Findings};
use crate::id::Instant;
use crate::io::dead_letters::DeadLetterFault;
use crate::share::ShareKey;

/// Failures for so many milliseconds are a fault. An election takes less. A wrong config is a
/// fault at once.
const LASTING_MS: u64 = 20_000;

/// Letters that have not failed for so long are no longer sent, as after a change of leader.
const ABANDONED_MS: u64 = 40_000;

/// By dead-letter topic.
#[derive(Debug, Default)]
pub(super) struct DelayedLetters(BTreeMap<Arc<str>, Delay>);

/// The failures of the first share-partition whose letters were delayed.
#[derive(Debug)]
struct Delay {
    source: ShareKey,
    first: Instant,
    last: Instant,
    /// The cause and the remedy of the last failure, if a config is wrong.
    misconfiguration: Option<(String, &'static str)>,
}

impl DelayedLetters {
    pub(super) fn on_failed(
        &mut self,
        topic: &Arc<str>,
        source: &ShareKey,
        fault: &DeadLetterFault,
        now: Instant,
    ) {
        self.0.retain(|_, delay| now.ms_since(delay.last) < ABANDONED_MS);
        let new =
            || Delay { source: source.clone(), first: now, last: now, misconfiguration: None };
        let delay = self.0.entry(topic.clone()).or_insert_with(new);
        if delay.source == *source {
            (delay.last, delay.misconfiguration) = (now, fault.misconfiguration());
        }
    }

    pub(super) fn on_written(&mut self, topic: &str, source: &ShareKey) {
        if self.0.get(topic).is_some_and(|delay| delay.source == *source) {
            self.0.remove(topic);
        }
    }

    /// Only for sources that still exist, and still have this dead-letter topic.
    pub(super) fn add_findings(
        &self,
        findings: &mut Findings,
        is_current: impl Fn(&str, &ShareKey) -> bool,
        now: Instant,
    ) {
        for (topic, Delay { source, first, last, misconfiguration }) in &self.0 {
            let is_lasting = misconfiguration.is_some() || last.ms_since(*first) >= LASTING_MS;
            if is_lasting && now.ms_since(*last) < ABANDONED_MS && is_current(topic, source) {
                let (cause, remedy) = misconfiguration.clone().unwrap_or((
                    "the writes keep failing".to_owned(),
                    "give that topic a leader and enough in-sync replicas, and allow the brokers \
                     to write to it; the broker's log has the error",
                ));
                let problem = format!(
                    "dead letters of share group {:?} cannot be written to {topic:?}: {cause}; \
                     their jobs wait, and the queue stops behind them",
                    source.group
                );
                let finding = Finding::fault("dead_letters_delayed", problem, remedy);
                findings.add(finding.of(source.partition));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::TopicPartition;

    #[test]
    fn lasting_failures_and_wrong_configs_are_a_fault_until_they_end_or_the_source_is_deleted() {
        let source = ShareKey { group: "g".into(), partition: TopicPartition::default() };
        let delayed = DeadLetterFault::Delayed(String::new());
        for (fault, failing_ms, quiet_ms, exists, expected) in [
            (&delayed, LASTING_MS - 1, 0, true, 0),
            (&delayed, LASTING_MS, 0, true, 1),
            (&delayed, LASTING_MS, ABANDONED_MS, true, 0),
            (&delayed, LASTING_MS, 0, false, 0),
            (&DeadLetterFault::Missing, 0, 0, true, 1),
        ] {
            let (mut delayed, mut findings) = (DelayedLetters::default(), Findings::default());
            let last = Instant(0).plus_ms(failing_ms);
            for now in [Instant(0), last] {
                delayed.on_failed(&"letters".into(), &source, fault, now);
            }
            delayed.add_findings(&mut findings, |_, _| exists, last.plus_ms(quiet_ms));
            assert_eq!(findings.kinds().count(), expected, "{failing_ms} {quiet_ms} {exists}");
        }
    }
}
