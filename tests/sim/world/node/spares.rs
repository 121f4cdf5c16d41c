//! The driver's part of a shard's spare files. They are in memory, since a start frees them.

use std::ops::Range;

use corelog_core::file::SegmentId;
use corelog_core::id::{Instant, ShardId};
use corelog_core::io::event::Event;
use corelog_core::log::Allocation;
use corelog_core::log::spares::{Spare, SpareLimits, SpareOffer};
use corelog_core::record::split;
use corelog_core::record::stale::{FILLER, end_offset, filled_len};

use super::Node;
use crate::sim::disk::Name;
use crate::sim::world::env::Env;

pub(super) const LIMITS: SpareLimits = SpareLimits {
    step: 4096,
    retention_check_ms: 0,
    erase_ms: 60_000,
    scarce: 0,
    shards: 4,
    prewritten: 64 << 10,
};

fn filled(mut file: Vec<u8>) -> Vec<u8> {
    file.resize(filled_len(file.len() as u64) as usize, FILLER);
    file
}

impl Node {
    /// Tells the pool of a write, and the shard of an offer. The pool makes few, so some writes get
    /// an offer without a file.
    pub(super) fn offer_spare(
        &mut self,
        env: &mut Env,
        shard: ShardId,
        segment: SegmentId,
        bytes: Range<u64>,
    ) {
        let (pool, now) = (&mut self.host(shard).spares, Instant(env.now));
        pool.note_write(segment, bytes.clone(), now);
        let empty = env
            .now
            .is_multiple_of(31)
            .then_some(SpareOffer { segment, len: 4096 << (env.now % 6) });
        if let Some(offer) = pool.note_growth(segment, bytes, now).or(empty) {
            self.arrive(env, shard, Event::Spare(offer), Vec::new());
        }
    }

    /// Offers the pool the file of a segment that is about to be removed.
    pub(super) fn keep_spare(&mut self, env: &Env, shard: ShardId, was: SegmentId) {
        let now = Instant(env.now);
        let Some(need) = self.host(shard).spares.need(was.partition, now) else { return };
        let Some(file) = self.disk(shard).contents(was) else { return };
        let end = if was.generation.cut == need.cut { None } else { end_offset(&file) };
        let file = filled(file);
        let spare = Spare { len: file.len() as u64, file, was: Some(was), end };
        self.host(shard).spares.add(spare, now);
    }

    /// Gives a segment without a file the pool's spare. Few logs delete enough for that, so others
    /// often get a copy of an earlier segment.
    pub(super) fn reuse_spare(&mut self, env: &mut Env, shard: ShardId, allocation: Allocation) {
        let (Allocation { segment, full_len, .. }, now) = (allocation, Instant(env.now));
        if self.disk(shard).find(Name::Segment(segment)).is_some() {
            return;
        }
        let free = self.disk(shard).free();
        let pool = &mut self.host(shard).spares;
        pool.expire(now, free);
        if let Some(len) = pool.next_zeroed().filter(|_| env.rng.disk.one_in(4)) {
            pool.add(Spare { file: vec![0; len as usize], len, was: None, end: None }, now);
        }
        let is_below = |file: &Vec<u8>| {
            let file = bytes::Bytes::copy_from_slice(file);
            split(&file).map_while(Result::ok).all(|(batch, _)| batch.base_offset < segment.base)
        };
        if let Some(spare) = pool.take(segment, full_len, now) {
            pool.note_used(segment, &spare);
            env.trace.note(env.now, "spare", &[shard.0.into(), spare.len], &(segment, spare.was));
            if spare.was.is_some() {
                self.arrive(env, shard, Event::Recycled(segment), Vec::new());
            }
            return self.disk(shard).recycle(segment, spare.file);
        }
        let disk = self.disk(shard);
        let mut all = disk.segments(segment.partition).into_iter();
        let earlier = all.find(|(old, len)| old.base < segment.base && filled_len(*len) < free);
        let earlier = earlier.filter(|_| env.rng.disk.one_in(2));
        if let Some(file) = earlier.and_then(|(old, _)| disk.contents(old)).filter(is_below) {
            disk.recycle(segment, filled(file));
            self.arrive(env, shard, Event::Recycled(segment), Vec::new());
        }
    }
}
