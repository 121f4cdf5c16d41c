//! Formats data directories before their first start, and reads their identity without a lock.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::RunError;
use crate::settings::Settings;
use crate::storage::directories::DataDirectories;
use crate::storage::layout::Layout;
use crate::storage::meta_properties::{MetaProperties, Roles, spelled};

/// The identity in a directory's `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Formatted {
    /// The directory.
    pub path: PathBuf,
    /// Its `cluster.id`.
    pub cluster_id: String,
    /// Its `directory.id`.
    pub directory_id: String,
    /// Whether it belongs to a broker of a cluster, and not to a single node.
    pub is_in_cluster: bool,
}

impl Formatted {
    /// `None` if the directory has no `meta.properties` that this program can read. A start tells
    /// the causes apart.
    #[must_use]
    pub fn read(path: &Path) -> Option<Formatted> {
        let text = fs::read_to_string(Layout::new(path).meta()).ok()?;
        Some(Formatted::of(path.to_path_buf(), &MetaProperties::decode(&text).ok()?))
    }

    fn of(path: PathBuf, meta: &MetaProperties) -> Formatted {
        Formatted {
            path,
            cluster_id: meta.cluster_id.clone(),
            directory_id: spelled(meta.directory_id),
            is_in_cluster: meta.roles == Some(Roles::Broker),
        }
    }
}

/// Formats the directories of `settings` that have no `meta.properties`, and returns them.
///
/// # Errors
/// A directory is in use, cannot be written, or belongs to another cluster or broker.
pub fn format(settings: &Settings) -> Result<Vec<Formatted>, RunError> {
    let mut formatted = Vec::new();
    for directory in &mut DataDirectories::open_all(settings)?.usable {
        if directory.is_fresh {
            directory.meta.start = 0;
            directory.begin()?;
            formatted.push(Formatted::of(directory.path(), &directory.meta));
        }
    }
    Ok(formatted)
}
