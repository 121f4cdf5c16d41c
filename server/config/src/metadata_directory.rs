//! `metadata.log.dir`: its place among the data directories. Metadata that exist in another
//! directory stay there, since earlier releases ignored the setting.

use std::fs;
use std::io::ErrorKind;
use std::path::{self, Path, PathBuf};

use super::controller::QUORUM_DIRECTORY;
use super::core_fault::CoreFault;
use super::notice::Notice;
use super::roles;
use super::settings::Settings;

pub(super) const NAME: &str = "metadata.log.dir";

/// The subdirectories of a data directory, in which no other one may lie.
const RESERVED: &str = "damaged journal manifest orphans quorum removed rescue topics truncated";

/// The directories that a node opens.
pub(super) struct Directories {
    /// The first gets the metadata, unless another has them.
    pub(super) all: Vec<PathBuf>,
    /// The first of `all`, if `log.dirs` does not have it.
    pub(super) dedicated: Option<PathBuf>,
    /// Present if the metadata are not where the setting says.
    pub(super) warning: Option<Notice>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Contents {
    /// No file of Corelog's.
    Nothing,
    Partitions,
    Metadata,
    /// The directory may have the metadata, or belong to Kafka's user.
    Unreadable,
}

impl Contents {
    fn of(directory: &Path) -> Contents {
        for name in ["meta.properties", "meta.properties.copy"] {
            let bytes = match fs::read(directory.join(name)) {
                Ok(bytes) => bytes,
                Err(error) if error.kind() == ErrorKind::NotFound || !directory.is_dir() => {
                    continue;
                }
                Err(_) => return Contents::Unreadable,
            };
            let text = String::from_utf8_lossy(&bytes);
            let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
            match (value("corelog.format="), value("metadata.directory.id=")) {
                (None, _) => {}
                (_, Some(id)) if Some(id) != value("directory.id=") => return Contents::Partitions,
                _ => return Contents::Metadata,
            }
        }
        match directory.join(QUORUM_DIRECTORY).is_dir() {
            true => Contents::Metadata,
            false => Contents::Nothing,
        }
    }
}

/// The setting, as an absolute path.
pub(super) fn configured(settings: &Settings) -> Option<PathBuf> {
    let text = settings.optional_text(NAME).filter(|text| !text.trim().is_empty())?;
    let absolute = path::absolute(text.trim()).unwrap_or_else(|_| text.trim().into());
    Some(absolute.components().collect())
}

/// Applies the setting to the directories of `log.dirs`.
pub(super) fn resolve(
    settings: &Settings,
    mut all: Vec<PathBuf>,
) -> Result<Directories, CoreFault> {
    let Some(wanted) = configured(settings) else {
        return Ok(Directories { all, dedicated: None, warning: None });
    };
    let real = |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let listed = all.iter().find(|path| real(path) == real(&wanted)).cloned();
    let (is_listed, wanted) = (listed.is_some(), listed.unwrap_or(wanted));
    let other = |kind| all.iter().find(|path| **path != wanted && Contents::of(path) == kind);
    let (contents, has_broker) = (Contents::of(&wanted), roles::has(settings, "broker"));
    let holder = match contents {
        Contents::Metadata | Contents::Unreadable => other(Contents::Metadata),
        _ => other(Contents::Metadata).or_else(|| other(Contents::Unreadable)),
    };
    let warning = match (holder, contents) {
        // A broker tells from the numbers of its starts which directory is current.
        (Some(holder), Contents::Metadata) if !has_broker && !is_listed => {
            return Err(CoreFault::MetadataTwice(holder.clone()));
        }
        (None, _) | (_, Contents::Metadata) => None,
        (Some(holder), _) => {
            let is_in_use = is_listed || contents == Contents::Partitions;
            let why = misplaced(holder, &wanted, is_in_use, has_broker);
            Some(Notice::warning(settings.origin(NAME), NAME, why))
        }
    };
    if warning.is_some() && (is_listed || !has_broker || contents != Contents::Partitions) {
        return Ok(Directories { all, dedicated: None, warning });
    }
    // As in Kafka, a controller alone has no use for `log.dirs`.
    all.retain(|path| *path != wanted && (has_broker || is_listed));
    if all.iter().any(|path| is_reserved(path, &wanted) || is_reserved(&wanted, path)) {
        return Err(CoreFault::DirectoryOverlaps(wanted));
    }
    all.insert(0, wanted.clone());
    Ok(Directories { all, dedicated: (!is_listed).then_some(wanted), warning })
}

fn is_reserved(inner: &Path, outer: &Path) -> bool {
    RESERVED.split(' ').any(|name| inner.starts_with(outer.join(name)))
}

fn misplaced(holder: &Path, wanted: &Path, is_in_use: bool, has_broker: bool) -> String {
    let (from, to) = (holder.display(), wanted.display());
    let step = match is_in_use {
        true => format!("exchange the contents of {from} and {to}"),
        false => format!("move everything in {from} to {to}, which must be empty"),
    };
    let partitions = if has_broker { "; the partitions there move too" } else { "" };
    format!(
        "not in effect: the metadata are in {from} already, so keep that directory on a lasting \
         disk. To move the metadata, stop the node and {step}{partitions}. In a cluster, take \
         one node at a time"
    )
}
