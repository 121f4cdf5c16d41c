//! Calls that wait for a disk, away from the control thread: a disk that hangs must not silence it.

use std::path::PathBuf;
use std::time::Duration;

use rustix::fs::statvfs;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::report::Space;

const PATIENCE: Duration = Duration::from_secs(2);

/// Calls at a time, so that no more pile up behind those that hang.
static CALLS: Semaphore = Semaphore::const_new(4);

/// What the call returns, if it does in time.
pub(super) async fn call<T: Send + 'static>(
    call: impl FnOnce() -> Option<T> + Send + 'static,
) -> Option<T> {
    let permit = CALLS.try_acquire().ok()?;
    timeout(PATIENCE, spawn_blocking(move || (call(), permit).0)).await.ok()?.ok()?
}

/// Of the file system that has this directory.
pub(super) async fn space(directory: PathBuf) -> Option<Space> {
    let found = call(move || statvfs(&directory).ok()).await?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    Some(Space { free_bytes: bytes(found.f_bavail), total_bytes: bytes(found.f_blocks) })
}
