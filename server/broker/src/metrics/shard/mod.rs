//! What a shard counts, in plain numbers that only its own thread touches.

mod answer;
mod clients;
mod counters;
mod meters;
mod topics;

pub(crate) use answer::answer_questions;
pub(crate) use counters::ShardCounters;
pub(crate) use meters::{Batch, ConnectionMeter, RequestMeter};
