//! Starts a child when it is needed, serves its control socket, and restarts it.

use std::future::{pending, poll_fn};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;
use std::time::{Duration, Instant};

use corelog_core::finding::{Finding, Findings};
use corelog_drive::Stop;
use corelog_http_listener::Stage;
use corelog_kafka::audit_service_check;
use corelog_metrics::monitor::Monitor;
use rustix::net::{Shutdown, shutdown};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::answers::Answers;
use super::channel::Channel;
use super::kinds::Kind;
use super::messages::{Outbox, Setup, ToBroker, ToChild};
use super::restarts::Restarts;
use super::setup::{LiveState, SetupSource};
use super::worker::{Work, WorkerLink};
use crate::recent_lines;

/// A child that is silent for so long is killed.
const SILENCE: Duration = Duration::from_secs(30);

/// A child that has not ended so long after its SIGTERM is killed.
const STOP_TIME: Duration = Duration::from_secs(8);

/// So long after its SIGTERM the child accepts no more connections.
const LAST_ACCEPT: Duration = Duration::from_millis(100);

/// The time between two looks at the log levels and the stores.
const LIVE_POLL: Duration = Duration::from_millis(250);

/// Bytes of the child's standard error in one log line.
const LINE_BYTES: u64 = 4096;

pub(super) struct Supervisor {
    kind: &'static Kind,
    /// Present if the child is a worker, which has no ports.
    worker: Option<Arc<WorkerLink<dyn Work>>>,
    source: SetupSource,
    answers: Arc<Answers>,
    restarts: Arc<Mutex<Restarts>>,
    /// The child's last word on the registry's memory.
    of_registry: watch::Sender<Option<Finding>>,
    stop: Stop,
    stage: watch::Receiver<Stage>,
}

/// Dropping it kills the child.
struct Process(Child);

impl Process {
    /// Kills the child unless it has ended, and returns how it has.
    fn end(&mut self) -> String {
        _ = self.0.kill();
        self.0.wait().map_or_else(|error| error.to_string(), |status| status.to_string())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

fn lock(restarts: &Mutex<Restarts>) -> MutexGuard<'_, Restarts> {
    restarts.lock().expect("a panic ends the process")
}

impl Supervisor {
    pub(super) fn new(
        kind: &'static Kind,
        worker: Option<Arc<WorkerLink<dyn Work>>>,
        source: SetupSource,
        answers: Arc<Answers>,
        monitor: &Monitor,
        stop: Stop,
        stage: watch::Receiver<Stage>,
    ) -> Supervisor {
        let restarts = Arc::<Mutex<Restarts>>::default();
        let seen = restarts.clone();
        let (of_registry, reported) = watch::channel(None::<Finding>);
        monitor.add_findings(Arc::new(move |findings: &mut Findings| {
            findings.add_all(lock(&seen).finding(kind, Instant::now()).into_iter());
            findings.add_all(reported.borrow().iter().cloned());
        }));
        Supervisor { kind, worker, source, answers, restarts, of_registry, stop, stage }
    }

    /// Ends after a stop.
    pub(super) async fn run(self) {
        self.supervise().await;
        if let Some(worker) = &self.worker {
            worker.retire();
        }
    }

    async fn stopping(&self) {
        _ = self.stage.clone().wait_for(|stage| *stage == Stage::Stopping).await;
    }

    fn live(&self) -> LiveState {
        let is_ready = *self.stage.borrow() == Stage::Serving;
        self.source.live(is_ready)
    }

    async fn supervise(&self) {
        let Kind { title, state, .. } = self.kind;
        let mut is_first = true;
        loop {
            tokio::select! {
                biased;
                () = self.stopping() => return,
                () = self.await_demand(is_first) => is_first = false,
            }
            let cause = self.run_child().await.unwrap_or_else(|error| Some(error.to_string()));
            let has_served = state.is_running.swap(false, Ordering::Relaxed);
            let Some(cause) = cause else { continue };
            let pause = lock(&self.restarts).ended(&cause, has_served, Instant::now());
            // systemd signals every process of the unit.
            if timeout(pause, self.stopping()).await.is_ok() || self.stop.is_requested() {
                return;
            }
            state.restarts.fetch_add(1, Ordering::Relaxed);
            let what = if has_served { "has ended" } else { "has failed to start" };
            tracing::error!(cause, "{title} {what}, and is restarted");
            if !has_served {
                self.close_waiting();
            }
        }
    }

    /// The services run from their first connection on, and a worker while it has work.
    async fn await_demand(&self, is_first: bool) {
        match &self.worker {
            Some(worker) => {
                if !worker.is_wanted() {
                    // Failed starts no longer matter.
                    lock(&self.restarts).started();
                }
                _ = self.stage.clone().wait_for(|stage| *stage == Stage::Serving).await;
                worker.wanted().await;
            }
            None if is_first => self.await_connection().await,
            None => {}
        }
    }

    /// Returns when a worker is no longer needed. It has nothing to save at a stop.
    async fn attend(&self, outbox: &Outbox) {
        let Some(worker) = &self.worker else { return pending().await };
        let title = self.kind.title;
        tokio::select! {
            () = worker.attend(outbox) => tracing::info!("{title} has no work, and ends"),
            () = self.stopping() => {}
        }
    }

    /// If a socket cannot be polled, the child starts at once.
    async fn await_connection(&self) {
        // Tokio's listener cannot wait for a connection without accepting it.
        let polled = |socket: BorrowedFd| TcpStream::from_std(socket.try_clone_to_owned()?.into());
        let sockets = self.source.ports.iter().map(|port| polled(port.socket.as_fd()));
        let Ok(sockets) = sockets.collect::<io::Result<Vec<_>>>() else { return };
        poll_fn(|context| {
            match sockets.iter().any(|one| one.poll_read_ready(context).is_ready()) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            }
        })
        .await;
    }

    /// Clients are not left waiting for a child that cannot start.
    fn close_waiting(&self) {
        for port in &self.source.ports {
            port.socket.incoming().take(1 << 12).map_while(Result::ok).for_each(drop);
        }
    }

    /// Runs one child to its end, and returns the cause unless the child was dismissed.
    async fn run_child(&self) -> io::Result<Option<String>> {
        let ((control, childs_control), (errors, childs_errors)) =
            (UnixStream::pair()?, UnixStream::pair()?);
        errors.set_nonblocking(true)?;
        let (channel, errors) = (Channel::new(control)?, tokio::net::UnixStream::from_std(errors)?);
        let live = self.live();
        let setup = self.source.setup(&live);
        let mut process = spawn(self.kind, childs_control.into(), childs_errors.into())?;
        let last_error = tokio::spawn(log_errors(self.kind, errors));
        let failure = tokio::select! {
            failure = self.serve(&channel, (setup, live), process.0.id()) => failure,
            failure = self.terminate(&process.0) => Some(failure),
        };
        let status = process.end();
        if let Some(worker) = &self.worker {
            worker.ended();
        }
        let last_error = last_error.await.unwrap_or_default();
        Ok(failure.map(|failure| match (failure.kind(), last_error) {
            (io::ErrorKind::TimedOut, _) => format!("it was silent for {} s", SILENCE.as_secs()),
            (_, Some(line)) => format!("{line} ({status})"),
            (_, None) => status,
        }))
    }

    /// Passes a stop on to the child, and returns if the child outlasts its time.
    async fn terminate(&self, child: &Child) -> io::Error {
        self.stopping().await;
        _ = kill_process(Pid::from_child(child), Signal::TERM);
        sleep(LAST_ACCEPT).await;
        // A refused client tries another node, whereas a queued one would wait for a reset.
        for port in &self.source.ports {
            _ = shutdown(&port.socket, Shutdown::Read);
        }
        sleep(STOP_TIME.saturating_sub(LAST_ACCEPT)).await;
        tracing::warn!("{} has not stopped in time, and is killed", self.kind.title);
        io::ErrorKind::Interrupted.into()
    }

    /// Returns when the control socket fails, or the child is no longer needed.
    async fn serve(
        &self,
        channel: &Channel,
        (setup, live): (Setup, LiveState),
        pid: u32,
    ) -> Option<io::Error> {
        let (outbox, queue) = mpsc::unbounded_channel();
        let send = async {
            let sockets = Vec::from_iter(self.source.ports.iter().map(|port| port.socket.as_fd()));
            match channel.send(&setup, &sockets).await {
                Ok(()) => channel.send_all(queue).await,
                Err(error) => error,
            }
        };
        tokio::select! {
            error = send => Some(error),
            error = self.receive_all(channel, &outbox, pid) => Some(error),
            error = self.send_changes(live, &outbox) => Some(error),
            () = self.attend(&outbox) => None,
        }
    }

    async fn send_changes(&self, mut sent: LiveState, outbox: &Outbox) -> io::Error {
        let mut stage = self.stage.clone();
        loop {
            _ = timeout(LIVE_POLL, stage.changed()).await;
            let live = self.live();
            if live.differs_from(&sent) {
                if outbox.send((ToChild::Live(live.encode()), Vec::new())).is_err() {
                    return io::ErrorKind::BrokenPipe.into();
                }
                sent = live;
            }
        }
    }

    /// The child bounds its open questions, and so the tasks here.
    async fn receive_all(&self, channel: &Channel, outbox: &Outbox, pid: u32) -> io::Error {
        loop {
            let (message, mut descriptors) = match timeout(SILENCE, channel.receive()).await {
                Ok(Ok(packet)) => packet,
                Ok(Err(error)) => return error,
                Err(elapsed) => return elapsed.into(),
            };
            match message {
                ToBroker::Alive if self.kind.state.is_running.swap(true, Ordering::Relaxed) => {}
                ToBroker::Alive => {
                    lock(&self.restarts).started();
                    self.of_registry.send_replace(None);
                    tracing::info!(pid, "{} has started", self.kind.title);
                }
                ToBroker::Question(number, question) => {
                    let (answers, outbox) = (self.answers.clone(), outbox.clone());
                    tokio::spawn(async move {
                        let answer = ToChild::Answer(number, answers.answer(question).await);
                        _ = outbox.send((answer, Vec::new()));
                    });
                }
                ToBroker::Check(api, (member, address), what) => {
                    audit_service_check(api.name(), (&member.principal, address), &what);
                }
                ToBroker::Record(api, caller, change) => self.answers.record(api, caller, change),
                ToBroker::RegistryFinding(parts) => {
                    self.of_registry.send_replace(parts.map(|(is_fault, problem, remedy)| {
                        Finding {
                            is_fault,
                            ..Finding::note(corelog_registry::FINDING, problem, remedy)
                        }
                    }));
                }
                ToBroker::Reply(number, answer) => {
                    self.worker.as_ref().expect("only a worker is asked").answered(number, answer);
                }
                ToBroker::Connect(caller) => {
                    if let Some(socket) = descriptors.pop() {
                        self.answers.connect(caller, socket);
                    }
                }
            }
        }
    }
}

/// An upgrade replaces the binary's path, but not `/proc/self/exe`. The child logs to its standard
/// output, which is the broker's log. Its own process group keeps Ctrl-C from it.
fn spawn(kind: &Kind, control: OwnedFd, errors: OwnedFd) -> io::Result<Process> {
    let mut command = Command::new("/proc/self/exe");
    corelog_store::hide_keys(&mut command);
    command.arg0("corelog").arg(kind.command).process_group(0);
    command.stdin(control).stdout(io::stderr()).stderr(errors).spawn().map(Process)
}

/// Logs the child's standard error, which has its panics and fatal errors. Returns the cause.
/// Copies of the child's log lines come the same way, and are only kept.
async fn log_errors(kind: &Kind, errors: tokio::net::UnixStream) -> Option<String> {
    let (mut errors, mut last) = (BufReader::new(errors), None);
    let mut has_cause = false;
    loop {
        let mut line = Vec::new();
        let Ok(1..) = (&mut errors).take(LINE_BYTES).read_until(b'\n', &mut line).await else {
            return last;
        };
        if recent_lines::keep_of_child(&line) {
            continue;
        }
        let line = String::from_utf8_lossy(&line).trim().to_owned();
        if !line.is_empty() && !line.starts_with("note: run with `RUST_BACKTRACE") {
            tracing::error!("{}: {line}", kind.title);
            // A failed allocation aborts the child, so only a backtrace can follow.
            if !has_cause {
                has_cause = line.starts_with("memory allocation");
                last = Some(line);
            }
        }
    }
}
