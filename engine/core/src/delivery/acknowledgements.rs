//! Acknowledgements, and the writes that confirm them. A share-partition has one write in flight,
//! and the next one takes everything that has changed by the end of a turn.

use crate::answers::Answers;
use crate::delivery::queue::QueueId;
use crate::delivery::tenure::error_of;
use crate::delivery::validation::Validation;
use crate::delivery::waits::Validations;
use crate::delivery::{Delivery, FUEL, Pending, reply};
use crate::id::{Instant, Offset};
use crate::io::context::Context;
use crate::io::message::{CallPart, Message, OwnerCall};
use crate::io::share::{AcknowledgementBatch, ShareCall, ShareError, ShareReply};
use crate::log::ReadError;
use crate::partition::Partitions;
use crate::share::partition::{AcknowledgeError, Changes, SharePartition};
use crate::share::state::{Request, StateError};

/// Milliseconds after a failed write until changes that nobody waits for are written again.
const PAUSE_MS: u64 = 1_000;

impl Delivery {
    pub(super) fn on_acknowledge(
        &mut self,
        call: OwnerCall,
        asked: &ShareCall,
        batches: &[Vec<AcknowledgementBatch>],
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        assert_eq!(batches.len(), asked.partitions.len(), "each partition has its batches");
        let mut results = Answers::new(batches.len());
        for ((index, partition), batches) in (0..).zip(&asked.partitions).zip(batches) {
            let id = self.current(&asked.group, *partition, partitions, cx);
            let applied = id.and_then(|id| {
                let id = id.ok_or(ShareError::NotLoaded)?;
                self.apply((id, (call, index)), asked, batches, partitions, cx.now.instant)
            });
            if applied != Ok(true) {
                results.put(index, applied.map(drop));
            }
        }
        match results.is_whole() {
            true => reply(call, ShareReply::Acknowledged(results.take()), cx),
            false => _ = self.acknowledgements.insert(call, results),
        }
    }

    /// Applies one partition's acknowledgements. Returns whether they wait for the coordinator.
    fn apply(
        &mut self,
        (id, part): (QueueId, CallPart),
        asked: &ShareCall,
        batches: &[AcknowledgementBatch],
        partitions: &Partitions,
        now: Instant,
    ) -> Result<bool, ShareError> {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        queue.writes.is_draining &=
            queue.slot.is_some_and(|at| partitions.storage().is_leaving(at));
        if queue.writes.is_draining {
            return Err(ShareError::Log(ReadError::Moved));
        }
        queue.note_member(asked, self.serial + 1, now);
        let renewed = queue.lock_end(now);
        let state = queue.state.as_mut().ok_or(ShareError::NotLoaded)?;
        let start = state.start();
        let result = state.acknowledge(&asked.member, batches, (now, renewed), &queue.config);
        let must_wait = result.map_err(|error| match error {
            AcknowledgeError::InvalidRecordState(why) => ShareError::InvalidRecordState(why),
            AcknowledgeError::InvalidRequest(why) => ShareError::InvalidRequest(why),
        })?;
        for (first, end, kind) in batches.iter().flat_map(AcknowledgementBatch::runs) {
            let counted = |offset: Offset| offset.max(start).0;
            self.counts.acknowledged[kind as usize] += counted(end).abs_diff(counted(first));
        }
        // An offset below the start is ignored, but that start may be from before a reset.
        let is_below = batches.first().is_some_and(|batch| batch.first < start);
        if is_below {
            queue.validations.request(Validations::NO_FETCH, now);
        }
        let must_wait = must_wait || is_below;
        queue.writes.next.extend(must_wait.then_some(part));
        self.mark_ready(id);
        Ok(must_wait)
    }

    /// A session has ended. Its records are released at once, and their write is not awaited.
    pub(super) fn on_close(&mut self, asked: &ShareCall, now: Instant) {
        for partition in &asked.partitions {
            let Some(id) = self.find(&asked.group, *partition) else { continue };
            let queue = self.queues.get_mut(&id).expect("it is listed");
            if queue.members.get(&asked.member).is_some_and(|known| known.0 > asked.session) {
                continue;
            }
            queue.members.remove(&asked.member);
            if let Some(state) = &mut queue.state {
                state.release_all(&asked.member, now, &queue.config);
            }
            self.mark_ready(id);
        }
    }

    pub(super) fn send_writes(&mut self, cx: &mut Context<'_>) {
        for _ in 0..FUEL {
            let Some(id) = self.awaiting_write.pop_front() else { return };
            let Some(queue) = self.queues.get_mut(&id) else { continue };
            queue.writes.is_listed = false;
            if queue.wants_write() {
                self.begin_write(id, cx);
            }
        }
    }

    /// Starts a share-partition's next write, or a validation, or one after the other.
    fn begin_write(&mut self, id: QueueId, cx: &mut Context<'_>) {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let state = queue.state.as_mut().expect("it wants a write");
        let (stored, waiting) = (state.stored(), std::mem::take(&mut queue.writes.next));
        let Some(Changes { start, delivery_complete_count, batches }) = state.begin_write() else {
            if queue.validations.is_requested() {
                queue.writes.sent = waiting;
                self.validate(id, Validation { stored, write: None }, cx);
            } else {
                // The last write had the start offset that these have waited for.
                self.confirm(&waiting, Ok(()), cx);
            }
            return self.mark_ready(id);
        };
        queue.writes.sent = waiting;
        self.counts.writes += 1;
        let write = Box::new(Request::Write {
            key: queue.key.clone(),
            state_epoch: queue.state_epoch,
            leader_epoch: queue.leader_epoch,
            start,
            delivery_complete_count,
            batches,
        });
        match queue.validations.precedes_write(cx.now.instant) {
            true => self.validate(id, Validation { stored, write: Some(write) }, cx),
            false => self.send_write(id, write, cx),
        }
    }

    pub(super) fn send_write(&mut self, id: QueueId, write: Box<Request>, cx: &mut Context<'_>) {
        let (queue, call) = (&self.queues[&id], cx.next_call());
        self.pending.insert(call, (id, Pending::Write(queue.key.clone(), queue.leader_epoch)));
        cx.send(cx.shard, Message::Persist(call, write));
    }

    pub(super) fn on_written(
        &mut self,
        id: QueueId,
        result: Result<(), StateError>,
        cx: &mut Context<'_>,
    ) {
        self.counts.failed_writes += u64::from(result.is_err());
        let Some(queue) = self.queues.get_mut(&id) else { return };
        let (state, writes) = (queue.state.as_mut().expect("it has written"), &mut queue.writes);
        let sent = std::mem::take(&mut writes.sent);
        if let Err(error) = result {
            state.roll_back_write();
            self.on_failure(id, error, cx);
        } else {
            state.commit_write(&queue.config);
            (writes.failures, writes.pause) = (0, None);
            queue.validations.confirmed = Some(cx.now.instant);
        }
        self.confirm(&sent, result.map_err(error_of), cx);
    }

    /// A write or a validation has failed. The share-partition pauses, or is dropped.
    pub(super) fn on_failure(&mut self, id: QueueId, error: StateError, cx: &mut Context<'_>) {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        queue.writes.failures = queue.writes.failures.saturating_add(1);
        queue.writes.pause = Some(cx.now.instant.plus_ms(PAUSE_MS));
        let may_pass = error.is_retriable() || error == StateError::Unknown;
        if !may_pass || !queue.state.as_ref().is_some_and(SharePartition::has_stored_start) {
            self.remove(id, error_of(error), cx);
        }
    }

    /// Gives acknowledgements their result.
    pub(super) fn confirm(
        &mut self,
        parts: &[CallPart],
        result: Result<(), ShareError>,
        cx: &mut Context<'_>,
    ) {
        for &(call, index) in parts {
            let results = self.acknowledgements.get_mut(&call).expect("the call is not answered");
            results.put(index, result);
            if results.is_whole() {
                reply(call, ShareReply::Acknowledged(results.take()), cx);
                self.acknowledgements.remove(&call);
            }
        }
    }
}
