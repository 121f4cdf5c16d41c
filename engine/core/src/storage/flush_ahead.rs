//! The flush that precedes a handover while the log is still served (docs/design/placement.md).
//!
//! It goes in rounds, each up to where the log ended when the round began. A busy log always has a
//! tail, but after a quick round that tail is no more than the appends of a moment.

use corelog_mem::BLOCK;

use crate::id::Instant;
use crate::io::context::Context;
use crate::limits::SEGMENT_WRITE_BYTES;
use crate::log::Finish;
use crate::position::Position;
use crate::storage::{LogSlot, Storage};

/// Milliseconds that a quick round takes at most.
const QUICK_MS: u64 = 100;

/// One round of the flush.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    until: Position,
    began: Instant,
}

impl Storage {
    /// Whether one write flushes a log, and that is a small part of what the shard may hold.
    pub(crate) fn has_short_tail(&self, slot: LogSlot) -> bool {
        let most = self.memory.small_part().clamp(BLOCK as u64, SEGMENT_WRITE_BYTES);
        self.logs[&slot].log.unflushed() <= most
    }

    /// Begins a round.
    pub(crate) fn begin_round(&mut self, slot: LogSlot, cx: &mut Context<'_>) -> Round {
        self.write_ahead(slot, cx);
        Round { until: self.logs[&slot].log.watermarks().end().position, began: cx.now.instant }
    }

    /// Continues a round, or begins the next. Returns whether little is left to flush.
    pub(crate) fn flush_ahead(
        &mut self,
        slot: LogSlot,
        round: &mut Round,
        cx: &mut Context<'_>,
    ) -> bool {
        if self.has_short_tail(slot) {
            return true;
        }
        // The last block is written only when it is full.
        if self.logs[&slot].log.watermarks().flushed() < round.until.block_start() {
            self.write_ahead(slot, cx);
            return false;
        }
        let is_quick = cx.now.instant.ms_since(round.began) <= QUICK_MS;
        *round = self.begin_round(slot, cx);
        is_quick
    }

    fn write_ahead(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        if self.may_write_segment() {
            self.flush_log(slot, Finish::WholeBlocks, 1, cx);
        }
    }
}
