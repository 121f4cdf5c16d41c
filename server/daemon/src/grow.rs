//! Makes a stopped single node the founder of a cluster (docs/reference/directories.md).

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use corelog_config::broker::Config;
use corelog_config::controller::QUORUM_DIRECTORY;
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::DirectoryId;
use corelog_core::quorum::foundation::Foundation;
use corelog_core::tiered;
use corelog_drive::{Formatted, Growth, RunError, Settings};
use corelog_quorum::host::{self, Format};
use corelog_quorum::{Founding, Options};

use crate::refusal::Refusal;
use crate::{controller, logging, ownership, probe, remedy, run_settings};

/// A single node that has become the founder of a cluster.
#[derive(Debug)]
pub struct Grown {
    /// The directory with its metadata.
    pub directory: PathBuf,
    /// The id of the cluster, which was the single node's.
    pub cluster_id: String,
    /// Its topics.
    pub topics: usize,
    /// The node ids of the first voters.
    pub voters: Vec<i32>,
    /// The address of its controller.
    pub controller: Address,
}

/// Grows the single node in the directories of `config`.
///
/// # Errors
/// The causes, with their remedies. The node is a single node then.
pub fn grow(config: &Config) -> Result<Grown, Vec<Refusal>> {
    let _flush = logging::start(config);
    if !config.controller.as_ref().is_some_and(|own| own.has_broker) {
        Err(Refusal::new(
            "the settings are not those of a cluster's broker and controller",
            "set process.roles=broker,controller and a controller listener, and name it in \
             controller.quorum.voters or controller.quorum.bootstrap.servers",
        ))?;
    }
    let settings = run_settings::of(config)?;
    if let Some(single) = ownership::single_node(&settings) {
        return found(config, &settings, &single);
    }
    Err(vec![match ownership::formatted(&settings).iter().find(|one| one.is_in_cluster) {
        Some(one) => Refusal::new(
            format!("{} belongs to cluster {} already", one.path.display(), one.cluster_id),
            "start the node",
        ),
        None => Refusal::new(
            format!("{} has no single node's metadata", settings.data_dirs[0].display()),
            "name all directories of the single node in `log.dirs`",
        ),
    }])
}

/// Until its last step the node is a single node, whose controller has never run. So a quorum
/// directory is the remainder of an interrupted growth, and is replaced.
pub(crate) fn found(
    config: &Config,
    settings: &Settings,
    single: &Formatted,
) -> Result<Grown, Vec<Refusal>> {
    let of_run = |error: RunError| remedy::of_run(&error, false);
    let options = controller::options(config, Some(single));
    check_id(&options, single)?;
    check_peers(config, &options, single)?;
    let mut growth = Growth::recover(settings).map_err(of_run)?;
    check_whole(&growth)?;
    let founder = growth.begin().map_err(of_run)?;
    check_store(config, &founder.image)?;
    let topics = founder.image.topics().filter(|topic| !topic.is_internal()).count();
    let foundation =
        Foundation::of_single_node(founder.image.clone(), founder.end, controller::now());
    let (founding, voters) = match options.voters.is_empty() {
        true => (Founding::Alone, vec![options.node.0]),
        false => (Founding::Together, options.voters.iter().map(|(id, _)| id.0).collect()),
    };
    let (path, directory) = (single.path.join(QUORUM_DIRECTORY), DirectoryId(single.id));
    remove(&path).map_err(of_run)?;
    let format = Format { directory, founding, features: Vec::new(), foundation: Some(foundation) };
    host::format(&path, &options, format).map_err(Refusal::from)?;
    growth.commit().map_err(of_run)?;
    let (directory, cluster_id) = (single.path.clone(), single.cluster_id.clone());
    Ok(Grown { directory, cluster_id, topics, voters, controller: options.endpoints[0].1.clone() })
}

fn remove(path: &Path) -> Result<(), RunError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(RunError::Io { path: path.to_path_buf(), doing: "removing", error })
        }
        _ => Ok(()),
    }
}

/// A cluster has no default store.
fn check_store(config: &Config, image: &Image) -> Result<(), Refusal> {
    match image.topics().find(|topic| tiered::is_tiered(topic)) {
        Some(topic) if config.remote.store.is_none() => Err(Refusal::new(
            format!("topic {} is tiered, and the cluster's settings name no store", topic.name),
            "set remote.log.storage.url to a store that all nodes reach; if the single node has \
             used remote/ in its data directory, first copy the files from there into that store",
        )),
        _ => Ok(()),
    }
}

/// The metadata name the single node's id as the replica of every partition.
fn check_id(options: &Options, single: &Formatted) -> Result<(), Refusal> {
    let (path, id) = (single.path.display(), single.node_id);
    let is_listed = options.voters.is_empty() || options.voters.iter().any(|one| one.0.0 == id);
    let fault = match (options.node.0 == id, is_listed) {
        (true, true) => return Ok(()),
        (false, _) => format!("`node.id` is {}", options.node.0),
        (true, false) => "controller.quorum.voters does not list it".to_owned(),
    };
    Err(Refusal::new(
        format!("{path} has the data of the single node {id}, and {fault}"),
        format!(
            "nothing was changed: a node keeps its id, so set node.id={id} here, list this node \
             as voter {id} everywhere, and give the other nodes other ids"
        ),
    ))
}

/// A single node can found a cluster, but its topics cannot join one.
fn check_peers(config: &Config, options: &Options, single: &Formatted) -> Result<(), Refusal> {
    let voters = options.voters.iter().map(|(_, address)| address);
    let others = voters.chain(&options.bootstrap).filter(|one| **one != options.endpoints[0].1);
    let mut answers = probe::survey(others.cloned(), config)?.into_iter();
    let taken = answers.find(|(_, it)| it.cluster_id != single.cluster_id || !it.voters.is_empty());
    let Some((address, described)) = taken else { return Ok(()) };
    Err(Refusal::new(
        format!(
            "{} has a single node's data, and the controller at {address} belongs to cluster {} \
             already",
            single.path.display(),
            described.cluster_id
        ),
        "nothing was changed: to found a cluster with these data, give the other nodes empty \
         directories; to join that cluster, give this node one",
    ))
}

/// A cluster would count a missing sole replica as lost.
fn check_whole(growth: &Growth) -> Result<(), Refusal> {
    let (unusable, report) = (growth.identity().unusable, &growth.report);
    let fault = if let Some((path, why)) = unusable.first() {
        format!("data directory {} is not in use: {why}", path.display())
    } else if let Some((_, partitions)) = report.absent.first() {
        format!("the directory of {partitions} partitions is missing")
    } else if let Some((partition, why)) = report.offline.first() {
        format!("partition {}-{} is offline: {why}", partition.topic, partition.index.0)
    } else {
        return Ok(());
    };
    Err(Refusal::new(
        format!("the single node cannot grow while {fault}"),
        "it is still a single node: name all its directories in `log.dirs`, or start it with its \
         former settings and follow its log until every partition is online or deleted",
    ))
}
