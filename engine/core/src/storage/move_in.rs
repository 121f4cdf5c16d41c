//! Logs that come from another directory: the steps that their owners ask for (`move_out`). The
//! manifest names a copy from its first byte on, as an empty log, so that a start knows it for one
//! that it may remove.

use std::sync::Arc;

use corelog_mem::SlabSlice;

use crate::file::PADDING;
use crate::id::{ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{Durability, FileAction, Notice, WriteSegment};
use crate::io::event::{Adopted, Failure, FileName, Outcome};
use crate::io::message::Message;
use crate::io::moving::MoveStep;
use crate::log::Pages;
use crate::storage::cut::Cutting;
use crate::storage::{LogSlot, Operation, Storage};

/// A copy that is being made.
#[derive(Debug)]
pub(super) struct Arrival {
    from: ShardId,
    /// What the manifest has of it. It takes no batches, and nobody reads it.
    slot: Option<LogSlot>,
    awaits: Awaits,
}

#[derive(Debug)]
enum Awaits {
    /// The last readers of files that the partition had here before.
    Readers,
    /// The removal of whatever else is left of it.
    Removal,
    /// A change of a file.
    Change,
    /// The barrier behind all of them; then it is this log.
    Barrier(Box<Adopted>),
    Manifest,
    /// The next step, or the metadata.
    Owner,
}

impl Arrival {
    fn answer(&mut self, result: Result<(), String>, cx: &mut Context<'_>) {
        self.awaits = Awaits::Owner;
        cx.send(self.from, Message::MoveDone(result));
    }
}

impl Storage {
    /// The owner of a partition asks for the next step.
    pub(crate) fn on_move_step(
        &mut self,
        (from, partition): (ShardId, TopicPartition),
        step: MoveStep,
        cx: &mut Context<'_>,
    ) {
        let mut awaits = Awaits::Change;
        match (step, self.refuses_copies()) {
            (MoveStep::Abort, _) => return self.drop_arrival(from, partition, cx),
            (_, Some(why)) => return cx.send(from, Message::MoveDone(Err(why.to_owned()))),
            (MoveStep::Begin, _) => {
                let new = Arrival { from, slot: None, awaits: Awaits::Readers };
                let old = self.arrivals.insert(partition, new).and_then(|old| old.slot);
                return old.into_iter().for_each(|slot| self.remove(slot, cx));
            }
            (MoveStep::Write(segment, at, bytes), _) => {
                let id = self.begin(Operation::Arriving(partition), cx);
                self.disk_took(bytes.len() as u64);
                let (bytes, durability) =
                    (vec![SlabSlice::padded(&bytes, PADDING)], Durability::AtBarrier);
                cx.fx.segments.push(WriteSegment { id, segment, at, bytes, durability, reach: at });
            }
            (MoveStep::Truncate(file, len), _) => {
                self.change_copy(partition, FileAction::Truncate(file, len), cx);
            }
            (MoveStep::Index(file, bytes), _) => {
                self.change_copy(
                    partition,
                    FileAction::WriteIndex(file, Pages { at: 0, bytes }),
                    cx,
                );
            }
            (MoveStep::Remove(file), _) => {
                self.change_copy(partition, FileAction::RemoveSegment(file), cx);
            }
            (MoveStep::Handover(log, epoch), _) => {
                let adopted = Adopted { log: *log, epoch, ..self.empty_log(partition) };
                awaits = Awaits::Barrier(Box::new(adopted));
                self.change_copy(partition, FileAction::Barrier, cx);
            }
        }
        if let Some(arrival) = self.arrivals.get_mut(&partition) {
            arrival.awaits = awaits;
        }
    }

    fn refuses_copies(&self) -> Option<&'static str> {
        let reasons = [
            (self.is_offline(), "that directory is offline"),
            // Before producers are refused for it.
            (
                self.lacks_disk() || !self.disk.has_room_for(self.limits.copy_slab_bytes as u64),
                "that directory has no room",
            ),
            (self.flusher.is_stopping(), "the broker stops"),
        ];
        reasons.into_iter().find_map(|(holds, why)| holds.then_some(why))
    }

    /// It gets its topic's configs when it is served.
    fn empty_log(&self, partition: TopicPartition) -> Adopted {
        Adopted::created(partition, self.version.start, Arc::clone(&self.defaults))
    }

    fn change_copy(&mut self, partition: TopicPartition, action: FileAction, cx: &mut Context<'_>) {
        let id = self.begin(Operation::Arriving(partition), cx);
        cx.file(id, action);
    }

    fn drop_arrival(&mut self, from: ShardId, partition: TopicPartition, cx: &mut Context<'_>) {
        if self.arrivals.get(&partition).is_some_and(|arrival| arrival.from == from)
            && let Some(slot) = self.arrivals.remove(&partition).and_then(|arrival| arrival.slot)
        {
            self.remove(slot, cx);
        }
    }

    /// An effect for a copy has ended.
    pub(super) fn on_arriving(
        &mut self,
        of: TopicPartition,
        outcome: &Outcome,
        cx: &mut Context<'_>,
    ) {
        let Some(mut arrival) = self.arrivals.remove(&of) else { return };
        match (std::mem::replace(&mut arrival.awaits, Awaits::Manifest), outcome) {
            (Awaits::Barrier(_), Outcome::Failed(failure)) => {
                cx.notice(Notice::DirectoryOffline(FileName::Directory, *failure));
                self.go_offline(cx);
            }
            (_, Outcome::Failed(Failure::Full)) => {
                arrival.answer(Err("that directory has no room".to_owned()), cx);
            }
            (_, Outcome::Failed(failure)) => {
                arrival.answer(Err(format!("its copy cannot be written: {failure:?}")), cx);
            }
            // Answered at the end of the turn.
            _ if self.is_offline() => {}
            (Awaits::Removal, _) => self.record_copy(&mut arrival, self.empty_log(of)),
            (Awaits::Barrier(adopted), _) => self.record_copy(&mut arrival, *adopted),
            _ => arrival.answer(Ok(()), cx),
        }
        self.arrivals.insert(of, arrival);
    }

    /// Has the manifest say that a copy is this log.
    fn record_copy(&mut self, arrival: &mut Arrival, adopted: Adopted) {
        let slot = self.adopt(adopted);
        arrival.slot.replace(slot).and_then(|before| self.take_log(before));
        if let Some(stored) = self.logs.get_mut(&slot) {
            stored.cutting = Cutting::Arrived;
            self.flusher.starts.insert(slot);
        }
    }

    /// Goes on with the copies for which readers, or the manifest, were waited for.
    pub(super) fn attend_arrivals(&mut self, cx: &mut Context<'_>) {
        let mut arrivals = std::mem::take(&mut self.arrivals);
        for (partition, arrival) in &mut arrivals {
            let stored = arrival.slot.and_then(|slot| self.logs.get(&slot));
            let is_recorded = stored.is_some_and(|one| matches!(one.cutting, Cutting::Settled));
            match (&arrival.awaits, self.refuses_copies()) {
                (Awaits::Readers | Awaits::Manifest, Some(why)) => {
                    arrival.answer(Err(why.to_owned()), cx);
                }
                (Awaits::Readers, None) if !self.has_files_of(*partition) => {
                    arrival.awaits = Awaits::Removal;
                    self.change_copy(*partition, FileAction::RemovePartition(*partition), cx);
                }
                (Awaits::Manifest, None) if is_recorded => arrival.answer(Ok(()), cx),
                _ => {}
            }
        }
        self.arrivals = arrivals;
    }

    /// Whether a partition that is asked to come back has not quite left yet.
    fn has_files_of(&self, partition: TopicPartition) -> bool {
        self.departures.is_of(partition) || self.deleted_files.has_log(partition)
    }

    /// Whether there is a copy of this partition.
    pub(crate) fn is_arriving(&self, partition: TopicPartition) -> bool {
        self.arrivals.contains_key(&partition)
    }

    /// The metadata say that a partition is here: its copy is its log.
    pub(crate) fn arrive(&mut self, partition: TopicPartition) -> Option<LogSlot> {
        let slot = self.arrivals.remove(&partition)?.slot?;
        self.reopen(slot);
        Some(slot)
    }

    /// Whether anything is left to do for a move, from here or to here.
    pub(crate) fn is_moving(&self) -> bool {
        !self.departures.is_empty() || !self.arrivals.is_empty() || self.deleted_files.has_logs()
    }
}
