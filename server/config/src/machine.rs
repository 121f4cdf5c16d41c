//! The cores and the memory that the process may use, and the defaults that follow from them.

/// The least memory of a core. A default is a multiple of it.
pub(super) const MIN_CORE_MEMORY: u64 = 64 << 20;

/// The cores and the memory that the process may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// The cores of the affinity mask: ascending, and at least one.
    pub cores: Vec<u16>,
    /// The cgroup's CPU quota in whole cores, if it has one.
    pub cpu_quota: Option<usize>,
    /// Bytes of memory of the machine, or of the cgroup if less; `None` if unknown.
    pub memory_bytes: Option<u64>,
}

/// The reason why `cores=all` runs fewer cores than the affinity mask has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoreLimit {
    /// The cgroup's CPU quota.
    CpuQuota,
    /// Half of the memory does not give each core 64 MiB.
    Memory,
}

impl Default for Machine {
    /// One core, and unknown memory.
    fn default() -> Machine {
        Machine { cores: vec![0], cpu_quota: None, memory_bytes: None }
    }
}

impl Machine {
    /// Bytes for all shards. The other half is for sockets, the page cache and other programs.
    fn shard_memory(&self) -> Option<u64> {
        self.memory_bytes.map(|bytes| bytes / 2)
    }

    /// The cores of `cores=all`. Memory limits them only if `memory.per.core` is not set.
    pub(super) fn all_cores(
        &self,
        shards_per_core: usize,
        has_default_memory: bool,
    ) -> (Vec<u16>, Option<CoreLimit>) {
        let memory = self.shard_memory().filter(|_| has_default_memory);
        let fitting = memory.map(|bytes| (bytes / MIN_CORE_MEMORY) as usize / shards_per_core);
        let limits = [(self.cpu_quota, CoreLimit::CpuQuota), (fitting, CoreLimit::Memory)];
        let limits = limits.into_iter().filter_map(|(count, why)| Some((count?.max(1), why)));
        match limits.min_by_key(|(count, _)| *count) {
            Some((count, why)) if count < self.cores.len() => {
                (self.cores[..count].to_vec(), Some(why))
            }
            _ => (self.cores.clone(), None),
        }
    }

    /// The default memory of each of `shards` shards, while other shards have `assigned` bytes. A
    /// broker whose `all_shards` leave cores unused also leaves their memory: it may be one of
    /// several on the host.
    pub(super) fn default_memory(
        &self,
        shards: usize,
        assigned: u64,
        all_shards: usize,
    ) -> Option<u64> {
        let (total, usable) = (self.shard_memory()?, self.cpu_quota.unwrap_or(self.cores.len()));
        let most = if all_shards < usable { total / usable as u64 } else { total };
        let each = most.min(total.saturating_sub(assigned) / shards.max(1) as u64);
        Some((each / MIN_CORE_MEMORY).max(1) * MIN_CORE_MEMORY)
    }
}
