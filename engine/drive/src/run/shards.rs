//! Resolves the settings of cores into those of shards, for the directories that are usable.

use std::path::PathBuf;
use std::sync::Arc;

use corelog_core::id::DirectoryIndex;
use corelog_core::placement::{ShardMap, Slot, assign};
use corelog_os::cpu::CoreId;

use crate::settings::{CoreSettings, Settings, ShardSettings};
use crate::storage::directory::DataDirectory;

impl Settings {
    /// The shards of a run on these directories, by shard id. The first has the metadata.
    ///
    /// # Panics
    /// Without a core or a directory, or if a core's number exceeds 65,535.
    #[must_use]
    pub fn shards(&self, directories: &[PathBuf]) -> Arc<[ShardSettings]> {
        let unset = CoreSettings::default();
        let of_core = |core: usize| self.per_core.get(&core).unwrap_or(&unset);
        let slot = |core: &usize| {
            let CoreSettings { numa_node, data_dirs, .. } = of_core(*core);
            let usable = (0..directories.len()).filter(|at| data_dirs.contains(&directories[*at]));
            let directories = usable.map(|at| DirectoryIndex(at as u16)).collect();
            Slot { numa_node: *numa_node, directories }
        };
        let slots: Vec<Slot> = self.cores.iter().map(slot).collect();
        let disk_nodes: Vec<_> =
            directories.iter().map(|path| self.disk_nodes.get(path).copied()).collect();
        let id = |core: usize| CoreId(u16::try_from(core).expect("the cores have been checked"));
        let shard = |(slot, directory): (usize, DirectoryIndex)| {
            let (core, own) = (self.cores[slot], of_core(self.cores[slot]));
            let mut helpers = own.helper_cores.clone().unwrap_or_else(|| {
                let is_near = |other: &usize| of_core(*other).numa_node == own.numa_node;
                self.cores.iter().copied().filter(is_near).collect()
            });
            helpers.sort_unstable();
            helpers.dedup();
            ShardSettings {
                core: id(core),
                is_floating: own.is_floating,
                directory,
                helper_cores: helpers.into_iter().map(id).collect(),
                numa_node: own.numa_node,
                listeners: own
                    .listeners
                    .clone()
                    .unwrap_or_else(|| (0..self.listen.len()).collect()),
                poll_us: own.poll_us,
                balance_interval_ms: self.balance_interval_ms,
                memory: own.memory.unwrap_or_else(|| self.default_memory()),
            }
        };
        assign(&slots, &disk_nodes).into_iter().map(shard).collect()
    }
}

/// The engine's view of these shards.
pub(super) fn map_of(
    settings: &Settings,
    shards: &[ShardSettings],
    directories: &[DataDirectory],
) -> Arc<ShardMap> {
    let pairs = shards.iter().map(|shard| (shard.core.0, shard.directory)).collect();
    let is_dedicated = |one: &DataDirectory| Some(one.path()) == settings.dedicated_metadata_dir;
    let dedicated = directories.iter().position(is_dedicated).map(|at| DirectoryIndex(at as u16));
    Arc::new(ShardMap::new(pairs, directories.len()).with_dedicated(dedicated))
}
