//! Logs that come from another directory: the steps that their owners ask for (`move_out`). The
//! manifest names a copy from its first byte on, as an empty log, so that a start knows it for one
//! that it may remove.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_mem::SlabSlice;

use crate::file::PADDING;
use crate::id::{ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{Durability, FileAction, Notice, WriteSegment};
use crate::io::event::{Adopted, Failure, FileName, Outcome};
use crate::io::message::Message;
use crate::io::moving::MoveStep;
use crate::io::setup::ShardSetup;
use crate::log::{LogConfig, Pages};
use crate::storage::cut::Cutting;
use crate::storage::deletion::DeletedFiles;
use crate::storage::disk::DiskRoom;
use crate::storage::removal::Departed;
use crate::storage::transfers::Transfers;
use crate::storage::{LogSlot, Operation, Pending, Stored};

/// The parts of the storage that arrivals borrow for one step.
pub(super) struct ArrivalView<'a> {
    pub(super) logs: &'a BTreeMap<LogSlot, Stored>,
    pub(super) pending: &'a mut Pending,
    pub(super) disk: &'a DiskRoom,
    pub(super) deleted_files: &'a DeletedFiles,
    pub(super) departed: &'a Departed,
    /// Knows the partitions of which another shard of the directory has a log, or its files.
    pub(super) transfers: &'a Transfers,
    pub(super) is_offline: bool,
    pub(super) is_stopping: bool,
    /// The partition that is being copied to another directory.
    pub(super) departing: Option<TopicPartition>,
}

impl ArrivalView<'_> {
    fn change_copy(&mut self, partition: TopicPartition, action: FileAction, cx: &mut Context<'_>) {
        let id = Operation::Arriving(partition).begin(self.pending, cx);
        cx.file(id, action);
    }

    /// Whether a partition that is asked to come back has not quite left yet.
    fn has_files_of(&self, partition: TopicPartition) -> bool {
        self.departing == Some(partition)
            || self.deleted_files.has_log(partition)
            || self.departed.is_deferred(partition)
            || self.transfers.is_lent(partition)
    }
}

/// A change that the storage must make after a step of an arrival.
#[derive(Debug)]
pub(super) enum ArrivalAction {
    /// Count these bytes as written to the disk.
    Written(u64),
    /// Adopt this log as the copy, and pass its slot to [`Arrivals::set_slot`].
    Record(Box<Adopted>),
    /// Remove this copy with its files.
    Remove(LogSlot),
    /// Take the directory offline: a barrier has failed.
    GoOffline,
}

/// The logs that are being copied to this shard.
#[derive(Debug)]
pub(super) struct Arrivals {
    copies: BTreeMap<TopicPartition, Arrival>,
    /// The number of this start of the broker.
    start: u32,
    defaults: Arc<LogConfig>,
    piece_bytes: u64,
}

/// A copy that is being made.
#[derive(Debug)]
struct Arrival {
    from: ShardId,
    /// What the manifest has of it. It takes no batches, and nobody reads it.
    slot: Option<LogSlot>,
    awaits: Awaits,
    /// Bytes that the log had at the beginning, less those that were written.
    bytes_to_come: u64,
    /// Whether the last step was the handover.
    is_whole: bool,
}

#[derive(Debug)]
enum Awaits {
    /// The last readers of files that the partition had here before.
    Readers,
    /// The removal of whatever else is left of it.
    Removal,
    /// A change of a file.
    Change,
    /// A barrier before the last.
    Sync,
    /// The barrier behind all of them; then it is this log.
    Barrier(Box<Adopted>),
    Manifest,
    /// The next step, or the metadata.
    Owner,
}

impl Arrival {
    fn answer(&mut self, result: Result<(), String>, cx: &mut Context<'_>) {
        self.awaits = Awaits::Owner;
        self.is_whole &= result.is_ok();
        cx.send(self.from, Message::MoveDone(result));
    }
}

impl Arrivals {
    pub(super) fn new(setup: &ShardSetup) -> Arrivals {
        Arrivals {
            copies: BTreeMap::new(),
            start: setup.start,
            defaults: setup.defaults.clone(),
            piece_bytes: setup.limits.copy_slab_bytes as u64,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.copies.is_empty()
    }

    /// Bytes that the copies still need. A refused move is not retried, so spare files must give
    /// way beforehand.
    pub(super) fn bytes_to_come(&self) -> u64 {
        self.copies.values().map(|arrival| arrival.bytes_to_come).sum()
    }

    /// The owner of a partition asks for the next step.
    pub(super) fn on_move_step(
        &mut self,
        (from, partition): (ShardId, TopicPartition),
        step: MoveStep,
        view: &mut ArrivalView<'_>,
        cx: &mut Context<'_>,
    ) -> Option<ArrivalAction> {
        let (mut awaits, mut action) = (Awaits::Change, None);
        let is_whole = matches!(step, MoveStep::Handover(..));
        let mut file_action = None;
        let mut change = |wanted| file_action = Some(wanted);
        match (step, self.refuses_copies(view)) {
            (MoveStep::Abort, _) => return self.drop_arrival(from, partition),
            (_, Some(why)) => {
                cx.send(from, Message::MoveDone(Err(why.to_owned())));
                return None;
            }
            (MoveStep::Begin(bytes_to_come), _) => {
                let awaits = Awaits::Readers;
                let new = Arrival { from, slot: None, awaits, bytes_to_come, is_whole };
                let old = self.copies.insert(partition, new).and_then(|old| old.slot);
                return old.map(ArrivalAction::Remove);
            }
            (MoveStep::Write(segment, at, bytes), _) => {
                let id = Operation::Arriving(partition).begin(view.pending, cx);
                action = Some(ArrivalAction::Written(bytes.len() as u64));
                let (bytes, durability) =
                    (vec![SlabSlice::padded(&bytes, PADDING)], Durability::AtBarrier);
                cx.fx.segments.push(WriteSegment { id, segment, at, bytes, durability, reach: at });
            }
            (MoveStep::Truncate(file, len), _) => change(FileAction::Truncate(file, len)),
            (MoveStep::Index(file, bytes), _) => {
                change(FileAction::WriteIndex(file, Pages { at: 0, bytes }));
            }
            (MoveStep::Remove(file), _) => change(FileAction::RemoveSegment(file)),
            (MoveStep::Sync, _) => {
                awaits = Awaits::Sync;
                change(FileAction::Barrier);
            }
            (MoveStep::Reopen, _) => {
                awaits = Awaits::Manifest;
                action = Some(ArrivalAction::Record(self.empty_log(partition).into()));
            }
            (MoveStep::Handover(log, epoch), _) => {
                let adopted = Adopted { log: *log, epoch, ..self.empty_log(partition) };
                awaits = Awaits::Barrier(Box::new(adopted));
                change(FileAction::Barrier);
            }
        }
        file_action.into_iter().for_each(|wanted| view.change_copy(partition, wanted, cx));
        let arrival = self.copies.get_mut(&partition).filter(|arrival| arrival.from == from);
        let arrival = arrival.expect("a step goes to the shard on which its move began");
        (arrival.awaits, arrival.is_whole) = (awaits, is_whole);
        if let Some(ArrivalAction::Written(bytes)) = action {
            arrival.bytes_to_come = arrival.bytes_to_come.saturating_sub(bytes);
        }
        action
    }

    fn refuses_copies(&self, view: &ArrivalView<'_>) -> Option<&'static str> {
        let reasons = [
            (view.is_offline, "that directory is offline"),
            // Before producers are refused for it.
            (
                !view.disk.is_open() || !view.disk.has_room_for(self.piece_bytes),
                "that directory has no room",
            ),
            (view.is_stopping, "the broker stops"),
        ];
        reasons.into_iter().find_map(|(holds, why)| holds.then_some(why))
    }

    /// It gets its topic's configs when it is served.
    fn empty_log(&self, partition: TopicPartition) -> Adopted {
        Adopted::created(partition, self.start, Arc::clone(&self.defaults))
    }

    fn drop_arrival(&mut self, from: ShardId, partition: TopicPartition) -> Option<ArrivalAction> {
        self.copies.get(&partition).filter(|arrival| arrival.from == from)?;
        self.copies.remove(&partition)?.slot.map(ArrivalAction::Remove)
    }

    /// An effect for a copy has ended.
    pub(super) fn on_arriving(
        &mut self,
        of: TopicPartition,
        outcome: &Outcome,
        view: &ArrivalView<'_>,
        cx: &mut Context<'_>,
    ) -> Option<ArrivalAction> {
        let arrival = self.copies.get_mut(&of)?;
        match (std::mem::replace(&mut arrival.awaits, Awaits::Manifest), outcome) {
            (Awaits::Sync | Awaits::Barrier(_), Outcome::Failed(failure)) => {
                cx.notice(Notice::DirectoryOffline(FileName::Directory, *failure));
                return Some(ArrivalAction::GoOffline);
            }
            (_, Outcome::Failed(Failure::Full)) => {
                arrival.answer(Err("that directory has no room".to_owned()), cx);
            }
            (_, Outcome::Failed(failure)) => {
                arrival.answer(Err(format!("its copy cannot be written: {failure:?}")), cx);
            }
            // Answered at the end of the turn.
            _ if view.is_offline => {}
            (Awaits::Removal, _) => return Some(ArrivalAction::Record(self.empty_log(of).into())),
            (Awaits::Barrier(adopted), _) => return Some(ArrivalAction::Record(adopted)),
            _ => arrival.answer(Ok(()), cx),
        }
        None
    }

    /// Sets the slot of a partition's copy, and returns the previous one.
    pub(super) fn set_slot(&mut self, partition: TopicPartition, slot: LogSlot) -> Option<LogSlot> {
        self.copies.get_mut(&partition)?.slot.replace(slot)
    }

    /// Goes on with the copies for which readers, or the manifest, were waited for.
    pub(super) fn attend_arrivals(&mut self, view: &mut ArrivalView<'_>, cx: &mut Context<'_>) {
        // Without a copy, a refusal must not count as a demand for space.
        if self.copies.is_empty() {
            return;
        }
        let refusal = self.refuses_copies(view);
        for (partition, arrival) in &mut self.copies {
            let stored = arrival.slot.and_then(|slot| view.logs.get(&slot));
            let is_recorded = stored.is_some_and(|one| matches!(one.cutting, Cutting::Settled));
            match (&arrival.awaits, refusal) {
                (Awaits::Readers | Awaits::Manifest, Some(why)) => {
                    arrival.answer(Err(why.to_owned()), cx);
                }
                (Awaits::Readers, None) if !view.has_files_of(*partition) => {
                    arrival.awaits = Awaits::Removal;
                    view.change_copy(*partition, FileAction::RemovePartition(*partition), cx);
                }
                (Awaits::Manifest, None) if is_recorded => arrival.answer(Ok(()), cx),
                _ => {}
            }
        }
    }

    /// Whether there is a copy of this partition.
    pub(super) fn is_arriving(&self, partition: TopicPartition) -> bool {
        self.copies.contains_key(&partition)
    }

    /// Whether its copy is whole and durable.
    pub(super) fn has_whole_copy(&self, partition: TopicPartition) -> bool {
        let arrival = self.copies.get(&partition);
        arrival.is_some_and(|one| one.is_whole && matches!(one.awaits, Awaits::Owner))
    }

    /// The metadata say that a partition is here: its copy is its log.
    pub(super) fn arrive(&mut self, partition: TopicPartition) -> Option<LogSlot> {
        self.copies.remove(&partition)?.slot
    }
}
