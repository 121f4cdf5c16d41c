//! The work that an owner has done for one partition, for metrics.

/// Counted since the shard took over the log. Replication is included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogTraffic {
    /// Appended batches and planned reads, also those that found no records.
    pub operations: u64,
    /// Bytes of appended batches.
    pub bytes_in: u64,
    /// Bytes of planned reads.
    pub bytes_out: u64,
}

impl LogTraffic {
    pub(crate) fn count_append(&mut self, bytes: u64) {
        self.operations += 1;
        self.bytes_in = self.bytes_in.saturating_add(bytes);
    }

    pub(crate) fn count_read(&mut self, bytes: u64) {
        self.operations += 1;
        self.bytes_out = self.bytes_out.saturating_add(bytes);
    }
}
