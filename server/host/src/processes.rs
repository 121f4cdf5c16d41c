//! Other processes, as far as this user may see them.

use std::collections::BTreeSet;
use std::fs;

use crate::host::Host;
use crate::mounts::Mount;

/// Descriptors that are examined of each process.
const MAX_DESCRIPTORS: usize = 4096;
/// `O_ACCMODE`; `O_RDONLY` is 0.
const ACCESS_MODE: u32 = 0o3;

impl Host {
    /// Whether a program of this name runs.
    #[must_use]
    pub fn is_running(&self, program: &str) -> bool {
        self.processes().any(|(_, name)| name == program)
    }

    /// The names of the programs that have a file open for writing on a mount's file system.
    #[must_use]
    pub fn writers(&self, mount: &Mount) -> BTreeSet<String> {
        let writers = self.processes().filter(|(pid, _)| self.writes_to(pid, &mount.device));
        writers.map(|(_, name)| name).collect()
    }

    /// Each process's id and name.
    fn processes(&self) -> impl Iterator<Item = (String, String)> {
        let pids = self.names("/proc").into_iter().filter(|name| name.parse::<u32>().is_ok());
        pids.filter_map(|pid| self.read(format!("/proc/{pid}/comm")).map(|name| (pid, name)))
    }

    /// Goes by mount ids: a `stat` of the open files could hang on a dead NFS server.
    fn writes_to(&self, pid: &str, device: &str) -> bool {
        let descriptors = fs::read_dir(self.path(format!("/proc/{pid}/fdinfo")));
        let descriptors = descriptors.into_iter().flatten().flatten().take(MAX_DESCRIPTORS);
        let written: BTreeSet<u64> = descriptors
            .filter_map(|entry| written_mount(&fs::read_to_string(entry.path()).ok()?))
            .collect();
        let is_written = |mount: &Mount| mount.device == device && written.contains(&mount.id);
        !written.is_empty() && self.mounts_of_process(pid).iter().any(is_written)
    }
}

/// The mount id of a descriptor that is open for writing.
fn written_mount(fdinfo: &str) -> Option<u64> {
    let field = |name| fdinfo.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let flags = u32::from_str_radix(field("flags:")?, 8).ok()?;
    field("mnt_id:")?.parse().ok().filter(|_| flags & ACCESS_MODE != 0)
}
