//! The graceful shutdown of a shard, in step with the others: all drain their connections, then all
//! cores write what they have to the disk, then all end. (A shard that ended earlier could not
//! answer the others' calls.) In a cluster, all keep serving until shard 0 has handed over the
//! broker's leaderships.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use corelog_core::id::{Instant, Ticket};

use crate::shard::stop::Urgency;

/// Milliseconds that requests in flight have to be answered.
const DRAIN_MS: u64 = 10_000;

/// How many shards have reached a phase.
#[derive(Debug, Default)]
pub(crate) struct ShutdownProgress {
    is_handed_over: AtomicBool,
    drained: AtomicUsize,
    stopped: AtomicUsize,
}

/// A shard's phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShutdownPhase {
    /// It serves.
    Running,
    /// It serves, and its core answers the ticket when the leaderships have moved.
    HandingOver(Ticket),
    /// Its connections are ending, until this instant.
    Draining(Instant),
    /// It has no connections; others may have.
    Drained,
    /// Its core writes everything down, and answers the ticket then.
    Stopping(Ticket),
    /// Its core has stopped; others' may not have.
    Stopped,
    /// It may leave.
    Over,
}

/// A shard's part in the handover of leaderships.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handover {
    /// A single node has none.
    None,
    /// Its core performs it.
    Performs,
    /// It waits for shard 0.
    Waits,
}

/// What the next phase depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShutdownView {
    pub(crate) now: Instant,
    pub(crate) urgency: Urgency,
    pub(crate) shards: usize,
    pub(crate) has_connections: bool,
    pub(crate) handover: Handover,
    /// Whether its core has answered the ticket of the phase.
    pub(crate) core_stopped: bool,
}

/// What takes a shard from one phase to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShutdownStep {
    /// Ask the core to hand over the leaderships.
    HandOver,
    /// It has: tell the others.
    HandedOver,
    /// Ask the connections to end.
    Drain,
    /// Connections are gone, or their time is up: end those that are left, tell the others.
    Drained,
    /// Stop the core.
    Stop,
    /// The core has stopped: tell the others.
    Stopped,
    /// Leave.
    Leave,
}

impl ShutdownPhase {
    /// What is to be done now, if anything.
    pub(crate) fn step(
        self,
        view: ShutdownView,
        progress: &ShutdownProgress,
    ) -> Option<ShutdownStep> {
        if view.urgency == Urgency::AtOnce && self != ShutdownPhase::Over {
            return Some(ShutdownStep::Leave);
        }
        let all = |counter: &AtomicUsize| counter.load(Ordering::SeqCst) >= view.shards;
        match self {
            ShutdownPhase::Running if view.urgency != Urgency::Graceful => None,
            ShutdownPhase::Running => match view.handover {
                _ if progress.is_handed_over.load(Ordering::SeqCst) => Some(ShutdownStep::Drain),
                Handover::None => Some(ShutdownStep::Drain),
                Handover::Performs => Some(ShutdownStep::HandOver),
                Handover::Waits => None,
            },
            ShutdownPhase::HandingOver(_) => view.core_stopped.then_some(ShutdownStep::HandedOver),
            ShutdownPhase::Draining(until) => {
                let over = !view.has_connections || view.now >= until;
                over.then_some(ShutdownStep::Drained)
            }
            ShutdownPhase::Drained => all(&progress.drained).then_some(ShutdownStep::Stop),
            ShutdownPhase::Stopping(_) => view.core_stopped.then_some(ShutdownStep::Stopped),
            ShutdownPhase::Stopped => all(&progress.stopped).then_some(ShutdownStep::Leave),
            ShutdownPhase::Over => None,
        }
    }

    /// When time alone brings the next step.
    pub(crate) fn deadline(self) -> Option<Instant> {
        match self {
            ShutdownPhase::Draining(until) => Some(until),
            _ => None,
        }
    }

    /// Draining, from `now` on.
    pub(crate) fn draining(now: Instant) -> ShutdownPhase {
        ShutdownPhase::Draining(now.plus_ms(DRAIN_MS))
    }
}

impl ShutdownProgress {
    pub(crate) fn handed_over(&self) {
        self.is_handed_over.store(true, Ordering::SeqCst);
    }

    /// Returns how many shards have drained.
    pub(crate) fn one_drained(&self) -> usize {
        self.drained.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Returns how many shards have stopped.
    pub(crate) fn one_stopped(&self) -> usize {
        self.stopped.fetch_add(1, Ordering::SeqCst) + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VIEW: ShutdownView = ShutdownView {
        now: Instant(1_000),
        urgency: Urgency::Graceful,
        shards: 2,
        has_connections: true,
        handover: Handover::None,
        core_stopped: false,
    };

    #[test]
    fn shards_end_in_step() {
        let progress = ShutdownProgress::default();
        let running = ShutdownView { urgency: Urgency::None, ..VIEW };
        assert_eq!(ShutdownPhase::Running.step(running, &progress), None);
        assert_eq!(ShutdownPhase::Running.step(VIEW, &progress), Some(ShutdownStep::Drain));

        let draining = ShutdownPhase::draining(VIEW.now);
        let alone = ShutdownView { has_connections: false, ..VIEW };
        let late = ShutdownView { now: VIEW.now.plus_ms(DRAIN_MS), ..VIEW };
        assert_eq!(draining.step(VIEW, &progress), None);
        assert_eq!(draining.step(alone, &progress), Some(ShutdownStep::Drained));
        assert_eq!(draining.step(late, &progress), Some(ShutdownStep::Drained));
        assert_eq!(draining.deadline(), Some(late.now));

        progress.one_drained();
        assert_eq!(ShutdownPhase::Drained.step(alone, &progress), None);
        progress.one_drained();
        assert_eq!(ShutdownPhase::Drained.step(alone, &progress), Some(ShutdownStep::Stop));

        let stopped = ShutdownView { core_stopped: true, ..alone };
        let stopping = ShutdownPhase::Stopping(Ticket(1));
        assert_eq!(stopping.step(alone, &progress), None);
        assert_eq!(stopping.step(stopped, &progress), Some(ShutdownStep::Stopped));
        progress.one_stopped();
        assert_eq!(ShutdownPhase::Stopped.step(stopped, &progress), None);
        progress.one_stopped();
        assert_eq!(ShutdownPhase::Stopped.step(stopped, &progress), Some(ShutdownStep::Leave));
        assert_eq!(ShutdownPhase::Over.step(stopped, &progress), None);
    }

    #[test]
    fn no_shard_of_a_cluster_drains_before_the_handover() {
        let progress = ShutdownProgress::default();
        let [first, other] =
            [Handover::Performs, Handover::Waits].map(|handover| ShutdownView { handover, ..VIEW });
        let (running, waiting) = (ShutdownPhase::Running, ShutdownPhase::HandingOver(Ticket(1)));
        assert_eq!(running.step(first, &progress), Some(ShutdownStep::HandOver));
        assert_eq!((waiting.step(first, &progress), running.step(other, &progress)), (None, None));
        let answered = ShutdownView { core_stopped: true, ..first };
        assert_eq!(waiting.step(answered, &progress), Some(ShutdownStep::HandedOver));
        progress.handed_over();
        for view in [first, other] {
            assert_eq!(running.step(view, &progress), Some(ShutdownStep::Drain));
        }
    }

    #[test]
    fn at_once_leaves_from_anywhere() {
        let view = ShutdownView { urgency: Urgency::AtOnce, ..VIEW };
        let phases = [
            ShutdownPhase::Running,
            ShutdownPhase::HandingOver(Ticket(1)),
            ShutdownPhase::draining(VIEW.now),
            ShutdownPhase::Drained,
            ShutdownPhase::Stopping(Ticket(1)),
            ShutdownPhase::Stopped,
        ];
        for phase in phases {
            assert_eq!(
                phase.step(view, &ShutdownProgress::default()),
                Some(ShutdownStep::Leave),
                "{phase:?}"
            );
        }
        assert_eq!(ShutdownPhase::Over.step(view, &ShutdownProgress::default()), None);
    }
}
