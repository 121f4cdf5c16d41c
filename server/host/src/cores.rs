//! Cores and their NUMA nodes. A core is a logical CPU, as in the setting `cores`.

use std::collections::BTreeMap;
use std::path::Path;

use crate::core_list;
use crate::host::Host;

pub(crate) const NODES: &str = "/sys/devices/system/node";

impl Host {
    /// The cores that are online.
    #[must_use]
    pub fn online_cores(&self) -> Option<Vec<u16>> {
        self.cores_in("/sys/devices/system/cpu/online")
    }

    /// The online cores of this process's affinity mask, which its cpuset bounds.
    #[must_use]
    pub fn allowed_cores(&self) -> Option<Vec<u16>> {
        let mask = self.field("/proc/self/status", "Cpus_allowed_list");
        match (mask.and_then(|list| core_list::parse(&list)), self.online_cores()) {
            (Some(mask), Some(online)) => {
                Some(mask.into_iter().filter(|core| online.contains(core)).collect())
            }
            (mask, online) => mask.or(online),
        }
    }

    /// The SMT threads of a core's physical core, itself included.
    #[must_use]
    pub fn siblings(&self, core: u16) -> Vec<u16> {
        let file = format!("/sys/devices/system/cpu/cpu{core}/topology/thread_siblings_list");
        self.cores_in(file).filter(|cores| cores.contains(&core)).unwrap_or_else(|| vec![core])
    }

    /// The cores that a file lists, if there are any.
    pub(crate) fn cores_in(&self, file: impl AsRef<Path>) -> Option<Vec<u16>> {
        core_list::parse(&self.read(file)?).filter(|cores| !cores.is_empty())
    }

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
