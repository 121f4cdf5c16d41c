//! Notices about leaders.

/// A notice about leaders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaNotice {}
