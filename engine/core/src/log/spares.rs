//! The files that a shard keeps for the next segments of its busy logs (docs/design/storage.md).
//! The driver feeds this machine, and knows what a file `F` is.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::file::SegmentId;
use crate::id::{Instant, Offset, TopicPartition};

/// Each step that a log writes keeps it known for so many milliseconds more, up to [`PAUSE_MS`]. It
/// is busy while it is more than a step ahead.
const STEP_MS: u64 = 4_000;

/// The longest pause after which a log still has its spares.
const PAUSE_MS: u64 = 60_000;

/// Zeroed files are freed when no log has been busy for so many milliseconds.
const IDLE_MS: u64 = 30 * 60_000;

/// A log is offered a zeroed file once its own file has grown by so many steps.
const GROWN_STEPS: u64 = 8;

/// Steps of the zeroed files that growing logs ask for. Several fit in the default limit.
const GROWTH_FILE_STEPS: u64 = 256;

/// A zeroed file for which the log of a growing segment may roll early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpareOffer {
    /// The segment to close.
    pub segment: SegmentId,
    /// Bytes of the file.
    pub len: u64,
}

/// How many spares there may be.
#[derive(Clone, Copy, Debug)]
pub struct SpareLimits {
    /// Writes are counted in steps of so many bytes.
    pub step: u64,
    /// Milliseconds after which retention has brought new spares.
    pub retention_check_ms: u64,
    /// Milliseconds after which a recycled file is freed in any case: it has deleted records.
    pub erase_ms: u64,
    /// Bytes of the disk that must be free; `u64::MAX` for no spares.
    pub scarce: u64,
    /// The shards that share the disk.
    pub shards: u64,
    /// Bytes of zeroed files.
    pub prewritten: u64,
}

/// Segments that were begun, by the origin of their files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SegmentsBegun {
    /// In the file of a deleted segment.
    pub recycled: u64,
    /// In a zeroed file.
    pub prewritten: u64,
    /// In a growing file. These count from their first whole step on.
    pub new: u64,
}

/// A file whose blocks are written and synced.
#[derive(Debug)]
pub struct Spare<F> {
    /// The driver's name for it.
    pub file: F,
    /// Its bytes.
    pub len: u64,
    /// The segment whose batches it has; `None` if it has zeros.
    pub was: Option<SegmentId>,
    /// The offset after those batches, if that is known.
    pub end: Option<Offset>,
}

impl<F> Spare<F> {
    /// Whether all its batches are below a segment of their log. Offsets only rise between cuts.
    fn precedes(&self, segment: SegmentId) -> bool {
        let is_earlier = |was: SegmentId| {
            was.generation.cut == segment.generation.cut && was.base < segment.base
        };
        self.end.map_or(self.was.is_none_or(is_earlier), |end| end <= segment.base)
    }
}

/// What a busy log needs of a spare.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Need {
    /// Bytes of a full segment; 0 before the log has asked for a file.
    pub len: u64,
    /// The log's cut. A file of another one needs [`Spare::end`].
    pub cut: u32,
}

#[derive(Debug)]
struct KnownLog<F> {
    until: Instant,
    full_len: u64,
    /// Cut and base of the last segment that was counted.
    counted: Option<(u32, Offset)>,
    /// The length of the active segment's file, if that was a spare.
    taken: u64,
    /// Whether the last roll found a recycled file.
    recycles: bool,
    /// Whether its growth has planned a zeroed file.
    has_planned: bool,
    /// The last segment with an offer.
    offered: Option<SegmentId>,
    /// Oldest first.
    spares: Vec<(Instant, Spare<F>)>,
}

/// The spares of one shard.
#[derive(Debug)]
pub struct SparePool<F> {
    limits: SpareLimits,
    /// The shard's part of the disk's plentiful bytes, when last measured.
    allowance: u64,
    logs: BTreeMap<TopicPartition, KnownLog<F>>,
    zeroed: Vec<Spare<F>>,
    /// The lengths of the zeroed files to write.
    missed: Vec<u64>,
    /// The logs that may be rolling for a zeroed file, and when their offers expire.
    offers: Vec<(TopicPartition, Instant)>,
    /// Bytes that busy logs have written.
    written: u64,
    /// The last write of a busy log.
    last_busy: Instant,
    begun: SegmentsBegun,
}

impl<F> KnownLog<F> {
    fn is_busy(&self, now: Instant) -> bool {
        self.until > now.plus_ms(STEP_MS)
    }
}

impl<F> SparePool<F> {
    /// It wants no file before [`expire`](Self::expire) has told of the disk.
    #[must_use]
    pub fn new(limits: SpareLimits) -> SparePool<F> {
        let (logs, zeroed, missed, offers, last_busy, begun) = Default::default();
        SparePool {
            limits,
            allowance: 0,
            logs,
            zeroed,
            missed,
            offers,
            written: 0,
            last_busy,
            begun,
        }
    }

    /// The counts since the start.
    #[must_use]
    pub fn begun(&self) -> SegmentsBegun {
        self.begun
    }

    /// Whether it has no file, and wants none written.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let has_recycled = self.logs.values().any(|log| !log.spares.is_empty());
        !has_recycled && self.zeroed.is_empty() && self.next_zeroed().is_none()
    }

    /// These bytes of a segment are being written.
    pub fn note_write(&mut self, segment: SegmentId, bytes: Range<u64>, now: Instant) {
        let step = self.limits.step;
        let steps = bytes.end / step - bytes.start / step;
        if steps == 0 || segment.generation.cleaning > 0 {
            return;
        }
        let new = KnownLog {
            until: now,
            full_len: 0,
            counted: None,
            taken: 0,
            recycles: false,
            has_planned: false,
            offered: None,
            spares: Vec::new(),
        };
        let log = self.logs.entry(segment.partition).or_insert(new);
        log.until = log.until.max(now).plus_ms(steps * STEP_MS).min(now.plus_ms(PAUSE_MS));
        if log.is_busy(now) {
            self.written += steps * step;
            self.last_busy = now;
        }
        let key = Some((segment.generation.cut, segment.base));
        if key > log.counted {
            (log.counted, log.taken) = (key, 0);
            self.begun.new += u64::from(bytes.start < step);
        }
    }

    /// Follows [`note_write`](Self::note_write) for the same bytes. Plans zeroed files for a busy
    /// log that recycles none, up to four times its writes, and offers one if the log's file grows.
    pub fn note_growth(
        &mut self,
        segment: SegmentId,
        bytes: Range<u64>,
        now: Instant,
    ) -> Option<SpareOffer> {
        let (step, key) = (self.limits.step, Some((segment.generation.cut, segment.base)));
        let log = self.logs.get_mut(&segment.partition)?;
        let is_active = log.counted == key && segment.generation.cleaning == 0;
        if !is_active || !log.is_busy(now) || log.recycles || !log.spares.is_empty() {
            return None;
        }
        self.offers.retain(|(_, until)| *until > now);
        let is_due = bytes.end >= log.taken + GROWN_STEPS * step
            && log.offered != Some(segment)
            && self.offers.len() < self.zeroed.len();
        let longest = is_due.then(|| self.zeroed.iter().map(|spare| spare.len).max()).flatten();
        if is_due {
            log.offered = Some(segment);
            self.offers.push((segment.partition, now.plus_ms(STEP_MS)));
        }
        let len = GROWTH_FILE_STEPS * step;
        let files_for = |end: u64| (end / step * step).saturating_sub(len / 4).div_ceil(len);
        // A log with shorter segments asks at its rolls.
        if files_for(bytes.end) > files_for(bytes.start) && !(1..=len).contains(&log.full_len) {
            log.has_planned = true;
            self.plan_zeroed(len);
        }
        longest.map(|len| SpareOffer { segment, len })
    }

    fn plan_zeroed(&mut self, len: u64) {
        let planned: u64 = self.zeroed.iter().map(|one| &one.len).chain(&self.missed).sum();
        let len = len.min(self.limits.prewritten);
        if len > 0 && planned + len <= self.limits.prewritten {
            self.missed.push(len);
        }
    }

    /// `None` if a log has no use for the file of a deleted segment.
    #[must_use]
    pub fn need(&self, partition: TopicPartition, now: Instant) -> Option<Need> {
        let log = self.logs.get(&partition).filter(|log| log.is_busy(now) && self.allowance > 0)?;
        Some(Need { len: log.full_len, cut: log.counted?.0 })
    }

    /// Adds a spare. Returns its file if that is no longer wanted.
    pub fn add(&mut self, spare: Spare<F>, now: Instant) -> Option<F> {
        match spare.was.map(|was| self.logs.get_mut(&was.partition)) {
            Some(Some(log)) => log.spares.push((now, spare)),
            None if self.missed.first() == Some(&spare.len) => {
                self.missed.remove(0);
                self.zeroed.push(spare);
            }
            Some(None) | None => return Some(spare.file),
        }
        None
    }

    /// The spare for a segment that has no file, and will have up to `full_len` bytes.
    pub fn take(&mut self, segment: SegmentId, full_len: u64, now: Instant) -> Option<Spare<F>> {
        let log = self.logs.get_mut(&segment.partition).filter(|log| log.is_busy(now))?;
        // The first segment has asked for a file before the length of a segment was known.
        if std::mem::replace(&mut log.full_len, full_len) == 0
            && log.has_planned
            && let Some(at) = self.missed.iter().rposition(|len| len / 2 > full_len)
        {
            self.missed.remove(at);
        }
        // The newest of the longest, so that a surplus grows old.
        let best = |spares: &mut dyn Iterator<Item = &Spare<F>>| {
            let fits = |spare: &Spare<F>| spare.precedes(segment) && spare.len / 2 <= full_len;
            let fitting = spares.enumerate().filter(|(_, spare)| fits(spare));
            fitting.max_by_key(|(_, spare)| spare.len.min(full_len)).map(|(at, _)| at)
        };
        let recycled = best(&mut log.spares.iter().map(|(_, spare)| spare));
        log.recycles = recycled.is_some();
        if let Some(at) = recycled {
            return Some(log.spares.remove(at).1);
        }
        let spare = best(&mut self.zeroed.iter()).map(|at| self.zeroed.remove(at));
        match self.offers.iter().position(|(log, _)| *log == segment.partition) {
            // An early roll shows no need for a whole segment.
            Some(at) => drop(self.offers.remove(at)),
            None => self.plan_zeroed(full_len),
        }
        spare
    }

    /// A spare that was taken has become the segment's file.
    pub fn note_used(&mut self, segment: SegmentId, spare: &Spare<F>) {
        match spare.was {
            Some(_) => self.begun.recycled += 1,
            None => self.begun.prewritten += 1,
        }
        if let Some(log) = self.logs.get_mut(&segment.partition) {
            (log.counted, log.taken) = (Some((segment.generation.cut, segment.base)), spare.len);
        }
    }

    /// The bytes that a segment's file durably had as a spare: up to there it needs no allocation.
    #[must_use]
    pub fn synced_len(&self, segment: SegmentId) -> u64 {
        let key = Some((segment.generation.cut, segment.base));
        let log = self.logs.get(&segment.partition).filter(|log| log.counted == key);
        log.map_or(0, |log| log.taken)
    }

    /// A segment's file is truncated to its records or removed, so it holds no spare space.
    pub fn note_closed(&mut self, segment: SegmentId) {
        let key = Some((segment.generation.cut, segment.base));
        if let Some(log) = self.logs.get_mut(&segment.partition).filter(|log| log.counted == key) {
            log.taken = 0;
        }
    }

    /// The length of the zeroed file that an idle disk should get next.
    #[must_use]
    pub fn next_zeroed(&self) -> Option<u64> {
        let had_bulk_load = self.written >= self.limits.prewritten / 4;
        // The file adds to what is held, and takes from the allowance.
        let fits = |len: &u64| self.held() + 2 * len <= self.allowance;
        self.missed.first().copied().filter(|len| had_bulk_load && fits(len))
    }

    /// No zeroed file is written until another roll has missed a spare.
    pub fn cancel_zeroed(&mut self) {
        self.missed.clear();
    }

    /// Bytes of the unused spares, which are freed when other work needs the space.
    #[must_use]
    pub fn reclaimable(&self) -> u64 {
        let recycled = self.logs.values().flat_map(|log| &log.spares).map(|(_, spare)| spare);
        recycled.chain(&self.zeroed).map(|spare| spare.len).sum()
    }

    /// Bytes that the disk might have free without spares.
    fn held(&self) -> u64 {
        self.reclaimable() + self.logs.values().map(|log| log.taken).sum::<u64>()
    }

    /// Gives up the files of a log that is gone.
    pub fn forget(&mut self, partition: TopicPartition) -> Vec<F> {
        let spares = self.logs.remove(&partition).into_iter().flat_map(|log| log.spares);
        spares.map(|(_, spare)| spare.file).collect()
    }

    /// Gives up the files that are not needed, or too many for a disk with so many bytes free.
    /// `free` excludes the bytes that other work demands.
    pub fn expire(&mut self, now: Instant, free: u64) -> Vec<F> {
        self.allowance = free.saturating_sub(self.limits.scarce) / self.limits.shards;
        let age_ms = self.limits.retention_check_ms.saturating_add(PAUSE_MS);
        let (erase_ms, mut freed) = (self.limits.erase_ms, Vec::new());
        self.logs.retain(|_, log| {
            let (is_known, all) = (log.until > now, log.spares.len());
            let older = |ms| log.spares.partition_point(|(since, _)| now.ms_since(*since) > ms);
            // A segment may take longer to fill than a spare to grow old.
            let count = if is_known { older(age_ms).min(all.saturating_sub(1)) } else { all };
            let count = count.max(older(erase_ms));
            freed.extend(log.spares.drain(..count).map(|(_, spare)| spare.file));
            // The spare of a quiet log still takes space.
            is_known || log.taken > 0
        });
        if now.ms_since(self.last_busy) >= IDLE_MS {
            self.missed.clear();
            freed.extend(self.zeroed.drain(..).map(|spare| spare.file));
        }
        let mut held = self.held();
        while held > self.allowance {
            self.missed.clear();
            let richest = self.logs.values_mut().max_by_key(|log| log.spares.len());
            let recycled = || richest?.spares.pop().map(|(_, spare)| spare);
            let Some(spare) = self.zeroed.pop().or_else(recycled) else { break };
            held -= spare.len;
            freed.push(spare.file);
        }
        freed
    }
}
