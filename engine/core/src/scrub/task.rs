//! One verification: part of one segment, read from the device.

use crate::id::{EffectId, Offset};
use crate::io::context::Context;
use crate::io::effect::ReadFile;
use crate::io::event::Outcome;
use crate::io::message::{CallPart, OwnerCall};
use crate::io::verify::Verified;
use crate::log::{Damage, ReadError, Scan, Scanned, Window};
use crate::position::{Position, mix};
use crate::record::BatchHeader;
use crate::scrub::schedule::STEP_BYTES;
use crate::storage::{LogSlot, Storage};

/// Bytes of one read, at least and at most. One step verifies them.
const READ_BYTES: (u64, u64) = (4 << 10, 512 << 10);

/// Bytes of one read for the background scrub, since each device request of a commit waits for one.
const BACKGROUND_READ_BYTES: u64 = 128 << 10;

/// A verification that is queued or running.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) slot: LogSlot,
    pub(super) call: Option<OwnerCall>,
    from: Offset,
    until: Offset,
    max_bytes: u64,
    /// The name under which it has asked for the segment's index.
    index: Option<CallPart>,
    scan: Option<Scan>,
    /// The scan began without the index, so a batch that has moved within a gap may pass.
    lacks_checksums: bool,
    read: Option<(EffectId, Window)>,
    /// A read has failed for another reason than damage.
    has_failed: bool,
    verified: Verified,
}

impl Task {
    pub(super) fn new(
        slot: LogSlot,
        call: Option<OwnerCall>,
        (from, until): (Offset, Offset),
        max_bytes: u64,
    ) -> Task {
        let (index, scan, read, verified) = (None, None, None, Verified::default());
        Task {
            slot,
            call,
            from,
            until,
            max_bytes,
            index,
            scan,
            lacks_checksums: false,
            read,
            has_failed: false,
            verified,
        }
    }

    pub(super) fn awaits(&self, id: EffectId) -> bool {
        self.read.is_some_and(|(read, _)| read == id)
    }

    /// Starts the next read if it can. Returns the result at the end.
    pub(super) fn advance(
        &mut self,
        storage: &mut Storage,
        cx: &mut Context<'_>,
    ) -> Result<Option<Verified>, ReadError> {
        if self.read.is_some() || self.index.is_some_and(|part| storage.awaits_index(part)) {
            return Ok(None);
        }
        let log = storage.log(self.slot)?;
        if self.has_failed || storage.is_stopping() {
            return Err(ReadError::Offline);
        }
        // Later appends are left out, or the verification of a busy log would never be complete.
        self.until = self.until.min(log.watermarks().end().offset);
        let until = self.until;
        if self.scan.take_if(|scan| !scan.is_current(log)).is_some() {
            self.index = None;
        }
        if self.scan.is_none() {
            // The cleaner and moves read deleted records too, and pass only recorded damage.
            let start = self.from.max(match self.call {
                Some(_) => log.watermarks().log_start(),
                None => log.segment_of(self.from).base,
            });
            self.verified = Verified { start, next: start, ..Verified::default() };
            if start >= until {
                return Ok(Some(self.finish(start, until)));
            }
            let segment = log.segment_of(start);
            let point = segment.index.find(|points| points.by_offset(start));
            if point.is_err() && self.index.is_none() {
                let (file, id) = (log.segment_id(segment.base), cx.next_call());
                let part = *self.index.insert((OwnerCall { from: cx.shard, id }, 0));
                storage.load_index(self.slot, file, part, cx);
                return Ok(None);
            }
            self.lacks_checksums = point.is_err() && log.may_have_gaps(segment);
            let at = point.ok().flatten().map_or(0, |point| point.at);
            self.scan = Some(Scan::new(log, Position { segment: segment.base, at }));
        }
        let scan = self.scan.as_ref().expect("it has just been started");
        let reached = scan.reported().offset;
        let is_spent = self.verified.bytes >= self.max_bytes && reached > self.verified.start;
        let goes_on = scan.is_in_damage() || (reached < until && !is_spent);
        let most = if self.max_bytes <= STEP_BYTES { BACKGROUND_READ_BYTES } else { READ_BYTES.1 };
        let window = scan.next(log, self.max_bytes.clamp(READ_BYTES.0, most));
        let Some(window) = window.filter(|_| goes_on) else {
            return Ok(Some(self.finish(reached.min(until), until)));
        };
        let (id, segment) = (cx.next_effect(), scan.segment());
        cx.fx.reads.push(ReadFile { id, segment, at: window.position.at, len: window.stored });
        self.read = Some((id, window));
        Ok(None)
    }

    fn finish(&mut self, next: Offset, until: Offset) -> Verified {
        Verified { next, is_complete: next >= until, ..std::mem::take(&mut self.verified) }
    }

    /// Takes the outcome of its read. Returns the damaged ranges, each with whether it is new.
    pub(super) fn on_read(
        &mut self,
        outcome: Outcome,
        storage: &mut Storage,
    ) -> Vec<(Damage, bool)> {
        let (_, window) = self.read.take().expect("a read is in flight");
        let scan = self.scan.as_mut().expect("only a scan reads");
        let (bytes, mut ranges) = (storage.bytes_of(self.slot, outcome), Vec::new());
        let Some(log) = storage.log_mut(self.slot).ok().filter(|log| scan.is_current(log)) else {
            return ranges;
        };
        let read = match bytes.as_deref().map_err(|failure| failure.as_damage()) {
            Ok(bytes) => Ok(bytes),
            Err(Some(cause)) => Err(cause),
            Err(None) => {
                self.has_failed = true;
                return ranges;
            }
        };
        let (wanted, verified) = (self.verified.start..self.until, &mut self.verified);
        verified.bytes += u64::from(window.len);
        for found in scan.take(log, window, read) {
            match found {
                Scanned::Batch(position, header) => {
                    if !self.lacks_checksums {
                        let bytes = position.at..position.at + header.total_len() as u64;
                        log.damage_mut(position.segment).clear_batch(bytes, header.next_offset());
                    }
                    if wanted.contains(&header.base_offset) {
                        verified.digest = verified.digest.wrapping_add(hash(&header));
                    }
                }
                Scanned::Damage(damage) => {
                    ranges.push((damage, log.damage_mut(damage.segment.base).record(damage)));
                    if damage.until > wanted.start && damage.from < wanted.end {
                        verified.damage.push(damage);
                    }
                }
            }
        }
        ranges
    }
}

/// Brokers of different versions compare sums of this hash, so it must never change.
fn hash(header: &BatchHeader) -> u64 {
    let rest = u64::from(header.leader_epoch.0.cast_unsigned()) << 32 | u64::from(header.crc);
    mix(mix(header.base_offset.0.cast_unsigned()) ^ rest)
}
