//! What the logs of a shard hold in memory, by class, and the bounds: pressure, flushing and
//! refusal go by this and by nothing else.

use crate::io::setup::ShardLimits;
use crate::log::{Growth, Offsets};

/// A part of the budget for dirty bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Share {
    /// Batches of producers and coordinators.
    Leaders,
    /// Fetched batches of replicas that are in sync.
    InSync,
    /// Those of replicas that catch up.
    CatchUp,
}

/// Bytes of memory, charged and released here.
#[derive(Debug)]
pub(crate) struct Memory {
    /// Appended and in no segment.
    dirty: u64,
    /// The same by [`Share`].
    shares: [u64; 3],
    /// Of batches that are admitted, and appended once their log's last block is in memory.
    waiting: u64,
    /// The part of those that followers have fetched. A leader's batches may wait for another
    /// broker's fetch, so they must not keep this broker from fetching.
    waiting_fetched: u64,
    /// The largest batch that was refused since there was room for it.
    refused: u64,
    /// Of slabs, flushed or not.
    slabs: usize,
    /// Of what has been read of index files.
    indexes: u64,
    most_dirty: u64,
    most_tail: u64,
    /// What the tail may take when the machine has memory enough.
    tail_limit: u64,
    /// What it may take in any case. This only rises, with `unread`.
    least_tail: u64,
    /// Appended and not read by a consumer, if each byte has one reader.
    unread: u64,
    /// What consumers have read from the tails since the start.
    consumed: u64,
    most_indexes: u64,
}

/// The part of its limit that the tail keeps when the machine is short of memory.
const KEPT_OF_TAIL: u64 = 16;

/// Bytes of read records that the tail may take before it has grown at its pace. The first touch
/// of more memory would only slow down a load whose consumers keep up.
const FIRST_TAIL: u64 = 32 << 20;

/// Bytes of slabs that others may want back.
const MUCH: usize = 64 << 20;

/// The write throttle begins so many [steps](caching_step) before producers would pause.
pub(crate) const CACHING_STEPS: u64 = 10;

/// Bytes that parked producers take before their logs slow down new ones. They are in no class.
pub(super) fn parked_producer_bytes(limits: &ShardLimits) -> u64 {
    limits.dirty_bytes
}

/// The bytes that delayed commits gather at most, and by which a backlog halves the rate of
/// acknowledgements from memory. All steps fit between a half and three quarters of `dirty_bytes`.
pub(crate) fn caching_step(limits: &ShardLimits) -> u64 {
    (limits.dirty_bytes / 4 / CACHING_STEPS).clamp(1, 4 << 20)
}

impl Memory {
    pub(crate) fn new(limits: &ShardLimits) -> Memory {
        Memory {
            dirty: 0,
            shares: [0; 3],
            waiting: 0,
            waiting_fetched: 0,
            refused: 0,
            slabs: 0,
            indexes: 0,
            most_dirty: limits.dirty_bytes,
            most_tail: limits.tail_bytes,
            tail_limit: limits.tail_bytes,
            least_tail: FIRST_TAIL.min(limits.tail_bytes / KEPT_OF_TAIL),
            unread: 0,
            consumed: 0,
            most_indexes: limits.index_bytes,
        }
    }

    pub(crate) fn dirty(&self) -> u64 {
        self.dirty
    }

    pub(super) fn dirty_of(&self, share: Share) -> u64 {
        self.shares[share as usize]
    }

    /// Dirty bytes of a log count for another share.
    pub(super) fn recharge(&mut self, from: Share, to: Share, bytes: u64) {
        self.shares[from as usize] = less(self.dirty_of(from), bytes, "a share");
        self.shares[to as usize] += bytes;
    }

    /// Bytes that followers may fetch. Each share has a guarantee, whatever producers take, and may
    /// borrow while the total is below a ceiling. The guarantees together, and each ceiling, are
    /// below the three quarters at which producers pause. No ceiling is below the half at which the
    /// flusher presses, so a full share always gets room again.
    pub(super) fn room_for(&self, share: Share) -> u64 {
        let eighths = |count: u64| self.most_dirty / 8 * count;
        let (guarantee, ceiling) = match share {
            Share::Leaders => (0, self.most_dirty),
            Share::InSync => (eighths(2), eighths(5)),
            Share::CatchUp => (eighths(1), self.most_dirty / 2 + 1),
        };
        if self.slabs_above_tail() > self.most_dirty {
            return 0;
        }
        let own = guarantee.saturating_sub(self.dirty_of(share) + self.waiting_fetched);
        own.max(ceiling.saturating_sub(self.unflushed()))
    }

    /// Whether responses that were requested while a share had room have filled the whole budget.
    pub(super) fn is_overrun(&self, share: Share) -> bool {
        self.dirty_of(share) + self.waiting_fetched > self.most_dirty
    }

    pub(super) fn waiting(&self) -> u64 {
        self.waiting
    }

    /// Whether nothing is charged.
    pub(super) fn is_empty(&self) -> bool {
        self.unflushed() == 0 && self.slabs == 0
    }

    /// In no segment, appended or about to be.
    pub(crate) fn unflushed(&self) -> u64 {
        self.dirty + self.waiting
    }

    pub(crate) fn slabs(&self) -> usize {
        self.slabs
    }

    /// A batch was appended, for which slabs have grown by so much.
    pub(super) fn appended(&mut self, share: Share, bytes: u64, slabs: usize) {
        self.dirty += bytes;
        self.shares[share as usize] += bytes;
        if bytes >= self.refused {
            self.refused = 0;
        }
        self.slabs += slabs;
        self.unread += bytes;
        let wanted = (FIRST_TAIL + self.unread).min(self.tail_limit / KEPT_OF_TAIL);
        self.least_tail = self.least_tail.max(wanted);
        self.most_tail = self.most_tail.max(self.least_tail);
    }

    /// A consumer has read so many bytes from a tail.
    pub(super) fn count_consumed(&mut self, bytes: u64) {
        self.unread = self.unread.saturating_sub(bytes);
        self.consumed += bytes;
    }

    pub(super) fn consumed(&self) -> u64 {
        self.consumed
    }

    /// A batch waits for its log's last block, a copy, or the ISR.
    pub(super) fn wait(&mut self, bytes: u64, offsets: Offsets) {
        self.waiting += bytes;
        if offsets != Offsets::Assigned {
            self.waiting_fetched += bytes;
        }
    }

    /// It waits no longer.
    pub(super) fn end_wait(&mut self, bytes: u64, offsets: Offsets) {
        self.waiting = less(self.waiting, bytes, "waiting");
        if offsets != Offsets::Assigned {
            self.waiting_fetched = less(self.waiting_fetched, bytes, "fetched and waiting");
        }
    }

    /// Bytes are in a segment, or in a rescue file, or gone.
    pub(super) fn flushed(&mut self, share: Share, bytes: u64) {
        self.shares[share as usize] = less(self.dirty_of(share), bytes, "a share");
        self.dirty = less(self.dirty, bytes, "dirty");
        if self.dirty == 0 {
            // More room there will not be.
            self.refused = 0;
        }
    }

    /// Slabs have been given back.
    pub(super) fn freed(&mut self, slabs: usize) {
        self.slabs = less(self.slabs as u64, slabs as u64, "slabs") as usize;
    }

    /// What is in memory of an index file has grown.
    pub(super) fn index_loaded(&mut self, before: u64, bytes: u64) {
        self.indexes = self.indexes - before + bytes;
    }

    /// Nothing is in memory any more of index files that took so much.
    pub(super) fn index_unloaded(&mut self, bytes: u64) {
        self.indexes -= bytes;
    }

    /// Whether indexes take more than they may.
    pub(super) fn exceeds_indexes(&self) -> bool {
        self.indexes > self.most_indexes
    }

    /// Whether one more batch may be in no segment. While half is free, one may be of any size.
    pub(super) fn has_room_for(&self, bytes: u64) -> bool {
        self.unflushed() <= self.most_dirty / 2 || self.unflushed() + bytes <= self.most_dirty
    }

    /// Whether there is room for one more batch. If not, room is made for it.
    pub(super) fn admit(&mut self, bytes: u64) -> bool {
        let room = self.has_room_for(bytes);
        if !room {
            self.refused = self.refused.max(bytes);
        }
        room && self.slabs_above_tail() <= self.most_dirty
    }

    /// Whether a batch was refused for which there is no room yet.
    fn lacks_room(&self) -> bool {
        self.refused > 0 && !self.has_room_for(self.refused)
    }

    /// So many bytes more may be taken for slabs, or are to be given back.
    pub(super) fn set_room(&mut self, room: i64) {
        let most = (self.slabs as u64).saturating_add_signed(room);
        self.most_tail = most.clamp(self.least_tail, self.tail_limit);
    }

    /// Whether it holds so much that it should hear of it when the machine is short of memory.
    pub(super) fn holds_much(&self) -> bool {
        self.slabs > MUCH
    }

    /// Bytes of slabs beyond those of the tail. There may be as many as may be dirty.
    fn slabs_above_tail(&self) -> u64 {
        (self.slabs as u64).saturating_sub(self.most_tail)
    }

    /// Whether slabs take more than the tail may.
    pub(super) fn exceeds_tail(&self) -> bool {
        self.slabs_above_tail() > 0
    }

    /// So many bytes in no segment are little for this shard.
    pub(super) fn small_part(&self) -> u64 {
        self.most_dirty / 16
    }

    /// Whether so much is in no segment that producers will soon be slowed down.
    pub(super) fn is_half_full(&self) -> bool {
        // Beyond their guarantee, followers compete with waiting batches too.
        let is_borrowing = self.dirty_of(Share::InSync) >= self.most_dirty / 8 * 2;
        let used = if is_borrowing { self.unflushed() } else { self.dirty };
        used > self.most_dirty / 2 || self.lacks_room()
    }

    /// Whether producers should pause: what is flushed comes too late to be sure of room.
    pub(super) fn is_almost_full(&self) -> bool {
        let most = self.most_dirty / 4 * 3;
        self.unflushed() > most || self.lacks_room() || self.slabs_above_tail() > most
    }

    /// Bytes that can be appended before producers should pause.
    pub(super) fn headroom(&self) -> u64 {
        (self.most_dirty / 4 * 3).saturating_sub(self.unflushed().max(self.slabs_above_tail()))
    }

    /// How freely slabs may grow.
    pub(super) fn growth(&self) -> Growth {
        match self.slabs_above_tail() {
            0 => Growth::Free,
            above if above <= self.most_dirty / 2 => Growth::Bounded,
            _ => Growth::Least,
        }
    }
}

/// A sum without what is given back. Nothing is given back twice.
#[track_caller]
fn less(sum: u64, bytes: u64, class: &str) -> u64 {
    assert!(bytes <= sum, "{bytes} bytes are given back, and {class} has {sum}");
    sum - bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_room_a_tail_grows_only_for_unread_records() {
        // MiB that are appended, and then read, in each of ten steps; those that the tail may take.
        for (appended, read, expected) in [(4, 4, 36), (4, 9, 36), (4, 2, 54), (20, 0, 100)] {
            let limits = ShardLimits { tail_bytes: 1_600 << 20, ..ShardLimits::small() };
            let mut memory = Memory::new(&limits);
            memory.set_room(0);
            for _ in 0..10 {
                memory.appended(Share::Leaders, appended << 20, 0);
                memory.count_consumed(read << 20);
            }
            assert_eq!(memory.most_tail >> 20, expected, "{appended} appended, {read} read");
            memory.set_room(i64::MIN);
            assert_eq!(memory.most_tail >> 20, expected, "memory is short");
        }
    }
}
