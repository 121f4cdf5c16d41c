//! The levels of notices.

/// The level of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Severity {
    /// Something is not available.
    Error,
    /// Something will not be available if this continues.
    Warn,
    /// For information.
    Info,
    /// For information, and usual after a crash: only the first one is at level info.
    Once,
}
