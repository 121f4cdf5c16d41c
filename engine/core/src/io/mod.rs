//! What goes into a shard and what comes out: events and effects, what connections ask for, what
//! shards say to each other, and the work that others do for them. Data alone.

mod acks;
mod append_error;
pub mod balance;
pub(crate) mod context;
pub mod dead_letters;
pub mod disk;
pub mod download;
pub mod dynamic;
pub mod effect;
pub mod event;
mod failure;
pub mod fitness;
pub mod followers;
pub(crate) mod gates;
pub mod handover;
pub mod job;
pub mod lifecycle;
pub mod loan;
pub mod log_end;
pub mod message;
pub mod mirrored;
pub mod moving;
pub mod notice;
pub mod packing;
pub mod peer;
pub mod precondition;
pub mod remote;
pub mod request;
pub mod role;
pub mod setup;
pub mod share;
pub mod share_state;
pub(crate) mod throttle;
pub mod traffic;
pub(crate) mod unannounced;
pub mod verify;
