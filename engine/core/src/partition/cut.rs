//! As owner: logs that lose their last records, one cut after the other. The storage settles the
//! log; then its index and its batches tell what it was before; and it goes on from there.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::id::Offset;
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice};
use crate::io::message::CallPart;
use crate::io::notice::ClusterNotice;
use crate::io::notice::lane::LaneNotice;
use crate::io::request::DeletedRange;
use crate::log::{CutSearch, CutStep, KeptRecords, ReadError, Window};
use crate::partition::unmirrored::reopens_stored;
use crate::partition::{Interrupted, PartitionNews, Partitions, Purpose};
use crate::storage::{LogSlot, Successor};

/// A cut that is not answered.
#[derive(Debug)]
pub(super) struct Cut {
    pub(super) part: CallPart,
    range: DeletedRange,
    /// Once the log is settled.
    search: Option<CutSearch>,
    /// The acknowledged records that are yet to be kept aside; `None` until they are known.
    to_keep: Option<VecDeque<KeptRecords>>,
}

impl Partitions {
    /// Cuts a log, once it has been cut as was asked before.
    pub(super) fn cut(&mut self, slot: LogSlot, part: CallPart, range: DeletedRange) {
        let partition = self.all.entry(slot).or_default();
        partition.cuts.push_back(Cut { part, range, search: None, to_keep: None });
        if partition.cuts.len() == 1 {
            self.start_cut(slot);
        }
    }

    /// Starts the first of a log's truncations, if it has any.
    fn start_cut(&mut self, slot: LogSlot) {
        match self.all.get(&slot).and_then(|one| one.cuts.front()).map(|cut| cut.range) {
            Some(DeletedRange::From(offset)) => self.storage.settle_from(slot, offset),
            Some(DeletedRange::All(next)) => self.storage.replace(slot, Successor::Empty(next)),
            Some(DeletedRange::Diverged(at)) => self.storage.replace(slot, Successor::Diverged(at)),
            Some(_) => self.storage.settle(slot),
            None => {}
        }
    }

    /// Nothing is under way for a log.
    pub(super) fn on_settled(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(cut) = self.all.get_mut(&slot).and_then(|one| one.cuts.front_mut()) else {
            return;
        };
        match cut.range {
            DeletedRange::From(offset) => {
                cut.search = Some(CutSearch::new(offset));
                self.go_on_cutting(slot, cx);
            }
            DeletedRange::Unmirrored(offset) => {
                cut.search = Some(CutSearch::new(offset));
                let Ok(log) = self.storage.log(slot) else { return };
                // An election, a compaction or a seal may have come while the log settled.
                match (self.leads(slot, log.partition()), self.check_unmirrored(slot, offset)) {
                    (true, Ok(())) => self.go_on_cutting(slot, cx),
                    (true, Err(error)) => self.fail_cut(slot, error, cx),
                    (false, _) => self.fail_cut(slot, ReadError::NotLeader, cx),
                }
            }
            _ => {}
        }
    }

    /// Takes the next step to find out what a log was.
    pub(super) fn go_on_cutting(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let (acknowledged, unstored) = (partition.unreplicated_end, partition.unstored_from);
        let Some(cut) = partition.cuts.front_mut() else { return };
        let (Some(search), Ok(log)) = (&mut cut.search, self.storage.log(slot)) else { return };
        if let Some(piece) = cut.to_keep.as_mut().and_then(VecDeque::pop_front) {
            return self.storage.keep(slot, FileAction::KeepRecords(piece), cx);
        }
        let (part, from) = (cut.part, search.offset());
        match search.next(log) {
            CutStep::Nothing => {
                self.storage.reopen(slot);
                self.on_cut(slot, cx);
            }
            CutStep::NeedIndex(segment) => {
                self.await_index(slot, segment, Interrupted::Cut(part), cx);
            }
            CutStep::Look(window) => self.look(slot, window, Purpose::Cut, cx),
            CutStep::Found(image, producers) => {
                let is_unmirrored = matches!(cut.range, DeletedRange::Unmirrored(_));
                if is_unmirrored && reopens_stored(log, unstored, producers.as_ref()) {
                    return self.fail_cut(slot, ReadError::Immovable, cx);
                }
                if cut.to_keep.is_some() {
                    let from = from.max(log.watermarks().log_start());
                    let notice = match log.high_watermark_offset() {
                        high if is_unmirrored => LaneNotice::SetAside(log.partition(), from..high),
                        high if from < high => LaneNotice::Kept(log.partition(), from..high),
                        _ => LaneNotice::KeptUnreplicated(log.partition(), from..acknowledged),
                    };
                    report(notice, cx);
                } else {
                    let pieces = match is_unmirrored {
                        true => KeptRecords::all(log, &image),
                        false => KeptRecords::of(log, from, acknowledged, &image),
                    };
                    if !cut.to_keep.insert(pieces).is_empty() {
                        // The search is repeated afterwards: the log start may move meanwhile.
                        *search = CutSearch::new(from);
                        return self.go_on_cutting(slot, cx);
                    }
                }
                self.storage.cut(slot, *image, producers);
                self.on_begun(slot, cx);
            }
        }
    }

    /// A log has its new image, which the manifest has yet to record.
    pub(super) fn on_begun(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let (Some(partition), Ok(log)) = (self.all.get_mut(&slot), self.storage.log(slot)) else {
            return;
        };
        let (start, end) = (log.log_start(), log.watermarks().end().offset);
        partition.unreplicated_end = partition.unreplicated_end.min(end);
        if let Some(leader) = partition.replica.leader_mut() {
            leader.on_cut(end, cx.now.instant);
        }
        for one in std::mem::take(&mut partition.deleting) {
            // It was the log before that was to start elsewhere.
            self.deleted(one.part, Err(ReadError::OutOfRange { start, end }), cx);
        }
    }

    /// Stored batches have come for that, or not.
    pub(super) fn on_cut_window(
        &mut self,
        slot: LogSlot,
        window: Window,
        bytes: Result<Bytes, ReadError>,
        cx: &mut Context<'_>,
    ) {
        let Some(cut) = self.all.get_mut(&slot).and_then(|one| one.cuts.front_mut()) else {
            return;
        };
        let (Some(search), Ok(log)) = (&mut cut.search, self.storage.log(slot)) else { return };
        match bytes.and_then(|bytes| search.take(log, window, &bytes)) {
            Ok(()) => self.go_on_cutting(slot, cx),
            Err(error) => self.fail_cut(slot, error, cx),
        }
    }

    /// What a log was cannot be read: it stays what it is.
    pub(super) fn fail_cut(&mut self, slot: LogSlot, error: ReadError, cx: &mut Context<'_>) {
        self.storage.reopen(slot);
        self.end_cut(slot, Err(error), cx);
    }

    /// A log is cut, durably.
    pub(super) fn on_cut(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Ok(log) = self.storage.log(slot) else { return };
        let end = log.watermarks().end().offset;
        let first = self.all.get(&slot).and_then(|one| one.cuts.front());
        if first.is_some_and(|cut| matches!(cut.range, DeletedRange::Unmirrored(_))) {
            self.decided.push_back(PartitionNews::SetAside(log.partition()));
        }
        self.wake_watchers(slot);
        self.end_cut(slot, Ok(end), cx);
    }

    fn end_cut(&mut self, slot: LogSlot, result: Result<Offset, ReadError>, cx: &mut Context<'_>) {
        let Some(partition) = self.all.get_mut(&slot) else { return };
        let Some(done) = partition.cuts.pop_front() else {
            if self.end_restart(slot, result) {
                self.take_role(slot, cx);
            }
            return;
        };
        self.start_cut(slot);
        self.deleted(done.part, result, cx);
    }
}

fn report(notice: LaneNotice, cx: &mut Context<'_>) {
    cx.notice(Notice::Cluster(ClusterNotice::Lane(notice)));
}
