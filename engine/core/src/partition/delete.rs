//! As owner: the deletion of records, from the start of a log (KIP-107) or from its end (`cut`). It
//! is answered when no crash can bring them back.

use crate::answers::Answers;
use crate::id::Offset;
use crate::io::context::Context;
use crate::io::message::{Answer, CallPart, Message, OwnerCall};
use crate::io::request::{DeletedRange, Deletion};
use crate::limits::HIGHEST_END;
use crate::log::ReadError;
use crate::partition::Partitions;
use crate::replica::Replica;
use crate::storage::LogSlot;

/// A deletion call that is not answered.
#[derive(Debug)]
pub(super) struct DeleteCall {
    answers: Answers<Result<Offset, ReadError>>,
    /// The logs that it waits for, or has waited for.
    slots: Vec<LogSlot>,
}

/// Somebody who waits for a log to start at an offset, or later.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deleting {
    start: Offset,
    pub(super) part: CallPart,
}

impl Partitions {
    pub(super) fn delete_call(
        &mut self,
        call: OwnerCall,
        parts: &[Deletion],
        cx: &mut Context<'_>,
    ) {
        self.deletes
            .insert(call, DeleteCall { answers: Answers::new(parts.len()), slots: Vec::new() });
        for (part, deletion) in (0..).zip(parts) {
            if let Err(error) = self.delete((call, part), deletion, cx) {
                self.deleted((call, part), Err(error), cx);
            }
        }
        if parts.is_empty() {
            self.finish_delete(call, cx);
        }
    }

    /// As Kafka's `Partition.deleteRecordsOnLeader`.
    fn delete(
        &mut self,
        part: CallPart,
        deletion: &Deletion,
        cx: &mut Context<'_>,
    ) -> Result<(), ReadError> {
        let (slot, log) = self.log(deletion.partition, None)?;
        if self.storage.is_leaving(slot) {
            return Err(ReadError::Moved);
        }
        let is_allowed = match deletion.range {
            DeletedRange::Before(_)
            | DeletedRange::Unmirrored(_)
            | DeletedRange::UnmirroredCheck(_) => self.leads(slot, deletion.partition),
            _ => self.follows(slot, deletion.partition),
        };
        if !is_allowed || self.all[&slot].is_restarting {
            return Err(ReadError::NotLeader);
        }
        let (high, start) = (log.high_watermark_offset(), log.log_start());
        let before = match deletion.range {
            DeletedRange::Before(before) => before.unwrap_or(high),
            DeletedRange::Damaged => unreachable!("a skip goes to the repairs"),
            DeletedRange::Unmirrored(offset) => {
                self.check_unmirrored(slot, offset.max(start))?;
                self.cut(slot, part, DeletedRange::Unmirrored(offset.max(start)));
                return Ok(());
            }
            DeletedRange::UnmirroredCheck(offset) => {
                let checked = self.check_reversible(slot, offset.max(start));
                return checked.map(|()| self.deleted(part, Ok(offset), cx));
            }
            DeletedRange::From(offset)
            | DeletedRange::All(offset)
            | DeletedRange::Diverged(offset) => {
                if !(Offset::ZERO..=HIGHEST_END).contains(&offset) {
                    return Err(ReadError::OutOfRange { start, end: high });
                }
                self.cut(slot, part, deletion.range);
                return Ok(());
            }
        };
        if before < Offset::ZERO || before > high {
            return Err(ReadError::OutOfRange { start, end: high });
        }
        if before > start {
            self.storage.delete_before(slot, before);
        }
        let partition = self.all.entry(slot).or_default();
        partition.deleting.push(Deleting { start: before, part });
        self.deletes.get_mut(&part.0).into_iter().for_each(|call| call.slots.push(slot));
        if before <= start {
            self.on_started(slot, cx);
        }
        Ok(())
    }

    /// Answers the deletions that the log start offsets of all live replicas have passed.
    pub(super) fn on_started(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let partition = self.all.get_mut(&slot).filter(|one| !one.deleting.is_empty());
        let (Some(partition), Ok(log)) = (partition, self.storage.log(slot)) else { return };
        let start = match &partition.replica {
            Replica::Leader(leader) => {
                leader.low_watermark(&self.replication.view(log, &self.placement, cx))
            }
            _ => log.log_start(),
        };
        let done: Vec<_> = partition.deleting.extract_if(.., |one| one.start <= start).collect();
        done.into_iter().for_each(|one| self.deleted(one.part, Ok(start), cx));
    }

    /// Raises a follower's log start offset towards its leader's, up to the high watermark.
    pub(crate) fn follow_log_start(&mut self, slot: LogSlot, leaders: Offset) {
        if self.all.get(&slot).is_some_and(|one| one.replica.follows()) {
            self.adopt_log_start(slot, leaders);
        }
    }

    /// Makes up for a deletion that a leader has missed, if it has damage in the deleted records.
    /// No repair brings those back, and an election of a follower would delete them as well.
    /// The sound records after the damage stay, since a follower may have a shorter retention.
    pub(crate) fn delete_damage_that_followers_deleted(&mut self, slot: LogSlot) {
        let leader = self.all.get_mut(&slot).and_then(|one| one.replica.leader_mut());
        let Some(start) = leader.and_then(|leader| leader.lowest_start_in_isr()) else { return };
        let Ok(log) = self.storage.log(slot) else { return };
        let deleted = log.damage().filter(|damage| damage.from < start);
        if let Some(until) = deleted.map(|damage| damage.until).max() {
            self.adopt_log_start(slot, start.min(until));
        }
    }

    fn adopt_log_start(&mut self, slot: LogSlot, start: Offset) {
        let Ok(log) = self.storage.log(slot) else { return };
        let start = start.min(log.high_watermark_offset());
        if start > log.log_start() {
            self.storage.delete_before(slot, start);
        }
    }

    /// Who waits for a partition to start elsewhere will not see it.
    pub(super) fn fail_deletes(&mut self, slot: LogSlot, error: ReadError, cx: &mut Context<'_>) {
        self.end_restart(slot, Err(error));
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let starts = std::mem::take(&mut partition.deleting).into_iter().map(|one| one.part);
        let cuts = std::mem::take(&mut partition.cuts).into_iter().map(|cut| cut.part);
        starts.chain(cuts).for_each(|part| self.deleted(part, Err(error), cx));
    }

    /// Nobody waits for a deletion any more. It goes on.
    pub(super) fn end_delete(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        let Some(ended) = self.deletes.remove(&call) else { return };
        for slot in ended.slots {
            if let Some(partition) = self.all.get_mut(&slot) {
                partition.deleting.retain(|one| one.part.0 != call);
            }
        }
        cx.send(call.from, Message::Answer(call.id, Answer::Delete(Vec::new())));
    }

    pub(super) fn deleted(
        &mut self,
        (call, part): CallPart,
        result: Result<Offset, ReadError>,
        cx: &mut Context<'_>,
    ) {
        let Some(open) = self.deletes.get_mut(&call) else { return };
        open.answers.put(part, result);
        if open.answers.is_whole() {
            self.finish_delete(call, cx);
        }
    }

    fn finish_delete(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        let Some(mut done) = self.deletes.remove(&call) else { return };
        cx.send(call.from, Message::Answer(call.id, Answer::Delete(done.answers.take())));
    }
}
