//! Checks that the data directories belong to this kind of node, and finds its quorum directory.

use std::path::PathBuf;

use corelog_config::controller::QUORUM_DIRECTORY;
use corelog_drive::{Formatted, Settings};
use corelog_quorum::host;

use crate::refusal::Refusal;
use crate::remedy;

/// The first file that a migration writes, which names its log, and the last.
pub(crate) const STAMP: &str = "migration.properties";
pub(crate) const META: &str = "meta.properties";

/// For an empty directory whose settings were written for a release that ignored controllers.
pub(crate) const AS_SINGLE_NODE: &str = "if this is meant to be a single node, leave out \
    process.roles, controller.quorum.voters and controller.quorum.bootstrap.servers";

/// The formatted directories.
pub(crate) fn formatted(settings: &Settings) -> Vec<Formatted> {
    settings.data_dirs.iter().filter_map(|path| Formatted::read(path)).collect()
}

/// The directory with a single node's metadata.
pub(crate) fn single_node(settings: &Settings) -> Option<Formatted> {
    formatted(settings).into_iter().find(|one| one.has_metadata && !one.is_in_cluster)
}

/// Refuses a single node's directory in a cluster, and the reverse: each would misread the other's
/// metadata log. Returns the formatted directories.
pub(crate) fn check_roles(settings: &Settings) -> Result<Vec<Formatted>, Refusal> {
    check_no_migration(settings)?;
    let all = formatted(settings);
    let is_in_cluster = settings.limits.cluster.is_some();
    let Some(other) = all.iter().find(|one| one.has_metadata && one.is_in_cluster != is_in_cluster)
    else {
        return if is_in_cluster { Ok(all) } else { check_no_quorum(settings).map(|()| all) };
    };
    let (path, id) = (other.path.display(), &other.cluster_id);
    Err(match is_in_cluster {
        true => Refusal::new(
            format!("{path} belongs to a single node, whose cluster id is {id}"),
            "nothing was changed: give this node an empty directory. With \
             process.roles=broker,controller the single node can start as before, or found a \
             cluster through `corelog cluster grow`",
        ),
        false => Refusal::new(
            format!(
                "{path} belongs to a node of cluster {id}, and the settings are a single node's"
            ),
            "nothing was changed: set process.roles and controller.quorum.voters or \
             controller.quorum.bootstrap.servers as before, or choose another directory with \
             --data-dir",
        ),
    })
}

/// A controller would begin without the metadata that an interrupted migration has yet to write.
fn check_no_migration(settings: &Settings) -> Result<(), Refusal> {
    let is_partial = |path: &&PathBuf| path.join(STAMP).exists() && !path.join(META).exists();
    match settings.data_dirs.iter().find(is_partial) {
        Some(path) => Err(Refusal::new(
            format!("{} is from an interrupted migration", path.display()),
            "run `corelog migrate controllers` again",
        )),
        None => Ok(()),
    }
}

/// A single node's changes would be missing from a quorum that was founded before them.
fn check_no_quorum(settings: &Settings) -> Result<(), Refusal> {
    let mut paths = settings.data_dirs.iter().map(|path| path.join(QUORUM_DIRECTORY));
    let Some(path) = paths.find(|path| host::is_formatted(path)) else {
        return Ok(());
    };
    Err(Refusal::new(
        format!("{} is a controller's, and the settings are a single node's", path.display()),
        "nothing was changed: start with the cluster's settings, which completes an interrupted \
         growth; or remove that directory if the cluster has never formed",
    ))
}

/// The place of a controller's files.
#[derive(Debug)]
pub(crate) struct Home {
    /// The data directory that has the metadata, or will have it.
    pub(crate) directory: PathBuf,
    /// Its `meta.properties`; `None` if no directory is formatted.
    pub(crate) meta: Option<Formatted>,
}

impl Home {
    /// Changes nothing, and refuses directories that a broker would refuse.
    pub(crate) fn find(settings: &Settings) -> Result<Home, Vec<Refusal>> {
        check_roles(settings)?;
        let meta = Formatted::with_metadata(settings);
        let meta = meta.map_err(|error| remedy::of_run(&error, true))?;
        let all = &settings.data_dirs;
        let with_quorum =
            || all.iter().find(|path| host::is_formatted(&path.join(QUORUM_DIRECTORY)));
        let directory = meta.as_ref().map(|meta| &meta.path).or_else(with_quorum);
        Ok(Home { directory: directory.unwrap_or(&all[0]).clone(), meta })
    }

    pub(crate) fn quorum(&self) -> PathBuf {
        self.directory.join(QUORUM_DIRECTORY)
    }

    /// Has the unformatted directories of `settings` get their metadata here, under this id.
    pub(crate) fn plan_format(&self, settings: &mut Settings, directory_id: Option<[u8; 16]>) {
        settings.data_dirs.sort_by_key(|path| *path != self.directory);
        settings.directory_id = directory_id;
    }
}
