//! The settings of a new controller, and the writing of its directory.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;

use corelog_client::read_properties;
use corelog_config::broker::Config;
use corelog_config::controller::QUORUM_DIRECTORY;
use corelog_config::parse_voter;
use corelog_core::file::SnapshotId;
use corelog_core::id::TopicId;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::foundation::{Foundation, QuorumSnapshot};
use corelog_core::quorum::voters::{Voter, VoterId};
use corelog_drive::random_id;
use corelog_quorum::host::{self, Format};
use corelog_quorum::{Founding, Options};
use corelog_security::properties::Properties;

use super::source::APACHE_LOG;
use super::{check_writable, unwritable};
use crate::ownership::{META, STAMP};
use crate::refusal::Refusal;
use crate::{controller, remedy, run_settings};

/// A file before its rename.
const PART: &str = "migration.part";
/// Kafka's default. It must be formatted even if `metadata.log.dir` is another directory.
const KAFKA_LOG_DIR: &str = "/tmp/kafka-logs";
/// In the order of Kafka's numbers.
pub(super) const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// A new controller.
#[derive(Debug)]
pub struct Target {
    /// Its `node.id`.
    pub node: i32,
    /// Its metadata directory.
    pub directory: PathBuf,
    /// Its other directories.
    pub(super) others: Vec<PathBuf>,
    /// Its advertised controller listeners. Not empty.
    pub endpoints: Vec<(Arc<str>, Address)>,
    /// The security protocol of the first.
    pub(super) protocol: String,
    pub(super) has_authorizer: bool,
    pub(super) has_token_key: bool,
    /// `None` for an Apache controller.
    pub(super) config: Option<Box<Config>>,
}

impl Target {
    /// A Corelog controller.
    ///
    /// # Errors
    /// The settings are another kind of node's, or list static voters.
    pub fn corelog(config: Config) -> Result<Target, Refusal> {
        if config.controller.as_ref().is_none_or(|own| own.has_broker) {
            return Err(not_dedicated());
        }
        let Options { endpoints, controller, voters, .. } = controller::options(&config, None);
        if !voters.is_empty() {
            return Err(Refusal::new(
                "the new quorum is dynamic, and static voters that start too early would form an \
                 empty cluster",
                "set controller.quorum.bootstrap.servers in place of controller.quorum.voters",
            ));
        }
        Ok(Target {
            node: config.node_id,
            directory: absolute(&config.data_dirs[0])?,
            others: config.data_dirs[1..].to_vec(),
            endpoints,
            protocol: PROTOCOLS[controller.security_protocols[0] as usize].to_owned(),
            has_authorizer: config.security.authorizer.is_some(),
            has_token_key: config.security.tokens.is_some(),
            config: Some(Box::new(config)),
        })
    }

    /// An Apache controller, by its `server.properties`, which may name any Java class.
    ///
    /// # Errors
    /// The file is unreadable, incomplete, or another kind of node's.
    pub fn apache(file: &Path) -> Result<Target, Refusal> {
        let all = read_properties(file).map_err(|why| Refusal::new(why, "correct --config"))?;
        let in_file =
            |it: Refusal| Refusal { what: format!("{}: {}", file.display(), it.what), ..it };
        Target::of_properties(&all).map_err(in_file)
    }

    pub(super) fn of_properties(all: &Properties) -> Result<Target, Refusal> {
        let list = |name: &str| all.list(name);
        let missing = |what: &str| Refusal::new(format!("{what} is missing or invalid"), "set it");
        let named = |setting: &str, separator: &str, name: &str| {
            let mut pairs = list(setting).into_iter().filter_map(|it| it.split_once(separator));
            pairs.find(|(other, _)| other.trim().eq_ignore_ascii_case(name)).map(|it| it.1.trim())
        };
        if list("process.roles") != ["controller"] {
            return Err(not_dedicated());
        } else if !list("controller.quorum.voters").is_empty()
            || list("controller.quorum.bootstrap.servers").is_empty()
        {
            // Empty static voters would elect each other, and begin an empty cluster.
            return Err(Refusal::new(
                "Apache's controllers return as a dynamic quorum",
                "set controller.quorum.bootstrap.servers in place of controller.quorum.voters",
            ));
        }
        let endpoint = |name: &str| {
            let at =
                ["advertised.listeners", "listeners"].iter().find_map(|s| named(s, "://", name));
            let at = at.and_then(|at| parse_voter(&format!("0@{at}"))).map(|(_, at)| at);
            let at = at.filter(|at| !["", "0.0.0.0", "::"].contains(&&*at.host));
            let at =
                at.ok_or_else(|| missing(&format!("{name}://HOST:PORT in advertised.listeners")));
            Ok((Arc::<str>::from(name.to_uppercase()), at?))
        };
        let endpoints = list("controller.listener.names").into_iter().map(endpoint);
        let endpoints = endpoints.collect::<Result<Vec<_>, Refusal>>()?;
        let (first, _) = endpoints.first().ok_or_else(|| missing("controller.listener.names"))?;
        let protocol = named("listener.security.protocol.map", ":", first);
        let protocol = protocol.or(PROTOCOLS.into_iter().find(|name| *name == &**first));
        let logs = ["log.dirs", "log.dir"].into_iter().map(list).find(|all| !all.is_empty());
        let directory = all.text("metadata.log.dir").or(logs.as_ref().map(|all| all[0]));
        let directory = absolute(Path::new(directory.ok_or_else(|| missing("log.dirs"))?))?;
        let others =
            logs.unwrap_or(vec![KAFKA_LOG_DIR]).into_iter().map(|it| absolute(it.as_ref()));
        let others = others.filter(|other| other.as_ref() != Ok(&directory));
        let node = all.get("node.id").and_then(|id| id.parse().ok()).filter(|id| *id >= 0);
        Ok(Target {
            node: node.ok_or_else(|| missing("node.id"))?,
            others: others.collect::<Result<_, _>>()?,
            directory,
            protocol: protocol.unwrap_or(PROTOCOLS[0]).to_uppercase(),
            endpoints,
            has_authorizer: !list("authorizer.class.name").is_empty(),
            has_token_key: !list("delegation.token.secret.key").is_empty(),
            config: None,
        })
    }

    /// Whether it is Corelog's.
    #[must_use]
    pub fn is_corelog(&self) -> bool {
        self.config.is_some()
    }

    fn has_stamp(&self, stamp: &str) -> bool {
        fs::read(self.directory.join(STAMP)).is_ok_and(|found| found == stamp.as_bytes())
    }

    pub(super) fn is_written(&self, stamp: &str) -> bool {
        self.has_stamp(stamp) && self.directory.join(META).exists()
    }

    /// Accepts the files of an earlier run only if that has read the same log.
    pub(super) fn check_empty(&self, stamp: &str) -> Result<(), Refusal> {
        if self.has_stamp(stamp) {
            return Ok(());
        }
        for directory in [&self.directory].into_iter().chain(&self.others) {
            check_writable(directory)?;
            let mut names = match fs::read_dir(directory) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                entries => entries.map_err(unwritable(directory))?.flatten().map(|e| e.file_name()),
            };
            if names.any(|name| ![STAMP, PART, "lost+found"].iter().any(|own| name == *own)) {
                let fact = match directory.join(STAMP).exists() {
                    true => "is from a migration with another log or other settings",
                    false => "is not empty",
                };
                return Err(Refusal::new(
                    format!("{} {fact}", directory.display()),
                    "give the new controller an empty directory",
                ));
            }
        }
        Ok(())
    }

    pub(super) fn begin(&self, stamp: &str) -> Result<(), Refusal> {
        replace(&self.directory.join(STAMP), stamp.as_bytes())
    }

    /// Does nothing to a complete directory: its controller may have run.
    pub(super) fn write(
        &self,
        cluster_id: &str,
        foundation: Option<Foundation>,
    ) -> Result<(), Vec<Refusal>> {
        match (&self.config, self.directory.join(META).exists()) {
            (Some(_), true) => Ok(()),
            (Some(config), false) => self.write_corelog(config, cluster_id, foundation),
            (None, true) => {
                Ok(foundation.map_or(Ok(()), |foundation| self.check_founded(&foundation))?)
            }
            (None, false) => Ok(self.write_apache(cluster_id, foundation)?),
        }
    }

    /// `kafka-storage.sh` formats the directory of an interrupted run too, without the metadata.
    fn check_founded(&self, foundation: &Foundation) -> Result<(), Refusal> {
        let entries = fs::read_dir(self.directory.join(APACHE_LOG)).into_iter().flatten().flatten();
        let mut snapshots = entries.filter_map(|it| SnapshotId::parse(it.file_name().to_str()?));
        match snapshots.any(|id| id.end >= foundation.metadata.id.end) {
            true => Ok(()),
            false => Err(Refusal::new(
                format!("{} is formatted, but lacks the metadata", self.directory.display()),
                "do not start its controller: empty the directory, and run this again",
            )),
        }
    }

    fn write_corelog(
        &self,
        config: &Config,
        cluster_id: &str,
        foundation: Option<Foundation>,
    ) -> Result<(), Vec<Refusal>> {
        let (path, id) = (self.directory.join(QUORUM_DIRECTORY), random_id());
        if !host::is_formatted(&path) {
            let options = controller::options(config, None);
            let options = Options { cluster_id: Some(cluster_id.into()), ..options };
            let founding = if foundation.is_some() { Founding::Alone } else { Founding::Never };
            let format =
                Format { directory: DirectoryId(id), founding, features: Vec::new(), foundation };
            host::format(&path, &options, format).map_err(Refusal::from)?;
        }
        let mut settings = run_settings::for_storage(config);
        (settings.cluster_id, settings.directory_id) = (Some(cluster_id.to_owned()), Some(id));
        corelog_drive::format(&settings).map(drop).map_err(|error| remedy::of_run(&error, true))
    }

    fn write_apache(
        &self,
        cluster_id: &str,
        foundation: Option<Foundation>,
    ) -> Result<(), Refusal> {
        let (node, directory) = (self.node, random_id());
        if let Some(Foundation { metadata, .. }) = foundation {
            let id = VoterId { node: BrokerId(node), directory: DirectoryId(directory) };
            let voters = Arc::from([Voter { id, endpoints: self.endpoints.clone() }]);
            let log = self.directory.join(APACHE_LOG);
            let path = log.join(metadata.id.name());
            let file = QuorumSnapshot { metadata, voters }.encode().map_err(io::Error::other);
            // The snapshot of an interrupted run names another directory id.
            if log.exists() {
                fs::remove_dir_all(&log).map_err(unwritable(&log))?;
            }
            replace(&path, &file.map_err(unwritable(&path))?)?;
        }
        let others = self.others.iter().map(|path| (path, random_id()));
        others.chain([(&self.directory, directory)]).try_for_each(|(path, id)| {
            let ids =
                format!("cluster.id={cluster_id}\nnode.id={node}\ndirectory.id={}", TopicId(id));
            replace(&path.join(META), format!("version=1\n{ids}\n").as_bytes())
        })
    }
}

/// Writes a file and its missing parents, atomically and durably.
fn replace(path: &Path, bytes: &[u8]) -> Result<(), Refusal> {
    let write = || {
        let (parents, part) = (path.ancestors().skip(1), path.with_file_name(PART));
        let created = parents.clone().take_while(|parent| !parent.exists()).count();
        fs::create_dir_all(path.parent().expect("it is in the directory"))?;
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o640).open(&part)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(part, path)?;
        // FUSE may ignore the sync of a directory, but the rename has changed this inode too.
        file.sync_all()?;
        parents.take(created + 1).try_for_each(|parent| File::open(parent)?.sync_all())
    };
    write().map_err(unwritable(path))
}

fn absolute(path: &Path) -> Result<PathBuf, Refusal> {
    path::absolute(path).map_err(unwritable(path))
}

fn not_dedicated() -> Refusal {
    Refusal::new(
        "the settings are not those of a dedicated controller",
        "give the new controller's file, with process.roles=controller",
    )
}
