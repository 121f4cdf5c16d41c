//! Whether a leader may truncate its log, so that a mirror can continue it with other records.
//! Nothing that stays may depend on the records that go.

use crate::id::{Offset, TopicPartition};
use crate::log::{Log, ReadError};
use crate::partition::Partitions;
use crate::producer::Rewind;
use crate::storage::LogSlot;

impl Partitions {
    /// Precedes each such request: the offset from which the store has nothing and no upload is
    /// planned, if that is known. No upload is planned while the log is being truncated.
    pub(crate) fn note_unstored(&mut self, partition: TopicPartition, from: Option<Offset>) {
        if let Some(slot) = self.slot(partition) {
            self.all.entry(slot).or_default().unstored_from = from;
        }
    }

    /// Whether the log can become what it was before it got the records from `from` on.
    pub(super) fn check_reversible(&self, slot: LogSlot, from: Offset) -> Result<(), ReadError> {
        let log = self.storage.log(slot)?;
        if log.may_have_superseded(from) {
            return Err(ReadError::Immovable);
        }
        if !log.is_tiered() || from >= log.watermarks().end().offset {
            return Ok(());
        }
        match self.all.get(&slot).and_then(|one| one.unstored_from) {
            None => Err(ReadError::OffsetNotAvailable),
            Some(unstored) if from < unstored.max(log.local_start()) => Err(ReadError::Immovable),
            Some(_) => Ok(()),
        }
    }

    /// Whether it may be truncated there now.
    pub(super) fn check_unmirrored(&self, slot: LogSlot, from: Offset) -> Result<(), ReadError> {
        self.check_reversible(slot, from)?;
        let log = self.storage.log(slot)?;
        // A follower notices the truncation only if the new records have a later epoch.
        let is_in_old_epoch =
            log.is_replicated() && log.epoch_start() < log.watermarks().end().offset;
        match log.config().is_mirrored && !is_in_old_epoch {
            true => Ok(()),
            false => Err(ReadError::OffsetNotAvailable),
        }
    }
}

/// Whether a truncation may reopen a transaction that began in the store, whose objects state its
/// outcome. Without `producers`, the search has given up for that reason.
pub(super) fn reopens_stored(
    log: &Log,
    unstored_from: Option<Offset>,
    producers: Option<&Rewind>,
) -> bool {
    log.is_tiered()
        && producers.zip(unstored_from).is_none_or(|(rewind, unstored)| {
            rewind.has_open_before(unstored)
                || log.has_remote() && rewind.seeks_transaction(log.local_start())
        })
}
