//! From memory into commits, and what their completion means.

use crate::journal::commit::Seq;
use crate::journal::entry::{EntryHead, EntryKind};
use crate::limits::DirectLimits;
use crate::little_endian::length_of;
use crate::log::{Entry, Log, SegmentWrite, gallop};
use crate::position::{Boundary, Position};

/// The next entry of a log for a commit.
#[derive(Debug)]
pub struct Journaling {
    /// What the entry says.
    pub head: EntryHead,
    /// Where the log is durable once the commit is.
    pub boundary: Boundary,
    /// What the commit refers to, to be written durably beside it.
    pub write: Option<SegmentWrite>,
}

impl Journaling {
    /// The entry's payload, in the memory of its log.
    pub fn payload<'a>(&self, log: &'a Log) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let EntryHead { position, len, reference, .. } = self.head;
        let (from, to) = reference.map_or((len, len), |blocks| (blocks.at, blocks.at + blocks.len));
        let parts = [(0, from), (to, len)].into_iter().filter(|(from, to)| from < to);
        parts.flat_map(move |(from, to)| {
            log.tail.borrowed(position.plus(from.into()), position.plus(to.into()))
        })
    }
}

impl Log {
    /// Whether something has been appended that no commit holds.
    #[must_use]
    pub fn has_unjournaled(&self) -> bool {
        self.watermarks.journaled() < self.watermarks.end().position
    }

    /// Bytes of payload that the next entry needs at least: whole batches are never split.
    #[must_use]
    pub fn smallest_entry(&self) -> u64 {
        self.next_batch_end().at - self.journal_from.at
    }

    /// Bytes of the first batch that no commit holds; 0 when there is none.
    #[must_use]
    pub fn next_batch_bytes(&self) -> u64 {
        self.next_batch_end().at - self.watermarks.journaled().at
    }

    fn next_batch_end(&self) -> Position {
        let journaled = self.watermarks.journaled();
        self.first_boundary(journaled, self.segment_boundary(journaled)).position
    }

    /// The end of the first batch behind a position, in the segment that ends at `end`.
    pub(super) fn first_boundary(&self, position: Position, end: Boundary) -> Boundary {
        let next = self.tail.first_start_from(position.plus(1));
        let next = next.filter(|batch| batch.position.segment == position.segment);
        next.map_or(end, |batch| Boundary { offset: batch.offset, position: batch.position })
    }

    /// The next entry with at most `room` bytes of payload; `None` when there is none that fits.
    #[must_use]
    pub fn next_entry(&self, room: u64, direct: DirectLimits) -> Option<Journaling> {
        if !self.has_unjournaled() {
            return None;
        }
        let journaled = self.watermarks.journaled();
        let end = self.segment_boundary(journaled);
        if end.position == journaled {
            return Some(self.roll_entry(end));
        }
        if let Some(entry) = self.direct_entry(end, direct) {
            return (entry.head.payload_len() as u64 <= room).then_some(entry);
        }
        let to = self.boundary_within(self.journal_from.plus(room), end);
        (to.position > journaled).then(|| self.data_entry(self.journal_from, to))
    }

    /// The end of the segment of `position`, or of the log.
    pub(super) fn segment_boundary(&self, position: Position) -> Boundary {
        self.closed_end(position).unwrap_or(self.watermarks.end())
    }

    /// The last batch boundary at or before `limit`, in the segment that ends at `end`.
    pub(super) fn boundary_within(&self, limit: Position, end: Boundary) -> Boundary {
        if end.position <= limit {
            return end;
        }
        let batch = self.tail.last_start_to(limit);
        batch.map_or(
            Boundary { offset: end.offset, position: self.watermarks.journaled() },
            |batch| Boundary { offset: batch.offset, position: batch.position },
        )
    }

    pub(super) fn data_entry(&self, from: Position, to: Boundary) -> Journaling {
        let len = length_of((to.position.at - from.at) as usize);
        let head = self.entry(EntryKind::Data, from, to, len);
        Journaling { head, boundary: to, write: None }
    }

    pub(super) fn roll_entry(&self, end: Boundary) -> Journaling {
        let head = self.entry(EntryKind::Roll, end.position, end, 0);
        let boundary = Boundary { offset: end.offset, position: Position::start_of(end.offset) };
        Journaling { head, boundary, write: None }
    }

    pub(super) fn entry(
        &self,
        kind: EntryKind,
        position: Position,
        to: Boundary,
        len: u32,
    ) -> EntryHead {
        let (partition, version) = (self.partition, self.version);
        EntryHead {
            kind,
            partition,
            version,
            position,
            next_offset: to.offset,
            len,
            reference: None,
        }
    }

    /// The commit `seq` holds the entry that [`next_entry`](Self::next_entry) gave.
    pub fn journaled(&mut self, seq: Seq, boundary: Boundary) {
        let last = self.entries.back().map(|entry| entry.seq);
        self.check(last <= Some(seq), || format!("commit {seq:?} follows {last:?}"));
        self.watermarks.set_journaled(boundary.position);
        self.journal_from = boundary.position;
        self.checksums.forget_before(boundary.position);
        self.entries.push_back(Entry { seq, end: boundary.position });
        self.commits += 1;
    }

    /// An entry's commit, and all before it, are on disk.
    pub fn committed(&mut self, boundary: Boundary) {
        self.check(self.commits > 0, || format!("nothing was journaled up to {boundary:?}"));
        self.commits -= 1;
        self.watermarks.set_durable(boundary);
    }

    /// Entries in the journal that are not released.
    pub(crate) fn entries(&self) -> usize {
        self.entries.len()
    }

    /// The oldest commit that holds something of this log which is in no segment.
    #[must_use]
    pub fn oldest_unflushed(&self) -> Option<Seq> {
        let flushed = self.watermarks.flushed();
        let at = gallop::partition_point(&self.entries, |entry| entry.end <= flushed);
        self.entries.get(at).map(|entry| entry.seq)
    }

    /// A manifest that covers everything up to `synced` is about to be durable; gives the commits
    /// whose entries are released by that, one for each entry.
    pub fn release_until(&mut self, synced: Position) -> impl Iterator<Item = Seq> {
        let covered = self.entries.partition_point(|entry| entry.end <= synced);
        self.entries.drain(..covered).map(|entry| entry.seq)
    }

    /// All entries, of a log that is deleted or offline with its bytes rescued.
    pub fn release_all(&mut self) -> impl Iterator<Item = Seq> {
        self.entries.drain(..).map(|entry| entry.seq)
    }
}
