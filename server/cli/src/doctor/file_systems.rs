//! Checks the file system of each data directory.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use corelog_daemon::Refusal;
use corelog_host::{Host, Mount};
use rustix::fs::{Access, access};
use rustix::io::Errno;
use rustix::process::geteuid;

use crate::deployment::{DataDirectory, Deployment, shell_path};
use crate::finding::{Check, Finding};

const CHECK: Check = Check::FileSystem;
const LIST_DISKS: &str = "lsblk -o NAME,SIZE,TYPE,FSTYPE,MOUNTPOINT";
const OWN_FILE_SYSTEM: &str =
    "set `data.dir` to an ext4 or XFS file system of its own on a local disk; this lists the disks";
/// Directories to which other programs write.
const SYSTEM_DIRECTORIES: [&str; 5] = ["/", "/var/log", "/var/lib", "/home", "/tmp"];
/// Other programs that a finding names.
const NAMED_WRITERS: usize = 5;

pub(super) fn check(deployment: &Deployment, tests_write: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, directory) in deployment.directories.iter().enumerate() {
        let (before, path) = (findings.len(), directory.path.display());
        if tests_write {
            findings.extend(direct_write(deployment, directory));
        }
        let Some(mount) = &directory.mount else {
            findings.push(Finding::unknown(CHECK, format!("no mount of {path} is visible")));
            continue;
        };
        findings.extend(unsuitable_type(&directory.path, mount));
        findings.extend(options(deployment, mount));
        if directory.device.is_some() {
            findings.extend(shared(deployment, &directory.path, mount));
        }
        findings.extend(listed_twice(&deployment.directories[..index], &directory.path, mount));
        if findings.len() == before {
            let Mount { file_system, source, .. } = mount;
            findings.push(Finding::ok(CHECK, format!("{path} is on {file_system} ({source})")));
        }
    }
    findings
}

/// The test write of a start. A missing directory is not created.
fn direct_write(deployment: &Deployment, directory: &DataDirectory) -> Option<Finding> {
    let (path, tested) = (&directory.path, directory.nearest_existing());
    let refusal = match corelog_daemon::preflight_directory(&deployment.config, tested) {
        Ok(buffered) => return buffered.map(|it| Finding::warning(CHECK, it.what, it.remedy)),
        Err(refusal) => refusal,
    };
    let owner = path.metadata().map_or(0, |metadata| metadata.uid());
    let is_denied = access(tested, Access::WRITE_OK | Access::EXEC_OK) == Err(Errno::ACCESS);
    if is_denied && owner != 0 && owner != geteuid().as_raw() {
        let message = format!("{} belongs to user {owner}, so no write was tested", path.display());
        let command = format!("sudo -u '#{owner}' corelog doctor --data-dir {}", shell_path(path));
        return Some(Finding::note(CHECK, message, "check as the broker's user").command(command));
    }
    if is_denied && tested != path {
        let what = format!("this user cannot create {} in {}", path.display(), tested.display());
        let refusal = Refusal { what, remedy: "create it for the broker's user".to_owned() };
        let command = format!("sudo install -d -o {} {}", geteuid().as_raw(), shell_path(path));
        return Some(Finding::error(CHECK, refusal).command(command));
    }
    Some(Finding::error(CHECK, refusal))
}

fn unsuitable_type(path: &Path, mount: &Mount) -> Option<Finding> {
    let name = mount.file_system.as_str();
    let reason = match name.split('.').next().unwrap_or(name) {
        "ext4" | "xfs" => return None,
        "btrfs" | "bcachefs" => {
            "which copies on write: every commit allocates blocks and writes metadata"
        }
        "zfs" => "which copies on write, and passes every commit through its own log",
        "nfs" | "nfs4" | "cifs" | "smb3" | "ceph" | "lustre" | "9p" | "virtiofs" | "fuse" => {
            "where every commit is a round trip, and durability and locks depend on the server"
        }
        "tmpfs" | "ramfs" | "rootfs" => "which is memory: a reboot loses all records",
        "overlay" => "so the records are lost with the container; mount a volume",
        _ => "on which Corelog is not tested",
    };
    let message = format!("{} is on {name}, {reason}", path.display());
    Some(Finding::warning(CHECK, message, OWN_FILE_SYSTEM).command(LIST_DISKS))
}

fn options(deployment: &Deployment, mount: &Mount) -> Vec<Finding> {
    let (point, mut findings) = (mount.point.display(), Vec::new());
    let remount = |option| {
        deployment.as_root(&format!("mount -o remount,{option} {}", shell_path(&mount.point)))
    };
    if mount.has_option("nobarrier") || mount.has_option("barrier=0") {
        let message = format!(
            "{point} is mounted without barriers: a power cut loses acknowledged records in a \
             volatile write cache"
        );
        let finding = Finding::warning(CHECK, message, "enable them, also in /etc/fstab");
        findings.push(finding.command(remount("barrier")));
    }
    if !mount.has_option("noatime") && !mount.has_option("relatime") {
        let message = format!("{point} writes an access time for every read");
        let finding = Finding::note(CHECK, message, "mount it with noatime, also in /etc/fstab");
        findings.push(finding.command(remount("noatime")));
    }
    findings
}

fn shared(deployment: &Deployment, path: &Path, mount: &Mount) -> Option<Finding> {
    let message = format!(
        "{} shares its file system with {}; the broker's syncfs also waits for their writes",
        path.display(),
        other_users(&deployment.host, mount)?
    );
    Some(Finding::warning(CHECK, message, OWN_FILE_SYSTEM).command(LIST_DISKS))
}

fn other_users(host: &Host, mount: &Mount) -> Option<String> {
    let writers = host.writers(mount).into_iter().filter(|name| !name.starts_with("corelog"));
    let writers: Vec<String> = writers.take(NAMED_WRITERS).collect();
    let holds = |directory: &&str| {
        host.mount_of(Path::new(directory)).is_some_and(|other| other.device == mount.device)
    };
    let system = SYSTEM_DIRECTORIES.into_iter().find(holds);
    // A container sees neither the host's directories nor its processes, only the volume's origin.
    let is_volume = ["/var/lib", "/home"].iter().any(|parent| mount.root.starts_with(parent));
    match (system, writers.is_empty()) {
        (Some(system), true) => Some(format!("the programs that use {system}")),
        (Some(system), false) => {
            Some(format!("the programs that use {system}, and with {}", writers.join(", ")))
        }
        (None, false) => Some(writers.join(", ")),
        (None, true) => {
            is_volume.then(|| format!("the host's programs (it is in {})", mount.root.display()))
        }
    }
}

fn listed_twice(earlier: &[DataDirectory], path: &Path, mount: &Mount) -> Option<Finding> {
    let is_same = |other: &&DataDirectory| {
        other.mount.as_ref().is_some_and(|other| other.device == mount.device)
    };
    let message = format!(
        "{} and {} are on one file system, so each one's syncfs waits for the other's writes",
        earlier.iter().find(is_same)?.path.display(),
        path.display()
    );
    let remedy = "use one directory for each disk; see that all disks are mounted";
    Some(Finding::warning(CHECK, message, remedy).command(LIST_DISKS))
}
