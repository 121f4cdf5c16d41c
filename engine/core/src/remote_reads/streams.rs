//! Recognizes sequential readers by their offsets, and divides the memory among them.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::id::{Instant, Offset, TopicPartition};

/// Milliseconds after which a silent reader loses its share.
const SILENCE_MS: u64 = 3_000;

/// A reader whose read is pending is absent after so many milliseconds of silence. It is given up
/// after Kafka's default `max.poll.interval.ms`.
const ABSENCE_MS: Range<u64> = 1_000..300_000;

/// Absent readers that keep their places.
const ABSENT: usize = 256;

/// Streams that are tracked. Further readers get no read-ahead.
const STREAMS: usize = 16_384;

/// The read-ahead, as a multiple of the bytes that a reader has passed.
const GROWTH: u64 = 8;

/// The place at which an absent reader waits, and the bytes of its request.
pub(super) type Absent = ((TopicPartition, Offset), u64);

/// One reader of a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stream {
    /// The offset and the bytes of its last read, which a fetch may discard and repeat.
    pub(super) last: (Offset, u64),
    /// Its place in the queue of downloads, while it waits.
    pub(super) ticket: Option<u64>,
    /// The bytes of its request, if its last read is pending.
    pub(super) pending_bytes: Option<u64>,
    passed_bytes: u64,
    seen: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Streams {
    /// By the offset after their last read.
    all: BTreeMap<(TopicPartition, Offset), Stream>,
    sequential: u64,
}

impl Stream {
    /// The ticket and the bytes of the request, if the reader is absent.
    fn absence(&self, now: Instant) -> Option<(u64, u64)> {
        let is_absent = ABSENCE_MS.contains(&now.ms_since(self.seen));
        self.ticket.zip(self.pending_bytes).filter(|_| is_absent)
    }
}

impl Streams {
    /// Takes out the stream that a read continues or repeats, or starts one.
    pub(super) fn take(&mut self, of: TopicPartition, offset: Offset, now: Instant) -> Stream {
        let mut near = self.all.range((of, offset)..=(of, Offset(i64::MAX))).take(4);
        let found = near.find(|(key, stream)| key.1 == offset || stream.last.0 == offset);
        let Some((&key, &stream)) = found else {
            let (ticket, pending_bytes) = (None, None);
            return Stream { last: (offset, 0), ticket, pending_bytes, passed_bytes: 0, seen: now };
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
        let share = match self.sequential {
            0 => budget / 6 * 5,
            others => budget * 2 / 3 / (others + 1),
        };
        let window = stream.passed_bytes.saturating_mul(GROWTH).min(share);
        let fair = if window > 0 { share } else { budget / (self.all.len() as u64 + 1) };
        (u64::from(max_bytes).min(fair / 2).max(window / 12), window)
    }

    /// Drops the silent streams, except the absent ones, which it returns in order of arrival.
    pub(super) fn sweep(&mut self, now: Instant) -> Vec<Absent> {
        let mut absent = Vec::from_iter(self.all.iter().filter_map(|(key, stream)| {
            stream.absence(now).map(|(ticket, bytes)| (ticket, (*key, bytes)))
        }));
        absent.sort_unstable_by_key(|(ticket, _)| *ticket);
        absent.truncate(ABSENT);
        let last = absent.last().map_or(0, |(ticket, _)| *ticket);
        self.all.retain(|_, stream| {
            if now.ms_since(stream.seen) < SILENCE_MS {
                return true;
            }
            stream.passed_bytes = 0;
            stream.absence(now).is_some_and(|(ticket, _)| ticket <= last)
        });
        self.sequential = self.all.values().filter(|one| one.passed_bytes > 0).count() as u64;
        absent.into_iter().map(|(_, one)| one).collect()
    }

    /// Nothing more is downloaded for an absent reader.
    pub(super) fn give_up(&mut self, of: TopicPartition, offset: Offset) {
        if let Some(stream) = self.all.get_mut(&(of, offset)) {
            stream.pending_bytes = None;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}
