//! Whether there is room on the disk: what admission goes by.
//!
//! Kept back are the operator's reserve and, for each shard, as much as may be in memory and
//! journal only: what has been accepted always finds its room. That limit is the same for every
//! batch of a producer; other work has a [`Claim`] on the reserve. Each shard judges for itself.
//!
//! All work asks here for its room, so that a refusal makes spare files give way ([`demand`]).

use std::cell::Cell;

use crate::id::Instant;
use crate::io::context::Context;
use crate::io::disk::{Evidence, Intake, Shortage};
use crate::io::event::{Failure, Health, Outcome};
use crate::io::setup::ShardLimits;
use crate::journal::commit::buffer_for;
use crate::storage::reserve::Claim;
use crate::storage::{LogSlot, Storage};

/// Producers that are refused are served again once this part more than what is kept back is free,
/// and as much as segments that are closed may give back of the room that they had.
const MARGIN: u64 = 16;

/// This part of the bytes that are kept back is not worth an early roll.
const NEGLIGIBLE: u64 = 4096;

/// A refused demand expires after one to two periods of so many milliseconds.
const DEMAND_MS: u64 = 600_000;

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
    /// An estimate of the directory's bytes that are in no segment yet.
    dirty: u64,
    refused: Refusals,
}

/// The most bytes that were refused to any work in this period and in the previous one.
#[derive(Debug, Default)]
struct Refusals {
    current: Cell<u64>,
    previous: u64,
    period_ends: Instant,
}

impl Refusals {
    fn largest(&self) -> u64 {
        self.current.get().max(self.previous)
    }

    fn expire(&mut self, now: Instant) {
        if now >= self.period_ends {
            (self.previous, self.period_ends) = (self.current.take(), now.plus_ms(DEMAND_MS));
        }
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
            dirty: 0,
            refused: Refusals::default(),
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
        let room = match self.is_open() {
            true => self.free.saturating_sub(self.kept_back),
            false => self.room_for_rewrites(),
        };
        self.grants(bytes, room >= bytes && !self.is_full())
    }

    /// The room for a segment's measured live records. It includes the reserve even while producers
    /// are served, or they would take the space that was freed for a compaction.
    pub(super) fn room_for_rewrites(&self) -> u64 {
        self.room_in_reserve(Claim::Rewrite)
    }

    fn room_in_reserve(&self, claim: Claim) -> u64 {
        let left = claim.floor(self.reserve).saturating_add(self.dirty);
        if self.is_full() { 0 } else { self.free.saturating_sub(left) }
    }

    /// Whether batches with this claim are appended.
    pub(crate) fn admits(&self, claim: Claim) -> bool {
        let has_room = || self.writes == Writes::Taken && self.room_in_reserve(claim) > 0;
        self.is_open() || claim == Claim::Coordinator || has_room()
    }

    /// The free bytes without those that are kept back; none while producers are refused.
    pub(crate) fn room_for_replicas(&self) -> u64 {
        if self.is_open() { self.free.saturating_sub(self.kept_back) } else { 0 }
    }

    /// Whether a file of this size leaves all that is kept back.
    pub(crate) fn has_room_above_reserve(&self, bytes: u64) -> bool {
        self.grants(bytes, self.is_open() && self.free.saturating_sub(self.kept_back) >= bytes)
    }

    /// Whether producers are refused, and freeing so many bytes is worth a compaction of its own.
    pub(super) fn wants_back(&self, bytes: u64) -> bool {
        !self.is_open() && !self.is_full() && bytes > self.kept_back / NEGLIGIBLE
    }

    /// Returns `fits`, and remembers a refusal.
    pub(super) fn grants(&self, bytes: u64, fits: bool) -> bool {
        if !fits {
            self.refused.current.set(self.refused.current.get().max(bytes));
        }
        fits
    }

    /// Whether work that was refused would still be refused.
    pub(super) fn is_short(&self) -> bool {
        !self.is_open() || self.free.saturating_sub(self.kept_back) < self.refused.largest()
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
            Writes::Full if free >= Claim::Rewrite.floor(self.reserve) => {
                self.writes = Writes::TriedAgain
            }
            Writes::TriedAgain if dirty == 0 => self.writes = Writes::Taken,
            Writes::Taken | Writes::Full | Writes::TriedAgain => {}
        }
    }

    /// A journal that lacks space takes in no more; what is in memory is written all the same.
    fn judge(&mut self, dirty: u64, journal_lacks_space: bool) {
        self.dirty = dirty.saturating_mul(self.shards);
        let fails = match self.writes {
            _ if journal_lacks_space => true,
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
        self.disk.is_full() || self.commits.lacks_files() || self.overwrites.block_commits()
    }

    /// The shard's view of its disk.
    pub(crate) fn disk(&self) -> &DiskRoom {
        &self.disk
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

    pub(super) fn judge_disk(&mut self) {
        let journal_lacks_space = self.commits.lacks_files() || self.overwrites.block_commits();
        self.disk.judge(self.memory.dirty(), journal_lacks_space);
    }

    /// The file system's free bytes are known anew.
    pub(crate) fn on_disk_free(&mut self, bytes: u64, cx: &mut Context<'_>) {
        self.disk.measured(bytes, self.memory.dirty());
        self.disk.refused.expire(cx.now.instant);
        let is_online =
            |slot: LogSlot| self.logs.get(&slot).is_some_and(|it| it.health == Health::Online);
        // However little is free: the deletion of a topic needs the journal.
        let obsolete = match self.health {
            Health::Online => self.overwrites.retry(&self.pending, is_online, cx),
            Health::Offline => self.overwrites.abandon(),
        };
        for id in obsolete {
            self.on_done(id, Outcome::Failed(Failure::Offline), cx);
        }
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

    /// Free bytes that spare files must leave to other work, in addition to their usual limit.
    pub(crate) fn disk_demand(&self) -> u64 {
        match self.disk.is_open() {
            true => self.disk.refused.largest().saturating_add(self.arrivals.bytes_to_come()),
            // Under a quota, writes fail however much is free.
            false => u64::MAX,
        }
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
