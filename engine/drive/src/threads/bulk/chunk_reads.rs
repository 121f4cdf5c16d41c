//! The bulk thread's reads for responses: few at a time, because journal writes wait for each, and
//! into reused buffers, because faulting in a new one costs more than its CRC.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::Instant;
use corelog_os::SharedFd;
use corelog_os::aligned::AlignedBuf;
use corelog_os::ring::{Op, Ring};
use crossbeam_queue::ArrayQueue;

use super::BulkOp;
use super::read_pace::{DiskLoad, ReadPace};
use crate::memory::fetch_memory::CHUNK_BYTES;

/// Short or cached reads in flight. They do not queue behind long ones.
const MAX_QUICK: usize = 8;

/// The name of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReadId {
    number: u64,
    is_quick: bool,
}

#[derive(Default)]
struct Lane {
    waiting: VecDeque<(ReadId, SharedFd, Range<u64>)>,
    in_flight: usize,
}

impl Lane {
    fn next(
        &mut self,
        is_awaited: impl Fn(ReadId) -> bool,
    ) -> Option<(ReadId, SharedFd, Range<u64>)> {
        let first = self.waiting.iter().position(|(id, ..)| is_awaited(*id));
        self.waiting.remove(first.unwrap_or(0))
    }
}

/// A buffer that returns to its pool when the last response has sent it.
struct Pooled(Option<AlignedBuf>, Arc<ArrayQueue<AlignedBuf>>);

impl AsRef<[u8]> for Pooled {
    fn as_ref(&self) -> &[u8] {
        self.0.as_deref().unwrap_or_default()
    }
}

impl Drop for Pooled {
    fn drop(&mut self) {
        if let Some(buffer) = self.0.take().filter(|buffer| buffer.len() == CHUNK_BYTES) {
            // A full pool hands the buffer back, to be freed.
            drop(self.1.push(buffer));
        }
    }
}

/// Queued and running reads.
pub(super) struct ChunkReads {
    /// Long reads, then quick ones.
    lanes: [Lane; 2],
    pace: ReadPace,
    free: Arc<ArrayQueue<AlignedBuf>>,
    count: u64,
}

impl ChunkReads {
    /// Keeps so many unused buffers.
    pub(super) fn new(buffers: usize) -> ChunkReads {
        let (lanes, pace) = Default::default();
        ChunkReads { lanes, pace, free: Arc::new(ArrayQueue::new(buffers)), count: 0 }
    }

    /// Queues a read of whole blocks, at most a chunk.
    pub(super) fn queue(&mut self, file: &SharedFd, blocks: Range<u64>, is_quick: bool) -> ReadId {
        self.count += 1;
        let id = ReadId { number: self.count, is_quick };
        self.lanes[usize::from(is_quick)].waiting.push_back((id, file.clone(), blocks));
        id
    }

    /// Removes a read from its queue, unless the read has begun.
    pub(super) fn cancel(&mut self, read: ReadId) {
        self.lanes[usize::from(read.is_quick)].waiting.retain(|(id, ..)| *id != read);
    }

    #[cfg(test)]
    pub(super) fn queued(&self) -> usize {
        self.lanes.iter().map(|lane| lane.waiting.len()).sum()
    }

    /// Submits as many reads as may run. Awaited reads overtake the read-ahead.
    pub(super) fn submit(
        &mut self,
        load: DiskLoad,
        now: Instant,
        is_awaited: impl Fn(ReadId) -> bool,
        ring: &mut Ring<BulkOp>,
    ) {
        let Lane { waiting, in_flight } = &self.lanes[0];
        let long = in_flight + self.pace.admit((waiting.len(), *in_flight), load, now);
        for (lane, limit) in self.lanes.iter_mut().zip([long, MAX_QUICK]) {
            while lane.in_flight < limit
                && let Some((id, file, blocks)) = lane.next(&is_awaited)
            {
                let len = (blocks.end - blocks.start) as usize;
                let into = match len > CHUNK_BYTES / 2 {
                    true => self.free.pop().unwrap_or_else(|| AlignedBuf::zeroed(CHUNK_BYTES)),
                    false => AlignedBuf::zeroed(len),
                };
                lane.in_flight += 1;
                ring.submit(Op::Read { file, at: blocks.start, into, len }, BulkOp::Read(id));
            }
        }
    }

    /// When [`submit`](Self::submit) is due for reads that yield.
    pub(super) fn next_look(&self, now: Instant) -> Option<Instant> {
        self.pace.next_look(now).filter(|_| !self.lanes[0].waiting.is_empty())
    }

    /// The position and the bytes of a completed read. A failed read has no bytes.
    pub(super) fn complete(&mut self, id: ReadId, op: Op, result: io::Result<u32>) -> (u64, Bytes) {
        self.lanes[usize::from(id.is_quick)].in_flight -= 1;
        let Op::Read { at, into, .. } = op else { unreachable!("a read was submitted") };
        let buffer = Bytes::from_owner(Pooled(Some(into), self.free.clone()));
        (at, buffer.slice(..result.unwrap_or(0) as usize))
    }
}

#[cfg(test)]
mod tests {
    use corelog_os::event::EventFd;

    use super::*;

    #[test]
    fn awaited_reads_overtake_the_read_ahead() {
        let file = EventFd::new().expect("eventfd").descriptor();
        for (awaited, expected) in [([0, 0], [1, 2, 3, 4]), ([4, 2], [2, 4, 1, 3])] {
            let mut reads = ChunkReads::new(1);
            (0..4).for_each(|_| _ = reads.queue(&file, 0..4096, false));
            let next = || reads.lanes[0].next(|id| awaited.contains(&id.number));
            let order = Vec::from_iter(std::iter::from_fn(next).map(|(id, ..)| id.number));
            assert_eq!(order, expected);
        }
    }
}
