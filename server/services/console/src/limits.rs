//! The console's limits. `docs/reference/service-limits.md` lists them.

use std::time::Duration;

use corelog_http_listener::{ApiError, LogGate};

/// The body of a login, and of a command. The latter has room for a record of 20 MB in Base64.
pub(crate) const LOGIN_BYTES: usize = 32 << 10;
pub(crate) const COMMAND_BYTES: usize = 32 << 20;
/// A command's words, as JSON.
pub(crate) const ARGS_BYTES: usize = 256 << 10;

pub(crate) const SESSIONS: usize = 1024;
pub(crate) const SESSIONS_PER_USER: usize = 64;

/// The time that a user has for a login at the OpenID provider.
pub(crate) const SIGN_ON_TIME: Duration = Duration::from_secs(15 * 60);
/// The completed logins that are remembered for that time, to refuse their repetition.
pub(crate) const USED_STATES: usize = 4096;
/// How long a request waits for the provider.
pub(crate) const PROVIDER_WAIT: Duration = Duration::from_secs(15);

/// The threads of each lane. One user gets at most two thirds of those that others leave.
pub(crate) const PARSING_THREADS: usize = 6;
pub(crate) const READING_THREADS: usize = 96;
pub(crate) const RECORD_THREADS: usize = 48;
pub(crate) const CHANGING_THREADS: usize = 24;
/// The same for requests to the OpenID provider.
pub(crate) const SIGN_ON_THREADS: usize = 6;
pub(crate) const RENEWAL_THREADS: usize = 6;
/// How long a command waits for a thread.
pub(crate) const THREAD_WAIT: Duration = Duration::from_secs(10);
/// How long a command may run that reads no records and changes nothing.
pub(crate) const READING_TIME: Duration = Duration::from_secs(600);

/// A command's output that the browser has not taken yet. Beyond this the command waits.
pub(crate) const OUTPUT_BYTES: usize = 256 << 10;
/// The same for notes, beyond which further notes are dropped.
pub(crate) const NOTES_BYTES: usize = 64 << 10;
/// One note, line of progress or error.
pub(crate) const TEXT_BYTES: usize = 16 << 10;

/// A response of the schema registry to a command.
pub(crate) const REGISTRY_BYTES: usize = 128 << 20;

/// Ended jobs that are remembered, and for how long.
pub(crate) const ENDED_JOBS: usize = 256;
pub(crate) const ENDED_JOBS_PER_USER: usize = 20;
pub(crate) const ENDED_JOB_TIME: Duration = Duration::from_secs(3600);
/// The exports whose outcome a page can ask for.
pub(crate) const EXPORT_OUTCOMES: usize = 256;
/// The words that a job remembers, and the bytes of each.
pub(crate) const JOB_WORDS: usize = 64;
pub(crate) const JOB_WORD_BYTES: usize = 512;

/// The error for a command that a limit or a setting refuses. The refusal is logged.
pub(crate) fn refusal(code: u32, why: String) -> ApiError {
    log_refusal(&why);
    ApiError::new(code, why)
}

/// Logs that a limit has refused a command, at most once a minute.
pub fn log_refusal(why: &str) {
    static LOG: LogGate = LogGate::new();
    if LOG.opens() {
        tracing::warn!(why, "refused a command of the console");
    }
}

/// `text`, or its first `limit` bytes and an ellipsis.
#[must_use]
pub fn shortened(text: &str, limit: usize) -> String {
    match text.len() > limit {
        true => format!("{}…", &text[..text.floor_char_boundary(limit)]),
        false => text.to_owned(),
    }
}
