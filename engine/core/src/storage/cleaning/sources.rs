//! Chooses the segments of a compaction's next file, within the free disk space.
//!
//! Without room for a whole copy of a segment, a dry run measures the live records first. If those
//! do not fit either, the segment is skipped: the later ones may free the space for it.

use std::mem;

use corelog_mem::{BLOCK, align_up};

use super::Cleaning;
use crate::cleaner::CleanedFile;
use crate::id::Offset;
use crate::io::context::Context;
use crate::log::Source;
use crate::storage::cleaning_step::{CleanerView, Progress, Stage, Step, Stopped};
use crate::storage::merge::Merge;
use crate::storage::reading::Reading;
use crate::storage::tombstones;

impl Cleaning {
    /// Begins the next file, or ends the compaction if no segment is left.
    pub(super) fn next_group(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) -> Step {
        let log = &mut view.logs.get_mut(&self.slot).ok_or(Stopped::Changed)?.log;
        if !matches!(self.stage, Stage::Replaced) {
            self.rest = log.sources(Offset::ZERO, self.until).into();
            self.lacks_room = self.rest.iter().any(|it| !view.disk.has_room_in_total(it.end.bytes));
        }
        let Some(first) = self.rest.pop_front() else {
            if let Some(bytes) = self.needs_room {
                return Err(Stopped::NeedsRoom(bytes));
            }
            if let Some(start) = self.rules.trims_before {
                log.set_trimmed(start);
                return Ok(Progress::Done);
            }
            log.set_cleaned(self.until);
            view.starts.insert(self.slot);
            return Ok(Progress::Done);
        };
        let bytes = first.end.bytes.saturating_add(self.earlier_copy_bytes);
        self.measured = 0;
        self.is_dry_run = !view.disk.has_room_in_total(bytes);
        if self.is_dry_run && self.earlier_copy_bytes > 0 {
            // Only the first compaction of a directory knows how much space is left for it.
            return Err(Stopped::NeedsIdleDirectory);
        }
        self.begin_file(first, view, cx)
    }

    fn begin_file(
        &mut self,
        first: Source,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Step {
        let log = &mut view.logs.get_mut(&self.slot).ok_or(Stopped::Changed)?.log;
        self.rules.purges_below = tombstones::may_purge(self.partition, cx).then_some(self.until);
        let segment = log.next_cleaned(first.segment);
        let file = CleanedFile::new(log.config().index_spacing, self.left.clone().carried_on());
        self.reading = Reading::of(vec![first]).without(self.rules.trims_before);
        self.stage = Stage::Writing(Merge::new(first, segment, file));
        self.next_piece(view, cx)
    }

    /// Rewrites the measured segments if they change and fit, or else goes on to the next.
    fn end_dry_run(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) -> Step {
        self.is_dry_run = false;
        let merge = self.stage.merge(self.partition);
        merge.file.keep_end();
        let (source, bytes) = (merge.sources[0], align_up(merge.file.len() as usize) as u64);
        let (count, room) = (merge.sources.len(), view.disk.room_for_rewrites());
        // All segments but the last have no live records.
        self.measured = if bytes <= room { count } else { count - 1 };
        if count == 1 && !merge.file.differs {
            self.left = mem::take(&mut merge.file.transactions);
        } else if self.measured > 0 && room >= bytes.min(BLOCK as u64) {
            merge.sources.drain(1..).rev().for_each(|later| self.rest.push_front(later));
            return self.begin_file(source, view, cx);
        } else {
            self.needs_room = Some(self.needs_room.map_or(bytes, |least| least.min(bytes)));
            self.rules.has_skipped = true;
        }
        self.stage = Stage::Replaced;
        self.next_group(view, cx)
    }

    /// Adds the next segment to the file if the file and the disk have room; else ends the file.
    pub(super) fn next_source(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) -> Step {
        let stored = view.logs.get(&self.slot).ok_or(Stopped::Changed)?;
        let merge = self.stage.merge(self.partition);
        let taken = self.earlier_copy_bytes.saturating_add(merge.file.len());
        let fits = |next: &Source| match self.measured {
            0 => {
                !self.is_dry_run
                    && view.disk.has_room_in_total(taken.saturating_add(next.end.bytes))
            }
            measured => merge.sources.len() < measured,
        };
        let has_room = self.rest.front().is_some_and(fits);
        // An empty file would keep a batch without records, at which some clients stop.
        let may_measure = taken == 0 && self.measured == 0;
        let next = self.rest.front().copied().filter(|_| has_room || may_measure);
        if let Some(next) = next.filter(|next| merge.add(*next, stored.log.config().segment_bytes))
        {
            self.is_dry_run = !has_room;
            self.rest.pop_front();
            self.reading = Reading::of(vec![next]);
            return self.next_piece(view, cx);
        }
        if self.is_dry_run {
            return self.end_dry_run(view, cx);
        }
        let last = merge.end(&mut self.rest);
        self.end_file(last, view, cx)
    }
}
