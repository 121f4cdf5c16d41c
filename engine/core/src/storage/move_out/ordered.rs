//! A move that the balancer of disks has ordered. It yields to clients, and its end is reported.

use super::{Departure, DepartureView, Departures, Stage};
use crate::id::{DirectoryIndex, Instant};
use crate::io::context::Context;
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::moving::DiskBalance;
use crate::storage::LogSlot;

/// A copy that yields waits so many times as long as its last piece took. So it takes a third of
/// the disks' time, and less of their bandwidth the busier they are.
const YIELD: u64 = 2;

/// Microseconds of one such wait at most.
const MOST_YIELD_US: u64 = 1_000_000;

/// The balancer waits for its move, so that is given up after so many pauses in vain, or when it
/// has copied so many times the log's first size, and these bytes more.
const MOST_ATTEMPTS: u32 = 8;
const MOST_COPIES: u64 = 4;
const SPARE_BYTES: u64 = 1 << 30;

/// The move of one log.
#[derive(Debug)]
pub(super) struct Ordered {
    slot: LogSlot,
    /// The bytes for which it still yields. Then it must catch up, however fast the log grows.
    yielding_bytes: u64,
    /// The bytes that it may still copy at all.
    allowed_bytes: u64,
    /// When the piece in flight was begun.
    piece_began: Option<Instant>,
    failure: Option<String>,
    /// Whether an operator has asked for this log's directory since.
    is_overruled: bool,
}

impl Departures {
    /// Has a log moved for the balancer.
    pub(in crate::storage) fn order(
        &mut self,
        (slot, to): (LogSlot, DirectoryIndex),
        is_urgent: bool,
        view: &DepartureView<'_>,
    ) -> Result<(), &'static str> {
        let offline = "it is offline, or a directory is";
        let size = view.log(slot).ok_or(offline)?.size();
        if self.involves(slot) || self.has_moved(slot) {
            return Err("it is being moved already");
        }
        self.move_to(slot, to, view).map_err(|_| offline)?;
        let yielding_bytes = if is_urgent { 0 } else { size };
        let allowed_bytes = size.saturating_mul(MOST_COPIES).saturating_add(SPARE_BYTES);
        let (piece_began, failure, is_overruled) = (None, None, false);
        self.ordered = Some(Ordered {
            slot,
            yielding_bytes,
            allowed_bytes,
            piece_began,
            failure,
            is_overruled,
        });
        Ok(())
    }

    /// Gives up the ordered move, unless an operator has taken it over.
    pub(in crate::storage) fn cancel_order(&mut self) {
        if let Some(slot) =
            self.ordered.as_ref().filter(|one| !one.is_overruled).map(|one| one.slot)
        {
            self.forget(slot);
        }
    }

    fn ordered_at(&mut self, slot: LogSlot) -> Option<&mut Ordered> {
        self.ordered.as_mut().filter(|one| one.slot == slot)
    }

    pub(super) fn overrule_order(&mut self, slot: LogSlot) {
        if let Some(ordered) = self.ordered_at(slot) {
            (ordered.is_overruled, ordered.yielding_bytes) = (true, 0);
        }
    }

    pub(super) fn note_failure(&mut self, slot: LogSlot, why: &str) {
        self.ordered_at(slot).into_iter().for_each(|one| one.failure = Some(why.to_owned()));
    }

    /// The read of so many bytes of a log begins.
    pub(super) fn begin_piece(&mut self, slot: LogSlot, bytes: u64, now: Instant) {
        let ordered = self.ordered_at(slot).into_iter();
        ordered.for_each(|one| one.allowed_bytes = one.allowed_bytes.saturating_sub(bytes));
        if let Some(ordered) = self.ordered_at(slot).filter(|one| one.yielding_bytes > bytes) {
            ordered.yielding_bytes -= bytes;
            ordered.piece_began = Some(now);
        }
    }

    /// Why the move in progress is given up, if it is an ordered one that does not end.
    pub(super) fn why_hopeless(&self, current: &Departure) -> Option<&'static str> {
        let ordered = self.ordered.as_ref().filter(|one| one.slot == current.slot)?;
        match current.stage == Stage::Copying && !ordered.is_overruled {
            true if ordered.allowed_bytes == 0 => Some("it grows faster than it is copied"),
            true if current.attempts.failed() >= MOST_ATTEMPTS => {
                Some("its followers or the controller have answered too late in every attempt")
            }
            _ => None,
        }
    }

    /// The bytes of the last piece are written.
    pub(super) fn end_piece(&mut self, slot: LogSlot, now: Instant) {
        if let Some(began) = self.ordered_at(slot).and_then(|one| one.piece_began.take()) {
            let wait = (now.0.saturating_sub(began.0) * YIELD).min(MOST_YIELD_US);
            self.pause = self.pause.max(Some(Instant(now.0 + wait)));
        }
    }

    /// Tells the balancer once its move has ended, in whichever way.
    pub(super) fn report_order(&mut self, cx: &mut Context<'_>) {
        let has_ended = self.ordered.as_ref().is_some_and(|one| !self.involves(one.slot));
        if let Some(ordered) = self.ordered.take_if(|_| has_ended) {
            cx.send(METADATA_SHARD, Message::DiskBalance(DiskBalance::Ended(ordered.failure)));
        }
    }
}
