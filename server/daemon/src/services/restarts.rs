//! Decides when the child is restarted, and when its failures are a finding.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use corelog_core::finding::Finding;

use super::kinds::Kind;

/// The pause doubles with each recent end. A child that has served is back within a second.
const FIRST_PAUSE: Duration = Duration::from_millis(25);
const LONGEST_PAUSE: Duration = Duration::from_millis(400);
/// The longest pause if the child has not even started.
const LONGEST_START_PAUSE: Duration = Duration::from_secs(10);

/// So many ends within this time are a finding.
const RECENT: Duration = Duration::from_secs(300);
const MANY_ENDS: usize = 5;

/// A fault about repeated ends outlasts the last end by this time.
const FAULT_TIME: Duration = Duration::from_secs(60);

/// Ends that are remembered: enough for the longest pause.
const REMEMBERED: usize = 16;

/// The recent ends of the child.
#[derive(Default)]
pub(super) struct Restarts {
    ends: VecDeque<Instant>,
    cause: String,
    /// Starts that have failed since the child last served.
    failed_starts: usize,
}

impl Restarts {
    /// The child serves.
    pub(super) fn started(&mut self) {
        self.failed_starts = 0;
    }

    /// The child has ended. Returns the pause before the next start.
    pub(super) fn ended(&mut self, cause: &str, has_served: bool, now: Instant) -> Duration {
        self.ends.retain(|end| now - *end < RECENT);
        self.ends.truncate(REMEMBERED - 1);
        self.ends.push_front(now);
        cause.clone_into(&mut self.cause);
        self.failed_starts += usize::from(!has_served);
        let pause = |ends: usize| FIRST_PAUSE * (1 << (ends.min(REMEMBERED) - 1));
        match has_served {
            true => pause(self.ends.len()).min(LONGEST_PAUSE),
            false => pause(self.failed_starts).min(LONGEST_START_PAUSE),
        }
    }

    /// A fault while the child cannot start, lacks memory or keeps ending over the same work, and
    /// otherwise a note while the child ends often.
    pub(super) fn finding(&self, child: &Kind, now: Instant) -> Option<Finding> {
        let (kind, contents, cause) = (child.finding, child.contents, &self.cause);
        let recent = self.ends.iter().filter(|end| now - **end < RECENT).count();
        if self.failed_starts >= MANY_ENDS {
            let problem = format!("{contents} cannot start: {cause}");
            return Some(Finding::fault(kind, problem, "see the node's log"));
        }
        let problem = format!(
            "the process of {contents} has ended {recent} times in {} minutes, last with: {cause}",
            RECENT.as_secs() / 60
        );
        let remedy = "see the node's log; if memory has run out, raise services.memory.bytes";
        let lacks_memory = recent > 1 && cause.contains("memory allocation");
        let is_looping = child.resumes_work && recent >= MANY_ENDS;
        if (lacks_memory || is_looping) && now - self.ends[0] < FAULT_TIME {
            return Some(Finding::fault(kind, problem, remedy));
        }
        (recent >= MANY_ENDS).then(|| Finding::note(kind, problem, remedy))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::services::kinds::{COPIER, SERVICES};

    #[test]
    fn a_repeated_lack_of_memory_and_a_copiers_loop_are_faults_while_they_last() {
        let memory = "memory allocation of 9 bytes failed";
        for (child, cause, ends, later, is_fault) in [
            (&SERVICES, memory, 1, Duration::ZERO, None),
            (&SERVICES, memory, 2, Duration::ZERO, Some(true)),
            (&SERVICES, memory, 2, FAULT_TIME, None),
            (&SERVICES, memory, 5, FAULT_TIME, Some(false)),
            (&COPIER, "a panic", 4, Duration::ZERO, None),
            (&COPIER, "a panic", 5, Duration::ZERO, Some(true)),
            (&COPIER, "a panic", 5, FAULT_TIME, Some(false)),
        ] {
            let (mut restarts, now) = (Restarts::default(), Instant::now());
            for _ in 0..ends {
                restarts.ended(cause, true, now);
            }
            assert_eq!(
                restarts.finding(child, now + later).map(|one| one.is_fault),
                is_fault,
                "{ends}"
            );
        }
    }

    #[test]
    fn pauses_grow_and_repeated_ends_are_a_finding() {
        // The number of ends, whether the child had served, the pause, and whether it is a fault.
        for (ends, has_served, pause_ms, is_fault) in [
            (1, true, 25, None),
            (4, true, 200, None),
            (5, true, 400, Some(false)),
            (99, true, 400, Some(false)),
            (4, false, 200, None),
            (6, false, 800, Some(true)),
            (99, false, 10_000, Some(true)),
        ] {
            let (mut restarts, now) = (Restarts::default(), Instant::now());
            let pauses = Vec::from_iter((0..ends).map(|_| restarts.ended("why", has_served, now)));
            assert_eq!(pauses[ends - 1].as_millis(), pause_ms, "{ends} {has_served}");
            assert_eq!(restarts.finding(&SERVICES, now).map(|one| one.is_fault), is_fault);
            restarts.started();
            assert_eq!(restarts.finding(&SERVICES, now + RECENT), None);
            assert_eq!(restarts.ended("why", true, now + RECENT), FIRST_PAUSE);
        }
    }
}
