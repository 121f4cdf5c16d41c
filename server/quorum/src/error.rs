//! The error that an operator sees.

/// Why an operation on the quorum has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{fault}; {remedy}")]
pub struct QuorumError {
    /// The fault, and its place.
    pub fault: String,
    /// The operator's remedy.
    pub remedy: String,
    /// Whether the node is a clone of a running one, or an old copy that has forked its cluster.
    /// Its broker must then stop too.
    pub is_copy: bool,
}

impl QuorumError {
    pub(crate) fn new(fault: impl Into<String>, remedy: impl Into<String>) -> QuorumError {
        QuorumError { fault: fault.into(), remedy: remedy.into(), is_copy: false }
    }

    /// An I/O error in the quorum directory, whose text names the file.
    pub(crate) fn io(error: impl std::fmt::Display) -> QuorumError {
        QuorumError::new(
            format!("the quorum directory has an I/O error: {error}"),
            "check the disk, its free space and the directory's permissions, and start again",
        )
    }

    /// A state that only a bug explains.
    pub(crate) fn bug(fault: impl Into<String>) -> QuorumError {
        QuorumError::new(fault, "keep the quorum directory, and report this as a bug")
    }
}
