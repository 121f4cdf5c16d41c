//! The reason for closing a connection.

use std::borrow::Cow;

/// Why a connection is closed: one line for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Close(pub Cow<'static, str>);

impl Close {
    /// For this reason.
    pub fn because(why: impl Into<Cow<'static, str>>) -> Close {
        Close(why.into())
    }
}
