//! Notices about the broker's registration.

/// A notice about the broker's registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LifecycleNotice {}
