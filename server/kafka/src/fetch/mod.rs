//! Divides a Fetch among engine requests: in portions, and in standing fetches for a follower.

pub(crate) mod fetch_portions;
pub(crate) mod follower_session;
mod pending_set;
