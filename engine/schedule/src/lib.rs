//! The decisions of the scheduler for one partition of a holding topic: what to read, what to keep
//! in memory, what to send, and what to store. `docs/design/scheduling.md` has the design.

mod checkpoint;
mod progress;
mod ranges;
mod timetable;

pub use checkpoint::{Checkpoint, History, Source, Unreadable};
pub use progress::{Key, Progress};
pub use timetable::{Intake, Timetable};

#[cfg(test)]
mod tests;
