//! Fills a share-partition's cache, as any consumer would read. Bytes of a file are verified before
//! their offsets are believed: a damaged header must not archive records as a hole.

use bytes::Bytes;

use crate::delivery::queue::{QueueId, Reads, Stall};
use crate::delivery::{CACHE_BYTES, Delivery, Pending};
use crate::id::{CallId, EffectId, Offset};
use crate::io::context::Context;
use crate::io::effect::ReadFile;
use crate::io::event::Outcome;
use crate::io::message::{Call, Message};
use crate::io::request::{FetchPart, Fetched, Reader};
use crate::log::{BatchCheck, Isolation, Piece, ReadError};
use crate::partition::Partitions;

/// Bytes of one read, and of one while the shard's caches are full.
const READ_BYTES: u32 = 512 << 10;
const SMALL_READ_BYTES: u32 = 64 << 10;

/// Cached bytes ahead of the next delivery below which the next read starts.
pub(super) const AHEAD_BYTES: u64 = 512 << 10;

/// Reads of a shard in flight.
const READS: usize = 16;

/// Milliseconds without a read after one has failed.
const STALL_MS: u64 = 250;

/// Whether a share-partition has the batch of an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Supply {
    Cached,
    /// A read, the load or a validation is under way.
    Coming,
    /// There is none for now.
    Dry,
    Failed(ReadError),
}

/// What a read is for. A share-partition has one read of each kind in flight.
#[derive(Clone, Copy, Debug)]
pub(super) enum Lane {
    /// The next records in the order of the log, and dead letters.
    Main,
    /// Records whose back-off has ended. The read takes only the bytes that they need.
    Retry { max_bytes: u32 },
}

/// A read in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    lane: Lane,
    offset: Offset,
    readable: Offset,
    isolation: Isolation,
}

/// A read that waits for its first piece, which is in a file. The piece keeps that file.
#[derive(Debug)]
pub(super) struct FileRead(QueueId, Read, Fetched);

impl Reads {
    pub(super) fn in_flight(&mut self, lane: Lane) -> &mut bool {
        match lane {
            Lane::Main => &mut self.is_in_flight,
            Lane::Retry { .. } => &mut self.is_retry_in_flight,
        }
    }

    /// Whether the log is known to have no batch from an offset up to its readable end.
    pub(super) fn is_barren(&self, offset: Offset, readable: Offset) -> bool {
        self.barren.is_some_and(|(from, end)| from <= offset && end == readable)
    }

    pub(super) fn is_downloading(&self, offset: Offset) -> bool {
        self.downloads.iter().any(|(awaited, _)| *awaited == offset)
    }

    /// Why a read from an offset would give nothing now, if that is known.
    pub(super) fn obstacle(&self, offset: Offset, readable: Offset) -> Option<Supply> {
        match self.stall {
            Some(Stall { offset: at, error: Some(error), .. }) if at == offset => {
                Some(Supply::Failed(error))
            }
            Some(_) => Some(Supply::Dry),
            None if offset >= readable || self.is_barren(offset, readable) => Some(Supply::Dry),
            // Not `Coming`, which would hold back the fetch's other partitions.
            None if self.is_downloading(offset) => Some(Supply::Dry),
            None => None,
        }
    }
}

impl Delivery {
    /// Reads from an offset, or watches the log until it has that offset. The share-partition
    /// becomes ready when either has ended.
    pub(super) fn read(&mut self, id: QueueId, offset: Offset, cx: &mut Context<'_>) -> Supply {
        self.read_in(Lane::Main, id, offset, cx)
    }

    pub(super) fn read_in(
        &mut self,
        lane: Lane,
        id: QueueId,
        offset: Offset,
        cx: &mut Context<'_>,
    ) -> Supply {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let (readable, isolation) = (queue.readable, queue.isolation());
        let obstacle = queue.reads.obstacle(offset, readable);
        let (supply, reads) = (obstacle.unwrap_or(Supply::Coming), &mut queue.reads);
        let is_watched = obstacle.is_some() && reads.watch.is_some();
        if is_watched || *reads.in_flight(lane) || reads.stall.is_some() {
            return supply;
        }
        if self.reads_in_flight >= READS {
            if !std::mem::replace(&mut reads.is_queued, true) {
                self.awaiting_read.push_back(id);
            }
            return supply;
        }
        *reads.in_flight(lane) = true;
        self.reads_in_flight += 1;
        let is_full = self.counts.cached_bytes > CACHE_BYTES;
        let most = if is_full { SMALL_READ_BYTES } else { READ_BYTES };
        let max_bytes = match lane {
            Lane::Main => most,
            Lane::Retry { max_bytes } => max_bytes.min(most),
        };
        let (partition, epoch) = (queue.key.partition, Some(queue.leader_epoch));
        let (offset, log_start) = (offset.min(readable), Offset::ZERO);
        let parts =
            vec![FetchPart { partition, offset, max_bytes, epoch, last_epoch: None, log_start }];
        let read = Call::Read { parts, max_bytes, enough: 1, isolation, reader: Reader::Consumer };
        let call = cx.next_call();
        self.pending.insert(call, (id, Pending::Read(Read { lane, offset, readable, isolation })));
        cx.send(cx.shard, Message::Call(call, read));
        supply
    }

    /// The next share-partition that has waited for a read, if one may start.
    pub(super) fn next_reader(&mut self) -> Option<QueueId> {
        let id = self.awaiting_read.pop_front_if(|_| self.reads_in_flight < READS)?;
        self.queues.get_mut(&id).into_iter().for_each(|queue| queue.reads.is_queued = false);
        Some(id)
    }

    pub(super) fn on_read(
        &mut self,
        (id, call): (QueueId, CallId),
        read: Read,
        result: Result<Fetched, ReadError>,
        cx: &mut Context<'_>,
    ) {
        let fetched = match result {
            Ok(fetched) => fetched,
            // Records were deleted meanwhile, or the leadership has ended: `refresh` tells which.
            Err(
                ReadError::OutOfRange { .. } | ReadError::FencedEpoch | ReadError::UnknownEpoch,
            ) => {
                return self.end_read(id, read, Err(None), cx);
            }
            Err(error) => return self.end_read(id, read, Err(Some(error)), cx),
        };
        match fetched.pieces.first() {
            None => {
                self.reads_in_flight -= 1;
                self.pending.insert(call, (id, Pending::Watch));
                let retry = cx.now.instant.plus_ms(STALL_MS);
                let unwanted = self.queues.get_mut(&id).map_or(Some(call), |queue| {
                    *queue.reads.in_flight(read.lane) = false;
                    match fetched.pending_ms {
                        // Another read may replace this watch, and its wake-up with it.
                        Some(_) => queue.reads.downloads.push((read.offset, retry)),
                        None => queue.reads.barren = Some((read.offset, read.readable)),
                    }
                    queue.reads.watch.replace(call)
                });
                self.unwatch(unwanted, cx);
            }
            Some(Piece::Memory(_)) => self.end_read(id, read, Ok((None, fetched)), cx),
            Some(&Piece::File { segment, at, len, .. }) => {
                let (effect, len) = (cx.next_effect(), u32::try_from(len).unwrap_or(u32::MAX));
                cx.fx.reads.push(ReadFile { id: effect, segment, at, len });
                self.files.insert(effect, FileRead(id, read, fetched));
            }
        }
    }

    pub(super) fn unwatch(&mut self, watch: Option<CallId>, cx: &mut Context<'_>) {
        if let Some(call) = watch {
            self.pending.remove(&call);
            cx.send(cx.shard, Message::Cancel(call));
        }
    }

    /// The high watermark of a watched log has moved, or a download has ended.
    pub(crate) fn on_wake(&mut self, call: CallId, partitions: &Partitions, cx: &mut Context<'_>) {
        let (id, _) = self.pending.remove(&call).expect("the call is awaited");
        let queue = self.queues.get_mut(&id).expect("a watch ends with its share-partition");
        queue.reads.watch = None;
        queue.reads.downloads.clear();
        self.mark_ready(id);
        self.advance(partitions, cx);
    }

    /// Whether an effect is one of this machine's.
    pub(crate) fn awaits_file(&self, id: EffectId) -> bool {
        self.files.contains_key(&id)
    }

    /// Bytes of a file have come, or not.
    pub(crate) fn on_done(
        &mut self,
        effect: EffectId,
        outcome: Outcome,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let FileRead(id, read, fetched) = self.files.remove(&effect).expect("it is awaited");
        let mut check = BatchCheck::of(&fetched.pieces).expect("a file's piece has a check");
        let bytes = match outcome {
            Outcome::Read(bytes) if bytes.len() as u64 == fetched.pieces[0].len() => Some(bytes),
            _ => None,
        };
        let sound = bytes.filter(|bytes| {
            let mut all =
                [bytes].into_iter().chain(fetched.pieces.iter().filter_map(Piece::memory));
            all.all(|bytes| check.feed(bytes).is_ok()) && check.is_complete()
        });
        if sound.is_none()
            && let Some(slot) = self.queues.get(&id).and_then(|queue| queue.slot)
        {
            // Once the scrubber has located the damage, reads end before it or fail with its error.
            partitions.storage_mut().suspect(slot, check.sound().offset);
        }
        self.end_read(id, read, sound.map(|bytes| (Some(bytes), fetched)).ok_or(None), cx);
        self.mark_ready(id);
        self.advance(partitions, cx);
    }

    /// Caches the bytes of a file and the pieces in memory behind them, or pauses after a failure.
    fn end_read(
        &mut self,
        id: QueueId,
        read: Read,
        result: Result<(Option<Bytes>, Fetched), Option<ReadError>>,
        cx: &Context<'_>,
    ) {
        self.reads_in_flight -= 1;
        let Some(queue) = self.queues.get_mut(&id) else { return };
        (*queue.reads.in_flight(read.lane), queue.last_use) = (false, cx.now.instant);
        if read.isolation != queue.isolation() {
            return;
        }
        let added = result.and_then(|(file, Fetched { pieces, aborted, .. })| {
            let pieces = file.into_iter().chain(pieces.iter().filter_map(Piece::memory).cloned());
            let count = match read.lane {
                Lane::Main => queue.cache.add(read.offset, pieces.collect(), aborted),
                Lane::Retry { .. } => queue.cache.add_retry(read.offset, pieces.collect(), aborted),
            };
            count.ok_or(None)
        });
        match added {
            Ok(batches) => self.spent += 1 + batches / 64,
            Err(error) => {
                let until = cx.now.instant.plus_ms(STALL_MS);
                queue.reads.stall = Some(Stall { offset: read.offset, error, until });
            }
        }
    }
}
