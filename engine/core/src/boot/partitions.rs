//! Many partitions replayed at once, in bounded memory: payloads of some entries are read from the
//! journals, become segment writes, and so on until all are through.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use corelog_mem::BLOCK;

use crate::boot::effect::{BootAnswer, BootEffect, Kept};
use crate::boot::replay::{Offline, Replay, Verdict};
use crate::boot::start_markers::StartMarkers;
use crate::boot::{BootReport, Progress};
use crate::file::SegmentId;
use crate::id::TopicPartition;
use crate::journal::scan::FoundEntry;
use crate::log::LogImage;

/// Payload bytes that are in memory at once, unless one entry is larger.
const PAYLOAD_AT_ONCE: u64 = 32 << 20;

/// A partition to be replayed.
#[derive(Debug)]
pub(super) struct Work {
    pub(super) partition: TopicPartition,
    pub(super) replay: Replay,
    /// In order of version and position.
    pub(super) entries: Vec<FoundEntry>,
    /// Why it must stay offline, if that is known already.
    pub(super) offline: Option<Offline>,
}

/// A log of a salvage. It ends at the first gap in its entries, and stays online.
#[derive(Clone, Copy, Debug)]
pub(super) struct Salvaged {
    /// Whether another broker has all committed records.
    pub(super) is_redundant: bool,
    pub(super) may_lack_records: bool,
    /// From this position on, its last file has only the stale bytes of a recycled one.
    pub(super) stale: Option<(SegmentId, u64)>,
}

impl Salvaged {
    fn is_loss(&self) -> bool {
        self.may_lack_records && !self.is_redundant
    }
}

/// A partition that has been replayed.
#[derive(Debug)]
pub(super) struct Replayed {
    pub(super) partition: TopicPartition,
    pub(super) state: LogState,
    /// What becomes of files that it does not need, once the new manifests are durable.
    pub(super) leftovers: Vec<BootEffect>,
}

/// What has become of a partition.
#[derive(Debug)]
pub(super) enum LogState {
    /// It is as its journal left it, and can be served.
    Online(LogImage),
    /// It cannot be served; nothing of it is given up.
    Offline {
        why: Offline,
        /// What its manifest said of it; `None` when nothing did.
        before: Option<LogImage>,
        /// What the journals say beyond that.
        entries: Vec<FoundEntry>,
    },
}

/// What an answer is for.
#[derive(Clone, Copy, Debug)]
enum Asked {
    /// The lengths of a partition's segments.
    Lengths(usize),
    /// An entry's payload.
    Payload(usize, FoundEntry),
    /// The blocks that the entry before refers to.
    Blocks(usize, FoundEntry),
    /// A change of a partition's segments.
    Change(usize),
}

/// Partitions being replayed.
#[derive(Debug)]
pub(super) struct Partitions {
    items: Vec<Work>,
    salvaged: BTreeMap<TopicPartition, Salvaged>,
    markers: StartMarkers,
    /// Entries that count, of all partitions, each partition's in order.
    todo: VecDeque<(usize, FoundEntry)>,
    asked: Vec<Asked>,
    /// The blocks of its file that have an entry's payload, of which the rest is being read.
    payload: Bytes,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Lengths,
    Entries,
    LastBlocks,
    Cuts,
    Over,
}

impl Partitions {
    pub(super) fn new(works: Vec<Work>) -> Partitions {
        let (salvaged, markers, todo, asked, payload) = Default::default();
        Partitions { items: works, salvaged, markers, todo, asked, payload, stage: Stage::Lengths }
    }

    pub(super) fn after_rescan(
        self,
        salvaged: BTreeMap<TopicPartition, Salvaged>,
        markers: StartMarkers,
    ) -> Partitions {
        Partitions { salvaged, markers, ..self }
    }

    pub(super) fn step(
        &mut self,
        answers: Vec<BootAnswer>,
        report: &mut BootReport,
    ) -> Progress<Vec<Replayed>> {
        let mut wanted = Vec::new();
        let asked = std::mem::take(&mut self.asked);
        for (asked, answer) in asked.into_iter().zip(answers) {
            self.take(asked, answer, &mut wanted, report);
        }
        while wanted.is_empty() && self.stage != Stage::Over {
            self.ask(&mut wanted);
        }
        if self.stage == Stage::Entries {
            self.ask_payloads(&mut wanted);
        }
        if wanted.is_empty() {
            return Progress::Over(self.finish(report));
        }
        Progress::More(wanted)
    }

    fn ask(&mut self, wanted: &mut Vec<BootEffect>) {
        match self.stage {
            Stage::Lengths => {
                self.ask_lengths(wanted);
                self.stage = Stage::Entries;
            }
            Stage::Entries => {
                self.ask_payloads(wanted);
                if wanted.is_empty() {
                    self.stage = Stage::LastBlocks;
                }
            }
            Stage::LastBlocks => {
                self.ask_last_blocks(wanted);
                self.stage = Stage::Cuts;
            }
            // A batch of effects has no order, and a write behind a cut would undo it.
            Stage::Cuts => {
                self.ask_cuts(wanted);
                self.stage = Stage::Over;
            }
            Stage::Over => {}
        }
    }

    fn want(&mut self, wanted: &mut Vec<BootEffect>, asked: Asked, effect: BootEffect) {
        wanted.push(effect);
        self.asked.push(asked);
    }

    fn ask_last_blocks(&mut self, wanted: &mut Vec<BootEffect>) {
        for at in 0..self.items.len() {
            let item = &mut self.items[at];
            if let (None, Some(log)) = (&item.offline, item.replay.rescanned_log()) {
                item.offline = self.markers.apply(item.partition, log).err();
            }
            if item.offline.is_some() {
                continue;
            }
            let is_loss = self.salvaged.get(&item.partition).is_some_and(Salvaged::is_loss);
            let excess = item.replay.excess().filter(|_| is_loss);
            match item.replay.finish() {
                Ok(Some(write)) => self.want(wanted, Asked::Change(at), write),
                Ok(None) => {}
                Err(offline) => item.offline = Some(offline),
            }
            if let Some((file, end)) = excess {
                let stale = self.salvaged[&file.partition].stale.filter(|(of, _)| *of == file);
                let bytes = end..stale.map_or(u64::MAX, |(_, from)| from);
                if !bytes.is_empty() {
                    let keep = BootEffect::Keep(Kept::SegmentEnd(file, bytes));
                    self.want(wanted, Asked::Change(at), keep);
                }
            }
        }
    }

    fn ask_cuts(&mut self, wanted: &mut Vec<BootEffect>) {
        for at in 0..self.items.len() {
            let item = &mut self.items[at];
            if item.offline.is_none() {
                for cut in item.replay.take_cuts() {
                    self.want(wanted, Asked::Change(at), cut);
                }
            }
        }
    }

    /// Asks for the segments of those partitions that have any: what a consumer would miss is
    /// found here, not when it is read.
    fn ask_lengths(&mut self, wanted: &mut Vec<BootEffect>) {
        for (at, item) in self.items.iter_mut().enumerate() {
            let replay = &item.replay;
            if replay.lacks_cut(&item.entries) {
                let why = "its manifest is an older one, of before it was cut".to_owned();
                item.offline.get_or_insert(Offline::Unknown(why));
            }
            item.entries.retain(|entry| replay.judge(&entry.head) != Verdict::Skip);
            if replay.has_files() || !item.entries.is_empty() {
                wanted.push(BootEffect::ListSegments(item.partition));
                self.asked.push(Asked::Lengths(at));
            }
            self.todo.extend(item.entries.iter().map(|entry| (at, *entry)));
        }
    }

    fn ask_payloads(&mut self, wanted: &mut Vec<BootEffect>) {
        let mut room = PAYLOAD_AT_ONCE;
        while let Some((at, entry)) = self.todo.front().copied() {
            let len = u64::from(entry.head.len);
            if len > room && room < PAYLOAD_AT_ONCE {
                return;
            }
            room = room.saturating_sub(len);
            self.want(wanted, Asked::Payload(at, entry), read_entry(&entry));
            if let Some(blocks) = entry.head.blocks() {
                let read = BootEffect::ReadSegment(blocks.segment, blocks.at, blocks.len);
                self.want(wanted, Asked::Blocks(at, entry), read);
            }
            self.todo.pop_front();
        }
    }

    fn take(
        &mut self,
        asked: Asked,
        answer: BootAnswer,
        wanted: &mut Vec<BootEffect>,
        report: &mut BootReport,
    ) {
        match (asked, answer) {
            // They could not be written either, and a rescue file has what they were to have.
            (Asked::Blocks(at, entry), BootAnswer::Failed(_))
                if self.items[at].replay.judge(&entry.head) == Verdict::Skip => {}
            (
                Asked::Lengths(at)
                | Asked::Payload(at, _)
                | Asked::Blocks(at, _)
                | Asked::Change(at),
                BootAnswer::Failed(error),
            ) => {
                self.items[at].offline.get_or_insert(Offline::Failed(error));
            }
            (Asked::Lengths(at), BootAnswer::Segments(segments)) => {
                self.check_files(at, &segments);
            }
            (Asked::Payload(_, entry), BootAnswer::Bytes(bytes))
                if entry.head.reference.is_some() =>
            {
                self.payload = bytes;
            }
            (Asked::Payload(at, entry) | Asked::Blocks(at, entry), BootAnswer::Bytes(bytes)) => {
                if let Some(write) = self.replay(at, &entry, &bytes, report) {
                    self.want(wanted, Asked::Change(at), write);
                }
            }
            _ => {}
        }
    }

    fn check_files(&mut self, at: usize, segments: &[(SegmentId, u64)]) {
        let item = &mut self.items[at];
        item.replay.note_files(segments);
        let found: BTreeMap<_, _> = segments.iter().copied().collect();
        let short = item.replay.needed_lengths().find_map(|(segment, needed)| {
            let len = found.get(&segment).copied();
            (len < Some(needed)).then_some(Offline::Short { segment, len, needed })
        });
        if let Some(short) = short {
            item.offline.get_or_insert(short);
        }
    }

    fn replay(
        &mut self,
        at: usize,
        entry: &FoundEntry,
        blocks: &Bytes,
        report: &mut BootReport,
    ) -> Option<BootEffect> {
        let journal = std::mem::take(&mut self.payload);
        let item = &mut self.items[at];
        if item.offline.is_some() {
            return None;
        }
        let replay = &mut item.replay;
        match replay.judge(&entry.head) {
            Verdict::Skip => return None,
            Verdict::Gap => {
                match self.salvaged.get_mut(&item.partition) {
                    Some(salvaged) => salvaged.may_lack_records = true,
                    None => item.offline = Some(replay.gap(&entry.head)),
                }
                return None;
            }
            Verdict::Replay => {}
        }
        report.replayed_entries += 1;
        let all = match entry.head.reference {
            Some(_) => complete(entry, &journal, blocks),
            None => payload(entry, blocks).map(Cow::Borrowed),
        };
        let written = all.map_or_else(
            || Err(Offline::Inconsistent { at: entry.head.position }),
            |payload| replay.entry(&entry.head, &payload),
        );
        if written.is_ok() {
            replay.raise_high_watermark(entry.high_watermark);
        }
        written.unwrap_or_else(|offline| {
            item.offline = Some(offline);
            None
        })
    }

    fn finish(&mut self, report: &mut BootReport) -> Vec<Replayed> {
        let items = std::mem::take(&mut self.items);
        let replayed = items.into_iter().map(|Work { partition, mut replay, entries, offline }| {
            report.written_bytes += replay.written;
            // Of what is offline nothing is given up.
            let leftovers = if offline.is_none() { replay.clear_up() } else { Vec::new() };
            for fate in &leftovers {
                match fate {
                    BootEffect::RemoveSegment(_) => report.removed_segments += 1,
                    _ => report.orphaned_segments += 1,
                }
            }
            let state = match offline {
                None => LogState::Online(replay.into_image()),
                Some(why) => LogState::Offline { why, before: replay.into_before(), entries },
            };
            if self.salvaged.get(&partition).is_some_and(Salvaged::is_loss) {
                let log = match &state {
                    LogState::Online(log) => Some(log),
                    LogState::Offline { before, .. } => before.as_ref(),
                };
                report.losses.push((partition, log.map(|log| log.end.offset).unwrap_or_default()));
            }
            Replayed { partition, state, leftovers }
        });
        replayed.collect()
    }
}

/// Reads the blocks of its file that hold an entry's payload.
pub(super) fn read_entry(entry: &FoundEntry) -> BootEffect {
    let block = BLOCK as u64;
    let start = entry.at - entry.at % block;
    let end = (entry.at + entry.head.payload_len() as u64).next_multiple_of(block);
    BootEffect::ReadEntries(entry.file, start, end - start)
}

/// The payload in the blocks that [`read_entry`] asked for.
pub(super) fn payload<'a>(entry: &FoundEntry, blocks: &'a [u8]) -> Option<&'a [u8]> {
    let start = (entry.at % BLOCK as u64) as usize;
    blocks.get(start..start + entry.head.payload_len())
}

/// All bytes of an entry that refers to blocks of its segment; `None` when these are others now.
fn complete<'a>(entry: &FoundEntry, journal: &[u8], blocks: &[u8]) -> Option<Cow<'a, [u8]>> {
    entry.head.blocks().filter(|known| known.are(blocks))?;
    let (before, behind) =
        payload(entry, journal)?.split_at_checked(entry.head.reference?.at as usize)?;
    Some(Cow::Owned([before, blocks, behind].concat()))
}
