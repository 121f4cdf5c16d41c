//! The environment of a controller: a runtime, a disk, a network, a clock and randomness.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use corelog_core::id::Timestamp;
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_core::quorum::io::{Effect, Event};
use openraft::AsyncRuntime;

use crate::error::QuorumError;

/// A future on the heap.
pub type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The services that one run of a controller uses.
pub trait Platform: Send + Sync + 'static {
    /// Timers, the monotonic clock, and openraft's own tasks.
    type Runtime: AsyncRuntime;

    /// Runs a task.
    fn spawn(&self, thread: Thread, task: Boxed<()>);

    /// Runs CPU-heavy work on neither thread.
    fn offload<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> Boxed<T>;

    /// Resolves a controller's address and connects to it. The caller sets the time limit.
    fn connect(&self, address: &Address) -> Boxed<Result<Box<dyn Connection>, NetworkError>>;

    /// If a new connection needs its peer to connect back: the interval of requests that keeps a
    /// dropped connection open for the next caller.
    fn keep_alive_ms(&self) -> Option<u64> {
        None
    }

    /// Finds out whether a broker's port is open, without sending anything.
    fn probe(&self, address: &Address) -> Boxed<Result<(), NetworkError>> {
        let connection = self.connect(address);
        Box::pin(async { connection.await.map(drop) })
    }

    /// Gets each version of the committed metadata, from when this node has first caught up.
    fn publish(&self, _image: &Arc<Image>) {}

    /// The time of day.
    fn wall(&self) -> Timestamp;

    /// Random bytes.
    fn random(&self) -> [u8; 16];

    /// The controller has stopped for good. Called at most once.
    fn fail(&self, error: QuorumError);

    /// Sees each event before the machine does.
    fn observe_event(&self, _event: &Event) {}

    /// Sees each effect before it is performed.
    fn observe_effect(&self, _effect: &Effect) {}
}

/// The threads of a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thread {
    /// Consensus and sockets, which no step of the machine may delay.
    Quorum,
    /// The machine.
    Controller,
}

/// The result of [`Connection::exchange`].
pub type Exchange<'a> = Pin<Box<dyn Future<Output = Result<Bytes, NetworkError>> + Send + 'a>>;

/// A connection to a controller listener. Dropping it closes it, at once or after a while.
pub trait Connection: Send + Sync {
    /// Sends a frame and receives its response; neither has its length. The connection is dropped
    /// after an exchange that fails or is cancelled.
    fn exchange(&mut self, frame: Bytes) -> Exchange<'_>;

    /// Closes a connection to the wrong node at once, so that the next resolves the name again.
    fn close(self: Box<Self>) {}
}

/// Why a peer has not responded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NetworkError {
    /// Every address of the host refuses connections.
    Refused,
    /// Any other reason.
    Other(String),
}

impl fmt::Display for NetworkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NetworkError::Refused => f.write_str("connection refused"),
            NetworkError::Other(reason) => f.write_str(reason),
        }
    }
}

/// One directory without subdirectories. An error of the kind [`io::ErrorKind::StorageFull`] means
/// that the operation may be retried.
pub trait Disk: Send + Sync + 'static {
    /// The names of the files.
    fn list(&self) -> Boxed<io::Result<Vec<String>>>;

    /// The contents of a file.
    fn read(&self, name: &str) -> Boxed<io::Result<Bytes>>;

    /// Creates or replaces a file, and syncs it and its name. A crash before the end may leave any
    /// contents, or no file.
    fn create(&self, name: &str, contents: Bytes) -> Boxed<io::Result<()>>;

    /// Overwrites whole sectors of 512 bytes within a file, and syncs them. A crash before the end
    /// leaves each sector old or new.
    fn overwrite(&self, name: &str, position: u64, sectors: Bytes) -> Boxed<io::Result<()>>;

    /// Removes a file if it exists. It may return after a crash.
    fn remove(&self, name: &str) -> Boxed<io::Result<()>>;
}

/// The output of a future, unless it takes longer than `limit`.
pub(crate) async fn within<R: AsyncRuntime, F: Future>(
    limit: Duration,
    future: F,
) -> Option<F::Output> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = R::sleep(limit) => None,
    }
}

/// A random id that Kafka does not reserve, and that does not begin with a dash in base 64.
pub(crate) fn random_id(mut random: impl FnMut() -> [u8; 16]) -> [u8; 16] {
    loop {
        let id = random();
        if id[0] >> 2 != 62 && id[..8] != [0; 8] {
            return id;
        }
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
