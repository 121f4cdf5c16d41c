//! What no manifest tells is learnt from the segments themselves: a partition whose manifest is
//! lost is read from its first batch to its last whole one. Slow, and said so in the report.

mod gaps;
mod salvaged;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use corelog_mem::align_up;

use crate::boot::deletions::Deletions;
use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::inventory::{Inventory, Manifests, damage, unknown_log};
use crate::boot::metadata::Loaded;
use crate::boot::partitions::{Partitions, Salvaged, Work};
use crate::boot::replay::{Offline, Replay};
use crate::boot::salvage::is_redundant;
use crate::boot::settle::Settle;
use crate::boot::short_segments::is_repairable;
use crate::boot::start_markers::StartMarkers;
use crate::boot::strays::Strays;
use crate::boot::verify::Verify;
use crate::boot::{BootPlan, Phase, Progress};
use crate::file::{RescueFile, SegmentGeneration, SegmentId};
use crate::id::{Offset, TopicPartition};
use crate::journal::scan::FoundEntry;
use crate::log::{LogImage, Segment};
use crate::position::{Boundary, LogVersion, Position, SegmentEnd};
use crate::record::BatchHeader;
use crate::record::batch::{HEADER_LEN, crc_matches};
use crate::record::stale::{self, Remainder};

/// Bytes that are read in one go, unless a batch is larger.
const READ_AT_ONCE: u32 = 4 << 20;

/// A partition being read.
#[derive(Debug)]
struct Reading {
    partition: TopicPartition,
    image: LogImage,
    /// The bytes of the last block before the end.
    partial: Vec<u8>,
    /// Segments that are still to be read, with the lengths of their files.
    segments: VecDeque<(SegmentId, u64)>,
    asked: u32,
    leftover: Leftover,
    /// The search of the blocks after the log end.
    remainder: Option<(SegmentId, Remainder)>,
    /// The base of a segment that the journal has whole, and that the log goes on in after its last
    /// cut.
    cut: Option<Offset>,
    /// Whether a whole batch of after that cut is in the file before: it was cleaned since.
    is_past_cut: bool,
    /// Whether another replica has all records, so that the log may end at any doubt.
    is_redundant: bool,
    /// For each number of truncations, the highest base offset of a file.
    last_bases: BTreeMap<u32, Offset>,
    /// Whether the log ends before an unfinished truncation, so that no journal entry fits it.
    ends_before_cut: bool,
    /// The offsets that the log may lack; `None` if any may have been deleted.
    deletions: Option<Deletions>,
    /// Whether a read error ends the log, as a damaged batch does.
    ends_at_error: bool,
    offline: Option<Offline>,
}

/// Whether there are stored bytes behind the last whole batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leftover {
    Yes,
    No,
}

/// A partition that has been made anew.
#[derive(Debug)]
struct Rescanned {
    image: LogImage,
    partial: Vec<u8>,
    leftover: Leftover,
    offline: Option<Offline>,
}

/// Partitions being made anew.
#[derive(Debug)]
pub(super) struct Rescan {
    version: LogVersion,
    lost: VecDeque<TopicPartition>,
    reading: Option<Reading>,
    verifying: Option<Verify>,
    markers: StartMarkers,
    salvaged: BTreeMap<TopicPartition, Salvaged>,
    /// Of the logs whose gaps need proof.
    deletions: BTreeMap<TopicPartition, Deletions>,
    states: BTreeMap<TopicPartition, LogImage>,
    rescanned: BTreeMap<TopicPartition, Rescanned>,
    entries: BTreeMap<TopicPartition, Vec<FoundEntry>>,
    damaged: BTreeMap<RescueFile, String>,
    settle: Option<Settle>,
}

/// Starts with those partitions that no manifest knows although one is lost, and those that an
/// earlier start had lost; with all others, what the manifests say stands.
pub(super) fn start(loaded: Loaded, mut inventory: Inventory, plan: &BootPlan) -> Phase {
    let strays = Strays::new(plan, &inventory);
    let mut states = std::mem::take(&mut inventory.states);
    let entries = std::mem::take(&mut inventory.entries);
    let (whole, damaged) = (inventory.whole, inventory.damaged.clone());
    let was_lost = std::mem::take(&mut inventory.lost);
    let (harm, image) = (std::mem::take(&mut inventory.harm), loaded.image.clone());
    let mut proven = std::mem::take(&mut inventory.deletions);
    let (mut salvaged, mut deletions) = (BTreeMap::new(), BTreeMap::new());
    let settle = Settle::new(plan, loaded, inventory, strays);
    let mut lost = VecDeque::new();
    let mut known = BTreeMap::new();
    // The shard that has removed a replica keeps an empty log for it. If the replica has returned
    // to another shard, a lost manifest may have had its records.
    let is_doubtful = |state: &LogImage| {
        whole == Manifests::Lost && state.version.change > 0 && state.synced == Position::default()
    };
    for partition in settle.partitions() {
        let state = states.remove(&partition).filter(|state| !is_doubtful(state));
        let is_lost =
            state.is_none() && (whole == Manifests::Lost || was_lost.contains(&partition));
        let may_lack_records = harm.affects(partition, state.is_some());
        // A log that a current manifest does not list is new, and starts at offset 0.
        let is_new = may_lack_records && !is_lost && !harm.is_general;
        let state = state.or_else(|| is_new.then(|| LogImage::empty(LogVersion::default())));
        known.extend(state.map(|state| (partition, state)));
        if is_lost || may_lack_records {
            lost.push_back(partition);
            if gaps::need_proof(&image, plan, partition) {
                deletions.insert(partition, proven.remove(&partition).unwrap_or_default());
            }
            if plan.salvage.is_now() {
                let is_redundant = is_redundant(&image, plan.broker.id, partition);
                salvaged
                    .insert(partition, Salvaged { is_redundant, may_lack_records, stale: None });
            }
        }
    }
    let version = LogVersion { start: plan.start, change: 0 };
    let rescan = Rescan {
        version,
        lost,
        reading: None,
        verifying: None,
        markers: StartMarkers::default(),
        salvaged,
        deletions,
        states: known,
        rescanned: BTreeMap::new(),
        entries,
        damaged,
        settle: Some(settle),
    };
    Phase::Rescanning(Box::new(rescan))
}

impl Rescan {
    pub(super) fn step(&mut self, answers: Vec<BootAnswer>) -> Progress<(Partitions, Settle)> {
        for answer in self.markers.take_answer(answers) {
            let Some(verify) = self.verifying.take() else {
                self.take(answer);
                continue;
            };
            if let Some(read) = self.verify(verify, answer) {
                return Progress::More(vec![read]);
            }
        }
        loop {
            match self.next_effect() {
                Some(effect) => return Progress::More(vec![effect]),
                None => {
                    if let Some(over) = self.finish_one() {
                        return over;
                    }
                }
            }
        }
    }

    /// What is wanted next for the partition being read; `None` when it is through.
    fn next_effect(&mut self) -> Option<BootEffect> {
        let reading = self.reading.as_mut()?;
        reading.skip_read();
        if let Some((segment, remainder)) = &reading.remainder {
            return remainder
                .next_read()
                .map(|(at, len)| BootEffect::ReadSegment(*segment, at, len));
        }
        let (segment, _) = reading.segments.front()?;
        Some(BootEffect::ReadSegment(*segment, reading.image.end.position.at, reading.asked))
    }

    /// Keeps the partition that is through, and begins the next one.
    fn finish_one(&mut self) -> Option<Progress<(Partitions, Settle)>> {
        if let Some(mut reading) = self.reading.take() {
            if let Some(salvaged) = self.salvaged.get_mut(&reading.partition) {
                let remainder = reading.remainder.as_ref();
                salvaged.stale = remainder.and_then(|(file, it)| Some((*file, it.stale_from()?)));
                reading.leave_compacted();
            }
            if reading.ends_before_cut {
                self.entries.remove(&reading.partition);
            }
            let Reading { partition, image, partial, leftover, offline, .. } = reading;
            self.rescanned.insert(partition, Rescanned { image, partial, leftover, offline });
        }
        match self.lost.pop_front() {
            Some(partition) => Some(Progress::More(self.begin(partition))),
            None => Some(Progress::Over(self.finish()?)),
        }
    }

    fn begin(&mut self, partition: TopicPartition) -> Vec<BootEffect> {
        match self.states.remove(&partition) {
            Some(state) => self.verifying = Some(Verify::new(partition, state)),
            None => self.begin_reading(partition),
        }
        vec![self.markers.ask(partition), BootEffect::ListSegments(partition)]
    }

    fn begin_reading(&mut self, partition: TopicPartition) {
        let cut = self.entries.get_mut(&partition).and_then(begin_at_cut);
        let deletions = self.deletions.remove(&partition);
        self.reading = Some(Reading { cut, deletions, ..Reading::new(partition) });
    }

    fn take(&mut self, mut answer: BootAnswer) {
        if let (Some(reading), BootAnswer::Segments(files)) = (&self.reading, &mut answer) {
            let partition = reading.partition;
            let entries = self.entries.get(&partition).map_or(&[][..], Vec::as_slice);
            if files.is_empty() {
                files.extend(self.markers.first_segment(partition, entries).map(|it| (it, 0)));
            }
            if self.salvaged.contains_key(&partition) {
                self.list_salvaged(partition, files);
            }
        }
        let Some(reading) = &mut self.reading else { return };
        if reading.remainder.is_some() {
            let bytes = if let BootAnswer::Bytes(bytes) = &answer { &bytes[..] } else { &[] };
            return reading.search_remainder(bytes);
        }
        match answer {
            BootAnswer::Segments(segments) => reading.list(segments),
            BootAnswer::Bytes(bytes) => reading.parse(&bytes),
            BootAnswer::Failed(_) if reading.ends_at_error => reading.parse(&[]),
            BootAnswer::Failed(error) => {
                reading.fail(reading.segments.front().map(|(file, _)| *file), &error);
            }
            _ => {}
        }
    }

    fn finish(&mut self) -> Option<(Partitions, Settle)> {
        let mut settle = self.settle.take()?;
        settle.note_rescanned(self.rescanned.len());
        let mut entries = std::mem::take(&mut self.entries);
        let mut works = Vec::new();
        for partition in Vec::from_iter(settle.partitions()) {
            let entries = entries.remove(&partition).unwrap_or_default();
            if let Some(found) = self.rescanned.get(&partition).filter(|it| it.offline.is_some()) {
                settle.note_outline(partition, gaps::outline(found.image.clone(), &entries));
            }
            let mut work = self.work(partition, entries);
            work.replay.is_repairable = is_repairable(partition, &settle.placement);
            works.push(work);
        }
        settle.skip_unknown(&entries);
        let (salvaged, markers) =
            (std::mem::take(&mut self.salvaged), std::mem::take(&mut self.markers));
        Some((Partitions::new(works).after_rescan(salvaged, markers), settle))
    }

    fn work(&mut self, partition: TopicPartition, entries: Vec<FoundEntry>) -> Work {
        let damaged = damage(&self.damaged, partition);
        if let Some(found) = self.rescanned.remove(&partition) {
            let end = found.image.end.position;
            // The newest entry ends where the log does: what goes further never counted.
            let mut offline = (found.leftover == Leftover::Yes && entries.is_empty()).then(|| {
                let segment = found.image.segment_id(partition, end.segment);
                Offline::Unknown(format!(
                    "its manifest is lost, and byte {} of {segment} is no batch",
                    end.at
                ))
            });
            if let Some(salvaged) = self.salvaged.get_mut(&partition) {
                salvaged.may_lack_records |= offline.take().is_some();
            }
            let replay = Replay::rescanned(partition, found.image, found.partial);
            let offline = found.offline.or(offline).or(damaged);
            return Work { partition, replay, entries, offline };
        }
        let image = self.states.remove(&partition);
        let image = image.unwrap_or_else(|| unknown_log(&entries, self.version.start));
        Work { partition, replay: Replay::new(partition, image), entries, offline: damaged }
    }
}

/// Leaves out entries of before the last cut of a log. Gives the base of a segment of after it that
/// the others have from its start on.
fn begin_at_cut(entries: &mut Vec<FoundEntry>) -> Option<Offset> {
    let last = entries.last()?.head.version;
    entries.retain(|entry| entry.head.version.start < last.start || entry.head.version == last);
    let first = entries.iter().find(|entry| entry.head.version == last)?.head.position;
    (last.change > 0 && first.at == 0).then_some(first.segment)
}

impl Reading {
    fn new(partition: TopicPartition) -> Reading {
        Reading {
            partition,
            // Older than every entry: each of them counts.
            image: LogImage::empty(LogVersion::default()),
            partial: Vec::new(),
            segments: VecDeque::new(),
            asked: READ_AT_ONCE,
            leftover: Leftover::No,
            remainder: None,
            cut: None,
            is_past_cut: false,
            is_redundant: false,
            last_bases: BTreeMap::new(),
            ends_before_cut: false,
            deletions: None,
            ends_at_error: false,
            offline: None,
        }
    }

    /// A segment cannot be read, or else the log's directory. The log keeps all its files.
    fn fail(&mut self, file: Option<SegmentId>, error: &str) {
        let file = file.map_or_else(|| "its directory".to_owned(), |file| file.to_string());
        let offline = Some(Offline::Failed(format!("{file} cannot be read: {error}")));
        *self = Reading { offline, ..Reading::new(self.partition) };
    }

    /// Takes in which files there are. Where there are several of a segment, those of after the
    /// last cut count, and of them the one that was cleaned least: the others may not be whole.
    /// Where a log was cut, none of before that lies behind.
    fn list(&mut self, mut segments: Vec<(SegmentId, u64)>) {
        self.last_bases = segments.iter().map(|(it, _)| (it.generation.cut, it.base)).collect();
        segments.dedup_by(|later, last| {
            let same = later.0.base == last.0.base;
            if same && later.0.generation.cut > last.0.generation.cut {
                *last = *later;
            }
            same
        });
        if let Some(base) = self.cut {
            let latest = segments.iter().map(|(segment, _)| segment.generation.cut).max();
            let generation = SegmentGeneration::appended(latest.unwrap_or(0) + 1);
            segments.retain(|(segment, _)| segment.base < base);
            segments.push((SegmentId { partition: self.partition, base, generation }, 0));
        }
        let mut latest = 0;
        segments.retain(|(segment, _)| {
            latest = latest.max(segment.generation.cut);
            segment.generation.cut == latest
        });
        if let Some((segment, _)) = segments.first() {
            let base = segment.base;
            self.image.log_start = base;
            self.image.segments = vec![Segment::new(base)];
            self.image.end = Boundary { offset: base, position: Position::start_of(base) };
            self.begin(*segment);
        }
        self.segments = segments.into();
        self.check_start();
    }

    /// Takes the next piece of the blocks after the log end.
    fn search_remainder(&mut self, bytes: &[u8]) {
        let (_, remainder) = self.remainder.as_mut().expect("the log is read to its end");
        remainder.take(bytes);
        if remainder.next_read().is_none() && remainder.is_unused() {
            self.leftover = Leftover::No;
        }
    }

    /// The active segment is in this file.
    fn begin(&mut self, segment: SegmentId) {
        if let Some(active) = self.image.segments.last_mut() {
            active.generation = segment.generation;
        }
    }

    /// Leaves segments that are read to their end.
    fn skip_read(&mut self) {
        while let Some((_, len)) = self.segments.front().copied() {
            if self.image.end.position.at < len && self.asked > 0 {
                return;
            }
            let read = self.segments.pop_front();
            self.asked = READ_AT_ONCE;
            let end = self.image.end;
            // A cleaned segment may have been made of several.
            let is_cleaned = read.is_some_and(|(segment, _)| segment.generation.cleaning > 0);
            while is_cleaned && self.segments.front().is_some_and(|(s, _)| s.base < end.offset) {
                self.segments.pop_front();
            }
            let behind = (align_up(end.position.at as usize) as u64) < len;
            let Some((next, _)) = self.segments.front().copied() else {
                self.leftover = if behind { Leftover::Yes } else { Leftover::No };
                let active = read.filter(|_| behind && !is_cleaned);
                self.remainder =
                    active.map(|(file, _)| (file, Remainder::new(file.base, end.position.at, len)));
                // It was closed, and what is in the journal has another length.
                if is_cleaned && !behind {
                    self.partial.clear();
                    self.image.roll(SegmentEnd { next_offset: end.offset, bytes: end.position.at });
                }
                return;
            };
            // The last offsets of a cleaned one may have no records; or it goes on with records of
            // after a cut, which the journal has.
            let is_past_cut = std::mem::take(&mut self.is_past_cut);
            let is_through = end.position.at == len || is_past_cut;
            let has_gap = is_cleaned && is_through && next.base > end.offset;
            let goes_on = next.base == end.offset || (has_gap && self.pass_gap(next.base));
            if !goes_on || !self.pass_truncation(len, next) {
                self.leftover = Leftover::Yes;
                self.segments.clear();
                return;
            }
            self.partial.clear();
            self.image.roll(SegmentEnd { next_offset: next.base, bytes: end.position.at });
            self.begin(next);
        }
    }

    /// Takes in whole batches; what is no batch, or would end behind the file, ends the segment,
    /// and so does a file of a later generation.
    fn parse(&mut self, bytes: &[u8]) {
        let file = self.segments.front().map_or(0, |(_, len)| *len);
        let cuts = self.segments.front().map(|(segment, _)| segment.generation.cut);
        let next = self.segments.get(1).map(|(segment, _)| *segment);
        let cut = next.filter(|next| Some(next.generation.cut) > cuts);
        let mut at = 0;
        while let Some(rest) = bytes.get(at..).filter(|rest| rest.len() >= HEADER_LEN) {
            let end = self.image.end;
            let left = file.saturating_sub(end.position.at);
            let header = BatchHeader::parse(rest).ok().filter(|header| {
                header.base_offset >= end.offset
                    && header.total_len() as u64 <= left
                    && header.leader_epoch >= self.image.epochs.before(end.offset)
            });
            let Some(header) = header else { break };
            let needed = left.min((header.total_len() + stale::lookahead(end.position.at)) as u64);
            if (rest.len() as u64) < needed {
                let larger = needed as u32;
                self.asked = if at == 0 && larger <= self.asked { 0 } else { larger };
                return;
            }
            let (batch, following) = rest.split_at(header.total_len());
            let active = self.image.segments.last().expect("a log has an active segment");
            let (base, latest) = (active.base, active.max_timestamp);
            if !crc_matches(&header, batch)
                || stale::is_relabelled((end.position.at, &header), following, base, latest)
            {
                break;
            }
            if let Some(cut) = cut.filter(|cut| header.next_offset() > cut.base) {
                self.is_past_cut = header.base_offset >= cut.base && self.cut == Some(cut.base);
                break;
            }
            self.image.infer_purged(end.offset, &header);
            self.image.take_batch(&header, batch, end);
            self.partial.extend_from_slice(batch);
            let position = end.position.plus(header.total_len() as u64);
            self.image.end = Boundary { offset: header.next_offset(), position };
            let in_block = (position.at - position.block_start().at) as usize;
            self.partial.drain(..self.partial.len() - in_block);
            at += header.total_len();
        }
        let through = at + HEADER_LEN <= bytes.len() || at == 0;
        self.asked = if through { 0 } else { READ_AT_ONCE };
    }
}
