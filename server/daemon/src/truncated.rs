//! The thread that deletes the records in `truncated/` when they are due.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use corelog_core::io::dynamic::DynamicConfigs;
use corelog_core::log::{Expiry, KeptSet, LogConfig};
use corelog_core::metadata::record::BrokerId;
use corelog_drive::{Settings, kept_sets};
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

/// Starts the thread.
///
/// # Errors
/// No thread can be started.
pub(crate) fn start(settings: &Settings, monitor: Arc<Monitor>) -> Result<(), Refusal> {
    let (directories, defaults) = (settings.data_dirs.clone(), settings.defaults.clone());
    let (broker, began) = (BrokerId(settings.node_id), Instant::now());
    let run = async move || {
        loop {
            sleep(INTERVAL).await;
            // Until the broker is ready, its metadata may lack topics that exist.
            for directory in directories.iter().filter(|_| monitor.has_started()) {
                expire(directory, &monitor, (broker, &defaults), began.elapsed() >= GRACE).await;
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
        Refusal::new(format!("the thread for truncated/ cannot start: {error}"), remedy)
    })
}

async fn expire(
    directory: &Path,
    monitor: &Monitor,
    (broker, defaults): (BrokerId, &LogConfig),
    is_grace_over: bool,
) {
    let now = u64::try_from(now_ms()).unwrap_or(0);
    let (paths, sets): (Vec<_>, Vec<_>) = kept_sets(directory, now).into_iter().unzip();
    if sets.is_empty() {
        return;
    }
    // These metadata are newer than the listing, so they have every topic that still exists.
    let Some(image) = monitor.image().await else { return };
    let defaults = DynamicConfigs::of(&image, broker).log_defaults(defaults);
    for (at, expiry) in KeptSet::expired(&sets, &image, &defaults) {
        let why = match expiry {
            Expiry::TopicDeleted => "their topic is deleted",
            _ if !is_grace_over => continue,
            Expiry::Age => "they have expired",
            Expiry::Size => "newer ones need the room",
        };
        let path = paths[at].display();
        match fs::remove_dir_all(&paths[at]) {
            Ok(()) => tracing::info!("deleted the truncated records in {path}: {why}"),
            Err(error) => tracing::warn!(%error, "cannot delete {path}, although {why}; remove it"),
        }
    }
}
