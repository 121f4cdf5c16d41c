//! A follower's view of its log.

use std::sync::Arc;

use crate::id::{LeaderEpoch, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::event::Adopted;
use crate::log::{Epochs, Log, LogConfig};
use crate::partition::Partitions;

/// The facts of a log that the follower rules need.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerLog<'a> {
    /// The log start offset, never the local start of a tiered log.
    pub(crate) start: Offset,
    pub(crate) local_start: Offset,
    pub(crate) high_watermark: Offset,
    /// The durable log end offset.
    pub(crate) end: Offset,
    /// Whether `end` is the log end offset, and no append or truncation is about to change it.
    pub(crate) is_durable: bool,
    pub(crate) epochs: &'a Epochs,
    pub(crate) purged: Offset,
    pub(crate) has_open_transaction: bool,
}

impl FollowerLog<'_> {
    /// Whether a leader with this purged offset may have removed tombstones or markers for records
    /// of this log. Replicas with the same purged offset can still differ in their commit markers.
    pub(crate) fn misses_purged(&self, purged: Offset, is_new_leader: bool) -> bool {
        let may_differ = self.purged < purged || is_new_leader && self.has_open_transaction;
        self.local_start < self.end && self.end < purged && may_differ
    }

    /// The epoch of the last batch below `end`.
    pub(crate) fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.at(Offset(self.end.0 - 1))
    }
}

impl Partitions {
    /// The log of a partition, unless it is gone or offline.
    pub(crate) fn follower_log(&self, partition: TopicPartition) -> Option<FollowerLog<'_>> {
        let slot = self.slot(partition)?;
        let (log, waiting) = (self.storage.log(slot).ok()?, self.all.get(&slot)?);
        let watermarks = log.watermarks();
        let end = watermarks.durable().offset;
        let is_quiet =
            waiting.parked.is_empty() && waiting.cuts.is_empty() && self.storage.is_open(slot);
        Some(FollowerLog {
            start: log.log_start(),
            local_start: watermarks.log_start(),
            high_watermark: log.high_watermark_offset(),
            end,
            is_durable: is_quiet && end == watermarks.end().offset,
            epochs: log.epochs(),
            purged: log.purged_offset(),
            has_open_transaction: log.producers().oldest_open().is_some(),
        })
    }

    /// The config of a partition whose log is offline while its shard works.
    pub(crate) fn offline_config(&self, partition: TopicPartition) -> Option<&LogConfig> {
        self.storage.offline_log(self.slot(partition)?).map(Log::config)
    }

    /// Deletes an offline log and starts an empty one, as if the replica had left and returned.
    pub(crate) fn replace_offline(
        &mut self,
        partition: TopicPartition,
        start: u32,
        cx: &mut Context<'_>,
    ) {
        let config = self.offline_config(partition).expect("the log is offline").clone();
        self.remove(partition, cx);
        self.create(Adopted::created(partition, start, Arc::new(config)), cx);
    }

    /// Drops the epochs in which this replica has led without appending a record (KAFKA-10706).
    pub(crate) fn drop_empty_epochs(&mut self, partition: TopicPartition) {
        if let Some(slot) = self.slot(partition) {
            self.storage.drop_empty_epochs(slot);
        }
    }
}
