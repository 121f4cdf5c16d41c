//! Which directory, broker and start this is.

use std::path::PathBuf;
use std::sync::Arc;

use corelog_core::id::TopicId;

use crate::settings::ShardSettings;

/// Facts about the directory and the run, known once recovery is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster that the directory belongs to.
    pub cluster_id: String,
    /// This broker's number.
    pub node_id: i32,
    /// How many starts the directory has seen, this one included.
    pub start: u32,
    /// The id of the directory that has the metadata.
    pub directory_id: [u8; 16],
    /// The directories in use, by their indexes.
    pub directories: Vec<LogDirectory>,
    /// Those of the settings that are not, and why.
    pub unusable: Vec<(PathBuf, String)>,
    /// The shards of the run, by id. Empty if the directories are opened without a run.
    pub shards: Arc<[ShardSettings]>,
}

/// A data directory in use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDirectory {
    /// As the settings name it.
    pub path: PathBuf,
    /// `directory.id` of its `meta.properties`.
    pub id: [u8; 16],
    /// Whether it is written through the page cache.
    pub is_buffered: bool,
}

/// Random bytes from the kernel.
pub(crate) fn random() -> [u8; 16] {
    let mut bytes = [0; 16];
    // The kernel's call fails only before the machine has gathered randomness at its boot, and then
    // it waits instead.
    corelog_os::process::fill_random(&mut bytes).expect("a machine that has booted has randomness");
    bytes
}

/// A random id of a cluster or a directory. As in Kafka, its spelling does not start with a dash,
/// which a command would take for a flag.
#[must_use]
pub fn random_id() -> [u8; 16] {
    loop {
        let id = random();
        if !TopicId(id).to_string().starts_with('-') {
            return id;
        }
    }
}
