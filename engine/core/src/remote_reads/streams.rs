//! Recognizes sequential readers by their offsets, and divides the memory among them.

use std::collections::BTreeMap;

use crate::id::{Instant, Offset, TopicPartition};

/// Milliseconds after which a silent reader loses its share.
const SILENCE_MS: u64 = 3_000;

/// Streams that are tracked. Further readers get no read-ahead.
const STREAMS: usize = 16_384;

/// The read-ahead, as a multiple of the bytes that a reader has passed.
const GROWTH: u64 = 4;

/// One reader of a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stream {
    /// The offset and the bytes of its last read, which a fetch may discard and repeat.
    pub(super) last: (Offset, u64),
    /// Its place in the queue of downloads, while it waits.
    pub(super) ticket: Option<u64>,
    passed_bytes: u64,
    seen: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Streams {
    /// By the offset after their last read.
    all: BTreeMap<(TopicPartition, Offset), Stream>,
    sequential: u64,
}

impl Streams {
    /// Takes out the stream that a read continues or repeats, or starts one.
    pub(super) fn take(&mut self, of: TopicPartition, offset: Offset, now: Instant) -> Stream {
        let mut near = self.all.range((of, offset)..=(of, Offset(i64::MAX))).take(4);
        let found = near.find(|(key, stream)| key.1 == offset || stream.last.0 == offset);
        let Some((&key, &stream)) = found else {
            return Stream { last: (offset, 0), ticket: None, passed_bytes: 0, seen: now };
        };
        self.all.remove(&key);
        self.sequential -= u64::from(stream.passed_bytes > 0);
        let passed_bytes = stream.passed_bytes + if key.1 == offset { stream.last.1 } else { 0 };
        Stream { last: (offset, 0), passed_bytes, seen: now, ..stream }
    }

    pub(super) fn put(&mut self, of: TopicPartition, next: Offset, stream: Stream) {
        let known = self.all.get(&(of, next)).map(|other| other.passed_bytes);
        if self.all.len() < STREAMS && known < Some(stream.passed_bytes) {
            self.sequential += u64::from(stream.passed_bytes > 0);
            self.sequential -= u64::from(known > Some(0));
            self.all.insert((of, next), stream);
        }
    }

    /// For a stream that is taken out: the bytes of a request, and those to read ahead.
    pub(super) fn sizes(&self, stream: &Stream, max_bytes: u32, budget: u64) -> (u64, u64) {
        let share = budget * 2 / 3 / (self.sequential + 1);
        let window = stream.passed_bytes.saturating_mul(GROWTH).min(share);
        let fair = if window > 0 { share } else { budget / (self.all.len() as u64 + 1) };
        (u64::from(max_bytes).min(fair / 2).max(window / 12), window)
    }

    pub(super) fn sweep(&mut self, now: Instant) {
        self.all.retain(|_, stream| now.ms_since(stream.seen) < SILENCE_MS);
        self.sequential = self.all.values().filter(|one| one.passed_bytes > 0).count() as u64;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}
