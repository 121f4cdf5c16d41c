//! Files of deleted segments, kept for the next segments of the same log (docs/design/storage.md).
//! A sync of bytes that replace others need not record new blocks, nor a new length.
//!
//! They lie in `removed/`, which a start empties. Only logs that are getting large runs have any.

use std::collections::{HashMap, VecDeque};
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use corelog_core::file::SegmentId;
use corelog_core::id::{Instant, TopicPartition};
use corelog_core::io::setup::ShardLimits;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::storage::layout::Layout;
use crate::storage::spliced;
use crate::storage::sweep::{Sweeper, is_ours_alone, scarce_bytes};

/// A log that has asked for no room for so many milliseconds gets few large runs.
const IDLE_MS: u64 = 5_000;

/// Bytes of the smallest file that is worth keeping.
const LEAST_BYTES: u64 = 4 << 20;

/// When spares are given up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpareLimits {
    /// Milliseconds after which retention has brought new ones.
    age_ms: u64,
    /// Bytes of the disk that must be free.
    free: u64,
}

impl SpareLimits {
    /// None is kept.
    pub(crate) const NONE: SpareLimits = SpareLimits { age_ms: 0, free: u64::MAX };

    pub(crate) fn of(limits: &ShardLimits, directory_dirty_bytes: u64) -> SpareLimits {
        let free = scarce_bytes(limits, directory_dirty_bytes);
        SpareLimits { age_ms: limits.retention_check_ms.saturating_add(IDLE_MS), free }
    }
}

/// The spares of one shard.
pub(crate) struct Spares {
    layout: Layout,
    sweeper: Arc<Sweeper>,
    limits: SpareLimits,
    /// Whether the disk had enough free when it was last looked at.
    has_room: bool,
    logs: HashMap<TopicPartition, BusyLog>,
}

#[derive(Default)]
struct BusyLog {
    asked: Instant,
    /// Oldest first.
    spares: VecDeque<Spare>,
}

struct Spare {
    was: SegmentId,
    path: PathBuf,
    since: Instant,
}

impl Spares {
    pub(crate) fn new(layout: Layout, sweeper: Arc<Sweeper>, limits: SpareLimits) -> Spares {
        Spares { layout, sweeper, limits, has_room: false, logs: HashMap::new() }
    }

    /// Whether there is nothing that time would change.
    pub(crate) fn is_empty(&self) -> bool {
        self.logs.is_empty()
    }

    /// Takes the file of a segment that is to be removed, if its log has use for it.
    pub(crate) fn keep(&mut self, was: SegmentId, now: Instant) -> io::Result<()> {
        let Some(log) = self.logs.get_mut(&was.partition).filter(|_| self.has_room) else {
            return Ok(());
        };
        let path = self.layout.segment(was);
        let is_fit = |facts: fs::Metadata| facts.len() >= LEAST_BYTES && is_ours_alone(&facts);
        if was.generation.cleaning == 0
            && fs::symlink_metadata(&path).is_ok_and(is_fit)
            && spliced::can_overwrite(&path).unwrap_or(false)
        {
            let aside = self.sweeper.set_aside(&path)?;
            log.spares.extend(aside.map(|path| Spare { was, path, since: now }));
        }
        Ok(())
    }

    /// A log asks for room for large runs.
    pub(crate) fn note_busy(&mut self, partition: TopicPartition, now: Instant) {
        self.logs.entry(partition).or_default().asked = now;
    }

    /// Gives a segment a spare, unless it has a file; whether it has got one. All batches in that
    /// have lower offsets, so that nobody takes them for the segment's.
    pub(crate) fn reuse(&mut self, segment: SegmentId) -> bool {
        let Some(log) = self.logs.get_mut(&segment.partition) else { return false };
        let to = self.layout.segment(segment);
        let taken = log.spares.pop_front_if(|Spare { was, path, .. }| {
            let is_earlier = was.generation == segment.generation && was.base < segment.base;
            // The bulk thread may just have made it.
            is_earlier && renameat_with(CWD, &*path, CWD, &to, RenameFlags::NOREPLACE).is_ok()
        });
        taken.is_some()
    }

    /// Frees those of a log that is gone.
    pub(crate) fn forget(&mut self, partition: TopicPartition) {
        let spares = self.logs.remove(&partition).into_iter().flat_map(|log| log.spares);
        spares.for_each(|spare| self.sweeper.free(spare.path));
    }

    /// Frees those that are not needed, and all if the disk has only so many bytes left.
    pub(crate) fn expire(&mut self, now: Instant, free: u64) {
        self.has_room = free >= self.limits.free;
        self.logs.retain(|_, log| {
            let is_wanted = self.has_room && now.ms_since(log.asked) < IDLE_MS;
            let goes = |one: &mut Spare| !is_wanted || now.ms_since(one.since) > self.limits.age_ms;
            while let Some(spare) = log.spares.pop_front_if(goes) {
                self.sweeper.free(spare.path);
            }
            is_wanted
        });
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::file::SegmentGeneration;
    use corelog_core::id::{Offset, PartitionIndex};

    use super::*;
    use crate::storage::spliced::tests::Unread;
    use crate::testdir::TestDir;

    const LOG: TopicPartition = TopicPartition::METADATA;
    const OLD: SegmentId = SegmentId::new(LOG, Offset(10));
    const NEW: SegmentId = SegmentId::new(LOG, Offset(20));

    fn at(ms: u64) -> Instant {
        Instant(0).plus_ms(ms)
    }

    fn make(spares: &Spares, segment: SegmentId, len: u64) {
        let file = fs::File::create(spares.layout.segment(segment));
        file.and_then(|file| file.set_len(len)).expect("made");
    }

    #[test]
    fn a_spare_goes_only_to_a_later_segment_of_its_own_busy_log() {
        type Act = fn(&mut Spares);
        let nothing: Act = |_| {};
        let link: Act = |s| fs::hard_link(s.layout.segment(OLD), s.layout.lock()).expect("linked");
        let other =
            SegmentId { partition: TopicPartition { index: PartitionIndex(1), ..LOG }, ..NEW };
        let cut = SegmentId { generation: SegmentGeneration::appended(1), ..NEW };
        // What happens before the old one is removed, and after that.
        let rows: [(&str, Act, Act, SegmentId, bool); 11] = [
            ("the next", nothing, |s| s.expire(at(1_000), 100), NEW, true),
            ("another log's", nothing, nothing, other, false),
            ("behind a cut", nothing, nothing, cut, false),
            ("an earlier one", nothing, nothing, SegmentId::new(LOG, Offset(5)), false),
            ("it has a file", nothing, |s| make(s, NEW, 1), NEW, false),
            ("small", |s| make(s, OLD, 1), nothing, NEW, false),
            ("in a backup", link, nothing, NEW, false),
            ("idle", |s| s.expire(at(IDLE_MS), 100), nothing, NEW, false),
            ("old", nothing, |s| s.expire(at(1_001), 100), NEW, false),
            ("little room", nothing, |s| s.expire(at(0), 99), NEW, false),
            ("gone", nothing, |s| s.forget(LOG), NEW, false),
        ];
        for (name, before, after, segment, expected) in rows {
            let dir = TestDir::new();
            let layout = Layout::new(dir.path());
            let needed =
                [layout.removed(), layout.partition(LOG), layout.partition(other.partition)];
            needed.iter().try_for_each(fs::create_dir_all).expect("made");
            let sweeper = Arc::new(Sweeper::start(&layout, 1, 0).expect("started"));
            let mut spares = Spares::new(layout, sweeper, SpareLimits { age_ms: 1_000, free: 100 });
            spares.expire(at(0), 100);
            spares.note_busy(LOG, at(0));
            make(&spares, OLD, LEAST_BYTES);
            before(&mut spares);
            spares.keep(OLD, at(0)).expect("kept, or left");
            after(&mut spares);
            spares.note_busy(segment.partition, at(0));
            assert_eq!(spares.reuse(segment), expected, "{name}");
            let len = fs::metadata(spares.layout.segment(segment)).map(|facts| facts.len());
            assert_eq!(len.ok() == Some(LEAST_BYTES), expected, "{name}");
            spares.expire(at(IDLE_MS), 100);
            let is_free = |_| {
                std::thread::sleep(std::time::Duration::from_millis(10));
                fs::read_dir(spares.layout.removed()).is_ok_and(|all| all.count() == 0)
            };
            assert!((0..1_000).any(is_free), "{name}: a spare is left");
        }
    }

    #[test]
    fn a_file_with_spliced_pages_is_not_recycled() {
        for is_read in [false, true] {
            let dir = TestDir::new();
            let layout = Layout::new(dir.path());
            [layout.removed(), layout.partition(LOG)]
                .iter()
                .try_for_each(fs::create_dir_all)
                .expect("made");
            let mut unread =
                Some(Unread::of_new_file(&layout.segment(OLD), LEAST_BYTES as usize, 0));
            drop(unread.take_if(|_| is_read));
            let sweeper = Arc::new(Sweeper::start(&layout, 1, 0).expect("started"));
            let mut spares = Spares::new(layout, sweeper, SpareLimits { age_ms: 1_000, free: 100 });
            spares.expire(at(0), 100);
            spares.note_busy(LOG, at(0));
            spares.keep(OLD, at(0)).expect("kept, or left");
            assert_eq!(spares.reuse(NEW), is_read);
        }
    }
}
