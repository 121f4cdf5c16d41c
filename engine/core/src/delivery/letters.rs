//! Passes records that are stored as Archiving to the shard's writer of dead letters, and archives
//! them when that is done. A load resumes this, so a letter may be written twice but is not lost.

use std::ops::Range;

use bytes::Bytes;

use crate::delivery::cache::Run;
use crate::delivery::queue::QueueId;
use crate::delivery::reads::Supply;
use crate::delivery::{Delivery, Pending};
use crate::id::Offset;
use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::share::{DeadLetters, DeadRange};
use crate::log::{Log, overlapping};
use crate::partition::Partitions;
use crate::producer::AbortedTransaction;
use crate::remote::object::Index;

/// Offsets of one call.
const OFFSETS: u32 = 1_000;

/// Calls of a shard in flight.
const CALLS: usize = 16;

/// Milliseconds until the next attempt when all calls are taken, and after a failure.
const BUSY_MS: u64 = 20;
const RETRY_MS: u64 = 1_000;

impl Delivery {
    pub(super) fn send_letters(
        &mut self,
        id: QueueId,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let Some(state) = &mut queue.state else { return };
        let is_waiting = queue.has_letters_in_flight || queue.letters_pause.is_some();
        let Some(first) = state.next_dead().filter(|_| !is_waiting) else { return };
        let Some(config) = queue.config.dead_letters.clone() else {
            return state.discard_dead(&queue.config);
        };
        if self.letters_in_flight >= CALLS {
            queue.letters_pause = Some(cx.now.instant.plus_ms(BUSY_MS));
            return;
        }
        let Some(Ok(log)) = queue.slot.map(|slot| partitions.storage().log(slot)) else { return };
        let deleted = Some(log.log_start()).filter(|start| first < *start);
        let run = if config.copies_record { queue.cache.find(first) } else { None };
        // Without a batch up to the readable end, compaction has removed the records.
        let is_removed = first < queue.readable && queue.reads.is_barren(first, queue.readable);
        let remote = partitions.remote_reads().filter(|_| first < log.local_start());
        let (end, index) = remote.and_then(|reads| reads.index_at(log.partition(), first)).unzip();
        // Only the index tells that a remote record is committed, and a read brings it back.
        let lacks_index = remote.is_some() && index.is_none() && !queue.config.is_read_committed;
        let must_read = config.copies_record && (run.is_none() || lacks_index);
        if must_read && !is_removed && deleted.is_none() {
            if !queue.reads.is_downloading(first) && self.read(id, first, cx) != Supply::Coming {
                self.pause_letters(id, cx);
            }
            return;
        }
        let until = run.map_or(deleted.unwrap_or(queue.readable.max(first.plus(1))), Run::until);
        let ranges = state.dead(end.map_or(until, |end| until.min(end)), OFFSETS, &queue.config);
        let last = ranges.last().expect("the first offset is due").last;
        let batches = run.map_or_else(Vec::new, |run| batches_of(run, first, last));
        queue.has_letters_in_flight = true;
        self.letters_in_flight += 1;
        let call = cx.next_call();
        let are_lost = config.copies_record && run.is_none() && deleted.is_some();
        self.pending.insert(call, (id, Pending::Letters(ranges.clone(), are_lost)));
        let (known, aborted) = aborted_in(first..last.plus(1), log, index);
        let known = if queue.config.is_read_committed { first } else { known };
        let letters = DeadLetters {
            key: queue.key.clone(),
            leader_epoch: queue.leader_epoch,
            config,
            ranges,
            batches,
            stable: known..log.last_stable().offset,
            aborted,
        };
        cx.send(cx.shard, Message::DeadLetters(call, Box::new(letters)));
    }

    fn pause_letters(&mut self, id: QueueId, cx: &Context<'_>) {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        queue.letters_pause = Some(cx.now.instant.plus_ms(RETRY_MS));
    }

    /// The letters of these ranges are written, or only those before the offset of the error.
    pub(super) fn on_letters(
        &mut self,
        id: QueueId,
        (mut ranges, are_lost): (Vec<DeadRange>, bool),
        result: Result<(), Offset>,
        cx: &Context<'_>,
    ) {
        self.letters_in_flight -= 1;
        let Some(queue) = self.queues.get_mut(&id) else { return };
        queue.has_letters_in_flight = false;
        if let Err(unwritten) = result {
            ranges.retain(|range| range.first < unwritten);
            ranges.iter_mut().for_each(|range| range.last = range.last.min(unwritten.plus(-1)));
            queue.letters_pause = Some(cx.now.instant.plus_ms(RETRY_MS));
        }
        let Some(state) = &mut queue.state else { return };
        if are_lost {
            state.count_deleted(&ranges);
        }
        state.archive(&ranges);
    }
}

fn batches_of(run: &Run, first: Offset, last: Offset) -> Vec<Bytes> {
    let extents = run.extents_from(first);
    let extents = &extents[..extents.partition_point(|extent| extent.first <= last)];
    let bytes = extents.first().zip(extents.last()).map(|(a, z)| a.bytes.start..z.bytes.end);
    bytes.into_iter().flat_map(|bytes| run.slices(bytes)).collect()
}

/// The offset from which aborted transactions are known, and those that overlap these offsets. A
/// log forgets the ones below its local start, which an object's index has.
fn aborted_in(
    offsets: Range<Offset>,
    log: &Log,
    index: Option<&Index>,
) -> (Offset, Vec<AbortedTransaction>) {
    let Range { start, end } = offsets;
    match index {
        Some(index) => (start, index.aborted(offsets).collect()),
        None => {
            let aborted = overlapping(log.aborted_from(start), end).copied().collect();
            (start.max(log.local_start()), aborted)
        }
    }
}
