//! Who the clients are and what they do, for `corelog client list`.
//!
//! ```text
//! Link (a connection) ──▶ Entry (a client on a shard) ◀── Roster (a shard) ──▶ Page ──▶ report
//! ```
//!
//! A connection finds its entry once and keeps it. Nothing here reads a clock.

mod entry;
mod key;
mod link;
mod recent;
mod report;
mod roster;
#[cfg(test)]
mod tests;
mod uses;

pub use entry::{add_counts, weight};
pub use key::{ClientKey, ClientKind};
pub use link::{Link, MovedLink};
pub use report::report;
pub use roster::{Filter, Page, Roster};
