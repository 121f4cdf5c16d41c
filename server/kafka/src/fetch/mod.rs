//! The parts of the Fetch handler: sessions, and the division of large requests.

pub(crate) mod fetch_context;
pub(crate) mod fetch_portions;
pub(crate) mod fetch_sessions;
pub(crate) mod follower_session;
