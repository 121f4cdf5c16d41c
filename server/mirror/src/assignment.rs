//! What a broker's metadata say about one mirror.

use std::collections::BTreeMap;

use corelog_config::mirror::Mirror;
use serde::{Deserialize, Serialize};

/// A mirror, and this node's part in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// This node.
    pub node: i32,
    /// The mirror's settings.
    pub mirror: Mirror,
    /// Whether this node runs the sync.
    pub is_syncing: bool,
    /// The topics that the mirror writes, by name, also those without a leader on this node.
    pub topics: BTreeMap<String, MirroredTopic>,
    /// The topics that the mirror has sealed, each with `Seal::name`.
    pub sealed: BTreeMap<String, String>,
}

/// A local topic that a mirror writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirroredTopic {
    /// The local topic id.
    pub id: [u8; 16],
    /// The number of local partitions.
    pub partitions: u32,
    /// The topic's own configs, with `mirror.source`.
    pub configs: BTreeMap<String, String>,
    /// The partitions that this node leads, each with its leader epoch.
    pub led: BTreeMap<i32, i32>,
}
