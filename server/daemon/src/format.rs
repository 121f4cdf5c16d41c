//! Formats the data directories of checked settings, as `kafka-storage format` does.

mod release;
mod scram;
mod voter;

use std::path::PathBuf;

use corelog_config::broker::Config;
use corelog_config::controller::QUORUM_DIRECTORY;
use corelog_core::metadata::image::StoredCredential;
use corelog_core::metadata::record::DirectoryId;
use corelog_drive::{Formatted, Settings, random_id};
use corelog_quorum::Options;
use corelog_quorum::host::{self, Format};

use crate::ownership::{self, Home};
use crate::refusal::Refusal;
use crate::{bootstrap, controller, probe, remedy, run_settings};
pub use scram::scram_credentials;
pub use voter::{QuorumFlag, VoterFlags};

/// Formats the empty directories of `config` and returns them.
///
/// # Errors
/// The causes, with their remedies. A formatted directory is one, unless `ignores_formatted`.
pub fn format(
    config: &Config,
    cluster_id: &str,
    ignores_formatted: bool,
    flags: &VoterFlags,
    credentials: &[StoredCredential],
) -> Result<Vec<Formatted>, Vec<Refusal>> {
    check_id(config, cluster_id)?;
    let mut settings = run_settings::for_storage(config);
    settings.cluster_id = Some(cluster_id.to_owned());
    let earlier = ownership::check_roles(&settings)?;
    for one in &earlier {
        let fact = format!("{} is formatted for cluster {}", one.path.display(), one.cluster_id);
        let remedy = match (one.cluster_id == cluster_id, ignores_formatted) {
            (true, true) => continue,
            (true, false) => "nothing was changed: add --ignore-formatted to format the others",
            (false, _) => "nothing was changed: correct --cluster-id, or use an empty directory",
        };
        Err(Refusal::new(fact, remedy))?;
    }
    // First, so that no formatted directory lacks them.
    if begins_metadata(config) || (!credentials.is_empty() && awaits_metadata(config)) {
        bootstrap::write(config, credentials)?;
    }
    if config.controller.is_some() {
        let home = Home::find(&settings)?;
        let options = controller::options(config, None);
        let options = Options { cluster_id: Some(cluster_id.into()), ..options };
        if !format_quorum(&home, options, flags, ignores_formatted, &mut settings)? {
            return Ok(Vec::new());
        }
    } else if flags.quorum.as_ref().is_some_and(|it| *it != QuorumFlag::NoInitialControllers) {
        Err(Refusal::new(
            "--standalone and --initial-controllers are for a controller of a cluster",
            "set process.roles to `controller` or `broker,controller`, and \
             controller.quorum.bootstrap.servers",
        ))?;
    }
    let is_in_cluster = config.cluster.is_some();
    corelog_drive::format(&settings).map_err(|error| remedy::of_run(&error, is_in_cluster))
}

/// Whether the credentials of a format take effect.
#[must_use]
pub fn takes_credentials(config: &Config) -> bool {
    begins_metadata(config) || awaits_metadata(config)
}

/// Whether this is a controller whose quorum directory has no usable metadata.
fn awaits_metadata(config: &Config) -> bool {
    let mut paths = config.data_dirs.iter().map(|path| path.join(QUORUM_DIRECTORY));
    config.controller.is_some() && paths.any(|path| host::lacks_metadata(&path))
}

/// Whether this is a single node or a controller that has not been formatted.
fn begins_metadata(config: &Config) -> bool {
    let is_empty = |path: &PathBuf| {
        Formatted::read(path).is_none() && !host::is_formatted(&path.join(QUORUM_DIRECTORY))
    };
    (config.cluster.is_none() || config.controller.is_some())
        && config.data_dirs.iter().all(is_empty)
}

/// The quorum directory comes first: a start completes a format that has only that, whereas a
/// `meta.properties` without it means a lost voter. Returns `false` if the rest is left to a start.
fn format_quorum(
    home: &Home,
    mut options: Options,
    flags: &VoterFlags,
    ignores_formatted: bool,
    settings: &mut Settings,
) -> Result<bool, Refusal> {
    let ((founding, given), features) = (flags.founding(&options)?, flags.features(&options)?);
    let path = home.quorum();
    if home.meta.is_some() {
        return Ok(true);
    } else if host::is_formatted(&path) {
        let fact = format!("{} exists, from a start or an interrupted format", path.display());
        let remedy = "nothing was changed: start the node; or remove that directory if the node \
                      has never been a voter";
        return if ignores_formatted { Ok(false) } else { Err(Refusal::new(fact, remedy)) };
    }
    // A wiped disk gets the same --initial-controllers again, and must not vote as its former self.
    let voter = random_id();
    let id = given.unwrap_or(voter);
    options.data_directory = Some(DirectoryId(id));
    let format = Format { directory: DirectoryId(voter), founding, features, foundation: None };
    host::format(&path, &options, format)?;
    home.plan_format(settings, Some(id));
    Ok(true)
}

fn check_id(config: &Config, id: &str) -> Result<(), Refusal> {
    let is_valid = match config.cluster {
        Some(_) => probe::is_storable(id),
        None => voter::parse_uuid(id).is_some(),
    };
    if !is_valid {
        let remedy = "give the controllers' id, or one as `corelog random-uuid` prints it";
        return Err(Refusal::new(format!("{id:?} is not a cluster id"), remedy));
    }
    match &config.cluster_id {
        Some(configured) if configured != id => Err(Refusal::new(
            format!("--cluster-id is {id}, and `cluster.id` is {configured}"),
            "correct one of them",
        )),
        _ => Ok(()),
    }
}
