//! Formats data directories before their first start, and reads their identity without a lock.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::RunError;
use crate::settings::Settings;
use crate::storage::directories::DataDirectories;
use crate::storage::directory::next_meta;
use crate::storage::layout::Layout;
use crate::storage::meta_properties::{MetaProperties, spelled};

/// The identity in a directory's `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Formatted {
    /// The directory.
    pub path: PathBuf,
    /// Its `cluster.id`.
    pub cluster_id: String,
    /// Its `directory.id`.
    pub id: [u8; 16],
    /// Its `node.id`.
    pub node_id: i32,
    /// Whether a broker has started in it.
    pub has_started: bool,
    /// Whether it is the directory with the metadata, which decides for the others.
    pub has_metadata: bool,
    /// Whether it belongs to a node of a cluster, and not to a single node.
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

    /// The directory with the metadata; `None` if all are empty. Changes nothing.
    ///
    /// # Errors
    /// A start would refuse that directory, or not find it.
    pub fn with_metadata(settings: &Settings) -> Result<Option<Formatted>, RunError> {
        let mut fault = None;
        for path in &settings.data_dirs {
            let layout = Layout::new(path);
            match next_meta(&layout, settings) {
                Ok(_) if !layout.meta().exists() => {}
                Ok(meta) if meta.has_metadata() => {
                    return Ok(Some(Formatted::of(path.clone(), &meta)));
                }
                Ok(meta) => {
                    let (path, wanted) = (path.clone(), spelled(meta.metadata_id));
                    fault.get_or_insert(RunError::NoMetadataDirectory { path, wanted });
                }
                Err(error) => fault = Some(error),
            }
        }
        fault.map_or(Ok(None), Err)
    }

    fn of(path: PathBuf, meta: &MetaProperties) -> Formatted {
        Formatted {
            path,
            cluster_id: meta.cluster_id.clone(),
            id: meta.directory_id,
            node_id: meta.node_id,
            has_started: meta.settled > 0,
            has_metadata: meta.has_metadata(),
            is_in_cluster: meta.is_in_cluster(),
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
