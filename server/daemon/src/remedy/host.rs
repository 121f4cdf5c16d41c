//! Requirements that the host does not meet.

use std::path::Path;

use corelog_drive::{IoChoice, Obstacle};

use super::system;
use crate::refusal::Refusal;

const NEWER_KERNEL: &str = "run Linux 6.1 or newer";
const ALLOW_IO_URING: &str = "in a container, use a seccomp profile that allows io_uring_setup, \
                              io_uring_enter and io_uring_register, or `--security-opt \
                              seccomp=unconfined`; under systemd, add them to SystemCallFilter=";
const OTHER_FILE_SYSTEM: &str = "choose a directory on a local ext4 or XFS file system with \
                                 --data-dir, or allow slower writes through the page cache with \
                                 `io.direct=preferred`";

/// Why a run is on epoll, unless the settings ask for that.
pub(crate) fn of_fallback(io: &IoChoice) -> Option<Refusal> {
    let all = io.obstacles.iter().map(of_obstacle);
    let (causes, remedies): (Vec<_>, Vec<_>) = all.map(|one| (one.what, one.remedy)).unzip();
    let (causes, remedies) = (causes.join("; "), remedies.join("; "));
    (!io.obstacles.is_empty()).then(|| {
        Refusal::new(
            format!("the I/O backend is epoll, which is as durable but slower: {causes}"),
            format!("set `io.backend=epoll` to accept that, or for io_uring: {remedies}"),
        )
    })
}

pub(crate) fn of_buffering(directory: &Path) -> Refusal {
    Refusal::new(
        format!(
            "{} is written through the page cache, which keeps every sync but is slower",
            directory.display()
        ),
        "for O_DIRECT, use a local ext4 or XFS file system and `io.direct=required`",
    )
}

pub(super) fn of_obstacle(obstacle: &Obstacle) -> Refusal {
    match obstacle {
        Obstacle::LockedMemoryTooSmall { needed, .. } => locked_memory(*needed),
        Obstacle::OpenFilesTooFew { needed, .. } => open_files(*needed),
        Obstacle::DirectWritesRefused { directory } => Refusal::new(
            format!(
                "the file system of {} does not write past the page cache (O_DIRECT)",
                directory.display()
            ),
            OTHER_FILE_SYSTEM,
        ),
        Obstacle::DirectWritesTooCoarse { directory, alignment } => {
            coarse_blocks(directory, alignment.memory.max(alignment.offset))
        }
        Obstacle::DirectoryUnusable { directory, error } => {
            system::of_file(directory, "writing to", error)
        }
        Obstacle::PinningDenied(error) => Refusal::new(
            format!("threads cannot be pinned to cores: sched_setaffinity fails: {error}"),
            "allow sched_setaffinity in the container's seccomp profile, or add \
             SystemCallFilter=sched_setaffinity to the systemd unit",
        ),
        ring => of_ring(ring),
    }
}

fn of_ring(obstacle: &Obstacle) -> Refusal {
    match obstacle {
        Obstacle::IoUringMissing => Refusal::new(
            "this kernel has no io_uring, or a seccomp filter hides it (ENOSYS)",
            format!("{NEWER_KERNEL}, built with CONFIG_IO_URING; {ALLOW_IO_URING}"),
        ),
        Obstacle::IoUringDisabled { level: 1 } => Refusal::new(
            "io_uring is switched off for unprivileged processes (kernel.io_uring_disabled is 1)",
            "as root: `sysctl -w kernel.io_uring_disabled=0`, or name a group of this user in \
             kernel.io_uring_group",
        ),
        Obstacle::IoUringDisabled { level } => Refusal::new(
            format!("io_uring is switched off (kernel.io_uring_disabled is {level})"),
            "as root: `sysctl -w kernel.io_uring_disabled=0`",
        ),
        Obstacle::IoUringForbidden => Refusal::new(
            "io_uring is forbidden to this process (EPERM), as Docker's default seccomp profile \
             does",
            ALLOW_IO_URING,
        ),
        Obstacle::IoUringCallDenied { call, error } => {
            Refusal::new(format!("{call} is denied to this process: {error}"), ALLOW_IO_URING)
        }
        Obstacle::IoUringTooOld => {
            Refusal::new("the io_uring of this kernel is too old (EINVAL)", NEWER_KERNEL)
        }
        Obstacle::OperationMissing { name } => {
            Refusal::new(format!("the io_uring of this kernel has no {name}"), NEWER_KERNEL)
        }
        other => Refusal::new(
            match other {
                Obstacle::IoUringFailed(error) => format!("io_uring cannot be used: {error}"),
                unknown => format!("this host cannot be used: {unknown:?}"),
            },
            "see `dmesg`; out of memory may also mean a small RLIMIT_MEMLOCK",
        ),
    }
}

fn locked_memory(needed: u64) -> Refusal {
    let kib = needed.div_ceil(1024);
    Refusal::new(
        format!("RLIMIT_MEMLOCK allows less than the {kib} KiB of locked memory that are needed"),
        format!(
            "raise it: `ulimit -l {kib}` in the shell, LimitMEMLOCK=infinity in the systemd unit, \
             or `--ulimit memlock=-1` for Docker"
        ),
    )
}

fn open_files(needed: u64) -> Refusal {
    Refusal::new(
        format!("RLIMIT_NOFILE allows less than the {needed} open files that are needed"),
        format!(
            "raise it: `ulimit -n {needed}` in the shell, LimitNOFILE={needed} in the systemd \
             unit, or `--ulimit nofile={needed}` for Docker; or run on fewer `cores`"
        ),
    )
}

fn coarse_blocks(directory: &Path, bytes: u32) -> Refusal {
    Refusal::new(
        format!(
            "the file system of {} writes blocks of {bytes} bytes, and Corelog of 4096",
            directory.display()
        ),
        "choose a directory on a device with blocks of 4096 bytes or less with --data-dir",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Those whose obstacles hold types that cannot be named here.
    #[test]
    fn limits_say_how_to_raise_them() {
        for (refusal, what, remedy) in [
            (locked_memory(9 << 20), "9216 KiB", "`ulimit -l 9216`"),
            (locked_memory(1), " 1 KiB", "LimitMEMLOCK"),
            (open_files(4096), "4096 open files", "LimitNOFILE=4096"),
            (coarse_blocks(Path::new("/d"), 8192), "of /d writes blocks of 8192", "--data-dir"),
        ] {
            assert!(refusal.what.contains(what), "{refusal}");
            assert!(refusal.remedy.contains(remedy), "{refusal}");
        }
    }
}
