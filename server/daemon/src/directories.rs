//! What a start says about the data directories: those in use, and those that it goes without.

use std::collections::BTreeSet;
use std::path::Path;

use corelog_core::metadata::record::DirectoryId;
use corelog_drive::{Ready, Settings};
use corelog_host::core_list;
use corelog_wire::uuid::Uuid;

use super::refusal::Refusal;
use super::{remedy, storage};

/// Logs all of it.
pub(super) fn log(ready: &Ready, settings: &Settings) {
    log_those_in_use(ready, settings);
    for (path, why) in &ready.identity.unusable {
        tracing::error!("{}", unusable(path, why));
    }
    for (id, partitions) in &ready.report.absent {
        tracing::error!("{}", absent(*id, *partitions, settings.limits.cluster.is_some()));
    }
    for id in &settings.lost_dirs {
        let is_in_use = ready.identity.directories.iter().any(|one| one.id == *id);
        tracing::warn!("{}", lost(Uuid(*id), is_in_use));
    }
    if ready.report.orphaned_partitions > 0 {
        tracing::warn!(
            partitions = ready.report.orphaned_partitions,
            "orphans/ has partitions that are not served and may be the only copy of their \
             records, as after `lost.log.dirs`; read them with `corelog log dump`, and remove \
             those that you do not need"
        );
    }
}

fn log_those_in_use(ready: &Ready, settings: &Settings) {
    let directories = &ready.identity.directories;
    for (index, directory) in directories.iter().enumerate() {
        let all = ready.identity.shards.iter();
        let own = all.filter(|shard| usize::from(shard.directory.0) == index);
        let dirty: Vec<u64> = own.clone().map(|shard| shard.memory.dirty_bytes).collect();
        let shards = dirty.len();
        if settings.data_dirs.len() > 1 {
            let (path, id) = (directory.path.display(), Uuid(directory.id));
            let metadata = directory.id == ready.identity.directory_id;
            let cores = Vec::from_iter(BTreeSet::from_iter(own.map(|shard| shard.core.0)));
            let cores = core_list::format(&cores);
            let numa = settings.disk_nodes.get(&directory.path);
            tracing::info!(%id, shards, metadata, %cores, numa, "data directory {path} is in use");
        }
        if directory.is_buffered {
            tracing::warn!("{}", remedy::of_buffering(&directory.path));
        }
        let told = storage::look(&directory.path, &dirty, &settings.limits);
        if let Some(forgetful) = told.forgetful {
            tracing::warn!("{forgetful}");
        }
        if let Some(small) = told.small {
            tracing::info!("{small}");
        }
    }
}

fn unusable(path: &Path, why: &str) -> Refusal {
    Refusal::new(
        format!("data directory {} is not in use: {why}", path.display()),
        "the others are served; see that its disk is mounted, and `dmesg` for errors of it, then \
         restart the broker",
    )
}

fn lost(id: Uuid, is_in_use: bool) -> Refusal {
    match is_in_use {
        true => Refusal::new(
            format!("the directory with id {id} is in use, though `lost.log.dirs` names it"),
            "take it out of that setting, or the first start without it gives up its records",
        ),
        false => Refusal::new(
            format!("the directory with id {id} is given up: any partitions of it begin anew"),
            "take it out of `lost.log.dirs` once they are served; offsets of groups and states of \
             transactions may be among them: end those that hang with `corelog transaction abort`",
        ),
    }
}

fn absent(id: DirectoryId, partitions: u64, is_in_cluster: bool) -> Refusal {
    let id = Uuid(id.0);
    if is_in_cluster {
        return Refusal::new(
            format!("{partitions} replicas are offline: their directory, with id {id}, is missing"),
            "mount it and restart the broker; if it is lost for good, format its replacement \
             with `corelog format --ignore-formatted` or take it out of `log.dirs`, and the \
             replicas are fetched again",
        );
    }
    Refusal::new(
        format!("{partitions} partitions are offline: their directory, with id {id}, is missing"),
        format!(
            "they answer KAFKA_STORAGE_ERROR; bring it back, name it in `log.dirs` and restart the \
             broker; if it is lost for good, `lost.log.dirs={id}` gives up their records, and they \
             begin anew, empty"
        ),
    )
}
