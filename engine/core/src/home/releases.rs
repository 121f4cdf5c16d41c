//! Carries `Undo` and `Close` to the owners of share-partitions. No client waits for these calls,
//! but one that is lost in a handover leaves records locked. So it is repeated for the partitions
//! that it has missed.
//!
//! A late call finishes no record: `Undo` names a member and a delivery count, and `Close` a
//! session. After a reload of the state, `Undo` can release that member's next delivery.

use std::collections::BTreeMap;

use crate::home::by_owner;
use crate::id::{CallId, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::message::Message;
use crate::io::share::{AcquiredRange, ShareCall, ShareRequest};
use crate::limits::Limit;
use crate::map::Map;

/// Partitions of one call.
pub(super) const PARTS: usize = 1_000;

/// Milliseconds by which each pause is longer than the last.
const PAUSE_MS: u64 = 10;

/// Repetitions of a call. They take a minute, which is twice a lock's default duration.
const RETRIES: u64 = 110;

/// Bytes of the calls that wait for their repetition.
const MAX_BYTES: usize = 4 << 20;

/// Partitions after which a step repeats no further call.
const STEP_PARTS: usize = 2_000;

/// The calls that have not reached all their share-partitions.
#[derive(Debug, Default)]
pub(super) struct Releases {
    sent: Map<CallId, Release>,
    /// By the end of the pause, and the last call.
    paused: BTreeMap<(Instant, CallId), Release>,
    paused_bytes: usize,
}

#[derive(Debug)]
struct Release {
    call: ShareCall,
    retries: u64,
}

impl Releases {
    /// Sends each owner its part of a call.
    pub(super) fn send(&mut self, call: ShareCall, cx: &mut Context<'_>) {
        self.attempt(&Release { call, retries: 0 }, cx);
    }

    fn attempt(&mut self, release: &Release, cx: &mut Context<'_>) {
        for (shard, indexes) in by_owner(release.call.partitions.iter().copied(), cx) {
            for indexes in indexes.chunks(PARTS) {
                let (id, call) = (cx.next_call(), release.call.part(indexes));
                cx.send(shard, Message::Share(id, Box::new(call.clone())));
                self.sent.insert(id, Release { call, retries: release.retries });
            }
        }
    }

    /// An owner has applied a call, except to the partitions with these indexes.
    pub(super) fn on_answer(&mut self, id: CallId, missed: &[u32], cx: &mut Context<'_>) {
        let Release { call, retries } = self.sent.remove(&id).expect("the call is open");
        if missed.is_empty() || retries == RETRIES {
            return;
        }
        let release = Release { call: call.part(missed), retries: retries + 1 };
        if self.paused_bytes + release.bytes() > MAX_BYTES {
            let limit = Limit::ShareReleases(MAX_BYTES);
            return cx.notice(Notice::LimitReached(release.call.partitions[0], limit));
        }
        self.paused_bytes += release.bytes();
        self.paused.insert((cx.now.instant.plus_ms(release.retries * PAUSE_MS), id), release);
    }

    /// Repeats some calls; the rest is due in the next turn.
    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) {
        let mut parts = 0;
        while parts < STEP_PARTS
            && let Some(first) = self.paused.first_entry()
            && first.key().0 <= cx.now.instant
        {
            let release = first.remove();
            self.paused_bytes -= release.bytes();
            // A call costs about as much as ten of its partitions.
            parts += 10 + release.call.partitions.len();
            self.attempt(&release, cx);
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.paused.first_key_value().map(|((at, _), _)| *at)
    }

    /// Entries in its tables.
    pub(super) fn held(&self) -> usize {
        self.sent.len() + self.paused.len()
    }
}

impl Release {
    fn bytes(&self) -> usize {
        let ShareCall { group, member, partitions, request, .. } = &self.call;
        let ranges = match request {
            ShareRequest::Undo(ranges) => ranges.iter().map(|own| 1 + own.len()).sum(),
            _ => 0,
        };
        size_of::<Release>()
            + group.len()
            + member.len()
            + partitions.len() * size_of::<TopicPartition>()
            + ranges * size_of::<AcquiredRange>()
    }
}
