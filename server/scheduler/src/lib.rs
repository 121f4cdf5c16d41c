//! The scheduler: a client that sends the records of holding topics to their targets when they are
//! due. `docs/design/scheduling.md` has the design, and the crate `corelog-schedule` the decisions.

pub mod assignment;
pub mod report;

mod error;
mod held;
mod log;
mod partition;
mod reading;
mod retention;
mod scheduler;
mod sending;
mod start;
mod status;
mod task;

pub use scheduler::Scheduler;
