//! Cores and their NUMA nodes. A core is a logical CPU, as in the setting `cores`.

use std::collections::BTreeMap;

use crate::core_list;
use crate::host::Host;

const NODES: &str = "/sys/devices/system/node";

impl Host {
    /// The cores of each NUMA node that has any. Empty if the kernel has no NUMA support.
    #[must_use]
    pub fn numa_nodes(&self) -> BTreeMap<u16, Vec<u16>> {
        let nodes = self.names(NODES).into_iter().filter_map(|name| {
            let node = name.strip_prefix("node")?.parse::<u16>().ok()?;
            Some((node, core_list::parse(&self.read(format!("{NODES}/{name}/cpulist"))?)?))
        });
        nodes.filter(|(_, cores)| !cores.is_empty()).collect()
    }

    /// The NUMA node of a core.
    #[must_use]
    pub fn numa_node_of_core(&self, core: u16) -> Option<u16> {
        self.numa_nodes()
            .into_iter()
            .find_map(|(node, cores)| cores.contains(&core).then_some(node))
    }
}
