//! The rate limit of a kind of log line.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The pause between two warnings about connections that a limit has closed.
const LOG_PAUSE: Duration = Duration::from_secs(60);

/// Limits one kind of log line to one a minute.
#[derive(Debug, Default)]
pub struct LogGate(Mutex<Option<Instant>>);

impl LogGate {
    /// A gate that is open.
    #[must_use]
    pub const fn new() -> LogGate {
        LogGate(Mutex::new(None))
    }

    /// Whether a line may be logged now.
    pub fn opens(&self) -> bool {
        let (mut last, now) =
            (self.0.lock().unwrap_or_else(PoisonError::into_inner), Instant::now());
        let is_open = last.is_none_or(|last| now - last >= LOG_PAUSE);
        if is_open {
            *last = Some(now);
        }
        is_open
    }
}
