//! A shard: the loop that gives its core events and performs the effects, from start to shutdown.

pub(crate) mod backpressure;
pub(crate) mod effects;
pub(crate) mod event_loop;
pub(crate) mod handle;
pub(crate) mod loads;
pub(crate) mod outbox;
mod records;
pub(crate) mod replies;
mod retired;
mod rounds;
pub(crate) mod shutdown;
pub(crate) mod start;
pub(crate) mod state;
pub(crate) mod stop;
pub(crate) mod usage;
