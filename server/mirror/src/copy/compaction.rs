//! Whether the source's compaction may have removed a tombstone or a marker that the copy needs.
//!
//! Either stays for `delete.retention.ms` after the records that it settles are gone. So offsets
//! without records are harmless unless the copy has been behind for that long.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_base::record::split;

use super::lag::Millis;

/// A copy that is behind for no longer follows as closely as any consumer can be expected to.
const CLOSELY: Millis = 30_000;
pub(super) const DEFAULT_RETENTION: Millis = 86_400_000;
/// A partition's open transactions that are watched, far above real use.
const OPEN_MAX: usize = 10_000;

/// For how long a copy of a topic with these configs may be behind, if the topic is compacted.
pub(super) fn allowance(configs: &BTreeMap<String, String>) -> Option<Millis> {
    configs.get("cleanup.policy").filter(|policy| policy.contains("compact"))?;
    let retention = configs.get("delete.retention.ms").and_then(|ms| ms.trim().parse().ok());
    Some(retention.unwrap_or(DEFAULT_RETENTION).max(CLOSELY))
}

/// The transactions that are open in a copy, each with the time at which its last records came.
#[derive(Debug, Default)]
pub(super) struct Transactions(BTreeMap<i64, Millis>);

/// The times that decide whether a hole is harmless.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exposure {
    pub(super) now: Millis,
    pub(super) allowance: Option<Millis>,
    pub(super) caught_up: Option<Millis>,
    /// When the last batch came, which is what counts during a first copy.
    pub(super) copied: Millis,
}

impl Transactions {
    /// The local log has open transactions of these producers.
    pub(super) fn reset(&mut self, producers: &[i64], copied: Millis) {
        let known = |id: &i64| (*id, self.0.get(id).copied().unwrap_or(copied));
        self.0 = producers.iter().map(known).collect();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Follows prepared batches. The error is the offset at which something may be missing.
    pub(super) fn follow(&mut self, batches: &Bytes, times: Exposure) -> Result<(), i64> {
        for (header, _) in split(batches).flatten() {
            let (id, is_empty) = (header.producer_id.0, header.record_count == 0);
            let has_hole = header.record_count <= header.last_offset_delta;
            // Redpanda's compaction makes committed records plain, and may drop any marker.
            let is_unmarked = !header.is_transactional() && self.0.contains_key(&id);
            let lacks_outcome =
                is_unmarked || header.is_control() && self.0.remove(&id).is_some() && is_empty;
            if lacks_outcome || has_hole && self.is_exposed(times) {
                return Err(header.base_offset.0);
            }
            let opens = header.is_transactional() && !header.is_control();
            if opens && self.0.len() < OPEN_MAX {
                self.0.insert(id, times.now);
            }
        }
        Ok(())
    }

    fn is_exposed(&self, times: Exposure) -> bool {
        let oldest = || self.0.values().copied().fold(times.copied, Millis::min);
        let behind = || times.now.saturating_sub(times.caught_up.unwrap_or_else(oldest));
        times.allowance.is_some_and(|allowance| behind() > allowance)
    }
}
