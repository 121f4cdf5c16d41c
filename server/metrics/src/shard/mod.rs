//! What a shard counts, in plain numbers that only its own thread touches.

mod answer;
mod clients;
mod counters;
mod meters;
mod topics;

pub use answer::answer_questions;
pub use counters::ShardCounters;
pub use meters::{Batch, ConnectionMeter, RequestMeter};
