//! Reports the files that were set aside in `truncated/`, `damaged/` and `orphans/`, and deletes
//! them when they expire or their topic is deleted.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use corelog_core::io::dynamic::DynamicConfigs;
use corelog_core::log::{Expiry, LogConfig, expired_sets};
use corelog_core::metadata::record::BrokerId;
use corelog_drive::{Settings, find_kept, kept_by_topic, kept_sets};
use corelog_metrics::monitor::Monitor;
use corelog_security::clock::now_ms;
use tokio::runtime;
use tokio::time::sleep;

use super::refusal::Refusal;

/// The time between two looks.
const INTERVAL: Duration = Duration::from_secs(10);

/// The time after a start in which only deleted topics count. The clock may still be wrong, and an
/// operator may have started the node to read the files.
const GRACE: Duration = Duration::from_secs(3_600);

/// Adds the findings, and starts the thread that deletes.
///
/// # Errors
/// No thread can be started.
pub(crate) fn start(settings: &Settings, monitor: Arc<Monitor>) -> Result<(), Refusal> {
    let reported = settings.data_dirs.clone();
    monitor.add_findings(Arc::new(move |findings| {
        reported.iter().for_each(|directory| find_kept(directory, findings));
    }));
    let (directories, defaults) = (settings.data_dirs.clone(), settings.defaults.clone());
    let (broker, began) = (BrokerId(settings.node_id), (Instant::now(), wall_ms()));
    let run = async move || {
        loop {
            sleep(INTERVAL).await;
            // Until the broker is ready, its metadata may lack topics that exist.
            for directory in directories.iter().filter(|_| monitor.has_started()) {
                expire(directory, &monitor, (broker, &defaults), began).await;
            }
        }
    };
    let started =
        runtime::Builder::new_current_thread().enable_time().build().and_then(|runtime| {
            thread::Builder::new()
                .name("corelog-kept".to_owned())
                .spawn(move || runtime.block_on(run()))
        });
    started.map(drop).map_err(|error| {
        let remedy = "see what limits this process, such as its container";
        Refusal::new(format!("the thread for old files cannot start: {error}"), remedy)
    })
}

fn wall_ms() -> u64 {
    u64::try_from(now_ms()).unwrap_or(0)
}

async fn expire(
    directory: &Path,
    monitor: &Monitor,
    (broker, defaults): (BrokerId, &LogConfig),
    (began, began_ms): (Instant, u64),
) {
    let kept = kept_by_topic(directory);
    if kept.is_empty() {
        return;
    }
    let Some(image) = monitor.image().await else { return };
    // A topic that is merely unknown need not be deleted: the metadata may be an old copy.
    for (path, _) in kept.iter().filter(|(_, topic)| image.was_deleted(*topic)) {
        delete(path, "their topic is deleted");
    }
    if began.elapsed() < GRACE {
        return;
    }
    let running_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
    // A clock that jumps forward makes no file older.
    let now = wall_ms().min(began_ms.saturating_add(running_ms));
    let (paths, sets): (Vec<_>, Vec<_>) = kept_sets(directory, now).into_iter().unzip();
    let defaults = DynamicConfigs::of(&image, broker).log_defaults(defaults);
    for (at, cause) in expired_sets(&sets, &image, &defaults) {
        let why = match cause {
            Expiry::Age => "they have expired",
            Expiry::Size => "newer ones need the room",
        };
        delete(&paths[at], why);
    }
}

fn delete(path: &Path, why: &str) {
    let deleted = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    let path = path.display();
    match deleted {
        Ok(()) => tracing::info!("deleted the records that were set aside in {path}: {why}"),
        // A shard deletes the old log of a replica too.
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => tracing::warn!(%error, "cannot delete {path}, although {why}; remove it"),
    }
}
