//! The duties of a partition that fail, each with its own backoff.

use std::collections::BTreeMap;

use crate::id::Instant;
use crate::io::notice::remote::Stall;
use crate::tiering::visit::{Halt, Step, Visit};

/// The first backoff. It doubles up to the task interval, or up to a second for a held leader.
const BACKOFF_MS: u64 = 50;

/// Shorter stalls are not reported: a deposed leader is fenced before it learns of the election.
const REPORTED_AFTER_MS: u64 = 3_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Duty {
    Manifest,
    Upload,
    Expiry,
    Eviction,
    Sweep,
}

#[derive(Debug)]
struct Trouble {
    stall: Stall,
    since: Instant,
    last: Instant,
    backoff_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Troubles(BTreeMap<Duty, Trouble>);

impl Troubles {
    /// Polls a duty, unless it backs off. `Ok` ends its trouble.
    pub(super) fn attempt(
        &mut self,
        duty: Duty,
        v: &mut Visit<'_, '_>,
        poll: impl FnOnce(&mut Visit<'_, '_>) -> Step<()>,
    ) {
        let (known, last) = (self.0.get(&duty), v.now());
        if known.is_some_and(|one| v.wait_until(one.last.plus_ms(one.backoff_ms)).is_err()) {
            return;
        }
        let (since, doubled) = known.map_or((last, 0), |one| (one.since, 2 * one.backoff_ms));
        match poll(v) {
            Ok(()) => _ = self.0.remove(&duty),
            Err(Halt::Wait) => {}
            Err(Halt::Stall(stall)) => {
                let most =
                    v.limits().task_interval_ms.min(if v.is_held() { 1_000 } else { 30_000 });
                let backoff_ms = doubled.min(most).max(BACKOFF_MS);
                v.wake_in(backoff_ms);
                self.0.insert(duty, Trouble { stall, since, last, backoff_ms });
            }
        }
    }

    /// Whether the last finished attempt of a duty has failed.
    pub(super) fn has(&self, duty: Duty) -> bool {
        self.0.contains_key(&duty)
    }

    /// The most important stall that has lasted.
    pub(super) fn lasting(&self) -> Option<&Stall> {
        let has_lasted = |one: &&Trouble| one.last.ms_since(one.since) >= REPORTED_AFTER_MS;
        self.0.values().find(has_lasted).map(|one| &one.stall)
    }
}
