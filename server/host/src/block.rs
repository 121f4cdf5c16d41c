//! The disks below a file system, through partitions, md, dm and NVMe multipath.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::host::{Host, unanimous};
use crate::mounts::Mount;

/// The block device of a file system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockDevice {
    /// The kernel's name, such as `nvme0n1p2` or `dm-0`.
    pub name: String,
    /// The disks that hold its data.
    pub disks: Vec<Disk>,
}

/// A whole block device that is not built from others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    /// The kernel's name, such as `nvme0n1`.
    pub name: String,
    /// The directories in `/sys/devices` of its paths: one, except with NVMe multipath.
    pub(crate) paths: Vec<PathBuf>,
    /// The NUMA node of all its paths.
    pub numa_node: Option<u16>,
}

impl Disk {
    /// The file of one of its queue's attributes, such as `write_cache`.
    #[must_use]
    pub fn queue_file(&self, attribute: &str) -> PathBuf {
        format!("/sys/block/{}/queue/{attribute}", self.name).into()
    }

    /// The files that select its I/O scheduler. With multipath, each path has its own.
    #[must_use]
    pub fn scheduler_files(&self) -> Vec<PathBuf> {
        let file = |path: &PathBuf| format!("/sys/block/{}/queue/scheduler", name_of(path)).into();
        self.paths.iter().map(file).collect()
    }
}

impl BlockDevice {
    /// The NUMA node of all its disks.
    #[must_use]
    pub fn numa_node(&self) -> Option<u16> {
        unanimous(self.disks.iter().map(|disk| disk.numa_node))
    }
}

impl Host {
    /// The NUMA node of the disks that hold a directory; `None` if it is unknown or they differ.
    #[must_use]
    pub fn numa_node_of_path(&self, directory: &Path) -> Option<u16> {
        self.block_device(&self.mount_of(directory)?)?.numa_node()
    }

    /// The block device of a mount; `None` for tmpfs, NFS, ZFS and the like.
    #[must_use]
    pub fn block_device(&self, mount: &Mount) -> Option<BlockDevice> {
        let by_number = self.resolve(format!("/sys/dev/block/{}", mount.device));
        let top = by_number.or_else(|| self.device_by_name(&mount.source))?;
        let (mut pending, mut seen, mut disks) = (vec![top.clone()], BTreeSet::new(), Vec::new());
        while let Some(mut device) = pending.pop() {
            if self.path(device.join("partition")).exists() {
                device.pop();
            }
            if !seen.insert(device.clone()) {
                continue;
            }
            let lower = self.links(&device.join("slaves"));
            if lower.is_empty() {
                disks.push(self.disk(device));
            }
            pending.extend(lower);
        }
        disks.sort_by(|one, other| one.name.cmp(&other.name));
        Some(BlockDevice { name: name_of(&top), disks })
    }

    /// For btrfs, whose mounts have no block device's number.
    fn device_by_name(&self, source: &str) -> Option<PathBuf> {
        let name = source.strip_prefix("/dev/")?;
        let Some(mapped) = name.strip_prefix("mapper/") else {
            return self.resolve(format!("/sys/class/block/{name}"));
        };
        let mut devices = self.links(Path::new("/sys/block")).into_iter();
        devices.find(|device| self.read(device.join("dm/name")).as_deref() == Some(mapped))
    }

    fn disk(&self, device: PathBuf) -> Disk {
        let name = name_of(&device);
        let mut paths = self.nvme_paths(&name);
        if paths.is_empty() {
            paths.push(device);
        }
        let numa_node = unanimous(paths.iter().map(|path| self.numa_node_of_device(path)));
        Disk { name, paths, numa_node }
    }

    /// With native multipath, `nvme0n1` is virtual, and has a hidden `nvme0cXn1` for controller X.
    fn nvme_paths(&self, name: &str) -> Vec<PathBuf> {
        let parts = name.strip_prefix("nvme").and_then(|rest| rest.split_once('n'));
        let Some((subsystem, namespace)) = parts else { return Vec::new() };
        let (prefix, suffix) = (format!("nvme{subsystem}c"), format!("n{namespace}"));
        let names = self.names("/sys/block").into_iter();
        let paths = names.filter(|name| name.starts_with(&prefix) && name.ends_with(&suffix));
        paths.filter_map(|name| self.resolve(format!("/sys/block/{name}"))).collect()
    }

    /// The targets of the symbolic links in a directory.
    fn links(&self, directory: &Path) -> Vec<PathBuf> {
        let names = self.names(directory).into_iter();
        names.filter_map(|name| self.resolve(directory.join(name))).collect()
    }
}

fn name_of(device: &Path) -> String {
    device.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
