//! The automatic topic creations that are in flight, or paused after a failure.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use corelog_core::finding::{Finding, Findings};
use corelog_core::id::Instant;
use corelog_core::metadata::{Image, name};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{CreatableTopic, CreatableTopicResult};

/// Milliseconds until the next request for a topic: after a response, and without one.
const PAUSE_MS: u64 = 500;
const IN_FLIGHT_MS: u64 = 10_000;

/// Topics that are in flight or paused. Further ones wait for the client's retry.
const MOST: usize = 5_000;

/// Refusals of an internal topic are a fault once they have gone on for so many milliseconds, and
/// until no client has asked for as long. A new cluster refuses until its brokers have registered.
const LASTING_MS: u64 = 20_000;

/// Shared by all shards.
#[derive(Default)]
pub(crate) struct Creations {
    /// For each topic, the time before which it is not requested again.
    held: Mutex<BTreeMap<String, Instant>>,
    /// The first and the last refusal of each internal topic that has too few brokers.
    refused: Mutex<BTreeMap<String, (Instant, Instant)>>,
    /// When a client first gave up its wait for the controller, since the last response.
    late_since: Mutex<Option<Instant>>,
}

impl Creations {
    /// Keeps the topics that may be requested now, and notes them as in flight.
    pub(crate) fn begin(&self, now: Instant, topics: &mut Vec<CreatableTopic>) {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        held.retain(|_, until| *until > now);
        topics.retain(|topic| {
            let is_free = held.len() < MOST && !held.contains_key(&*topic.name);
            if is_free {
                held.insert(topic.name.to_string(), now.plus_ms(IN_FLIGHT_MS));
            }
            is_free
        });
    }

    /// Notes that a client has waited in vain, and returns whether that has gone on for too long.
    /// The controller of a new cluster postpones topics for some seconds, and that is no fault.
    pub(crate) fn note_late(&self, now: Instant) -> bool {
        let mut since = self.late_since.lock().unwrap_or_else(PoisonError::into_inner);
        now >= since.get_or_insert(now).plus_ms(IN_FLIGHT_MS)
    }

    /// Notes the controller's response. A topic that it has created may be deleted and requested
    /// again at once.
    pub(crate) fn end(&self, now: Instant, results: &[CreatableTopicResult]) {
        *self.late_since.lock().unwrap_or_else(PoisonError::into_inner) = None;
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        for result in results {
            let pause_ms = if result.error_code == ErrorCode::None { 0 } else { PAUSE_MS };
            if let Some(until) = held.get_mut(&*result.name) {
                *until = now.plus_ms(pause_ms);
            }
            let lacks_brokers = result.error_code == ErrorCode::InvalidReplicationFactor;
            if lacks_brokers && name::is_internal(&result.name) {
                let mut refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
                refused.retain(|_, (_, last)| now < last.plus_ms(LASTING_MS));
                refused.entry(result.name.to_string()).or_insert((now, now)).1 = now;
            }
        }
    }

    /// Names the internal topics that clients keep waiting for.
    pub(crate) fn add_findings(&self, now: Instant, image: &Image, findings: &mut Findings) {
        let refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        for (topic, (first, last)) in refused.iter() {
            let is_lasting = *last >= first.plus_ms(LASTING_MS) && now < last.plus_ms(LASTING_MS);
            if is_lasting && image.topic(topic).is_none() {
                let problem = format!("clients wait for {topic}, which has too few brokers");
                let remedy = "start more brokers, or lower the replication factor in the setting \
                              that the broker's log names";
                findings.add(Finding::fault("internal_topic_missing", problem, remedy));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_controller_is_a_fault_only_if_it_stays_late() {
        let creations = Creations::default();
        let is_fault = |ms| creations.note_late(Instant(0).plus_ms(ms));
        assert_eq!([0, IN_FLIGHT_MS - 1, IN_FLIGHT_MS].map(is_fault), [false, false, true]);
        creations.end(Instant(0).plus_ms(IN_FLIGHT_MS), &[]);
        assert_eq!([2 * IN_FLIGHT_MS, 3 * IN_FLIGHT_MS].map(is_fault), [false, true]);
    }

    #[test]
    fn a_topic_has_one_request_in_flight_and_a_pause_after_a_refusal() {
        let refused = Some(ErrorCode::InvalidReplicationFactor);
        // The response to the first request, the time of the second, and whether that is sent.
        for (response, later_ms, is_sent) in [
            (None, 0, false),
            (None, IN_FLIGHT_MS - 1, false),
            (None, IN_FLIGHT_MS, true),
            (refused, PAUSE_MS - 1, false),
            (refused, PAUSE_MS, true),
            (Some(ErrorCode::None), 0, true),
        ] {
            let creations = Creations::default();
            let begin = |ms, names: &[&str]| {
                let topic =
                    |name: &&str| CreatableTopic { name: (*name).into(), ..Default::default() };
                let mut topics: Vec<_> = names.iter().map(topic).collect();
                creations.begin(Instant(0).plus_ms(ms), &mut topics);
                topics.iter().map(|topic| topic.name.to_string()).collect::<Vec<_>>()
            };
            assert_eq!(begin(0, &["a"]), ["a"]);
            if let Some(error_code) = response {
                let result =
                    CreatableTopicResult { name: "a".into(), error_code, ..Default::default() };
                creations.end(Instant(0), &[result]);
            }
            let expected = &["a", "b"][usize::from(!is_sent)..];
            assert_eq!(begin(later_ms, &["a", "b"]), expected, "{response:?} {later_ms}");
        }
    }
}
