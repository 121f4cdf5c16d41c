//! Notifications to systemd (`Type=notify`): the progress of a start, readiness, the watchdog and
//! the stop. A thread of its own sends them, so a full socket blocks nothing else.

use std::env;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use corelog_drive::Stop;
use corelog_metrics::monitor::{Monitor, Pings};
use sd_notify::NotifyState;

/// The time between two notifications, unless the watchdog needs a shorter one.
const PERIOD: Duration = Duration::from_secs(1);
/// Each notification of a start moves systemd's timeout this far into the future. A recovery and
/// the wait for a quorum have no upper bound, and a restart would not shorten them.
const EXTENSION_US: u32 = 60_000_000;
/// The longest wait of the process for its last notification.
const FLUSH: Duration = Duration::from_secs(1);

enum Event {
    Starting(&'static str),
    Ready(String),
}

/// Reports this node's state. Without `NOTIFY_SOCKET` it does nothing and has no thread.
pub(crate) struct Systemd(Option<Link>);

struct Link {
    events: Sender<Event>,
    /// Disconnects when the thread has ended.
    ended: Receiver<()>,
}

impl Systemd {
    pub(crate) fn start(monitor: Arc<Monitor>, stop: Stop) -> Systemd {
        if env::var_os("NOTIFY_SOCKET").is_none() {
            return Systemd(None);
        }
        let (events, received) = mpsc::channel();
        let (running, ended) = mpsc::channel();
        let notifier = Notifier {
            monitor,
            stop,
            watchdog: sd_notify::watchdog_enabled().filter(|timeout| !timeout.is_zero()),
            status: "starting".to_owned(),
            round: None,
            has_failed: false,
        };
        thread::spawn(move || {
            notifier.run(&received);
            drop(running);
        });
        Systemd(Some(Link { events, ended }))
    }

    /// The start has reached this step.
    pub(crate) fn starting(&self, step: &'static str) {
        self.send(Event::Starting(step));
    }

    /// The node serves. `status` is one line.
    pub(crate) fn ready(&self, status: String) {
        self.send(Event::Ready(status));
    }

    fn send(&self, event: Event) {
        if let Some(link) = &self.0 {
            link.events.send(event).expect("the thread runs until the sender is dropped");
        }
    }
}

impl Drop for Systemd {
    fn drop(&mut self) {
        if let Some(Link { events, ended }) = self.0.take() {
            drop(events);
            let _ = ended.recv_timeout(FLUSH);
        }
    }
}

/// One ping of every shard and the controller.
struct Round {
    pings: Pings,
    sent: Instant,
    /// Whether the log and the status name a thread that has not responded.
    is_reported: bool,
}

struct Notifier {
    monitor: Arc<Monitor>,
    stop: Stop,
    /// `WatchdogSec=` of the unit.
    watchdog: Option<Duration>,
    status: String,
    /// The latest round, once the node is ready and if it has a watchdog.
    round: Option<Round>,
    has_failed: bool,
}

impl Notifier {
    fn run(mut self, events: &Receiver<Event>) {
        let period = self.watchdog.map_or(PERIOD, |timeout| PERIOD.min(timeout / 4));
        let (started, mut is_ready) = (Instant::now(), false);
        loop {
            match events.recv_timeout(period) {
                Ok(Event::Starting(step)) => step.clone_into(&mut self.status),
                Ok(Event::Ready(status)) => {
                    self.notify(&[NotifyState::Ready, NotifyState::Status(&status)]);
                    (self.status, is_ready) = (status, true);
                    self.round = self.watchdog.map(|_| self.ping());
                    continue;
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return self.notify(&[NotifyState::Stopping, NotifyState::Status("")]);
                }
            }
            if self.stop.is_requested() {
                self.report_stop();
            } else if !is_ready {
                // No WATCHDOG=1 here: it would start the watchdog before the node is ready.
                let status = format!("{} ({} s)", self.status, started.elapsed().as_secs());
                let extension = NotifyState::ExtendTimeoutUsec(EXTENSION_US);
                self.notify(&[NotifyState::Status(&status), extension]);
            } else if let Some((timeout, round)) = self.watchdog.zip(self.round.take()) {
                self.round = Some(self.feed_watchdog(round, timeout));
            }
        }
    }

    /// Stopping shards respond to no ping, and `TimeoutStopSec=` bounds the stop. The watchdog is
    /// still fed, since a WATCHDOG=1 that crossed systemd's signal has started it again.
    fn report_stop(&mut self) {
        let mut states = vec![NotifyState::Stopping, NotifyState::Status("stopping")];
        states.extend(self.round.as_ref().map(|_| NotifyState::Watchdog));
        self.notify(&states);
    }

    /// Feeds the watchdog if every thread has responded. Returns the round to check next.
    fn feed_watchdog(&mut self, mut round: Round, timeout: Duration) -> Round {
        let (pending, waited) = (round.pings.pending().join(", "), round.sent.elapsed());
        if pending.is_empty() {
            if round.is_reported {
                tracing::info!("all threads respond again, after {} s", waited.as_secs());
            }
            let status = self.status.clone();
            self.notify(&[NotifyState::Watchdog, NotifyState::Status(&status)]);
            return self.ping();
        }
        if waited >= timeout / 4 {
            let status = format!("no response from {pending} for {} s", waited.as_secs());
            if !round.is_reported {
                tracing::warn!(
                    "{status}; systemd's watchdog ends this process after {timeout:?}: look for \
                     other load on these cores, and see `dmesg`"
                );
            }
            round.is_reported = true;
            self.notify(&[NotifyState::Status(&status)]);
        }
        round
    }

    fn ping(&self) -> Round {
        Round { pings: self.monitor.ping(), sent: Instant::now(), is_reported: false }
    }

    /// Logs the first failure. The node runs whether or not systemd hears of it.
    fn notify(&mut self, states: &[NotifyState<'_>]) {
        if let Err(error) = sd_notify::notify(states)
            && !std::mem::replace(&mut self.has_failed, true)
        {
            tracing::warn!(
                "cannot notify systemd: {error}; NOTIFY_SOCKET must be the path of a socket that \
                 this process may write to, or be unset"
            );
        }
    }
}
