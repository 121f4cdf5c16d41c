//! What is known of records that are deleted: a log starts somewhere between what clients were told
//! and what they have asked for.

use bytes::Bytes;
use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::request::{DeletedRange, Deletion};
use corelog_core::log::ReadError;
use corelog_core::record::{BatchHeader, Records};

use super::{Batch, Check, Knowledge, Known, Model, TopicState};
use crate::sim::excuse::Excuse;

impl Model {
    /// Where some client knows that a log starts.
    #[must_use]
    pub fn start_of(&self, partition: TopicPartition) -> i64 {
        self.logs.get(&partition).map_or(0, |log| log.start)
    }

    /// Offsets from here on are certainly not deleted.
    pub(super) fn kept_from(&self, partition: TopicPartition, knowledge: Knowledge) -> i64 {
        if self.lets_go(partition) {
            return i64::MAX;
        }
        self.logs.get(&partition).map_or(0, |log| match knowledge {
            Knowledge::Whole => log.start,
            Knowledge::Partial => log.may_start,
        })
    }

    /// Whether a batch is the one that was sent, without first records that may be deleted.
    pub(super) fn is_trimmed(&self, sent: &Batch, header: &BatchHeader, batch: &Bytes) -> bool {
        let contents = |header: &BatchHeader, batch: &Bytes| {
            let records = Records::open(header, batch, 1 << 30).expect("its checksum is right");
            let all = records.iter().flatten().map(|one| {
                (one.offset.0 - header.base_offset.0, one.timestamp, one.value.map(<[u8]>::to_vec))
            });
            Vec::from_iter(all)
        };
        let (whole, rest) = (contents(&sent.header, &sent.bytes), contents(header, batch));
        let first = header.next_offset().0 - rest.len() as i64;
        (1..whole.len()).contains(&rest.len())
            && whole.ends_with(&rest)
            && header.producer() == sent.header.producer()
            && first <= self.kept_from(sent.partition, Knowledge::Partial)
    }

    /// Records are about to be deleted.
    pub fn delete(&mut self, deletion: &Deletion) {
        let log = self.logs.entry(deletion.partition).or_default();
        let before = wanted(deletion).unwrap_or(i64::MAX);
        log.may_start = log.may_start.max(before);
        log.asked_start = log.asked_start.max(before);
        log.deletions += 1;
    }

    /// Somebody is told where a log starts; `known` is what was known when it was asked.
    pub(super) fn starts(&mut self, partition: TopicPartition, known: i64, start: i64) -> Check {
        let log = self.logs.entry(partition).or_default();
        if start < known {
            return Err(format!("{partition:?} starts at {start}, not {known}"));
        }
        if start > log.may_start {
            self.may_have_expired(partition, start)?;
        }
        let log = self.logs.entry(partition).or_default();
        log.start = log.start.max(start);
        log.high = log.high.max(start);
        Ok(())
    }

    /// With nothing in flight it is known where a log starts.
    pub fn settle_start(&mut self, partition: TopicPartition) {
        let log = self.logs.entry(partition).or_default();
        log.seen.clear();
        (log.may_start, log.deletions) = (log.start, 0);
    }

    /// A deletion is answered; `known` is what was known when it was asked.
    pub fn deleted(
        &mut self,
        deletion: &Deletion,
        known: Known,
        result: &Option<Result<Offset, ReadError>>,
    ) -> Check {
        // It was not durable in time, and goes on.
        let Some(result) = result else { return Ok(()) };
        let partition = deletion.partition;
        let live = TopicState::Live;
        let gone = self.state(partition) != live || known.state != live;
        if Excuse::DuringTruncation.covers(!self.is_steady(partition, known)) {
            return Ok(());
        }
        let wanted = wanted(deletion).unwrap_or(known.high);
        let right = match result {
            Ok(start) => {
                self.starts(partition, known.start, start.0)?;
                start.0 >= wanted && wanted >= 0 && known.state != TopicState::Gone
            }
            Err(ReadError::UnknownPartition) => gone,
            Err(ReadError::OutOfRange { end, .. }) => {
                wanted < 0 || (wanted > known.high && wanted > end.0)
            }
            Err(ReadError::Offline) => self.excuses.offline(partition) || gone,
            Err(ReadError::Moved) => self.may_be_missed(partition, known),
            Err(_) => false,
        };
        let log = self.logs.entry(partition).or_default();
        // What fails with its disk, or because the log leaves its shard, may be found done later.
        if !matches!(result, Err(ReadError::Offline | ReadError::Moved)) {
            log.deletions = log.deletions.saturating_sub(1);
        }
        if log.deletions == 0 && result.is_ok() {
            log.may_start = log.start;
        }
        if right { Ok(()) } else { Err(format!("{deletion:?}: {result:?}, {known:?}")) }
    }
}

/// The first offset that is to be left, if one was named.
fn wanted(deletion: &Deletion) -> Option<i64> {
    match deletion.range {
        DeletedRange::Before(before) => before.map(|before| before.0),
        DeletedRange::From(_)
        | DeletedRange::All(..)
        | DeletedRange::Diverged(_)
        | DeletedRange::Unmirrored(_)
        | DeletedRange::UnmirroredCheck(_)
        | DeletedRange::Damaged => None,
    }
}
