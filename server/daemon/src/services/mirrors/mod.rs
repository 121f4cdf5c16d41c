//! The broker's side of the mirrors.
//!
//! ```text
//! shards, scrapes -> queries -> link  == control socket ==  the copier's process
//! ```

mod link;
mod queries;
mod survey;

pub(super) use link::CopierLink;
pub(super) use queries::Queries;
