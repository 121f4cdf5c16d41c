//! Notices about the metadata observer.

/// A notice about the metadata observer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObserverNotice {}
