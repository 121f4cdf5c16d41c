//! Watches that outlive their fetch (docs/design/scaling.md).
//!
//! A reader of many partitions mostly finds records in few. An owner that had none watches its
//! partitions, so until it wakes the home its answer holds, also for the reader's next fetch. A
//! fetch then costs messages for the owners that have news, and none for the others.

use std::collections::BTreeSet;

use crate::id::{CallId, Instant, Offset, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::request::{Fetch, FetchPart, Fetched, Reader, is_urgent};
use crate::log::{Isolation, ReadError};
use crate::map::Map;

/// Milliseconds for which an answer holds: as long as clients let a fetch wait by default. That
/// bounds the delay of what wakes no reader, such as a follower's return to the ISR.
const HOLDS_MS: u64 = 500;

/// Partitions of all watches that stand between two fetches. Each takes about 400 bytes.
const MAX_PARTS: usize = if cfg!(test) { 64 } else { 8_192 };

/// Watches with the same first partition and offset that a fetch compares with its own.
const CANDIDATES: usize = 8;

/// Watches that one step ends.
const STEP: usize = 1_000;

/// The answer of an owner that has nothing, and watches.
#[derive(Debug)]
pub(super) struct Idle {
    pub(super) results: Vec<Result<Fetched, ReadError>>,
    until: Instant,
}

impl Idle {
    /// `Some` if the reader is at the high watermark of each part, and has nothing to learn.
    pub(super) fn of<'a>(
        parts: impl Iterator<Item = &'a FetchPart>,
        results: &[Result<Fetched, ReadError>],
        now: Instant,
    ) -> Option<Idle> {
        let is_idle = |(part, result): (&FetchPart, &Result<Fetched, ReadError>)| {
            let is_at_end = |fetched: &Fetched| {
                fetched.high_watermark == part.offset
                    && fetched.pieces.is_empty()
                    && fetched.pending_ms.is_none()
            };
            !is_urgent(result) && result.as_ref().is_ok_and(is_at_end)
        };
        let until = now.plus_ms(HOLDS_MS);
        parts.zip(results).all(is_idle).then(|| Idle { results: results.to_vec(), until })
    }

    pub(super) fn holds(&self, now: Instant) -> bool {
        now < self.until
    }
}

#[derive(Debug)]
struct Watch {
    owner: ShardId,
    parts: Vec<FetchPart>,
    isolation: Isolation,
    reader: Reader,
    idle: Idle,
}

/// The watches that no fetch has at present.
#[derive(Debug, Default)]
pub(super) struct Standing {
    watches: Map<CallId, Watch>,
    by_first_part: BTreeSet<(TopicPartition, Offset, CallId)>,
    by_end: BTreeSet<(Instant, CallId)>,
    parts: usize,
}

impl Standing {
    /// Keeps the watch of these parts of a fetch that has ended; whether there was room.
    pub(super) fn keep(
        &mut self,
        (owner, id): (ShardId, CallId),
        fetch: &Fetch,
        indexes: &[u32],
        idle: Idle,
    ) -> bool {
        if self.parts + indexes.len() > MAX_PARTS {
            return false;
        }
        let parts = Vec::from_iter(indexes.iter().map(|index| fetch.parts[*index as usize]));
        self.parts += parts.len();
        self.by_first_part.insert((parts[0].partition, parts[0].offset, id));
        self.by_end.insert((idle.until, id));
        let (isolation, reader) = (fetch.isolation, fetch.reader.clone());
        self.watches.insert(id, Watch { owner, parts, isolation, reader, idle });
        true
    }

    /// Hands a fetch the watch of an earlier one that asked this owner the same.
    pub(super) fn take(
        &mut self,
        owner: ShardId,
        fetch: &Fetch,
        indexes: &[u32],
    ) -> Option<(CallId, Idle)> {
        let parts = || indexes.iter().map(|index| &fetch.parts[*index as usize]);
        let FetchPart { partition, offset, .. } = *parts().next()?;
        let range = (partition, offset, CallId(0))..=(partition, offset, CallId(u64::MAX));
        let id = self.by_first_part.range(range).take(CANDIDATES).map(|key| key.2).find(|id| {
            self.watches.get(id).is_some_and(|watch| {
                (watch.owner, watch.isolation) == (owner, fetch.isolation)
                    && watch.reader == fetch.reader
                    && watch.parts.iter().eq(parts())
            })
        })?;
        self.remove(id).map(|watch| (id, watch.idle))
    }

    /// An owner has news, and watches no longer.
    pub(super) fn on_wake(&mut self, id: CallId) {
        self.remove(id);
    }

    fn remove(&mut self, id: CallId) -> Option<Watch> {
        let watch = self.watches.remove(&id)?;
        self.parts -= watch.parts.len();
        self.by_first_part.remove(&(watch.parts[0].partition, watch.parts[0].offset, id));
        self.by_end.remove(&(watch.idle.until, id));
        Some(watch)
    }

    /// Ends watches whose answers hold no longer; the rest is due in the next turn.
    pub(super) fn on_tick(&mut self, cx: &mut Context<'_>) {
        for _ in 0..STEP {
            let due = self.by_end.first().filter(|(until, _)| *until <= cx.now.instant);
            let Some(&(_, id)) = due else { return };
            let watch = self.remove(id).expect("each end has its watch");
            cx.send(watch.owner, Message::Cancel(id));
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.by_end.first().map(|(until, _)| *until)
    }

    pub(super) fn held(&self) -> usize {
        self.watches.len()
    }
}
