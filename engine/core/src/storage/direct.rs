//! What large runs write beside the commits that refer to them (`log::direct`).

use crate::file::SegmentId;
use crate::id::EffectId;
use crate::io::context::Context;
use crate::io::effect::{Durability, Notice, WriteSegment};
use crate::io::event::{Failure, FileName, Health, Outcome};
use crate::journal::commit::Seq;
use crate::limits::{DirectLimits, largest_batch};
use crate::log::SegmentWrite;
use crate::storage::route::{Route, Routes};
use crate::storage::{LogSlot, Operation, Rescue, Storage, Stored, coalescing};

/// A segment write that a commit refers to.
#[derive(Debug)]
pub(super) struct DirectWrite {
    /// Whose segment it is.
    pub(super) slot: LogSlot,
    pub(super) write: SegmentWrite,
}

impl Storage {
    /// The limits of the current route. Preallocation ignores the route, so that a trial of the
    /// direct one finds room, and recycled files. So do delayed logs, whose latency is no concern.
    pub(super) fn direct_limits(&self, slot: LogSlot) -> DirectLimits {
        let direct = self.limits.direct;
        let is_awaited = |stored: &Stored| coalescing::delay_ms(&stored.log) == 0;
        match self.commits.routes.as_ref().map(Routes::current) {
            Some(Route::Journal) if self.logs.get(&slot).is_none_or(is_awaited) => {
                direct.only_beyond(largest_batch(self.limits.journal_file_bytes))
            }
            _ => direct,
        }
    }

    /// Writes blocks that a commit refers to.
    pub(super) fn begin_direct(
        &mut self,
        direct: DirectWrite,
        seq: Seq,
        cx: &mut Context<'_>,
    ) -> EffectId {
        let DirectWrite { slot, write: SegmentWrite { segment, at, bytes, reach } } = direct;
        let (id, durability) = (cx.next_effect(), Durability::Durable(seq));
        let write = WriteSegment { id, segment, at, bytes, durability, reach };
        self.pending.insert(id, Operation::Direct(slot, write.clone()));
        cx.fx.segments.push(write);
        id
    }

    /// Blocks that a commit refers to are durable, or their log goes offline alone. After a failed
    /// sync nobody knows what else of the directory is not.
    pub(super) fn on_direct(
        &mut self,
        id: EffectId,
        (slot, segment): (LogSlot, SegmentId),
        outcome: &Outcome,
        cx: &mut Context<'_>,
    ) {
        match outcome {
            Outcome::Failed(_) if self.is_offline() => return,
            Outcome::Failed(Failure::Lost) => {
                cx.notice(Notice::DirectoryOffline(FileName::Segment(segment), Failure::Lost));
                return self.go_offline(cx);
            }
            Outcome::Failed(failure) => {
                self.partition_offline(slot, *failure, cx);
                self.commits.in_flight.direct_failed(id, slot);
            }
            Outcome::Done | Outcome::Read(_) => self.commits.in_flight.no_longer_awaited(id),
        }
        self.acknowledge(cx);
    }

    /// Lets the first commit in flight count although blocks are not there that it refers to. A
    /// start would take it for torn, with all that it has of other logs, unless another one says
    /// that it was complete. That is written once rescue files have what the blocks were to have.
    pub(super) fn vouch(&mut self, cx: &mut Context<'_>) {
        let Some((seq, lacking)) = self.commits.in_flight.first_lacking() else { return };
        let is_safe = |slot: &LogSlot| {
            self.logs.get(slot).is_none_or(|stored| matches!(stored.rescue, Rescue::Done))
        };
        if lacking.iter().all(is_safe)
            && let Some(voucher) = self.submit_empty(seq, cx)
        {
            self.commits.in_flight.vouched(voucher);
        }
    }

    /// What a durable commit refers to counts as flushed, if all before it is.
    pub(super) fn skip_direct(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let online = self.logs.get(&slot).filter(|stored| stored.health == Health::Online);
        let Some(stored) = online.filter(|stored| stored.log.has_direct()) else { return };
        if stored.log.has_unjournaled() {
            // Perhaps it has gathered meanwhile.
            self.has_more(slot, cx.now);
        }
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        let before = stored.log.unflushed();
        let taken = stored.log.skip_direct();
        let flushed = before - stored.log.unflushed();
        if flushed > 0 {
            self.memory.flushed(stored.share, flushed);
            self.disk_took(taken);
            self.flusher.direct_since_barrier += flushed;
            self.commits.routes.iter_mut().for_each(|routes| routes.flushed(flushed));
            self.flushed(slot, cx);
        }
    }

    /// Whether a log is to be left out of the next commit although it has something for it.
    pub(super) fn gathers(&self, slot: LogSlot) -> bool {
        let log = self.logs.get(&slot).map(|stored| &stored.log);
        log.is_some_and(|log| log.gathers(self.direct_limits(slot)))
    }
}
