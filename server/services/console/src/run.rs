//! A running command, as its thread, its response and its job share it.

use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use axum::body::Body;
use corelog_client::blocking::Dialer;
use corelog_http_listener::LogGate;
use futures_util::stream;
use serde_json::json;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::commands::{Effect, Exit, Terminal};
use crate::exports::Report;
use crate::limits::{TEXT_BYTES, shortened};
use crate::messages::{CommandError, FailureKind, NoteKind, Progress};
use crate::output::{Form, Next, Output};

/// The least time between two lines of progress.
const PROGRESS_PAUSE: Duration = Duration::from_millis(200);
/// The silence after which `{}` is sent, so that no proxy closes a quiet stream.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

const POISONED: &str = "a panic ends the process";

pub(crate) struct Run {
    effect: Effect,
    dialer: Arc<dyn Dialer>,
    output: Mutex<Output>,
    /// Held during a whole write, so that the writes of a command's threads do not mix.
    writing: Mutex<()>,
    has_room: Condvar,
    has_output: Notify,
    /// The reason of a cancellation.
    cancellation: watch::Sender<Option<&'static str>>,
    is_finished: watch::Sender<bool>,
    /// The reason of a bad verdict.
    verdict: OnceLock<String>,
}

impl Run {
    pub(crate) fn new(effect: Effect, form: Form, dialer: Arc<dyn Dialer>) -> Arc<Run> {
        Arc::new(Run {
            effect,
            dialer,
            output: Mutex::new(Output::new(form)),
            writing: Mutex::default(),
            has_room: Condvar::new(),
            has_output: Notify::new(),
            cancellation: watch::Sender::new(None),
            is_finished: watch::Sender::new(false),
            verdict: OnceLock::new(),
        })
    }

    fn output(&self) -> MutexGuard<'_, Output> {
        self.output.lock().expect(POISONED)
    }

    /// Makes the id of the command's job the first line of the response.
    pub(crate) fn announce_job(&self, id: &str) {
        assert!(self.output().tell(&json!({"job": id})), "the command has not begun");
    }

    pub(crate) fn last_progress(&self) -> String {
        self.output().progress().to_owned()
    }

    /// Stops the command, like Ctrl-C. The response of a read ends at once. That of a change waits
    /// for the command, which alone knows whether the change was made.
    pub(crate) fn cancel(&self, why: &'static str) {
        // Under this lock no writer is between its check and its wait.
        let mut output = self.output();
        if self.is_cancelled() {
            return;
        }
        self.cancellation.send_replace(Some(why));
        if self.effect != Effect::Changes {
            output.end(Exit::stopped(why));
        }
        drop(output);
        self.has_room.notify_all();
        self.has_output.notify_one();
        self.dialer.cancel();
    }

    /// The exit to report for that of the command: a failure after a cancellation has its reason.
    pub(crate) fn explain(&self, Exit { code, error }: Exit) -> Exit {
        let why = *self.cancellation.borrow();
        let explained = |error: CommandError| match why {
            Some(why) if self.effect == Effect::Changes => {
                CommandError { kind: FailureKind::Stopped, message: why.to_owned() }
            }
            Some(why) => CommandError::other(why),
            None => CommandError { message: shortened(&error.message, TEXT_BYTES), ..error },
        };
        Exit { code, error: error.map(explained) }
    }

    /// The exit that a job keeps. A job has no output, so a bad verdict gets its reason.
    pub(crate) fn for_job(&self, exit: &Exit) -> Exit {
        let error = exit.error.clone().or_else(|| self.verdict.get().map(CommandError::other));
        Exit { code: exit.code, error }
    }

    /// The command has returned. Threads that it has left behind are stopped.
    pub(crate) fn finish(&self, exit: Exit) {
        self.output().end(exit);
        self.has_output.notify_one();
        self.is_finished.send_replace(true);
        self.cancel("The command has ended");
    }

    pub(crate) async fn cancelled(&self) {
        _ = self.cancellation.subscribe().wait_for(Option::is_some).await;
    }

    pub(crate) async fn finished(&self) {
        _ = self.is_finished.subscribe().wait_for(|is_finished| *is_finished).await;
    }
}

impl Terminal for Run {
    fn write(&self, mut bytes: &[u8]) -> io::Result<()> {
        let _turn = self.writing.lock().expect(POISONED);
        let mut output = self.output();
        loop {
            if self.is_cancelled() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            bytes = &bytes[output.write(bytes)..];
            self.has_output.notify_one();
            if bytes.is_empty() {
                return Ok(());
            }
            output = self.has_room.wait(output).expect(POISONED);
        }
    }

    fn abort(&self, why: &'static str) {
        self.cancel(why);
    }

    fn progress(&self, progress: Progress) {
        if self.output().set_progress(progress) {
            self.has_output.notify_one();
        }
    }

    fn note(&self, kind: NoteKind, text: &str) {
        static LOG: LogGate = LogGate::new();
        let has_room =
            self.output().tell(&json!({"note": shortened(text, TEXT_BYTES), "kind": kind}));
        if has_room {
            self.has_output.notify_one();
        } else if LOG.opens() {
            tracing::warn!("dropped a note of a console's command, since the browser is too slow");
        }
    }

    fn verdict(&self, why: &str) {
        self.verdict.get_or_init(|| shortened(why, TEXT_BYTES));
    }

    fn is_cancelled(&self) -> bool {
        self.cancellation.borrow().is_some()
    }
}

/// The response's end of a run. Dropping it cancels a read, and lets a change go on.
pub(crate) struct Reader {
    run: Arc<Run>,
    progress_due: Instant,
}

impl Reader {
    pub(crate) fn new(run: Arc<Run>) -> Reader {
        Reader { run, progress_due: Instant::now() }
    }

    /// The command's failure, if that comes before the buffer is full and within `patience`.
    pub(crate) async fn early_failure(&self, patience: Duration) -> Option<String> {
        let is_settled = || {
            let output = self.run.output();
            output.is_full() || output.exit().is_some()
        };
        let deadline = Instant::now() + patience;
        while !is_settled() && timeout_at(deadline, self.run.has_output.notified()).await.is_ok() {}
        self.failure()
    }

    pub(crate) fn into_body(self) -> Body {
        Body::from_stream(stream::unfold(self, |mut reader| async move {
            let chunk = reader.chunk().await?;
            Some((chunk, reader))
        }))
    }

    /// The same for a download, whose end goes into `report`.
    pub(crate) fn into_download(self, report: Report) -> Body {
        Body::from_stream(stream::unfold((self, report), |(mut reader, report)| async move {
            let chunk = reader.chunk().await;
            match &chunk {
                Some(Ok(_)) => {}
                Some(Err(_)) => report.end(Err(&reader.failure().unwrap_or_default())),
                None => report.end(Ok(())),
            }
            Some((chunk?, (reader, report)))
        }))
    }

    /// Why the command has failed, if it has.
    fn failure(&self) -> Option<String> {
        let Exit { code, error } = self.run.output().exit().filter(|it| it.code != 0)?.clone();
        let unexplained = || format!("The command has ended with exit code {code}");
        Some(error.map_or_else(unexplained, |error| error.message))
    }

    async fn chunk(&mut self) -> Option<io::Result<Vec<u8>>> {
        let mut keep_alive_due = Instant::now() + KEEP_ALIVE;
        loop {
            let (next, is_between_lines, has_progress) = self.take();
            match next {
                Next::Send(bytes) => return Some(Ok(bytes)),
                Next::End => return None,
                Next::Abort => return Some(Err(io::Error::other("the command has failed"))),
                Next::Wait => {}
            }
            if Instant::now() >= keep_alive_due {
                if is_between_lines {
                    return Some(Ok(b"{}\n".to_vec()));
                }
                keep_alive_due += KEEP_ALIVE;
            }
            let due =
                if is_between_lines && has_progress { self.progress_due } else { keep_alive_due };
            _ = timeout_at(due, self.run.has_output.notified()).await;
        }
    }

    /// What to do next, whether the response is between two lines, and whether progress is unsent.
    fn take(&mut self) -> (Next, bool, bool) {
        let (mut output, now) = (self.run.output(), Instant::now());
        let had_progress = output.has_new_progress();
        let next = output.next(now >= self.progress_due);
        if had_progress && !output.has_new_progress() {
            self.progress_due = now + PROGRESS_PAUSE;
        }
        self.run.has_room.notify_all();
        (next, output.is_between_lines(), output.has_new_progress())
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        if self.run.effect != Effect::Changes {
            self.run.cancel("The request was closed");
        }
        self.run.output().detach();
        self.run.has_room.notify_all();
    }
}
