//! Connects the object store to the broker.

use std::sync::{Arc, LazyLock};

use corelog_config::broker::Config;
use corelog_core::io::dynamic::rate_limit;
use corelog_core::io::remote::RemoteLimits;
use corelog_drive::{HelperCores, Settings, random_id};
use corelog_metrics::monitor::Monitor;
use corelog_store::{Store, host_catalog};

use crate::refusal::Refusal;

static INCARNATION: LazyLock<[u8; 16]> = LazyLock::new(random_id);

/// Gives the shards their store, if one is configured. Waits for no request.
pub(crate) fn start(
    config: &Config,
    monitor: &Arc<Monitor>,
    settings: &mut Settings,
) -> Result<Option<Store>, Refusal> {
    let cores = HelperCores::of(&settings.shards(&settings.data_dirs));
    let store = Store::start(config, cores).map_err(|error| {
        let remedy = "see what limits this process, such as its container";
        Refusal::new(format!("the threads of the remote store cannot start: {error}"), remedy)
    })?;
    let host = |it: &Store| host_catalog(it, &config.remote, &settings.defaults, monitor.clone());
    settings.store = store.as_ref().map(host);
    Ok(store)
}

/// `None` without a store.
pub(crate) fn limits(config: &Config) -> Option<RemoteLimits> {
    let remote = &config.remote;
    remote.store.as_ref()?;
    let limits = RemoteLimits {
        object_bytes: remote.object_bytes,
        task_interval_ms: remote.task_interval_ms,
        backup_interval_ms: remote.backup_interval_ms,
        backup_keep_ms: remote.backup_keep_ms,
        copy_bytes_per_second: rate_limit(remote.copy_bytes_per_second),
        fetch_bytes_per_second: rate_limit(remote.fetch_bytes_per_second),
        fetch_wait_ms: remote.fetch_wait_ms,
        list_offsets_timeout_ms: remote.list_offsets_timeout_ms,
        follows_from_last_tiered: remote.follows_from_last_tiered,
        ..RemoteLimits::new(*INCARNATION)
    };
    Some(limits.with_memory(config.memory.remote))
}
