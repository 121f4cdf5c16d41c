//! Deadlines, and the pauses between attempts.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::error::Error;

/// For one attempt that can be repeated elsewhere: a broker that is cut off never responds.
pub(super) const ATTEMPT: Duration = Duration::from_secs(8);
/// What a request lets a broker wait within an attempt.
pub(super) const BROKER_TIMEOUT_MS: i32 = 5_000;

const FIRST_PAUSE: Duration = Duration::from_millis(20);
const FIRST_BRIEF_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// Longer waits are shortened, so that no sum overflows.
const FOR_EVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// The time after `duration`.
pub(super) fn after(duration: Duration) -> Instant {
    Instant::now() + duration.min(FOR_EVER)
}

/// How long a request may take.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    /// For everything, including the waits for a free connection and for a quota.
    pub(super) deadline: Instant,
    /// For the broker to accept a connection, and again to respond.
    pub(super) patience: Duration,
}

impl Wait {
    /// For one of several attempts.
    pub(super) fn attempt(deadline: Instant) -> Wait {
        Wait { deadline, patience: ATTEMPT }
    }

    /// For an attempt that may take all the time.
    pub(super) fn until(deadline: Instant) -> Wait {
        Wait { deadline, patience: FOR_EVER }
    }

    /// How long the broker may take from now on.
    pub(super) fn limit(self) -> Duration {
        self.patience.min(self.deadline.saturating_duration_since(Instant::now()))
    }
}

/// Pauses that double, up to a deadline.
#[derive(Debug)]
pub(super) struct Backoff {
    deadline: Instant,
    pause: Duration,
}

impl Backoff {
    pub(super) fn until(deadline: Instant) -> Backoff {
        Backoff { deadline, pause: FIRST_PAUSE }
    }

    /// For the end of a transaction, which takes about as long as one write.
    pub(super) fn brief(deadline: Instant) -> Backoff {
        Backoff { deadline, pause: FIRST_BRIEF_PAUSE }
    }

    /// Waits before the next attempt. Returns false if that attempt would have too little time.
    pub(super) async fn pause(&mut self) -> bool {
        if Instant::now() + 2 * self.pause >= self.deadline {
            return false;
        }
        sleep(self.pause).await;
        self.pause = (2 * self.pause).min(LONGEST_PAUSE);
        true
    }

    /// Pauses after `error`, or returns it if it is final or the time is up.
    pub(super) async fn retry(&mut self, error: Error) -> Result<(), Error> {
        if error.is_retriable() && self.pause().await { Ok(()) } else { Err(error) }
    }
}
