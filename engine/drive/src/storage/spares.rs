//! The files of a shard's [`SparePool`]. A sync of bytes that replace others need not record new
//! blocks, nor a new length. They lie in `removed/`, which a start empties.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use corelog_core::file::SegmentId;
use corelog_core::id::{Instant, ShardId, TopicPartition};
use corelog_core::io::effect::WriteSegment;
use corelog_core::io::setup::ShardSetup;
use corelog_core::log::spares::{Need, SegmentsBegun, Spare, SpareLimits, SpareOffer, SparePool};
use corelog_core::record::stale::{FILLER, end_offset, filled_len};
use corelog_os::file::{self, Access, Existence};
use corelog_os::pagecache;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::clock::Clock;
use crate::settings::Settings;
use crate::storage::file_system::sync_directory;
use crate::storage::layout::Layout;
use crate::storage::prewrite::{Draft, IdleDisk};
use crate::storage::spliced;
use crate::storage::sweep::{Sweeper, is_ours_alone, scarce_bytes};

/// See [`SpareLimits::step`].
const STEP_BYTES: u64 = 1 << 20;

/// Bytes of the smallest file that is worth keeping.
const LEAST_BYTES: u64 = 4 << 20;

/// More than an ordinary batch has, and so than a full segment lacks of `segment.bytes`.
const BATCH_BYTES: u64 = 2 << 20;

/// Milliseconds for which a file waits until no socket holds its pages.
const UNREAD_MS: u64 = 3_000;

pub(crate) fn spare_limits(
    settings: &Settings,
    layout: &Layout,
    shard: &ShardSetup,
    directory_dirty_bytes: u64,
) -> SpareLimits {
    let has_spares = (settings.recycles_segments && layout.splices()) || layout.recycles_pages();
    let scarce = scarce_bytes(&shard.limits, directory_dirty_bytes);
    let prewritten = settings.prewritten_bytes / STEP_BYTES * STEP_BYTES;
    SpareLimits {
        step: STEP_BYTES,
        retention_check_ms: shard.limits.retention_check_ms,
        erase_ms: shard.limits.erase_interval_ms,
        scarce: if has_spares { scarce } else { u64::MAX },
        shards: shard.placement().shards_of(shard.directory()).len() as u64,
        prewritten: if layout.recycles_pages() { 0 } else { prewritten },
    }
}

/// The spares of one shard, shared by the shard and its helpers.
pub(crate) struct Spares {
    layout: Layout,
    sweeper: Arc<Sweeper>,
    clock: Clock,
    /// Never locked during I/O.
    state: Mutex<State>,
    draft: Mutex<Option<Draft>>,
    wants_measures: AtomicBool,
    is_stopping: AtomicBool,
    /// Bytes of the shard's free journal files that were overwritten with zeros.
    pub(crate) erased_bytes: AtomicU64,
}

struct State {
    pool: SparePool<PathBuf>,
    /// The files of deleted segments that are yet to become spares. The first may be in the works.
    deleted: VecDeque<(SegmentId, PathBuf, Instant)>,
    has_draft: bool,
}

impl Spares {
    pub(crate) fn new(
        layout: Layout,
        sweeper: Arc<Sweeper>,
        limits: SpareLimits,
        clock: Clock,
    ) -> Spares {
        let (deleted, draft, wants_measures, is_stopping, erased_bytes) = Default::default();
        let state = Mutex::new(State { pool: SparePool::new(limits), deleted, has_draft: false });
        Spares { layout, sweeper, clock, state, draft, wants_measures, is_stopping, erased_bytes }
    }

    /// Abandons the work on new spares, which a stop would wait for and no later run could use.
    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, change: impl FnOnce(&mut State, Instant) -> T) -> T {
        let mut state = self.state();
        let result = change(&mut state, self.clock.instant());
        let is_settled = state.deleted.is_empty() && !state.has_draft && state.pool.is_settled();
        self.wants_measures.store(!is_settled, Ordering::Release);
        result
    }

    fn free(&self, files: impl IntoIterator<Item = PathBuf>) {
        files.into_iter().for_each(|path| self.sweeper.free(path));
    }

    /// Whether time or the free space could change anything.
    pub(crate) fn wants_measures(&self) -> bool {
        self.wants_measures.load(Ordering::Acquire)
    }

    pub(crate) fn begun(&self) -> SegmentsBegun {
        self.state().pool.begun()
    }

    /// See [`SparePool::reclaimable`].
    pub(crate) fn reclaimable(&self) -> u64 {
        self.state().pool.reclaimable()
    }

    /// See [`SparePool::synced_len`].
    pub(crate) fn synced_len(&self, segment: SegmentId) -> u64 {
        self.state().pool.synced_len(segment)
    }

    pub(crate) fn note_write(&self, write: &WriteSegment) -> Option<SpareOffer> {
        let end = write.at + write.bytes.iter().map(|piece| piece.len() as u64).sum::<u64>();
        if end / STEP_BYTES == write.at / STEP_BYTES {
            return None;
        }
        let (pool, now) = (&mut self.state().pool, self.clock.instant());
        pool.note_write(write.segment, write.at..end, now);
        pool.note_growth(write.segment, write.at..end, now)
    }

    /// See [`SparePool::note_closed`].
    pub(crate) fn note_closed(&self, segment: SegmentId) {
        self.state().pool.note_closed(segment);
    }

    /// Takes the file of a segment that is to be removed, if its log has use for it. Returns
    /// whether there is something to [`prepare`](Self::prepare).
    pub(crate) fn keep(&self, was: SegmentId) -> io::Result<bool> {
        let (path, need) = (self.layout.segment(was), self.need(was.partition));
        if need.is_none() || !is_fit(&path, LEAST_BYTES) {
            return Ok(false);
        }
        let Some(aside) = self.sweeper.set_aside(&path)? else { return Ok(false) };
        self.change(|state, now| state.deleted.push_back((was, aside, now)));
        Ok(true)
    }

    fn need(&self, partition: TopicPartition) -> Option<Need> {
        self.state().pool.need(partition, self.clock.instant())
    }

    /// Makes spares of the files that were kept. One thread at a time calls this.
    pub(crate) fn prepare(&self) {
        let count = self.state().deleted.len();
        for _ in 0..count {
            let (was, path, since) = self.state().deleted[0].clone();
            let is_stopping = self.is_stopping.load(Ordering::Relaxed);
            let spare = self.need(was.partition).filter(|_| !is_stopping).and_then(|need| {
                let warn = |error: &io::Error| {
                    tracing::warn!(path = %path.display(), %error, "cannot recycle a segment");
                };
                self.make_spare(was, &path, need).inspect_err(warn).ok()
            });
            self.free(self.change(|state, now| {
                state.deleted.pop_front();
                match spare {
                    Some(Some(spare)) => state.pool.add(spare, now),
                    Some(None) if now.ms_since(since) < UNREAD_MS => {
                        state.deleted.push_back((was, path, since));
                        None
                    }
                    Some(None) | None => Some(path),
                }
            }));
        }
    }

    /// Appends filler to a file, up to a full segment if that takes little. `None` while a socket
    /// holds pages of the file.
    fn make_spare(
        &self,
        was: SegmentId,
        path: &Path,
        need: Need,
    ) -> io::Result<Option<Spare<PathBuf>>> {
        if self.layout.splices() && !spliced::can_overwrite(path)? {
            return Ok(None);
        }
        if was.generation.cleaning > 0 {
            // Under its old name, a rescan would take the filler for damage.
            sync_directory(&self.layout.partition(was.partition))?;
        }
        let file = file::open(path, Access::Write, Existence::Present)?;
        let (old_len, mut end) = (file::size(&file)?, None);
        if was.generation.cut != need.cut {
            let mut last = vec![0; BATCH_BYTES.min(old_len) as usize];
            file::read_at(&file, &mut last, old_len.saturating_sub(BATCH_BYTES))?;
            end = end_offset(&last);
        }
        let full_len = if need.len <= old_len + BATCH_BYTES { need.len } else { 0 };
        let len = filled_len(old_len).max(full_len);
        file::write_all_at(&file, &vec![FILLER; (len - old_len) as usize], old_len)?;
        file::sync_data(&file)?;
        pagecache::evict(&file)?;
        Ok(Some(Spare { file: path.to_owned(), len, was: Some(was), end }))
    }

    /// Continues the zeroed file that the pool wants, if the disk is idle.
    pub(crate) fn prewrite(&self, disk: &Mutex<IdleDisk>) {
        if self.is_stopping.load(Ordering::Relaxed) {
            return;
        }
        let mut slot = self.draft.lock().unwrap_or_else(PoisonError::into_inner);
        let wanted = self.change(|state, _| {
            let wanted = state.pool.next_zeroed();
            if state.has_draft && wanted.is_none() {
                // The draft's own space would bring the wish back.
                state.pool.cancel_zeroed();
            }
            state.has_draft = wanted.is_some();
            wanted
        });
        self.free(slot.take_if(|draft| Some(draft.len) != wanted).map(|draft| draft.path));
        let (Some(len), Ok(mut disk)) = (wanted, disk.try_lock()) else { return };
        let new = || Draft { path: self.sweeper.unused_path(), len, written: 0 };
        let mut draft = slot.take().unwrap_or_else(new);
        match disk.fill(&mut draft, self.clock.instant(), &self.is_stopping) {
            Ok(()) if draft.written < len => *slot = Some(draft),
            Ok(()) => {
                let spare = Spare { file: draft.path, len, was: None, end: None };
                self.free(self.change(|state, now| state.pool.add(spare, now)));
            }
            Err(error) => {
                tracing::warn!(path = %draft.path.display(), %error, "cannot prewrite a segment");
                self.state().pool.cancel_zeroed();
                self.sweeper.free(draft.path);
            }
        }
    }

    /// Gives a segment a spare, unless it has a file. Returns whether it has got one, and calls
    /// `on_recycled` if that has deleted records.
    pub(crate) fn reuse(
        &self,
        segment: SegmentId,
        full_len: u64,
        on_recycled: impl FnOnce(),
    ) -> bool {
        let to = self.layout.segment(segment);
        if to.exists() {
            return false;
        }
        let Some(spare) = self.change(|state, now| state.pool.take(segment, full_len, now)) else {
            return false;
        };
        // A flush may just have made the file, and a backup may have linked the spare.
        let is_used = is_fit(&spare.file, spare.len)
            && renameat_with(CWD, &spare.file, CWD, &to, RenameFlags::NOREPLACE).is_ok();
        if is_used && spare.was.is_some() {
            on_recycled();
        }
        match is_used {
            true => self.state().pool.note_used(segment, &spare),
            false => self.sweeper.free(spare.file),
        }
        is_used
    }

    /// Frees those of a log that is gone.
    pub(crate) fn forget(&self, partition: TopicPartition) {
        self.free(self.change(|state, _| state.pool.forget(partition)));
    }

    /// A shard's demand has changed. Each shard of the directory applies the demand at its next
    /// [`expire`](Self::expire).
    pub(crate) fn set_demand(&self, shard: ShardId, bytes: u64) {
        self.sweeper.demands.set(shard, bytes);
    }

    /// Frees those that are not needed, or too many for a disk with so many bytes free.
    pub(crate) fn expire(&self, free: u64) {
        let free = self.sweeper.demands.left_of(free);
        self.free(self.change(|state, now| state.pool.expire(now, free)));
    }
}

fn is_fit(path: &Path, least_bytes: u64) -> bool {
    fs::symlink_metadata(path)
        .is_ok_and(|facts| facts.len() >= least_bytes && is_ours_alone(&facts))
}
