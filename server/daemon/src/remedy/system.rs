//! Errors of the operating system.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::Path;

use rustix::io::Errno;

use crate::refusal::Refusal;

/// The lowest port that needs no privileges, by default.
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

pub(super) fn of_bind(address: SocketAddr, error: &io::Error) -> Refusal {
    let remedy = listen_remedy(address, error, "--listen");
    Refusal::new(format!("cannot listen on {address}: {error}"), remedy)
}

/// The remedy for a listener that cannot be opened. `option` sets its address.
pub(crate) fn listen_remedy(address: SocketAddr, error: &io::Error, option: &str) -> String {
    let port = address.port();
    let is_privileged = (1..FIRST_UNPRIVILEGED_PORT).contains(&port)
        && Errno::from_io_error(error) == Some(Errno::ACCESS);
    match error.kind() {
        ErrorKind::AddrInUse => format!(
            "another process has the port: `ss -ltnp 'sport = :{port}'` shows which; stop it, or \
             choose another port with {option}"
        ),
        ErrorKind::AddrNotAvailable => format!(
            "this machine has no such address: `ip address` shows those it has; choose one with \
             {option}"
        ),
        ErrorKind::PermissionDenied if is_privileged => format!(
            "ports below {FIRST_UNPRIVILEGED_PORT} are for root: choose another one with {option}"
        ),
        ErrorKind::PermissionDenied | ErrorKind::Unsupported => {
            "the kernel denies this process a system call: see the seccomp profile of its \
             container or systemd unit, and the audit log for SELinux or AppArmor"
                .to_owned()
        }
        _ => format!("choose another address with {option}"),
    }
}

/// `doing` something to `path` failed.
pub(super) fn of_file(path: &Path, doing: &str, error: &io::Error) -> Refusal {
    let remedy = match error.kind() {
        // A file's owner and mode give EACCES. A failed sync keeps only the kind of its error.
        ErrorKind::PermissionDenied if Errno::from_io_error(error) != Some(Errno::ACCESS) => {
            "the kernel forbids this process the operation: see the seccomp profile of its \
             container or systemd unit, the audit log, and `lsattr` for immutable files"
        }
        ErrorKind::PermissionDenied => {
            "give the directory to the user that runs the broker (`chown -R`), or choose another \
             one with --data-dir"
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            "the disk is full: make room (`df -h`, `df -i`) or enlarge it; nothing is lost"
        }
        ErrorKind::ReadOnlyFilesystem => {
            "the file system is read-only, perhaps after an error of the disk: see `dmesg`, then \
             mount it again"
        }
        ErrorKind::NotADirectory | ErrorKind::AlreadyExists => {
            "something that is no directory is in the way: choose another one with --data-dir"
        }
        ErrorKind::NotFound => "see that the directory is there and mounted",
        _ => "see `dmesg`, and what limits this process; what was acknowledged stays on disk",
    };
    Refusal::new(format!("{doing} {}: {error}", path.display()), remedy)
}
