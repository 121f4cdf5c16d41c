//! The cores that a broker runs on, each with its own settings (docs/reference/cores.md).

use std::path::PathBuf;

use super::machine::CoreLimit;
use super::rows::core_settings::CoreEntry;

/// The cores that a broker runs on.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CoreLayout {
    /// Ascending, with `all` resolved.
    pub cores: Vec<CoreConfig>,
    /// `shards.per.core`
    pub shards_per_core: usize,
    /// All shards, if every directory is usable.
    pub shards: usize,
    /// Set if `cores=all` gives fewer cores than the affinity mask has. The shards are then not
    /// pinned: every container of a host would choose the same cores.
    pub limit: Option<CoreLimit>,
    /// `metadata.log.dir`, if it is in use and not among `log.dirs`. No core lists it, so it has a
    /// shard of its own.
    pub dedicated_metadata_dir: Option<PathBuf>,
    /// The directories of all shards.
    pub(super) directories: Vec<PathBuf>,
    /// The per-core settings, each with the cores for which it is in effect.
    pub(super) entries: Vec<CoreEntry>,
}

/// The settings of one core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoreConfig {
    /// The kernel's number for it.
    pub number: u16,
    /// Bytes for each of its shards; `None` is `memory.per.core`.
    pub memory_bytes: Option<u64>,
    /// The directories that it may serve: absolute, and at least one.
    pub data_dirs: Vec<PathBuf>,
    /// The upper-case names of the listeners that it accepts; `None` is all.
    pub listeners: Option<Vec<String>>,
    /// The cores of its helper threads; `None` is the broker's cores on its NUMA node.
    pub helper_cores: Option<Vec<u16>>,
    /// Microseconds that it may poll before it sleeps.
    pub poll_us: u32,
}

impl CoreLayout {
    /// Whether any source has a setting for a core or a range.
    #[must_use]
    pub fn has_core_settings(&self) -> bool {
        !self.entries.is_empty()
    }

    /// The bytes of the smallest core, if a `core.N.memory` sets them. `default` is
    /// `memory.per.core`.
    pub(super) fn smallest_own_memory(&self, default: u64) -> Option<u64> {
        let smallest = self.cores.iter().min_by_key(|core| core.memory_bytes.unwrap_or(default));
        smallest?.memory_bytes
    }
}

impl CoreConfig {
    /// Whether it accepts the listener of this name.
    #[must_use]
    pub fn accepts(&self, listener: &str) -> bool {
        self.listeners.as_ref().is_none_or(|names| names.iter().any(|name| name == listener))
    }
}
