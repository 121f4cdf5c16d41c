//! Notices about followers.

/// A notice about followers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LaneNotice {}
