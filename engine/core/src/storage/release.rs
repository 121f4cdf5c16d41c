//! The release of the journal: one barrier for all segments, then a manifest record that says how
//! far each is synced, and only then may the journal behind it be overwritten.
//!
//! What the manifest is told comes in parts, one for each turn at most, and the last says which
//! commits are needed. Nothing else is told meanwhile. Where the manifest has grown too long, the
//! parts are of one that replaces it, which is no manifest before it is whole.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::file::RescueFile;
use crate::id::TopicPartition;
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice};
use crate::io::event::{Failure, FileName, Outcome};
use crate::io::handover::HandoverStep;
use crate::journal::commit::Seq;
use crate::limits::{BARRIER_INDEX_BYTES, BARRIER_LOGS, ManifestLimits};
use crate::log::{Log, ManifestUpdate, SyncPoint};
use crate::manifest::parts::Part;
use crate::manifest::record::{Header, Record};
use crate::storage::spent_rescues::SpentRescues;
use crate::storage::{LogSlot, Operation, Storage};

/// Half journal files of bytes that commits refer to, before they are recorded.
const DIRECT_BARRIER: u64 = 4;

/// Where the release of the journal stands.
#[derive(Debug)]
enum Stage {
    Idle,
    /// A barrier is under way; these logs may be recorded when it has passed.
    Barrier(Vec<(LogSlot, SyncPoint)>),
    /// A part for the manifest is being written.
    Writing(Writing),
    /// The manifest could not grow (the disk was full); to be tried again.
    Waiting(Writing),
}

/// What the manifest is being told.
#[derive(Debug)]
struct Writing {
    /// In order of slots.
    logs: Vec<(LogSlot, SyncPoint)>,
    way: Way,
    /// The part under way.
    bytes: Bytes,
    /// With the last part, the first commit that is needed.
    needed: Option<Seq>,
}

/// How it is told.
#[derive(Clone, Copy, Debug)]
enum Way {
    /// In appends: logs before `told` are in durable ones, those before `update` in that under
    /// way.
    Append { told: usize, update: usize },
    /// By a manifest that replaces it: `written` bytes of it are, all logs before `next` are in
    /// those or in the part under way.
    Replace { written: u64, next: LogSlot },
}

/// State of the release.
#[derive(Debug)]
pub(crate) struct Releasing {
    stage: Stage,
    /// Rescue files that the manifest names, with their lengths, and those it is still to name.
    rescues: BTreeMap<RescueFile, u64>,
    unnamed: BTreeMap<RescueFile, u64>,
    pub(super) spent: SpentRescues,
    /// Bytes of the manifest.
    manifest_bytes: u64,
    /// Bytes that it had when it was last made anew.
    manifest_live: u64,
}

impl Way {
    const ANEW: Way = Way::Replace { written: 0, next: LogSlot(0) };
}

impl Releasing {
    pub(crate) fn new(manifest_bytes: u64, rescues: BTreeMap<RescueFile, u64>) -> Releasing {
        Releasing {
            stage: Stage::Idle,
            rescues,
            unnamed: BTreeMap::new(),
            spent: SpentRescues::default(),
            manifest_bytes,
            manifest_live: manifest_bytes,
        }
    }

    /// A rescue file is durable: the next manifest write names it.
    pub(crate) fn name_rescue(&mut self, file: RescueFile, bytes: u64) {
        self.unnamed.insert(file, bytes);
    }

    /// A partition's log is gone. Its rescue files are to go too, also one that is being written.
    pub(super) fn give_up_rescues(&mut self, of: TopicPartition, pending: Option<RescueFile>) {
        for files in [&mut self.rescues, &mut self.unnamed] {
            let own = files.extract_if(.., |file, _| file.partition == of);
            self.spent.add(own.map(|(file, _)| file));
        }
        self.spent.add(pending);
    }

    /// The names of rescue files that no manifest write has had yet.
    fn name_rescues(&mut self) -> Vec<Record> {
        let unnamed = std::mem::take(&mut self.unnamed);
        let records = unnamed.iter().map(|(file, bytes)| named(*file, *bytes)).collect();
        self.rescues.extend(unnamed);
        records
    }

    /// Whether what is under way says something of a log.
    pub(super) fn covers(&self, slot: LogSlot) -> bool {
        let logs = match &self.stage {
            Stage::Idle => return false,
            Stage::Barrier(logs) => logs,
            Stage::Writing(writing) | Stage::Waiting(writing) => &writing.logs,
        };
        logs.binary_search_by_key(&slot, |(slot, _)| *slot).is_ok()
    }

    /// Whether the disk had no room for the last manifest write.
    pub(super) fn lacks_room(&self) -> bool {
        matches!(self.stage, Stage::Waiting(_))
    }

    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.stage, Stage::Idle)
    }

    fn way(&self, limits: ManifestLimits) -> Way {
        let limit = (self.manifest_live * 2).max(limits.least_bytes);
        let long = self.manifest_bytes >= limit;
        if long || self.spent.wants_manifest() {
            Way::ANEW
        } else {
            Way::Append { told: 0, update: 0 }
        }
    }
}

fn named(file: RescueFile, bytes: u64) -> Record {
    Record::Rescue { file, bytes }
}

impl Storage {
    pub(super) fn start_barrier(&mut self, cx: &mut Context<'_>) {
        let half_file = self.limits.journal_file_bytes / 2;
        let overdue = self.flusher.wants_barrier();
        // What is durable already wants one only so that a start has less to read.
        let long = self.flusher.flushed_since_barrier >= half_file
            || self.flusher.direct_since_barrier >= half_file * DIRECT_BARRIER;
        let due = self.commits.presses() || long || overdue;
        if !self.flusher.releasing.is_idle() {
            return;
        }
        if !due {
            return self.record_names(cx);
        }
        self.flusher.barrier_started();
        if self.flusher.unsynced.is_empty() {
            return self.record_needed(cx);
        }
        let logs = self.take_unsynced(cx);
        self.flusher.flushed_since_barrier = 0;
        self.flusher.direct_since_barrier = 0;
        self.flusher.releasing.stage = Stage::Barrier(logs);
        let id = self.begin(Operation::Barrier, cx);
        cx.file(id, FileAction::Barrier);
    }

    /// What the next barrier covers, as far as it goes at once. Index files are brought up to it
    /// before.
    fn take_unsynced(&mut self, cx: &mut Context<'_>) -> Vec<(LogSlot, SyncPoint)> {
        let (mut logs, mut bytes) = (Vec::new(), 0);
        while logs.len() < BARRIER_LOGS && bytes < BARRIER_INDEX_BYTES {
            let Some(slot) = self.flusher.unsynced.pop_first() else { break };
            let log = self.logs.get(&slot).map(|partition| &partition.log);
            let Some((log, sync)) = log.and_then(|log| Some((log, log.next_sync()?))) else {
                continue;
            };
            logs.push((slot, sync));
            let segment = log.segment_id(sync.position.segment);
            if let Some(pages) = log.new_pages(sync.position) {
                bytes += pages.bytes.len();
                let id = self.begin(Operation::Pages(slot), cx);
                cx.file(id, FileAction::WriteIndex(segment, pages));
            }
        }
        logs
    }

    /// An index file has got pages, or not: then the manifest keeps the points.
    pub(super) fn on_pages(&mut self, slot: LogSlot, outcome: &Outcome) {
        let Stage::Barrier(logs) = &mut self.flusher.releasing.stage else { return };
        let Ok(at) = logs.binary_search_by_key(&slot, |(slot, _)| *slot) else { return };
        let log = self.logs.get(&slot).map(|partition| &partition.log);
        if let (Outcome::Failed(_), Some(log)) = (outcome, log) {
            logs[at].1 = log.without_pages(logs[at].1);
        }
    }

    /// Entries may have been released without a manifest that lets their file go: they were in the
    /// file being filled, or their topic is gone.
    fn record_needed(&mut self, cx: &mut Context<'_>) {
        let needed = self.commits.ring().needed();
        if self.commits.ring().would_free(needed) {
            self.tell_manifest(Vec::new(), cx);
        } else {
            self.record_names(cx);
        }
    }

    /// What needs no barrier: files have been made that the manifest does not name, or logs start
    /// elsewhere.
    fn record_names(&mut self, cx: &mut Context<'_>) {
        let unnamed = self.commits.is_unnamed() || !self.flusher.releasing.unnamed.is_empty();
        let has_high_watermarks = !self.flusher.high_watermarks.is_empty() && !self.lacks_disk();
        let has_tombstones = self.transfers.has_tombstones() && !self.flusher.is_stopping();
        let has_departures = self.departed.has_unrecorded() || has_tombstones;
        let has_spent = self.flusher.releasing.spent.wants_manifest();
        if unnamed || has_spent || has_high_watermarks || has_departures || self.has_starts() {
            self.tell_manifest(Vec::new(), cx);
        }
    }

    /// The barrier has passed: what it covers goes into the manifest.
    pub(super) fn on_barrier(&mut self, outcome: &Outcome, cx: &mut Context<'_>) {
        let release = std::mem::replace(&mut self.flusher.releasing.stage, Stage::Idle);
        let Stage::Barrier(logs) = release else { return };
        if let Outcome::Failed(failure) = outcome {
            cx.notice(Notice::DirectoryOffline(FileName::Directory, *failure));
            return self.go_offline(cx);
        }
        // Another barrier has failed: the kernel tells of that once, and this one knows nothing.
        if !self.is_offline() {
            self.tell_manifest(logs, cx);
        }
    }

    fn tell_manifest(&mut self, logs: Vec<(LogSlot, SyncPoint)>, cx: &mut Context<'_>) {
        let way = self.flusher.releasing.way(self.limits.manifest);
        let logs = self.add_starts(logs);
        let logs = self.add_high_watermarks(logs);
        let writing = Writing { logs, way, bytes: Bytes::new(), needed: None };
        self.tell_on(writing, cx);
    }

    /// Queues a manifest record for a log's high watermark, if no other record will store it.
    pub(crate) fn store_high_watermark(&mut self, slot: LogSlot) {
        if self.log(slot).is_ok_and(Log::has_late_high_watermark) {
            self.flusher.high_watermarks.insert(slot);
        }
    }

    /// Adds the queued logs to those of a manifest write, in order of slots.
    fn add_high_watermarks(
        &mut self,
        logs: Vec<(LogSlot, SyncPoint)>,
    ) -> Vec<(LogSlot, SyncPoint)> {
        if self.flusher.high_watermarks.is_empty() {
            return logs;
        }
        let mut all = BTreeMap::new();
        for _ in logs.len()..BARRIER_LOGS {
            let Some(slot) = self.flusher.high_watermarks.pop_first() else { break };
            let log = self.log(slot).ok().filter(|_| self.is_open(slot));
            let late = log.filter(|log| log.has_late_high_watermark());
            all.extend(late.map(|log| (slot, log.recorded())));
        }
        all.extend(logs);
        all.into_iter().collect()
    }

    /// Builds the next part and has it written.
    fn tell_on(&mut self, mut writing: Writing, cx: &mut Context<'_>) {
        let part = match writing.way {
            Way::Append { told, .. } => self.append_part(&mut writing, told),
            Way::Replace { written, next } => self.replacing_part(&mut writing, written, next),
        };
        writing.bytes = part.finish();
        self.write_part(writing, cx);
    }

    fn append_part(&mut self, writing: &mut Writing, told: usize) -> Part {
        let mut part = Part::new(self.limits.manifest);
        let mut update = told;
        while let Some((slot, sync)) = writing.logs.get(update).filter(|_| !part.is_full()) {
            self.tell_log(*slot, *sync, ManifestUpdate::Changes, &mut part);
            update += 1;
        }
        writing.way = Way::Append { told, update };
        if update == writing.logs.len() && self.fill_departures(&mut part) {
            self.end_part(writing, &mut part);
        }
        part
    }

    fn replacing_part(&mut self, writing: &mut Writing, written: u64, mut next: LogSlot) -> Part {
        let mut part = Part::new(self.limits.manifest);
        if written == 0 {
            self.departed.record_all();
            part.record(Record::Header(Header {
                start: self.version.start,
                shard: self.shard,
                shards: self.shards,
                incarnation: self.commits.incarnation(),
            }));
        }
        while let Some((slot, partition)) = self.logs.range(next..).next() {
            let slot = *slot;
            if part.is_full() {
                writing.way = Way::Replace { written, next: slot };
                return part;
            }
            let fresh = writing.logs.binary_search_by_key(&slot, |(slot, _)| *slot).ok();
            let sync = fresh.map_or_else(|| partition.log.recorded(), |at| writing.logs[at].1);
            self.tell_log(slot, sync, ManifestUpdate::Whole, &mut part);
            next = LogSlot(slot.0 + 1);
        }
        writing.way = Way::Replace { written, next };
        if self.fill_departures(&mut part) {
            self.end_part(writing, &mut part);
        }
        part
    }

    /// Adds the records of logs that have left, until the part is full. Returns whether all fit.
    fn fill_departures(&mut self, part: &mut Part) -> bool {
        self.departed.fill(part, self.version.start) && self.transfers.fill(part)
    }

    /// Adds what there is to say of a log; its entries up to there are released by that.
    fn tell_log(
        &mut self,
        slot: LogSlot,
        sync: SyncPoint,
        update: ManifestUpdate,
        part: &mut Part,
    ) {
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        let of = partition.log.partition();
        self.commits.release(of, partition.log.release_until(sync.position));
        part.log(&partition.log.records(sync, update));
    }

    /// The part is the last.
    fn end_part(&mut self, writing: &mut Writing, part: &mut Part) {
        let needed = self.commits.ring().needed();
        self.name_files(writing.way, part);
        part.record(Record::Durable(self.commits.durable()));
        part.record(Record::Needed(needed));
        writing.needed = Some(needed);
    }

    /// Names the other files that there are: those that are new, or all of them.
    fn name_files(&mut self, way: Way, part: &mut Part) {
        let fresh: Vec<Record> = self.commits.name_made().into_iter().collect();
        let rescues = self.flusher.releasing.name_rescues();
        match way {
            Way::Append { .. } => {
                fresh.into_iter().chain(rescues).for_each(|name| part.record(name));
            }
            Way::Replace { .. } => {
                self.flusher.releasing.spent.omitted();
                self.commits.names().for_each(|name| part.record(name));
                let rescues = self.flusher.releasing.rescues.iter();
                rescues.for_each(|(file, bytes)| part.record(named(*file, *bytes)));
            }
        }
    }

    fn write_part(&mut self, writing: Writing, cx: &mut Context<'_>) {
        let bytes = writing.bytes.clone();
        let action = match (writing.way, writing.needed) {
            (Way::Append { .. }, _) => FileAction::AppendManifest(bytes),
            (Way::Replace { written, .. }, None) => FileAction::DraftManifest(written, bytes),
            (Way::Replace { written, .. }, Some(_)) => FileAction::ReplaceManifest(written, bytes),
        };
        self.flusher.releasing.stage = Stage::Writing(writing);
        let id = self.begin(Operation::Manifest, cx);
        cx.file(id, action);
    }

    /// A part is in the manifest, or in what will replace it.
    pub(super) fn on_manifest(&mut self, outcome: &Outcome, cx: &mut Context<'_>) {
        let release = std::mem::replace(&mut self.flusher.releasing.stage, Stage::Idle);
        let Stage::Writing(mut writing) = release else { return };
        match outcome {
            Outcome::Failed(Failure::Full) => {
                self.flusher.releasing.stage = Stage::Waiting(writing);
                self.remove_deferred(cx);
                return self.disk_full();
            }
            Outcome::Failed(failure) => {
                cx.notice(Notice::DirectoryOffline(FileName::Manifest, *failure));
                return self.go_offline(cx);
            }
            Outcome::Done | Outcome::Read(_) => {}
        }
        let bytes = writing.bytes.len() as u64;
        let releasing = &mut self.flusher.releasing;
        match &mut writing.way {
            Way::Append { told, update } => {
                releasing.manifest_bytes += bytes;
                let durable = std::mem::replace(told, *update)..*update;
                self.recorded(&writing.logs[durable], cx);
            }
            Way::Replace { written, .. } => {
                *written += bytes;
                if writing.needed.is_some() {
                    releasing.manifest_bytes = *written;
                    releasing.manifest_live = *written;
                    self.recorded(&writing.logs, cx);
                    self.remove_spent_rescues(cx);
                }
            }
        }
        match writing.needed {
            Some(needed) => {
                self.commits.ring().reclaim(needed);
                self.departures_recorded(cx);
                self.journal_named(cx);
            }
            None => self.tell_on(writing, cx),
        }
    }

    /// A durable manifest says this of these logs.
    fn recorded(&mut self, logs: &[(LogSlot, SyncPoint)], cx: &mut Context<'_>) {
        for (slot, sync) in logs {
            let Some(partition) = self.logs.get_mut(slot) else { continue };
            partition.is_received = false;
            let recorded = partition.log.partition();
            if let Some((sender, receipt)) = self.transfers.take_unconfirmed(recorded) {
                cx.send_handover(sender, recorded, HandoverStep::Recorded(receipt));
            }
            for segment in partition.log.set_recorded(*sync) {
                self.index_loaded(*slot, segment);
            }
            self.release_rescued(*slot);
            self.delete_recorded(*slot, cx);
            self.store_high_watermark(*slot);
        }
    }

    /// Tries again to write to a manifest that the disk had no room for. One that replaces it is
    /// begun anew: what was written of it is gone.
    pub(super) fn retry_manifest(&mut self, cx: &mut Context<'_>) {
        let stage = std::mem::replace(&mut self.flusher.releasing.stage, Stage::Idle);
        match stage {
            Stage::Waiting(Writing { logs, way: Way::Replace { .. }, .. }) => {
                let (way, bytes) = (Way::ANEW, Bytes::new());
                self.tell_on(Writing { logs, way, bytes, needed: None }, cx);
            }
            Stage::Waiting(writing) => self.write_part(writing, cx),
            other => self.flusher.releasing.stage = other,
        }
    }
}
