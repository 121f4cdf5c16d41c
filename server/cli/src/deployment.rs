//! A broker's settings together with its host: the input of `doctor` and `tune`.

use std::path::{Path, PathBuf};

use clap::Args;
use corelog_config::broker::Config;
use corelog_config::load::{CONFIG_FILE_VARIABLE, Flags, Sources, load};
use corelog_config::machine::Machine;
use corelog_config::problem::Rejected;
use corelog_host::{BlockDevice, Disk, Host, Mount};

use super::progress;
use super::start::read_sources;

/// The file that the packaged service reads.
const INSTALLED_CONFIG: &str = "/etc/corelog/corelog.toml";

#[derive(Debug, Args)]
pub(super) struct DeploymentArguments {
    /// The broker's settings: TOML, or a Kafka server.properties
    #[arg(long, value_name = "FILE", env = CONFIG_FILE_VARIABLE)]
    pub(super) config: Option<PathBuf>,
    /// The data directory, or one for each disk [default: ./corelog-data]
    #[arg(long, value_name = "DIR[,DIR...]")]
    pub(super) data_dir: Option<String>,
    /// The broker's cores, such as 0,1,4-7 [default: all]
    #[arg(long, value_name = "LIST|all")]
    pub(super) cores: Option<String>,
    #[command(flatten)]
    pub(super) root: RootArgument,
}

#[derive(Debug, Args)]
pub(super) struct RootArgument {
    /// Use DIR/sys and DIR/proc, such as a copy from another host
    #[arg(long = "root", value_name = "DIR", default_value = "/", value_parser = host_at)]
    pub(super) host: Host,
}

fn host_at(root: &str) -> Result<Host, &'static str> {
    let has = |name| Path::new(root).join(name).is_dir();
    match has("sys") || has("proc") {
        true => Ok(Host::at(Path::new(root))),
        false => Err("it contains neither sys/ nor proc/"),
    }
}

impl DeploymentArguments {
    /// The sources of `corelog start` with the same flags on that host.
    pub(super) fn sources(&self) -> Result<Sources, Rejected> {
        let (data_dir, cores) = (self.data_dir.clone(), self.cores.clone());
        let flags = Flags { data_dir, cores, ..Flags::default() };
        let mut sources = read_sources(self.config.as_deref(), flags)?;
        let host = &self.root.host;
        let installed = host.path(INSTALLED_CONFIG);
        if self.config.is_none() && self.data_dir.is_none() && installed.exists() {
            let file = shell_path(&installed);
            progress::note(format_args!(
                "the installed service's settings are not read; for those, add --config {file}"
            ));
        }
        if !host.is_live() {
            let cores = host.allowed_cores().filter(|cores| !cores.is_empty());
            sources.machine = Machine {
                cores: cores.unwrap_or_else(|| vec![0]),
                cpu_quota: host.cpu_quota().map(|quota| (quota.value / 1000).max(1) as usize),
                memory_bytes: host.usable_memory(),
            };
        }
        Ok(sources)
    }

    /// The flags that select the same data directories in another command.
    pub(super) fn directory_flags(&self) -> String {
        match (&self.data_dir, &self.config) {
            (Some(directories), _) => format!(" --data-dir {}", shell_path(Path::new(directories))),
            (None, Some(file)) => format!(" --config {}", shell_path(file)),
            (None, None) => String::new(),
        }
    }

    pub(super) fn load(&self) -> Result<Deployment, Rejected> {
        Deployment::load(&self.root.host, &self.sources()?)
    }
}

pub(super) struct Deployment {
    pub(super) host: Host,
    pub(super) machine: Machine,
    pub(super) config: Config,
    pub(super) directories: Vec<DataDirectory>,
}

/// A data directory, which need not exist yet, and the devices below it.
pub(super) struct DataDirectory {
    pub(super) path: PathBuf,
    pub(super) mount: Option<Mount>,
    pub(super) device: Option<BlockDevice>,
}

impl DataDirectory {
    pub(super) fn numa_node(&self) -> Option<u16> {
        self.device.as_ref()?.numa_node()
    }

    /// The directory itself, or the one in which a start would create it.
    pub(super) fn nearest_existing(&self) -> &Path {
        self.path.ancestors().find(|path| path.exists()).unwrap_or(&self.path)
    }
}

impl Deployment {
    pub(super) fn load(host: &Host, sources: &Sources) -> Result<Deployment, Rejected> {
        Ok(Deployment::new(host, sources.machine.clone(), load(sources)?.config))
    }

    pub(super) fn new(host: &Host, machine: Machine, config: Config) -> Deployment {
        let directory = |path: &PathBuf| {
            let mount = host.mount_of(path);
            let device = mount.as_ref().and_then(|mount| host.block_device(mount));
            DataDirectory { path: path.clone(), mount, device }
        };
        let directories = config.data_dirs.iter().map(directory).collect();
        Deployment { host: host.clone(), machine, config, directories }
    }

    /// False for a node that is only a controller.
    pub(super) fn has_shards(&self) -> bool {
        self.config.controller.as_ref().is_none_or(|controller| controller.has_broker)
    }

    /// The cores on which shards may run. Under a limit they are not pinned.
    pub(super) fn shard_cores(&self) -> Vec<u16> {
        let layout = self.config.layout();
        match layout.limit {
            Some(_) => self.machine.cores.clone(),
            None => layout.cores.iter().map(|core| core.number).collect(),
        }
    }

    /// The disks of all directories, each once.
    pub(super) fn disks(&self) -> Vec<&Disk> {
        let devices = self.directories.iter().filter_map(|directory| directory.device.as_ref());
        let mut disks: Vec<&Disk> = devices.flat_map(|device| &device.disks).collect();
        disks.sort_by(|one, other| one.name.cmp(&other.name));
        disks.dedup();
        disks
    }

    /// A command that needs root, as this user has to type it.
    pub(super) fn as_root(&self, command: &str) -> String {
        match self.host.is_live() && !rustix::process::geteuid().is_root() {
            true => format!("sudo {command}"),
            false => command.to_owned(),
        }
    }
}

/// A path as one word of a shell command.
pub(super) fn shell_path(path: &Path) -> String {
    corelog_daemon::shell_word(&path.to_string_lossy())
}
