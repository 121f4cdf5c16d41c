//! Tells an eviction that may do harm from that of a producer that is long gone.

use super::Producers;
use super::awaited::TAKEOVER_MS;
use crate::id::Timestamp;
use crate::record::BatchHeader;

impl Producers {
    /// Whether this batch would evict a producer that wrote so recently that it may still retry a
    /// batch, which would then be stored twice.
    #[must_use]
    pub fn evicts_active(&self, header: &BatchHeader, now: Timestamp) -> bool {
        let is_new = || header.producer().is_some_and(|one| !self.entries.contains_key(&one.id));
        if self.entries.len() < self.limit || !is_new() {
            return false;
        }
        let oldest = self.ages.oldest_free().filter(|id| !id.is_mirrored());
        let oldest = oldest.and_then(|id| self.entries.get(&id));
        oldest.is_some_and(|entry| now.ms_since(entry.latest().timestamp) < TAKEOVER_MS as i64)
    }
}
