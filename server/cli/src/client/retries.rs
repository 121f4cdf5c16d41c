//! Limits how often, and for how long, a request is retried.

use std::thread;
use std::time::Duration;

use crate::failure::Failure;
use crate::progress;

const PAUSE: Duration = Duration::from_millis(100);
/// Five seconds in all: longer than a leader takes to move.
const TRIES: u32 = 50;

/// How often to try again before giving up.
#[derive(Debug)]
pub(crate) struct Retries(u32);

impl Retries {
    pub(crate) fn new() -> Retries {
        Retries(TRIES)
    }

    /// Something worked: failures from now on are new ones.
    pub(crate) fn reset(&mut self) {
        self.0 = TRIES;
    }

    /// Waits a moment.
    ///
    /// # Errors
    /// `failure`, when it is time to give up.
    pub(crate) fn pause(&mut self, failure: Failure) -> Result<(), Failure> {
        progress::set(format_args!("trying again: {failure}"));
        self.0 = self.0.checked_sub(1).ok_or(failure)?;
        thread::sleep(PAUSE);
        Ok(())
    }
}
