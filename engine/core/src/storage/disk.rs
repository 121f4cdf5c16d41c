//! Whether there is room on the disk: what admission goes by.
//!
//! Kept back are the operator's reserve and, for each shard, as much as may be in memory and
//! journal only: what has been accepted always finds its room. That limit is the same for every
//! batch. Each shard judges for itself.
//!
//! All work asks here for its room, so that a refusal makes spare files give way ([`demand`]).

use std::cell::Cell;

use crate::io::context::Context;
use crate::io::disk::{Evidence, Intake, Shortage};
use crate::io::event::Health;
use crate::io::setup::ShardLimits;
use crate::journal::commit::buffer_for;
use crate::storage::Storage;

/// Producers that are refused are served again once this part more than what is kept back is free,
/// and as much as segments that are closed may give back of the room that they had.
const MARGIN: u64 = 16;

/// Whether the disk takes what is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Writes {
    Taken,
    /// One has found it full; none is tried until there is room again.
    Full,
    /// There was room when it was looked at. None that was tried since has come to its end.
    TriedAgain,
}

/// A shard's view of the disk.
#[derive(Debug)]
pub(crate) struct DiskRoom {
    shards: u64,
    free: u64,
    reserve: u64,
    kept_back: u64,
    margin: u64,
    writes: Writes,
    intake: Intake,
    /// The most bytes that were refused to any work since the start. Retries may be hours apart, so
    /// this never decreases.
    refused: Cell<u64>,
}

/// Free bytes that spare files must leave to other work, in addition to their usual limit.
pub(crate) fn demand(storage: &Storage) -> u64 {
    match storage.disk.is_open() {
        true => storage.disk.refused.get().saturating_add(storage.arrivals.bytes_to_come()),
        // Under a quota, writes fail however much is free.
        false => u64::MAX,
    }
}

impl DiskRoom {
    pub(crate) fn new(limits: &ShardLimits, shards: u16) -> DiskRoom {
        let kept_back = limits.reserved_disk_bytes(shards);
        DiskRoom {
            shards: shards.into(),
            free: u64::MAX,
            reserve: limits.disk_reserve,
            kept_back,
            margin: kept_back / MARGIN + limits.direct.room * u64::from(shards),
            writes: Writes::Taken,
            intake: Intake::Open,
            refused: Cell::new(0),
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.intake == Intake::Open
    }

    /// Whether no write is tried.
    pub(crate) fn is_full(&self) -> bool {
        self.writes == Writes::Full
    }

    /// Whether each shard may write so much that frees more later. It does not shut producers out;
    /// once they are, the operator's reserve may be used for it.
    pub(super) fn has_room_for(&self, bytes: u64) -> bool {
        self.has_room_in_total(bytes.saturating_mul(self.shards))
    }

    /// The same for bytes that the directory's shards write together.
    pub(super) fn has_room_in_total(&self, bytes: u64) -> bool {
        let left = if self.is_open() { self.kept_back } else { self.kept_back - self.reserve };
        self.grants(bytes, self.free.saturating_sub(left) >= bytes && !self.is_full())
    }

    /// Returns `fits`, and remembers a refusal.
    pub(super) fn grants(&self, bytes: u64, fits: bool) -> bool {
        if !fits {
            self.refused.set(self.refused.get().max(bytes));
        }
        fits
    }

    /// Whether work that was refused would still be refused.
    pub(super) fn is_short(&self) -> bool {
        !self.is_open() || self.free.saturating_sub(self.kept_back) < self.refused.get()
    }

    /// Whether it is to be found out if writes are taken again.
    pub(crate) fn is_tried_again(&self) -> bool {
        self.writes == Writes::TriedAgain
    }

    /// A write was taken.
    fn took(&mut self, bytes: u64) {
        self.free = self.free.saturating_sub(bytes);
        if self.writes == Writes::TriedAgain {
            self.writes = Writes::Taken;
        }
    }

    /// So much is free now. With hardly any of the reserve left, what failed is not tried again.
    fn measured(&mut self, free: u64, dirty: u64) {
        self.free = free;
        match self.writes {
            Writes::Full if free >= self.reserve / 2 => self.writes = Writes::TriedAgain,
            Writes::TriedAgain if dirty == 0 => self.writes = Writes::Taken,
            Writes::Taken | Writes::Full | Writes::TriedAgain => {}
        }
    }

    /// A journal that lacks files takes in no more; what is in memory is written all the same.
    fn judge(&mut self, dirty: u64, lacks_files: bool) {
        let fails = match self.writes {
            _ if lacks_files => true,
            Writes::Taken => false,
            Writes::TriedAgain => dirty > 0,
            Writes::Full => true,
        };
        let margin = if self.is_open() { 0 } else { self.margin };
        let evidence = match fails {
            true => Some(Evidence::ByWrite),
            false if self.free < self.kept_back.saturating_add(margin) => Some(Evidence::Measured),
            false => None,
        };
        self.intake = match (evidence, self.intake) {
            (None, _) => Intake::Open,
            // What was evidence first is what the operator is told.
            (Some(_), Intake::Refused(shortage)) => Intake::Refused(shortage),
            (Some(evidence), Intake::Open) => {
                let (free, kept_back) = (self.free, self.kept_back);
                Intake::Refused(Shortage { free, kept_back, evidence })
            }
        };
    }
}

impl Storage {
    /// Whether producers are refused because the disk has no room. Then its free bytes should be
    /// told again soon, although nothing else happens.
    pub(crate) fn lacks_disk(&self) -> bool {
        !self.disk.is_open()
    }

    /// Whether a write has failed for lack of space, as opposed to the reserve being in use.
    pub(crate) fn is_out_of_space(&self) -> bool {
        self.disk.is_full() || self.commits.lacks_files()
    }

    /// Whether a file of this size leaves all that is kept back.
    pub(crate) fn has_disk_for(&self, bytes: u64) -> bool {
        let room = self.disk.free.saturating_sub(self.disk.kept_back);
        self.disk.grants(bytes, self.disk.is_open() && room >= bytes)
    }

    /// Whether a batch of `bytes` would wait until somebody else makes room on the disk: the
    /// journal is filled to its end, and nothing of it can be released.
    pub(super) fn is_stuck_for(&mut self, bytes: u64) -> bool {
        let first = self.commits.queue.front().and_then(|slot| self.logs.get_key_value(slot));
        let ahead = first.map_or(0, |(slot, it)| it.log.least_payload(self.direct_limits(*slot)));
        // An entry may have the beginning of its first block again.
        let payload = (bytes as usize + corelog_mem::BLOCK).max(ahead as usize);
        self.disk.is_full() && !self.commits.ring().fits(buffer_for(payload) as u64)
    }

    /// A write has found the disk full.
    pub(super) fn disk_full(&mut self) {
        self.disk.writes = Writes::Full;
        self.judge_disk();
    }

    /// The disk has taken so many bytes that it had not before.
    pub(super) fn disk_took(&mut self, bytes: u64) {
        self.disk.took(bytes);
        self.judge_disk();
    }

    fn judge_disk(&mut self) {
        self.disk.judge(self.memory.dirty(), self.commits.lacks_files());
    }

    /// The file system's free bytes are known anew.
    pub(crate) fn on_disk_free(&mut self, bytes: u64, cx: &mut Context<'_>) {
        self.disk.measured(bytes, self.memory.dirty());
        if !self.disk.is_full() {
            self.retry_manifest(cx);
            self.retry_rescues(cx);
            self.retry_direct(cx);
            self.retry_formats(bytes, cx);
        }
        self.judge_disk();
    }

    /// Whether producers are taken in. What is offline refuses for another reason.
    pub(crate) fn intake(&self) -> Intake {
        if self.health == Health::Offline { Intake::Open } else { self.disk.intake }
    }

    /// Bytes of the disk that are free, as far as is known.
    pub(crate) fn disk_free(&self) -> u64 {
        self.disk.free
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dirty_memory_of_every_shard_of_the_directory_is_reserved() {
        for (directory_dirty_bytes, reserved) in [(None, 1_285), (Some(2_000), 2_005)] {
            let small = ShardLimits { dirty_bytes: 10, disk_reserve: 5, ..ShardLimits::small() };
            let mut disk = DiskRoom::new(&ShardLimits { directory_dirty_bytes, ..small }, 128);
            for (free, is_open) in [(reserved, true), (reserved - 1, false)] {
                disk.measured(free, 0);
                disk.judge(0, false);
                assert_eq!(disk.is_open(), is_open, "{free} of {reserved} bytes");
            }
        }
    }
}
