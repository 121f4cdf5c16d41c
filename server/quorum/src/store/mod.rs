//! The quorum directory: a voter's identity, vote, entries and snapshot.
//!
//! - `sector`, `files`: the formats
//! - `create`, `load`: a new directory; the check of an existing one
//! - `space`, `writer`: preallocation; the ordered writes
//! - `handle`, `raft`: the open store; openraft's view of it
//! - `summary`: a view of a loaded directory, for the simulator
//! - `survivor`: recovery after a majority is lost

mod create;
mod files;
mod handle;
mod load;
mod raft;
mod sector;
mod space;
mod summary;
mod survivor;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use create::check_cluster_id;
pub use create::{SEGMENT_SECTORS, create};
pub(crate) use files::Standing;
pub(crate) use handle::{Store, first_snapshot};
pub use load::{Contents, LoadError, load};
pub(crate) use raft::{Applied, RaftLog, StateMachine};
pub use summary::{Members, Summary};
pub use survivor::{Replayed, has_metadata, recover, replay};
