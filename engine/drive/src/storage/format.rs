//! Formats data directories before their first start, and reads their identity without a lock.

use std::path::{Path, PathBuf};

use crate::error::RunError;
use crate::settings::Settings;
use crate::storage::directories::{DataDirectories, is_of_disk};
use crate::storage::directory::{DataDirectory, next_meta, rank};
use crate::storage::layout::Layout;
use crate::storage::meta_file::{self, Found};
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
        match meta_file::read(&Layout::new(path)) {
            Found::Intact(meta) | Found::Copy(meta) => Some(Formatted::of(path.into(), &meta)),
            _ => None,
        }
    }

    /// The directory that has the metadata or takes them over; `None` if all are empty. Changes
    /// nothing.
    ///
    /// # Errors
    /// A start would refuse that directory, or not find it.
    pub fn with_metadata(settings: &Settings) -> Result<Option<Formatted>, RunError> {
        let (mut fault, mut candidates) = (None, Vec::new());
        for path in &settings.data_dirs {
            let layout = Layout::new(path);
            match next_meta(&layout, settings) {
                Ok(next) if next.is_fresh => {}
                Ok(next) if next.meta.has_metadata() || next.may_salvage => {
                    candidates.push((path, next))
                }
                Ok(next) => {
                    let (path, wanted) = (path.clone(), spelled(next.meta.metadata_id));
                    fault.get_or_insert(RunError::NoMetadataDirectory { path, wanted });
                }
                Err(error) if !is_of_disk(&error) => return Err(error),
                Err(error) => fault = Some(error),
            }
        }
        match candidates.iter().min_by_key(|(_, next)| rank(&next.meta, next.may_salvage)) {
            Some((path, next)) => Ok(Some(Formatted::of(path.into(), &next.meta))),
            None => fault.map_or(Ok(None), Err),
        }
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

/// If a cluster's broker has lost its metadata and their dedicated directory is empty, formats that
/// directory like the surviving ones. It is the first of them, so the salvage chooses it.
///
/// # Errors
/// The directory is in use, or its `meta.properties` cannot be written.
pub fn replace_metadata_directory(settings: &Settings) -> Result<Option<Formatted>, RunError> {
    let Some(path) = &settings.dedicated_metadata_dir else { return Ok(None) };
    // Whoever opens the directories next reports their errors.
    let heir = Formatted::with_metadata(settings).ok().flatten().filter(|one| !one.has_metadata);
    let Some(Found::Intact(survivor) | Found::Copy(survivor)) =
        heir.map(|one| meta_file::read(&Layout::new(&one.path)))
    else {
        return Ok(None);
    };
    let mut directory = match DataDirectory::open(path, settings) {
        Ok(directory) if directory.is_fresh => directory,
        Err(error) if !is_of_disk(&error) => return Err(error),
        _ => return Ok(None),
    };
    directory.meta = MetaProperties { directory_id: directory.meta.directory_id, ..survivor };
    directory.begin()?;
    Ok(Some(Formatted::of(directory.path(), &directory.meta)))
}

/// Formats the directories of `settings` that have no `meta.properties`, and returns them.
///
/// # Errors
/// A directory is in use, cannot be written, or belongs to another cluster or broker.
pub fn format(settings: &Settings) -> Result<Vec<Formatted>, RunError> {
    let mut formatted = Vec::from_iter(replace_metadata_directory(settings)?);
    for directory in &mut DataDirectories::open_all(settings)?.usable {
        if directory.is_fresh {
            directory.meta.start = 0;
            directory.begin()?;
            formatted.push(Formatted::of(directory.path(), &directory.meta));
        }
    }
    Ok(formatted)
}
