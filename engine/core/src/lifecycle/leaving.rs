//! The handover of leaderships before a stop.
//!
//! The broker asks to be fenced, which moves all its leaderships in one batch. Kafka's controlled
//! shutdown would mark the incarnation for good, and the next start could not resume it.

use crate::id::Instant;
use crate::io::notice::lifecycle::LifecycleNotice;
use crate::lifecycle::Step;

/// Milliseconds that the broker keeps redirecting clients after it has seen its fencing. Other
/// brokers fetch metadata at least every 500 ms.
pub(super) const LINGER_MS: u64 = 1_000;

/// The progress of a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leaving {
    /// The broker is not stopping.
    No,
    /// It waits for its fencing, at most until this instant.
    Fencing(Instant),
    /// Its leaderships have moved, and it redirects clients until this instant.
    Lingering(Instant),
    /// It may close its connections.
    Left,
}

impl Leaving {
    /// `has_peers`: whether another broker is active.
    pub(super) fn advance(&mut self, is_fenced: bool, has_peers: bool, step: &mut Step) {
        if let Leaving::Fencing(until) = *self {
            if is_fenced {
                step.notice(LifecycleNotice::HandedOver);
                *self = Leaving::Lingering(step.now.plus_ms(if has_peers { LINGER_MS } else { 0 }));
            } else if step.is_due(until) {
                step.notice(LifecycleNotice::NotHandedOver);
                *self = Leaving::Left;
            }
        }
        if matches!(*self, Leaving::Lingering(until) if step.is_due(until)) {
            *self = Leaving::Left;
        }
    }
}
