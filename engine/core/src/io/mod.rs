//! What goes into a shard and what comes out: events and effects, what connections ask for, what
//! shards say to each other, and the work that others do for them. Data alone.

pub(crate) mod context;
pub mod disk;
pub mod dynamic;
pub mod effect;
pub mod event;
pub mod job;
pub mod message;
pub mod moving;
pub mod request;
pub mod setup;
