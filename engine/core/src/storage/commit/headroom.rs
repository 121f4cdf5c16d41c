//! How far a shard is from pausing its producers.

use super::Making;
use crate::storage::{CACHING_STEPS, Storage, caching_step};

/// Bytes that the memory and the journal take before producers pause. The journal counts only
/// while its oldest file is being released: slower producers would not make room otherwise.
pub(crate) fn headroom(storage: &Storage) -> u64 {
    let (commits, memory) = (&storage.commits, storage.memory.headroom());
    // All steps of the throttle must fit into a small journal file, too.
    let scale = (CACHING_STEPS * caching_step(&storage.limits) / commits.file_bytes).max(1);
    match commits.presses() && commits.making == Making::None {
        true => memory.min(commits.ring.space().saturating_sub(commits.file_bytes) * scale),
        false => memory,
    }
}
