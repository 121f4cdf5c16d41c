//! The rate limit of a kind of log line.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::sleep;

/// The pause between two warnings about connections that a limit has closed.
const LOG_PAUSE: Duration = Duration::from_secs(60);

/// Limits one kind of log line to one in [`LOG_PAUSE`].
pub(crate) struct LogGate(Semaphore);

impl LogGate {
    pub(crate) const fn new() -> LogGate {
        LogGate(Semaphore::const_new(1))
    }

    /// Whether a line may be logged now.
    pub(crate) fn opens(&'static self) -> bool {
        let Ok(line) = self.0.try_acquire() else { return false };
        tokio::spawn(async move {
            sleep(LOG_PAUSE).await;
            drop(line);
        });
        true
    }
}
