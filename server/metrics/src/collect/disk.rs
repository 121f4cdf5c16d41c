//! Calls that wait for a disk, away from the control thread: a disk that hangs must not silence it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::{stat, statvfs};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::report::Space;

const PATIENCE: Duration = Duration::from_secs(2);

thread_local! {
    /// Calls at a time, so that no more pile up behind those that hang. The recorder's thread has
    /// its own, and so cannot starve scrapes.
    static CALLS: Arc<Semaphore> = Arc::new(Semaphore::new(4));
}

/// What the call returns, if it does in time.
pub(super) async fn call<T: Send + 'static>(
    call: impl FnOnce() -> Option<T> + Send + 'static,
) -> Option<T> {
    let permit = CALLS.with(Arc::clone).try_acquire_owned().ok()?;
    timeout(PATIENCE, spawn_blocking(move || (call(), permit).0)).await.ok()?.ok()?
}

/// Of the file system that has this directory.
pub(super) async fn space(directory: PathBuf) -> Option<Space> {
    call(move || space_of(&directory)).await
}

/// The sum of the file systems of these directories, each once, without those that fail.
pub(super) async fn total_space(directories: Arc<[PathBuf]>) -> Option<Space> {
    call(move || {
        let by_device = |path: &PathBuf| Some((stat(path).ok()?.st_dev, space_of(path)?));
        let all: BTreeMap<_, _> = directories.iter().filter_map(by_device).collect();
        all.into_values().reduce(|one, other| Space {
            free_bytes: one.free_bytes.saturating_add(other.free_bytes),
            total_bytes: one.total_bytes.saturating_add(other.total_bytes),
        })
    })
    .await
}

fn space_of(directory: &Path) -> Option<Space> {
    let found = statvfs(directory).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    Some(Space { free_bytes: bytes(found.f_bavail), total_bytes: bytes(found.f_blocks) })
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;
    use std::thread;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn calls_that_hang_refuse_only_those_of_their_own_thread() {
        static DISK: RwLock<()> = RwLock::new(());
        let runtime = || tokio::runtime::Builder::new_current_thread().enable_time().build();
        let own = runtime().expect("a runtime");
        let _hang = DISK.write();
        own.block_on(async {
            for _ in 0..4 {
                assert!(call(|| DISK.read().ok().map(drop)).now_or_never().is_none());
            }
            assert_eq!(call(|| Some(1)).await, None);
        });
        let other = thread::spawn(move || runtime().expect("a runtime").block_on(call(|| Some(1))));
        assert_eq!(other.join().expect("no panic"), Some(1));
    }
}
