//! What must hold, whatever clients send and disks return. Where it does not, the broker knows
//! nothing any more that it could promise: better none than one that lies.

use crate::id::TopicPartition;

/// Ends the process unless `holds`. `broken` says what does not, with its numbers.
///
/// # Panics
/// That is how it ends: whoever runs the core aborts on a panic.
#[inline]
#[track_caller]
pub fn check(partition: TopicPartition, holds: bool, broken: impl FnOnce() -> String) {
    if !holds {
        fail(partition, broken)
    }
}

/// Ends the process, as [`check`] does.
#[cold]
#[inline(never)]
#[track_caller]
pub fn fail(partition: TopicPartition, broken: impl FnOnce() -> String) -> ! {
    panic!("an invariant of partition {partition:?} is broken: {}", broken())
}
