//! What a command says besides its output. The page shows the texts, which may quote any name, and
//! decides only by the kinds and the numbers.

use serde::Serialize;

/// Why a command has failed, or why a part of its output is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureKind {
    /// The user lacks a right.
    Denied,
    /// The topic does not exist.
    NoTopic,
    /// The group does not exist.
    NoGroup,
    /// The transactional id does not exist.
    NoTransactionalId,
    /// The cluster has no authorizer, and so no ACLs.
    NoAuthorizer,
    /// The change was stopped, by its user or with its user's login.
    Stopped,
    /// Any other reason.
    Other,
}

/// A failure, as the page gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandError {
    /// What the page decides by.
    pub kind: FailureKind,
    /// What the user reads.
    pub message: String,
}

impl CommandError {
    /// A failure that the page only shows.
    pub fn other(message: impl Into<String>) -> CommandError {
        CommandError { kind: FailureKind::Other, message: message.into() }
    }
}

/// What a line on standard error is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NoteKind {
    /// Information.
    Remark,
    /// The result may not be what the user expects.
    Warning,
    /// A warning that the user lacks the right for a part of the result.
    Denied,
}

/// What a command is doing, and how far the command is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Progress {
    /// The line that a terminal shows.
    #[serde(rename = "progress")]
    pub text: String,
    /// From 0 to 100, if the end is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub percent: Option<u64>,
    /// The records read so far.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<usize>,
    /// Whether the text says why an attempt has failed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_retry: bool,
}
