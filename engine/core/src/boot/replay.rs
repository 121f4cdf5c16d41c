//! One partition's way from what its manifest says to the end of its journal: which entries count,
//! and the segment writes that they make (docs/design/storage.md, entries).

use std::collections::BTreeMap;
use std::fmt;

use corelog_mem::{BLOCK, SlabSlice, align_up};

use crate::boot::effect::BootEffect;
use crate::boot::short_segments::{lacks_file, mark_short_segments};
use crate::file::{PADDING, SegmentId};
use crate::id::{Offset, Timestamp, TopicPartition};
use crate::journal::entry::{EntryHead, EntryKind};
use crate::journal::scan::FoundEntry;
use crate::limits::HIGHEST_END;
use crate::log::{Index, LogImage, Segment};
use crate::position::{Boundary, LogVersion, Position, SegmentEnd};
use crate::record::{BatchHeader, Marker};

/// What becomes of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It says nothing that is not in the segments, or belongs to an earlier life of the log.
    Skip,
    /// It goes on from what is known: write it.
    Replay,
    /// Bytes before it are missing.
    Gap,
}

/// Why a partition is not served. It is never cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Offline {
    /// An entry starts behind what is known.
    Gap {
        /// Where what is known ends.
        known: Position,
        /// Where the entry starts.
        found: Position,
    },
    /// Two entries say different things of the same bytes.
    Unequal {
        /// Where they start to differ, in the segment of the later one.
        at: Position,
    },
    /// An entry's batches do not go on from those before it.
    Inconsistent {
        /// Where.
        at: Position,
    },
    /// A segment's file is missing, or shorter than what is known to be in it.
    Short {
        /// The segment.
        segment: SegmentId,
        /// Bytes of its file, if there is one.
        len: Option<u64>,
        /// Bytes it must have.
        needed: u64,
    },
    /// A batch is in a segment in part, and nothing holds the rest.
    Incomplete {
        /// Where the batch starts.
        batch: Position,
        /// Where its bytes end.
        end: Position,
    },
    /// The operating system failed.
    Failed(String),
    /// Its manifest was lost, and its segments do not tell where it ends; or its rescue file is
    /// damaged.
    Unknown(String),
}

impl fmt::Display for Offline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Offline::Gap { known, found } => write!(
                f,
                "the journal goes on at byte {} of segment {}, but the log ends at byte {} of {}",
                found.at, found.segment, known.at, known.segment
            ),
            Offline::Unequal { at } => write!(
                f,
                "the journal holds two versions of byte {} of segment {}",
                at.at, at.segment
            ),
            Offline::Inconsistent { at } => write!(
                f,
                "the journal's batches do not fit together at byte {} of segment {}",
                at.at, at.segment
            ),
            Offline::Short { segment, len: Some(len), needed } => {
                write!(f, "the file {segment} has {len} bytes and must have {needed}")
            }
            Offline::Short { segment, len: None, needed } => {
                write!(f, "the file {segment} is missing and must have {needed} bytes")
            }
            Offline::Incomplete { batch, end } => write!(
                f,
                "the batch at byte {} of segment {} ends at byte {}, and the journal has no more",
                batch.at, batch.segment, end.at
            ),
            Offline::Failed(what) | Offline::Unknown(what) => f.write_str(what),
        }
    }
}

/// Recovery of one partition.
#[derive(Debug)]
pub(super) struct Replay {
    partition: TopicPartition,
    image: LogImage,
    /// Everything before is in segments or has been replayed.
    frontier: Position,
    /// The bytes of the frontier's block before it, once something has been replayed.
    partial: Vec<u8>,
    touched: Touched,
    /// What was known before anything was replayed.
    before: Before,
    /// Exact lengths of segments that were closed on the way: for when all bytes are written.
    cuts: Vec<BootEffect>,
    /// Lengths of the files that there are.
    lengths: BTreeMap<SegmentId, u64>,
    /// Files of segments that are not the log's.
    others: Vec<SegmentId>,
    /// Bytes of segment writes made.
    pub(super) written: u64,
    /// Whether other replicas can repair its closed segments.
    pub(super) is_repairable: bool,
}

/// What a partition that turns out not to be servable goes back to: the next start must judge the
/// same facts anew.
#[derive(Debug)]
enum Before {
    /// What the log is now.
    Same,
    /// What its manifest said.
    Manifest(Box<LogImage>),
    /// Nothing but its segments.
    Segments,
}

/// Whether anything has been replayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Touched {
    Yes,
    No,
}

impl Replay {
    pub(super) fn new(partition: TopicPartition, image: LogImage) -> Replay {
        Replay {
            partition,
            frontier: image.synced,
            image,
            partial: Vec::new(),
            touched: Touched::No,
            before: Before::Same,
            cuts: Vec::new(),
            lengths: BTreeMap::new(),
            others: Vec::new(),
            written: 0,
            is_repairable: false,
        }
    }

    /// Recovery of a partition that was made anew from its segments, which end with `partial`.
    pub(super) fn rescanned(
        partition: TopicPartition,
        image: LogImage,
        partial: Vec<u8>,
    ) -> Replay {
        let image = LogImage { synced: image.end.position, ..image };
        Replay {
            partial,
            touched: Touched::Yes,
            before: Before::Segments,
            ..Replay::new(partition, image)
        }
    }

    /// The least lengths that the files of its segments must have, in bytes, of those that must
    /// have any. Not whole blocks for the active one: it may have been sealed since.
    pub(super) fn needed_lengths(&self) -> impl Iterator<Item = (SegmentId, u64)> {
        let closed = self.image.segments.iter().filter(|segment| segment.damage.is_empty());
        let closed = closed.filter_map(|s| Some((s.id(self.partition), s.end?.bytes)));
        let active = (self.file(self.frontier), self.frontier.at);
        closed.chain([active]).filter(|(_, needed)| *needed > 0)
    }

    /// Whether files must be looked at: some must be there, and some may be left over.
    pub(super) fn has_files(&self) -> bool {
        let image = &self.image;
        let was_cut = image.segments.last().is_some_and(|last| last.generation.cut > 0);
        was_cut || image.log_start > Offset::ZERO || self.needed_lengths().next().is_some()
    }

    /// The file that holds a position.
    fn file(&self, position: Position) -> SegmentId {
        self.image.segment_id(self.partition, position.segment)
    }

    /// The log's file of the segment with this base offset.
    fn own_file(&self, base: Offset) -> Option<SegmentId> {
        let segments = &self.image.segments;
        let at = segments.binary_search_by_key(&base, |segment| segment.base).ok()?;
        Some(segments[at].id(self.partition))
    }

    /// Whether a segment with this base offset has been cleaned together with those before it.
    fn is_cleaned(&self, base: Offset) -> bool {
        let behind = self.image.segments.partition_point(|segment| segment.base < base);
        let before = behind.checked_sub(1).map(|at| &self.image.segments[at]);
        let is_within = |end: SegmentEnd| end.next_offset > base;
        before.is_some_and(|one| one.generation.cleaning > 0 && one.end.is_some_and(is_within))
    }

    /// Takes note of the files that there are, with their lengths. One that goes on behind the end
    /// of its segment was cut, and is to lose the rest.
    pub(super) fn note_files(&mut self, files: &[(SegmentId, u64)]) {
        self.lengths = files.iter().copied().collect();
        if self.is_repairable {
            mark_short_segments(&mut self.image, self.partition, &self.lengths);
        }
        for (file, len) in files {
            if self.own_file(file.base) != Some(*file) {
                self.others.push(*file);
            } else if let Some(end) = self.image.segment_end(file.base).filter(|end| end < len) {
                self.cuts.push(BootEffect::Truncate(*file, end));
            }
        }
    }

    /// What becomes of files that are not the log's, once manifests name those that are. Where a
    /// manifest has named another generation of the segment, or one of a later generation follows
    /// or has its records, a change has replaced the file, or was not finished; and what lies
    /// before the log's start was deleted: they are removed. All others are kept aside.
    pub(super) fn clear_up(&mut self) -> Vec<BootEffect> {
        let deleted = self.image.start_at(self.image.log_start).into_iter();
        let deleted = deleted.map(|segment| BootEffect::RemoveSegment(segment.id(self.partition)));
        let mut fates: Vec<_> = deleted.collect();
        // A manifest that lists a missing file may be older than the file's replacement.
        let named = !matches!(self.before, Before::Segments) && !lacks_file(&self.image);
        let first = self.image.segments.first().map_or(Offset::ZERO, |segment| segment.base);
        let last = self.image.segments.last().map(|segment| segment.generation.cut);
        let is_gone = |file: &SegmentId| {
            file.base < first || Some(file.generation.cut) < last || self.is_cleaned(file.base)
        };
        fates.extend(self.others.iter().filter_map(|file| match self.own_file(file.base) {
            Some(own) if own == *file => None,
            Some(_) if named => Some(BootEffect::RemoveSegment(*file)),
            None if named && is_gone(file) => Some(BootEffect::RemoveSegment(*file)),
            // It was given room, and no more.
            None if self.lengths.get(file) == Some(&0) => Some(BootEffect::RemoveSegment(*file)),
            _ => Some(BootEffect::OrphanSegment(*file)),
        }));
        fates
    }

    /// Whether entries are of after a cut that the manifest does not know of: it is an older one.
    pub(super) fn lacks_cut(&self, entries: &[FoundEntry]) -> bool {
        let is_later = |version: LogVersion| version.change > 0 && version > self.image.version;
        let from_manifest = !matches!(self.before, Before::Segments);
        from_manifest && entries.iter().any(|entry| is_later(entry.head.version))
    }

    /// Judges the next entry in order of version and position.
    pub(super) fn judge(&self, head: &EntryHead) -> Verdict {
        let earlier_life = head.version < self.image.version;
        let covered = match head.kind {
            EntryKind::Data => head.end() <= self.frontier,
            EntryKind::Roll => head.position.segment < self.frontier.segment,
        };
        if earlier_life || covered {
            return Verdict::Skip;
        }
        let reachable = head.position.segment == self.frontier.segment
            && match head.kind {
                EntryKind::Data => head.position.at <= self.frontier.at,
                EntryKind::Roll => head.position.at == self.frontier.at,
            };
        if reachable { Verdict::Replay } else { Verdict::Gap }
    }

    /// Why an entry that does not go on from what is known keeps the partition offline.
    pub(super) fn gap(&self, head: &EntryHead) -> Offline {
        Offline::Gap { known: self.frontier, found: head.position }
    }

    /// Replays an entry that [`judge`](Self::judge) approved.
    pub(super) fn entry(
        &mut self,
        head: &EntryHead,
        payload: &[u8],
    ) -> Result<Option<BootEffect>, Offline> {
        if matches!(self.before, Before::Same) {
            self.before = Before::Manifest(Box::new(self.image.clone()));
        }
        self.image.version = head.version;
        match head.kind {
            EntryKind::Data => self.data(head, payload),
            EntryKind::Roll => self.roll(head),
        }
    }

    /// An entry that was just replayed came with this high watermark.
    pub(super) fn raise_high_watermark(&mut self, offset: Offset) {
        let known = &mut self.image.committed.high_watermark;
        *known = offset.min(self.image.end.offset).max(*known);
    }

    fn data(&mut self, head: &EntryHead, payload: &[u8]) -> Result<Option<BootEffect>, Offline> {
        let known = (self.frontier.at - head.position.at) as usize;
        let (old, new) = payload.split_at(known);
        self.take_overlap(head.position, old)?;
        self.parse(head, payload)?;
        let start = self.frontier.block_start();
        let mut bytes = std::mem::take(&mut self.partial);
        bytes.extend_from_slice(new);
        self.frontier = head.end();
        let whole = bytes.len() - bytes.len() % BLOCK;
        self.partial = bytes[whole..].to_vec();
        // What the entry refers to is there.
        let there = head.blocks().filter(|blocks| blocks.segment == self.file(start));
        let missing = there.map(|blocks| blocks.at.saturating_sub(start.at) as usize);
        Ok(self.write(start, &bytes[..missing.map_or(whole, |missing| missing.min(whole))]))
    }

    /// The bytes that the entry repeats: they must equal those replayed before, and complete the
    /// frontier's block when nothing was.
    fn take_overlap(&mut self, position: Position, old: &[u8]) -> Result<(), Offline> {
        let in_block = (self.frontier.at - self.frontier.block_start().at) as usize;
        if self.touched == Touched::No {
            self.touched = Touched::Yes;
            let Some(start) = old.len().checked_sub(in_block) else {
                return Err(Offline::Gap { known: self.frontier.block_start(), found: position });
            };
            self.partial = old[start..].to_vec();
            return Ok(());
        }
        let common = old.len().min(in_block);
        let (again, before) = (&old[old.len() - common..], &self.partial[in_block - common..]);
        match again.iter().zip(before).position(|(a, b)| a != b) {
            Some(at) => {
                let back = (common - at) as u64;
                Err(Offline::Unequal {
                    at: Position { at: self.frontier.at - back, ..self.frontier },
                })
            }
            None => Ok(()),
        }
    }

    /// Takes in the batches of an entry from the known boundary on.
    fn parse(&mut self, head: &EntryHead, payload: &[u8]) -> Result<(), Offline> {
        let boundary = self.image.end;
        let offline = |at: Position| Offline::Inconsistent { at };
        let mut position = boundary.position;
        let mut offset = boundary.offset;
        if position.segment != head.position.segment || position < head.position {
            return Err(offline(head.position));
        }
        while position < head.end() {
            let rest = &payload[(position.at - head.position.at) as usize..];
            let header = BatchHeader::parse(rest).map_err(|_| offline(position))?;
            let next = position.plus(header.total_len() as u64);
            if header.base_offset < offset || next > head.end() {
                return Err(offline(position));
            }
            let batch = rest.get(..header.total_len()).ok_or_else(|| offline(position))?;
            if matches!(self.before, Before::Segments) {
                self.image.infer_purged(offset, &header);
            }
            self.image.take_batch(&header, batch, Boundary { offset, position });
            (position, offset) = (next, header.next_offset());
        }
        if position != head.end() || offset != head.next_offset {
            return Err(offline(head.end()));
        }
        self.image.end = Boundary { offset, position };
        Ok(())
    }

    fn roll(&mut self, head: &EntryHead) -> Result<Option<BootEffect>, Offline> {
        if head.next_offset != self.image.end.offset || head.position != self.image.end.position {
            return Err(Offline::Inconsistent { at: head.position });
        }
        let write = self.write_last_block();
        self.cuts.push(BootEffect::Truncate(self.file(head.position), head.position.at));
        self.image.roll(SegmentEnd { next_offset: head.next_offset, bytes: head.position.at });
        self.frontier = Position::start_of(head.next_offset);
        self.touched = Touched::Yes;
        Ok(write)
    }

    /// Writes what is left, when no entry is: everything before the end is in segments then.
    pub(super) fn finish(&mut self) -> Result<Option<BootEffect>, Offline> {
        let (batch, end) = (self.image.end.position, self.frontier);
        if batch != end {
            return Err(Offline::Incomplete { batch, end });
        }
        let (start, end) = (self.image.log_start, self.image.end.offset);
        if end > HIGHEST_END {
            let why = format!("it ends at offset {end}, and too few are left");
            return Err(Offline::Unknown(why));
        }
        if end < start {
            let why = format!("it ends at offset {end}, and was cut up to {start} before");
            return Err(Offline::Unknown(why));
        }
        Ok(self.write_last_block())
    }

    /// Gives segments their lengths, once all that was wanted before is written. The active one may
    /// have blocks behind its end that a commit which never counted had referred to.
    pub(super) fn take_cuts(&mut self) -> Vec<BootEffect> {
        if let Some((file, end)) = self.excess() {
            self.cuts.push(BootEffect::Truncate(file, end));
        }
        std::mem::take(&mut self.cuts)
    }

    /// The active segment's file and the end of its last block, if the file is longer.
    pub(super) fn excess(&self) -> Option<(SegmentId, u64)> {
        let (file, end) = (self.file(self.frontier), align_up(self.frontier.at as usize) as u64);
        self.lengths.get(&file).is_some_and(|len| *len > end).then_some((file, end))
    }

    fn write_last_block(&mut self) -> Option<BootEffect> {
        let bytes = std::mem::take(&mut self.partial);
        let start = self.frontier.block_start();
        self.write(start, &bytes)
    }

    fn write(&mut self, start: Position, bytes: &[u8]) -> Option<BootEffect> {
        if bytes.is_empty() {
            return None;
        }
        self.written += bytes.len() as u64;
        Some(BootEffect::WriteSegment(
            self.file(start),
            start.at,
            SlabSlice::padded(bytes, PADDING),
        ))
    }

    /// The log, if it was read from its segments.
    pub(super) fn rescanned_log(&mut self) -> Option<&mut LogImage> {
        matches!(self.before, Before::Segments).then_some(&mut self.image)
    }

    /// The recovered log.
    pub(super) fn into_image(self) -> LogImage {
        LogImage { synced: self.frontier, ..self.image }
    }

    /// The log as it was known before, if its manifest knew it.
    pub(super) fn into_before(self) -> Option<LogImage> {
        match self.before {
            Before::Same => Some(self.image),
            Before::Manifest(image) => Some(*image),
            Before::Segments => None,
        }
    }
}

impl LogImage {
    /// Bytes of a closed segment.
    fn segment_end(&self, base: Offset) -> Option<u64> {
        let at = self.segments.binary_search_by_key(&base, |segment| segment.base).ok()?;
        Some(self.segments[at].end?.bytes)
    }

    /// Takes note of a batch that follows `end` in the active segment.
    pub(crate) fn take_batch(&mut self, header: &BatchHeader, batch: &[u8], end: Boundary) {
        let at = end.position;
        if let Some(active) = self.segments.last_mut() {
            active.note(header.base_offset, at.at, header.max_timestamp, Timestamp::NONE);
        }
        self.epochs.append(header.leader_epoch, header.base_offset, end.offset);
        let ended = self.producers.append(header, Marker::of(header, batch), at);
        ended.into_iter().for_each(|ended| self.aborted.note(ended, &self.producers));
    }

    /// Closes the active segment and starts the next one.
    pub(crate) fn roll(&mut self, end: SegmentEnd) {
        let mut next = Segment::new(end.next_offset);
        if let Some(active) = self.segments.last_mut() {
            active.end = Some(end);
            // What its file lacks is made anew when first needed.
            active.index = Index::in_file(end.bytes);
            next = active.next(end.next_offset);
        }
        self.segments.push(next);
        let position = Position::start_of(end.next_offset);
        self.end = Boundary { offset: end.next_offset, position };
    }
}
