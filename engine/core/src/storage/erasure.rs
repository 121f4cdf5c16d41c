//! Erases old copies of records, so that deleted ones do not stay on the disk
//! (docs/design/storage.md, erasure).
//!
//! Nothing here knows which records are deleted. Each round overwrites what the journal had at the
//! end of the previous round, unless commits have done so meanwhile, and closes the segments that
//! have been in a recycled file for an interval.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::file::SegmentId;
use crate::finding::{Finding, Findings};
use crate::id::{Instant, ShardId};
use crate::io::context::Context;
use crate::io::effect::FileAction;
use crate::io::event::{Failure, FileName, Health, Outcome};
use crate::io::setup::ShardSetup;
use crate::journal::old_bytes::OldBytes;
use crate::journal::ring::{FileSlot, Spot};
use crate::limits::{HOUSEKEEPING_MS, SEGMENT_WRITE_BYTES};
use crate::log::Log;
use crate::storage::{LogSlot, Operation, Storage};

/// Milliseconds from a start, or from the removal of a log, to the next round.
const SOON_MS: u64 = 60_000;

/// The latest time at which what an earlier start has left is due.
pub(super) const AFTER_START: Instant = Instant(SOON_MS * 1_000);

/// The kind of the finding that deleted records stay longer than the manual says.
pub(super) const ERASURE_LATE: &str = "erasure_late";

/// Milliseconds by which erasure must be behind for that finding.
pub(super) const LATE_MS: u64 = 300_000;

/// Bytes of one write of zeros. A commit waits for one at most.
const STEP_BYTES: u64 = SEGMENT_WRITE_BYTES;

/// Milliseconds between two such writes.
const PAUSE_MS: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The next round begins then.
    Waiting(Instant),
    /// Zeros are being written.
    Writing,
    /// The round goes on then.
    Paused(Instant),
    /// The next old bytes are in a file that is still needed. It is looked at in each turn, and
    /// then at the latest.
    Releasing(Instant),
}

/// The erasure of one shard.
#[derive(Debug)]
pub(super) struct Erasure {
    interval_ms: u64,
    stage: Stage,
    old: OldBytes,
    /// When the present round began.
    began: Instant,
    /// When recycled segments and rescue files are looked at again, if the round lasts so long.
    files_due: Instant,
    /// Whether a log was removed during this round.
    is_hastened: bool,
    /// Segments that may be followed by deleted records in their files, and when they are due.
    recycled: BTreeMap<LogSlot, (SegmentId, Instant)>,
}

impl Erasure {
    pub(super) fn new(setup: &ShardSetup) -> Erasure {
        let interval_ms = setup.limits.erase_interval_ms;
        Erasure {
            interval_ms,
            stage: Stage::Waiting(Instant::default().plus_ms(interval_ms.min(SOON_MS))),
            old: OldBytes::new(setup.limits.journal_file_bytes, &setup.formatted),
            began: Instant::default(),
            files_due: Instant::default(),
            is_hastened: false,
            recycled: BTreeMap::new(),
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        match self.stage {
            Stage::Waiting(at) | Stage::Paused(at) | Stage::Releasing(at) => Some(at),
            Stage::Writing => None,
        }
    }

    pub(super) fn add_findings(&self, shard: ShardId, now: Instant, findings: &mut Findings) {
        let lasted_ms = now.ms_since(self.began);
        if !matches!(self.stage, Stage::Waiting(_)) && lasted_ms >= LATE_MS {
            let problem = format!(
                "shard {} has been unable to erase deleted records from its journal for {} minutes",
                shard.0,
                lasted_ms / 60_000
            );
            let remedy = "free disk space, or repair the disk; erasure then continues by itself";
            findings.add(Finding::note(ERASURE_LATE, problem, remedy));
        }
    }

    /// Whether the oldest journal file should come free, although there is room.
    pub(super) fn awaits_release(&self) -> bool {
        matches!(self.stage, Stage::Releasing(_))
    }

    /// See [`OldBytes::note_commit`].
    pub(super) fn note_commit(&mut self, spot: Spot, bytes: u64, has_entries: bool) {
        self.old.note_commit(spot, bytes, has_entries);
    }

    /// A log was removed: its records need not wait for the interval.
    pub(super) fn hasten(&mut self, now: Instant) {
        if let Stage::Waiting(at) = &mut self.stage {
            *at = now.plus_ms(SOON_MS).min(*at);
            self.old.mark();
        } else {
            self.is_hastened = true;
        }
    }

    /// A log has come from another shard, which may have given it a recycled file.
    pub(super) fn note_received(&mut self, slot: LogSlot, log: &Log) {
        if log.watermarks().end().position.at > 0 {
            self.recycled.insert(slot, (active_segment(log), Instant::default()));
        }
    }

    /// A log is no more.
    pub(super) fn forget(&mut self, slot: LogSlot) {
        self.recycled.remove(&slot);
    }

    fn end_round(&mut self, now: Instant) {
        let most = if std::mem::take(&mut self.is_hastened) { SOON_MS } else { u64::MAX };
        self.stage = Stage::Waiting(now.plus_ms(self.interval_ms.min(most)));
        self.old.mark();
    }
}

fn active_segment(log: &Log) -> SegmentId {
    log.segment_id(log.watermarks().end().position.segment)
}

impl Storage {
    /// A segment has got the file of a deleted one.
    pub(crate) fn note_recycled(&mut self, slot: LogSlot, segment: SegmentId, now: Instant) {
        self.erasure.recycled.insert(slot, (segment, now.plus_ms(self.erasure.interval_ms)));
    }

    /// Begins or continues a round, if it is time. It precedes the turn's commits, which would
    /// otherwise take each file of a crowded journal as soon as it is free.
    pub(super) fn erase(&mut self, cx: &mut Context<'_>) {
        match self.erasure.stage {
            Stage::Waiting(at) | Stage::Paused(at) if at > cx.now.instant => {}
            Stage::Writing => {}
            _ if !self.is_working() => {}
            stage => {
                let (now, begins) = (cx.now.instant, matches!(stage, Stage::Waiting(_)));
                if begins {
                    self.erasure.began = now;
                }
                if begins || self.erasure.files_due <= now {
                    self.erasure.files_due = now.plus_ms(self.erasure.interval_ms.min(SOON_MS));
                    self.close_recycled(cx);
                    // A new manifest needs room.
                    if !self.lacks_disk() {
                        self.flusher.releasing.spent.request_manifest();
                    }
                }
                self.erase_journal(cx);
            }
        }
    }

    /// A closed segment's file is truncated to its records.
    fn close_recycled(&mut self, cx: &mut Context<'_>) {
        let logs = &self.logs;
        // A log that is being cut or moved has its turn in the next round.
        let is_open = |slot: &LogSlot| logs.get(slot).is_none_or(|stored| stored.is_open());
        let all = &mut self.erasure.recycled;
        let due = all.extract_if(.., |slot, (_, at)| *at <= cx.now.instant && is_open(slot));
        for (slot, (segment, _)) in Vec::from_iter(due) {
            let stored = self.logs.get(&slot).filter(|stored| stored.health == Health::Online);
            if stored.is_some_and(|stored| active_segment(&stored.log) == segment) {
                self.close_segment(slot, cx.now);
            }
        }
    }

    /// Erases the free files, oldest first. Then it frees the others, and at last the file that is
    /// being filled. So the commits that are left always follow each other.
    fn erase_journal(&mut self, cx: &mut Context<'_>) {
        let (now, durable) = (cx.now.instant, self.commits.durable());
        let is_idle = !self.commits_open();
        // On a full disk no file is released, and commits need the rest of this one.
        let may_close = !self.disk.is_full() && !self.flusher.releasing.lacks_room();
        let (ring, erasure) = (self.commits.ring(), &mut self.erasure);
        let free = ring.free().find_map(|slot| Some((slot, erasure.old.of(slot)?)));
        if free.is_none() && ring.used().all(|(slot, _)| erasure.old.of(slot).is_none()) {
            return erasure.end_round(now);
        }
        // A recovery that finds no commit of this start takes the journal for lost.
        let has_commit = ring.used().next().is_none_or(|(_, first)| first <= durable);
        if let Some((slot, old)) = free.clone().filter(|_| has_commit) {
            let bytes = old.start..old.end.min(old.start + STEP_BYTES);
            erasure.stage = Stage::Writing;
            ring.hold(Some(slot));
            let id = self.begin(Operation::Erase(slot, bytes.clone()), cx);
            return cx.file(id, FileAction::EraseJournal(slot.0, bytes));
        }
        erasure.stage = Stage::Releasing(now.plus_ms(HOUSEKEEPING_MS));
        if free.is_none() && ring.used().count() == 1 && ring.free_files() > 0 && may_close {
            ring.close();
            if is_idle {
                self.submit_empty(durable, cx);
            }
        }
        // Time brings the barrier and the manifest record that release a file.
        self.flusher.appended(cx.now);
    }

    /// Zeros have been written, or could not be.
    pub(super) fn on_erased(
        &mut self,
        slot: FileSlot,
        bytes: Range<u64>,
        outcome: &Outcome,
        cx: &mut Context<'_>,
    ) {
        self.commits.ring().hold(None);
        let pause_ms = match outcome {
            // An overwrite needs space on some file systems.
            Outcome::Failed(Failure::Full) => HOUSEKEEPING_MS,
            Outcome::Failed(failure) => {
                if !self.is_offline() {
                    self.shard_offline(FileName::Journal(slot.0), *failure, cx);
                }
                return;
            }
            Outcome::Done | Outcome::Read(_) => {
                let is_whole = bytes.end - bytes.start == STEP_BYTES;
                self.erasure.old.note_replaced(slot, bytes);
                if is_whole { PAUSE_MS } else { 0 }
            }
        };
        self.erasure.stage = Stage::Paused(cx.now.instant.plus_ms(pause_ms));
    }
}
