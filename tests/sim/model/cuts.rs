//! What is known of a log that is cut: what has been cut off is gone for good, and producers and
//! epochs are what they were before it came.

use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::request::{DeletedRange, Deletion, FetchPart};
use corelog_core::log::ReadError;
use corelog_core::record::batch::split;

use super::{Check, Known, Log, Model, Read};
use crate::sim::excuse::Excuse;

/// How often a log was cut, and whether it is being cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cuts {
    count: u32,
    under_way: Option<DeletedRange>,
}

impl Log {
    /// Forgets what the log has lost, or may have; gives the names of those batches.
    fn lose(&mut self, range: DeletedRange) -> Vec<super::Uid> {
        let start = self.start;
        let is_lost = |base: i64, count: i64| match range {
            DeletedRange::From(Offset(to)) => to < start || base + count > to,
            _ => true,
        };
        let lost = self.batches.extract_if(.., |base, stored| is_lost(*base, stored.count));
        lost.map(|(_, stored)| stored.uid).collect()
    }

    /// Forgets what may be deleted; gives the names of those batches. A cut looks up in vain who
    /// has written them: they may be taken once more.
    fn delete(&mut self, before: i64) -> Vec<super::Uid> {
        let is_deleted = |base: &i64, stored: &mut super::Stored| base + stored.count <= before;
        let deleted = self.batches.extract_if(..before, is_deleted);
        deleted.map(|(_, stored)| stored.uid).collect()
    }
}

impl Model {
    /// Whether a log has been cut, or is being cut.
    #[must_use]
    pub fn was_cut(&self, partition: TopicPartition) -> bool {
        self.logs.get(&partition).is_some_and(|log| log.cuts != Cuts::default())
    }

    /// Whether a log is being cut.
    #[must_use]
    pub fn is_being_cut(&self, partition: TopicPartition) -> bool {
        self.logs.get(&partition).is_some_and(|log| log.cuts.under_way.is_some())
    }

    /// Whether no cut has come between a question and its answer.
    #[must_use]
    pub fn is_steady(&self, partition: TopicPartition, known: Known) -> bool {
        let now = self.logs.get(&partition).map_or(Cuts::default(), |log| log.cuts);
        now == known.cuts && now.under_way.is_none()
    }

    /// A log is about to be cut.
    pub fn cut(&mut self, deletion: &Deletion) {
        let log = self.logs.entry(deletion.partition).or_default();
        log.cuts.under_way = Some(deletion.range);
    }

    /// A cut is answered: where the log ends now.
    pub fn was_cut_to(
        &mut self,
        deletion: &Deletion,
        result: &Option<Result<Offset, ReadError>>,
    ) -> Check {
        let Deletion { partition, range } = *deletion;
        let end = match result {
            Some(Ok(end)) => end.0,
            // Until the next start nobody knows what it is.
            Some(Err(ReadError::Offline)) if self.excuses.offline(partition) => return Ok(()),
            Some(Err(ReadError::UnknownPartition)) if !self.is_there(partition) => return Ok(()),
            Some(Err(ReadError::Moved))
                if self.was_moving(partition, self.wall) || !self.is_there(partition) =>
            {
                // Nothing is cut off, but answers were not looked at meanwhile.
                let log = self.logs.entry(partition).or_default();
                log.cuts = Cuts { count: log.cuts.count + 1, under_way: None };
                return Ok(());
            }
            other => return Err(format!("{deletion:?} is answered {other:?}")),
        };
        let lets_go = self.lets_go(partition);
        let log = self.logs.entry(partition).or_default();
        log.cuts = Cuts { count: log.cuts.count + 1, under_way: None };
        let lost = log.lose(range);
        let last = log.batches.last_key_value().map_or(0, |(base, stored)| base + stored.count);
        let right = match range {
            DeletedRange::From(to) | DeletedRange::Unmirrored(to) => last <= end && end <= to.0,
            DeletedRange::All(next) | DeletedRange::Diverged(next) => end == next.0,
            DeletedRange::Before(_) | DeletedRange::UnmirroredCheck(_) | DeletedRange::Damaged => {
                false
            }
        };
        let is_restarted =
            matches!(range, DeletedRange::All(..) | DeletedRange::Diverged(_)) || end < log.start;
        log.high = end;
        if is_restarted {
            log.start = end;
            // A deletion that was asked for meanwhile is yet to come.
            log.may_start = if log.deletions == 0 { end } else { log.may_start.max(end) };
        }
        // What was cut before it was asked for, nobody has ever seen.
        log.start = log.start.min(end);
        let gone = if lets_go { end } else { log.may_start };
        let deleted = log.delete(gone);
        for uid in deleted {
            let batch = self.batch(uid);
            (batch.stored, batch.lost) = (None, true);
        }
        for uid in lost {
            self.batch(uid).stored = None;
        }
        if right { Ok(()) } else { Err(format!("{deletion:?} leaves {end}, after {last}")) }
    }

    /// The broker has ended while a log was being cut: that may have happened or not.
    pub(super) fn leave_cuts(&mut self) {
        for log in self.logs.values_mut() {
            let Some(range) = log.cuts.under_way.take() else { continue };
            log.cuts.count += 1;
            let least = match range {
                DeletedRange::From(to)
                | DeletedRange::Unmirrored(to)
                | DeletedRange::All(to)
                | DeletedRange::Diverged(to) => to.0,
                DeletedRange::Before(_)
                | DeletedRange::UnmirroredCheck(_)
                | DeletedRange::Damaged => 0,
            };
            let deleted = log.delete(log.may_start);
            for uid in log.lose(range).into_iter().chain(deleted) {
                let batch = self.batches.get_mut(&uid).expect("stored batches were sent");
                (batch.stored, batch.lost) = (None, true);
            }
            log.may_start = log.may_start.max(least);
            log.start = log.start.min(least);
            let last = log.batches.last_key_value().map_or(0, |(base, stored)| base + stored.count);
            log.high = log.high.min(last.max(log.start));
        }
    }

    /// What was read while a log was cut is a piece of it as it was, or as it is.
    pub(super) fn read_across(
        &self,
        part: &FetchPart,
        known: Known,
        result: &Result<Read, ReadError>,
    ) -> Result<i64, String> {
        let read = match result {
            Ok(read) => read,
            Err(ReadError::OutOfRange { .. }) => return Ok(part.offset.0),
            Err(error) => return self.unread(part, known, *error).map(|()| part.offset.0),
        };
        let mut next = None;
        for batch in split(&read.bytes) {
            let (header, bytes) = match batch {
                Ok(batch) => batch,
                Err(_) if self.may_be_torn(part.partition) => break,
                Err(error) => return Err(error.to_string()),
            };
            match self.recognise(part.partition, &header, &bytes) {
                Err(_) if Excuse::TornRead.covers(self.excuses.lost) => break,
                recognised => _ = recognised?,
            }
            let base = header.base_offset.0;
            let follows = next.is_none_or(|next| next <= base);
            if !follows || header.next_offset() <= part.offset {
                return Err(format!("{base} comes after {next:?}, from {} on", part.offset));
            }
            next = Some(header.next_offset().0);
        }
        Ok(next.unwrap_or(part.offset.0))
    }
}
