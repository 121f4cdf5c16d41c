//! SIGTERM and SIGINT. The first one stops the broker gracefully. The second ends it without
//! waiting for anything; the next start recovers. SIGHUP reloads certificates, and without TLS is
//! logged and ignored.

use std::process;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use corelog_drive::Stop;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::refusal::Refusal;
use super::reload::Trigger;

/// The exit code of a process that did not end gracefully.
pub(super) const NOT_GRACEFUL: u8 = 1;

/// How long the broker has to end after the second signal.
const AT_ONCE: Duration = Duration::from_secs(1);

/// Signals received so far.
#[derive(Clone, Default)]
pub(super) struct Received {
    count: Arc<AtomicUsize>,
    before_stop: Arc<OnceLock<BeforeStop>>,
}

/// Work that needs a serving broker. The first signal stops the broker when this has returned.
pub(super) type BeforeStop = Box<dyn Fn() + Send + Sync>;

impl Received {
    pub(super) fn before_stop(&self, work: BeforeStop) {
        assert!(self.before_stop.set(work).is_ok(), "it is set once");
    }

    /// On a thread of its own, so that a second signal is heard meanwhile.
    fn stop_gracefully(&self, stop: &Stop, main: &thread::Thread) {
        let (before, stop, main) = (self.before_stop.clone(), stop.clone(), main.clone());
        let work = move || {
            if let Some(before) = before.get() {
                before();
            }
            stop.request();
            main.unpark();
        };
        if thread::Builder::new().spawn(work.clone()).is_err() {
            work();
        }
    }

    /// Whether there was a second signal.
    pub(super) fn at_once(&self) -> bool {
        self.count.load(Ordering::SeqCst) > 1
    }

    fn another(&self) -> usize {
        self.count.fetch_add(1, Ordering::SeqCst) + 1
    }
}

/// Starts a thread that receives signals. A stop unparks the calling thread.
///
/// # Errors
/// The signal handlers cannot be installed.
pub(super) fn watch(stop: Stop, reload: Option<Trigger>) -> Result<Received, Refusal> {
    let received = Received::default();
    let mut signals = Signals::new([SIGTERM, SIGINT, SIGHUP]).map_err(|error| {
        let remedy = "see what limits this process, such as its container";
        Refusal::new(format!("signals cannot be received: {error}"), remedy)
    })?;
    let (seen, main) = (received.clone(), thread::current());
    thread::spawn(move || {
        for signal in signals.forever() {
            if let (SIGHUP, Some(reload)) = (signal, &reload) {
                tracing::info!("SIGHUP: reloading certificates");
                reload.notify_one();
                continue;
            }
            if signal == SIGHUP {
                tracing::info!("SIGHUP is ignored; `corelog config set` changes live settings");
                continue;
            }
            let name = if signal == SIGTERM { "SIGTERM" } else { "SIGINT" };
            match seen.another() {
                1 => {
                    tracing::info!(signal = name, "stopping; a second signal stops at once");
                    seen.stop_gracefully(&stop, &main);
                }
                _ => {
                    tracing::warn!(signal = name, "stopping at once");
                    stop.now();
                    thread::sleep(AT_ONCE);
                    process::exit(i32::from(NOT_GRACEFUL));
                }
            }
        }
    });
    Ok(received)
}
