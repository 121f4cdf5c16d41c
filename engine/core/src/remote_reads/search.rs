//! The remote part of a search by time. It runs before the local part.

use std::ops::Range;

use crate::id::{Offset, Timestamp};
use crate::io::job::{Find, Goal};
use crate::remote::manifest::RemoteLog;
use crate::remote_reads::objects::{Miss, Objects};

/// A search of the offsets from the log start to the local start.
#[derive(Clone, Debug)]
pub(crate) struct RemoteSearch {
    goal: Goal,
    /// The offsets that are left.
    offsets: Range<Offset>,
    has_begun: bool,
}

impl RemoteSearch {
    /// [`Goal::Newest`] has the greatest local timestamp, which a remote record must reach.
    pub(crate) fn new(goal: Goal, offsets: Range<Offset>) -> RemoteSearch {
        RemoteSearch { goal, offsets, has_begun: false }
    }

    /// The next batch that may have the record. The search goes on behind that batch.
    pub(super) fn poll(&mut self, from: &mut Objects<'_, '_>) -> Result<Option<Find>, Miss> {
        while !self.offsets.is_empty() {
            let log = from.tier(self.offsets.clone())?;
            let mut first = self.offsets.start;
            if let (Goal::Newest(local), false) = (self.goal, self.has_begun) {
                self.goal = Goal::Newest(self.newest(log, from)?.max(local));
                // As in a segment, the newest record counts for as long as its object does.
                first = Offset::ZERO;
            }
            let time = self.goal.timestamp();
            let Some(object) = from.locate(log, time, self.offsets.clone())? else {
                self.offsets.start = log.end;
                continue;
            };
            let index = from.index(object)?;
            let found = index.locate_time(time, first);
            let Some(at) = found.filter(|at| index.intervals()[*at].offset < self.offsets.end)
            else {
                self.offsets.start = object.end;
                continue;
            };
            let chunk = from.chunk((object, &index), from.span((object, &index), at, 0))?;
            self.has_begun = true;
            let mut batches = chunk.batches(chunk.bytes_of(at).start);
            match batches.find(|(one, _)| one.next_offset() > first && one.max_timestamp >= time) {
                Some((header, _)) if header.base_offset >= self.offsets.end => break,
                Some((header, bytes)) => {
                    self.offsets.start = self.offsets.start.max(header.next_offset());
                    let batch = from.take(&chunk, bytes);
                    return Ok(Some(Find { header, batch, goal: self.goal, from: first }));
                }
                None => self.offsets.start = self.offsets.start.max(index.intervals()[at].end),
            }
        }
        Ok(None)
    }

    /// The greatest timestamp of the objects that overlap the offsets.
    fn newest(&self, log: &RemoteLog, from: &mut Objects<'_, '_>) -> Result<Timestamp, Miss> {
        let Range { start, end } = self.offsets;
        let objects = log.objects.iter().filter(|one| one.end > start && one.name.base < end);
        let mut newest = objects.fold(self.goal.timestamp(), |max, one| max.max(one.max_timestamp));
        for page in log.pages.iter().rev().filter(|one| one.end > start && one.name.base < end) {
            if page.name.base >= start {
                newest = newest.max(page.max_timestamp);
            } else if page.max_timestamp > newest {
                // The first page also lists deleted objects.
                let objects = from.page(*page)?;
                let live = objects.iter().filter(|one| one.end > start);
                newest = live.fold(newest, |max, one| max.max(one.max_timestamp));
            }
        }
        Ok(newest)
    }
}
