//! The memory of the machine and of its NUMA nodes.

use crate::cores::NODES;
use crate::host::Host;

impl Host {
    /// The bytes that this process may use: the machine's, or its cgroup's limit if that is less.
    #[must_use]
    pub fn usable_memory(&self) -> Option<u64> {
        let limit = self.memory_limit().map(|limit| limit.value);
        self.total_memory("/proc/meminfo").into_iter().chain(limit).min()
    }

    /// The bytes of a NUMA node.
    #[must_use]
    pub fn memory_of_node(&self, node: u16) -> Option<u64> {
        self.total_memory(&format!("{NODES}/node{node}/meminfo"))
    }

    fn total_memory(&self, meminfo: &str) -> Option<u64> {
        let field = self.field(meminfo, "MemTotal")?;
        field.strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
    }
}
