//! Which segments of a log are to be compacted, and how cleaned ones take their places (Kafka's
//! `LogCleanerManager.cleanableOffsets` and `UnifiedLog.replaceSegments`).

use crate::file::{SegmentGeneration, SegmentId};
use crate::id::{AgingTime, Offset, Timestamp};
use crate::log::{DamagedRanges, FileLease, Index, Log, Segment};
use crate::position::{Position, SegmentEnd};

/// What a log knows of its cleaning.
#[derive(Debug, Default)]
pub(super) struct Cleaning {
    /// Records before this offset have been cleaned.
    pub(super) cleaned: Offset,
    /// See [`purge`](crate::log::purge).
    pub(super) purged: Offset,
    /// No segment has a record before this offset. It is not stored: a start looks again.
    pub(super) trimmed: Offset,
    /// The last one that was begun.
    pub(super) last: u32,
    /// What has been replaced since a durable manifest said which segments there are; `None` if
    /// that is still true.
    replaced: Option<Vec<(SegmentId, FileLease)>>,
    /// Whether a manifest write that may not be durable yet says so.
    is_told: bool,
}

/// What a cleaning has made of one or several segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanedSegment {
    /// Its file.
    pub segment: SegmentId,
    /// Bytes of that. Its index file has all points.
    pub bytes: u64,
    /// Bytes between two of those.
    pub spacing: u64,
    /// The greatest timestamp of its batches.
    pub max_timestamp: Timestamp,
}

/// What of a log has not been cleaned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dirt {
    /// The first offset of it.
    pub from: Offset,
    /// The first segment that must not be cleaned.
    pub until: Offset,
    /// Of a million bytes before that, so many have not been cleaned.
    pub share: u32,
    /// Bytes before `until` that have not been cleaned.
    pub bytes: u64,
    /// Bytes that have been cleaned.
    pub clean_bytes: u64,
    /// The dirty bytes that make the log due: a segment, or more for its dirty ratio.
    pub threshold: u64,
}

impl Dirt {
    /// The dirty share above which a log on a full disk is compacted.
    pub const URGENT_SHARE: u32 = 100_000;
}

/// A closed segment that is read to be cleaned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// Its file.
    pub segment: SegmentId,
    /// Its end.
    pub end: SegmentEnd,
}

impl Cleaning {
    /// Of a log with these segments, of which all before an offset was cleaned.
    pub(super) fn new(cleaned: Offset, purged: Offset, segments: &[Segment]) -> Cleaning {
        let last = segments.iter().map(|segment| segment.generation.cleaning).max();
        Cleaning { cleaned, purged, last: last.unwrap_or(0), ..Cleaning::default() }
    }

    /// Whether the manifest is to be told which segments there are.
    pub(super) fn has_news(&self) -> bool {
        self.replaced.is_some()
    }

    /// The manifest is being told.
    pub(super) fn tell(&mut self) {
        self.is_told = true;
    }
}

impl Log {
    /// What is to be cleaned, if that is worth it or due. Less is worth it if `lacks_disk`.
    #[must_use]
    pub fn dirt(&self, now: AgingTime, lacks_disk: bool) -> Option<Dirt> {
        let config = self.config.compaction;
        let (dirt, is_overdue) = config.compacts.then(|| self.cleanable(now))??;
        // A ratio of 1 asks for no compaction before the maximum lag.
        let is_urgent =
            lacks_disk && dirt.share > Dirt::URGENT_SHARE && config.min_dirty < 1_000_000;
        let is_due = is_overdue || is_urgent || dirt.share > config.min_dirty;
        let is_sound = || self.damage().next().is_none();
        (dirt.share > 0 && is_due && is_sound()).then_some(dirt)
    }

    /// The records before this offset have been compacted.
    pub(crate) fn cleaned_offset(&self) -> Offset {
        self.cleaning.cleaned
    }

    /// Whether compaction may have removed records of this log.
    pub(crate) fn was_compacted(&self) -> bool {
        // A segment that begins before the log does may only have been trimmed.
        let start = self.watermarks.log_start();
        let is_rewritten = |one: &Segment| one.generation.cleaning > 0 && one.base >= start;
        self.cleaning.cleaned.max(self.cleaning.purged) > start
            || self.segments.iter().any(is_rewritten)
    }

    /// Whether compaction may have removed records in favour of those from `from` on. It never
    /// reads the active segment, but another replica may have closed that one already.
    #[must_use]
    pub fn may_have_superseded(&self, from: Offset) -> bool {
        (self.config.compaction.compacts || self.was_compacted())
            && (self.is_replicated() && from < self.watermarks.end().offset
                || self.segments.last().is_some_and(|active| from < active.base))
    }

    /// Of a million bytes that could be cleaned, so many have not been.
    #[must_use]
    pub fn dirty_share(&self, now: AgingTime) -> u32 {
        self.cleanable(now).map_or(0, |(dirt, _)| dirt.share)
    }

    /// What could be cleaned, and whether any of it has waited for too long. Of what a manifest
    /// does not know as closed yet, nothing is.
    fn cleanable(&self, now: AgingTime) -> Option<(Dirt, bool)> {
        let (config, recorded) = (self.config.compaction, self.recorded.sync.position.segment);
        let from = self.cleaning.cleaned.max(self.watermarks.log_start());
        // What becomes of the records of an open transaction nobody knows.
        let stable = self.last_stable().offset;
        let (mut clean, mut dirty, mut until, mut is_overdue) = (0, 0, None, false);
        let mut largest = 0;
        for segment in self.segments.iter().take_while(|segment| segment.base < recorded) {
            let Some(end) = segment.end else { break };
            if end.next_offset > stable {
                break;
            }
            let is_clean = end.next_offset <= from;
            let waits = config.min_lag_ms > 0 && segment.age(now) < config.min_lag_ms;
            if !is_clean && waits {
                break;
            }
            let bytes = if is_clean { &mut clean } else { &mut dirty };
            *bytes += end.bytes;
            largest = end.bytes.max(largest);
            // A wrong clock does no harm here: it only starts a cleaning early.
            let waited = u64::try_from(now.wall.ms_since(segment.first_timestamp)).unwrap_or(0);
            let is_known = segment.first_timestamp > Timestamp::NONE;
            is_overdue |= !is_clean && is_known && waited > config.max_lag_ms;
            until = Some(end.next_offset);
        }
        let share = (u128::from(dirty) * 1_000_000).div_ceil(u128::from((clean + dirty).max(1)));
        let percent = u64::from(config.min_dirty / 10_000).min(99);
        let threshold = (clean * percent / (100 - percent)).max(largest);
        let (until, share) = (until?, share as u32);
        Some((Dirt { from, until, share, bytes: dirty, clean_bytes: clean, threshold }, is_overdue))
    }

    /// The closed segments that have any of these offsets.
    #[must_use]
    pub fn sources(&self, from: Offset, until: Offset) -> Vec<Source> {
        let closed = self.segments.iter().filter_map(|segment| {
            Some(Source { segment: segment.id(self.partition), end: segment.end? })
        });
        let wanted = |one: &Source| one.end.next_offset > from && one.segment.base < until;
        closed.filter(wanted).collect()
    }

    /// The file for what a cleaning makes of segments that begin with this one: no other has had
    /// its name.
    pub fn next_cleaned(&mut self, first: SegmentId) -> SegmentId {
        self.cleaning.last += 1;
        let generation = SegmentGeneration { cleaning: self.cleaning.last, ..first.generation };
        SegmentId { generation, ..first }
    }

    /// Puts a cleaned segment into the place of others, from `first` on; the manifest is to hear of
    /// it. Gives the bytes of memory that came free, and `None` if the log has changed there.
    pub fn replace(&mut self, sources: &[Source], cleaned: CleanedSegment) -> Option<usize> {
        let freed = self.swap_segments(sources, cleaned)?;
        self.check_cleanable(sources.last()?.end.next_offset);
        Some(freed)
    }

    /// Ends the process unless the records before `until` are durable and in no open transaction.
    fn check_cleanable(&self, until: Offset) {
        let durable = self.watermarks.durable().offset;
        let open = self.producers.oldest_open().map(|(first, _)| first);
        self.check(until <= durable, || {
            format!("cleaned offset {until} is above durable offset {durable}")
        });
        self.check(open.is_none_or(|first| until <= first), || {
            format!("cleaned offset {until} is above an open transaction at {open:?}")
        });
    }

    /// All records before an offset have been cleaned; the manifest is to hear of it.
    pub fn set_cleaned(&mut self, until: Offset) {
        self.check_cleanable(until);
        let before = self.cleaning.cleaned;
        self.check(before <= until, || format!("cleaned offset {before} goes back to {until}"));
        self.cleaning.cleaned = until;
        self.cleaning.replaced.get_or_insert_default();
        self.cleaning.is_told = false;
    }

    /// Whether the manifest is to be told which segments there are.
    #[must_use]
    pub fn has_replaced(&self) -> bool {
        self.cleaning.has_news()
    }

    /// A durable manifest says what it was told: the files that no reader finds any more.
    pub fn take_replaced(&mut self) -> Vec<(SegmentId, FileLease)> {
        match std::mem::take(&mut self.cleaning.is_told) {
            true => self.cleaning.replaced.take().unwrap_or_default(),
            false => Vec::new(),
        }
    }

    /// [`Log::replace`] without the limits of a compaction.
    pub(super) fn swap_segments(
        &mut self,
        sources: &[Source],
        cleaned: CleanedSegment,
    ) -> Option<usize> {
        let (first, last) = (sources.first()?, sources.last()?);
        let at = self.segments.binary_search_by_key(&first.segment.base, |s| s.base).ok()?;
        let old = self.segments.get(at..at + sources.len())?;
        let is_same = |(segment, source): (&Segment, &Source)| {
            segment.id(self.partition) == source.segment && segment.end == Some(source.end)
        };
        if !old.iter().zip(sources).all(is_same) {
            return None;
        }
        let file = cleaned.segment;
        let is_new = old.iter().all(|one| one.generation.cleaning < file.generation.cleaning);
        self.check(is_new && file.base == first.segment.base, || {
            format!("cleaned segment {file} is not a new generation of {}", first.segment)
        });
        let replaced = old.iter().map(|one| (one.id(self.partition), one.lease.clone()));
        let replaced: Vec<_> = replaced.collect();
        let segment = Segment {
            base: first.segment.base,
            generation: cleaned.segment.generation,
            end: Some(SegmentEnd { next_offset: last.end.next_offset, bytes: cleaned.bytes }),
            max_timestamp: cleaned.max_timestamp,
            first_timestamp: old[0].first_timestamp,
            appended: old.iter().map(|segment| segment.appended).max()?,
            index: Index::in_file(cleaned.bytes).spaced(cleaned.spacing),
            lease: FileLease::default(),
            damage: DamagedRanges::default(),
        };
        self.segments.splice(at..at + sources.len(), [segment]);
        self.layout = self.layout.next();
        self.cleaning.replaced.get_or_insert_default().extend(replaced);
        self.cleaning.is_told = false;
        // Memory has them as they were.
        let (mut freed, behind) = (0, Position::start_of(last.end.next_offset));
        while let Some(bytes) = self.tail.evict_front(behind) {
            freed += bytes;
        }
        Some(freed)
    }
}
