//! Waiting for a state that a test can only poll.

use std::thread::sleep;
use std::time::{Duration, Instant};

/// Ends a test that hangs.
pub(crate) const PATIENCE: Duration = Duration::from_secs(300);

/// The bounds of a pause. Many attempts start a process, so they get rarer as the wait goes on.
const SHORTEST: Duration = Duration::from_millis(10);
const LONGEST: Duration = Duration::from_millis(250);

/// Repeats an attempt until it has a result.
#[track_caller]
pub(crate) fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(began.elapsed() < PATIENCE, "waited in vain: {what}");
        sleep((began.elapsed() / 2).clamp(SHORTEST, LONGEST));
    }
}

#[track_caller]
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    wait_for(what, || holds().then_some(()));
}
