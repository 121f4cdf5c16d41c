//! The version and commit of the running binary.

use std::sync::OnceLock;

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Called once by the binary. The commit is not compiled into the libraries, which would then be
/// rebuilt after every commit.
pub fn set_commit(commit: &'static str) {
    assert!(COMMIT.set(commit).is_ok(), "the commit is set twice");
}

/// `None` for a binary that was built without git.
#[must_use]
pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}

/// The text of `--version`, such as `0.2.0 (1a2b3c4)`.
#[must_use]
pub fn with_commit() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    commit().map_or(VERSION, |commit| TEXT.get_or_init(|| format!("{VERSION} ({commit})")))
}
