//! Keeps the threads and the memory of each shard on its cores and its NUMA node
//! (docs/reference/cores.md).

use std::collections::BTreeSet;
use std::sync::Once;

use corelog_os::heap::allow_arenas;
use corelog_os::numa::PreferredNode;

use crate::settings::{Settings, ShardSettings};
use crate::storage::directory::DataDirectory;

/// Heap arenas for the threads of one shard, and for all other threads.
const ARENAS_PER_SHARD: usize = 8;
const OTHER_ARENAS: usize = 64;

/// On a NUMA host, lets each thread have its own heap arena: in a shared one, a thread reuses pages
/// that were first touched on another node.
pub(super) fn separate_heaps(settings: &Settings, shards: usize) {
    if settings.per_core.values().any(|core| core.numa_node.is_some()) {
        allow_arenas(shards * ARENAS_PER_SHARD + OTHER_ARENAS);
    }
}

/// Threads that are started while the result exists prefer the memory of the shard's node.
pub(super) fn prefer_node(shard: &ShardSettings) -> Option<PreferredNode> {
    static WARNING: Once = Once::new();
    let node = shard.numa_node?;
    PreferredNode::set(node).unwrap_or_else(|error| {
        WARNING.call_once(|| {
            tracing::warn!(
                %error,
                "cannot prefer the memory of NUMA node {node}, so each thread uses the node that \
                 it runs on; allow get_mempolicy and set_mempolicy, and the node in cpuset.mems"
            );
        });
        None
    })
}

/// Runs each directory's sweep thread with the helper threads of its shards.
pub(super) fn place_sweepers(directories: &[DataDirectory], shards: &[ShardSettings]) {
    for (index, directory) in directories.iter().enumerate() {
        let own = shards.iter().filter(|shard| usize::from(shard.directory.0) == index);
        let cores: BTreeSet<_> = own.flat_map(|shard| shard.helper_cores.iter().copied()).collect();
        directory.sweeper.place(cores.into_iter().collect());
    }
}
