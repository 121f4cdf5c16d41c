//! Fits a scheduler's progress to a restored log that is shorter than the one it speaks of.

use corelog_base::id::Offset;
use corelog_coordinator::group::record::Committed;
use corelog_schedule::Checkpoint;

/// Has a progress forget the offsets from its log's restored `end` on, which new records will get.
/// The scheduler cannot do that, since such records may come before it starts. It reports a
/// progress that cannot be read.
pub(crate) fn truncate(progress: &mut Committed, end: Offset) {
    if let Ok(mut checkpoint) = progress.metadata.parse::<Checkpoint>() {
        checkpoint.truncate(end.0);
        progress.metadata = checkpoint.to_string().into();
    }
}
