//! Checks the kernel, io_uring, the limits of this process, and the cores.

use std::collections::BTreeSet;

use corelog_daemon::Requirement;
use corelog_host::{Host, core_list};
use rustix::process::{Resource, getrlimit};

use crate::adjustment::{governor_files, handling_cores};
use crate::deployment::Deployment;
use crate::finding::{Check, Finding};
use crate::output::counted;

const OLDEST_KERNEL: (u32, u32) = (6, 1);
/// A limit on open files that allows fewer connections is a warning.
const FEW_CONNECTIONS: usize = 10_000;

pub(super) fn check(deployment: &Deployment) -> Vec<Finding> {
    let mut findings = vec![version(&deployment.host)];
    let skipped = match (deployment.has_shards(), deployment.host.is_live()) {
        (true, true) => {
            findings.extend(preflight(deployment));
            return findings;
        }
        (false, _) => |check| Finding::ok(check, "a controller without a broker has no demands"),
        (_, false) => |check| Finding::unknown(check, "it is tested only on the running system"),
    };
    findings.extend([Check::IoUring, Check::Limits].map(skipped));
    findings
}

/// The same inside a running node, whose shards use `backend` once they have started.
pub(super) fn check_running(deployment: &Deployment, backend: Option<&str>) -> Vec<Finding> {
    if !deployment.has_shards() {
        return check(deployment);
    }
    let is_chosen = deployment.config.settings().text("io.backend") == "epoll";
    let io = match backend {
        None => Finding::unknown(Check::IoUring, "the broker has not started yet"),
        Some("epoll") if !is_chosen => Finding::warning(
            Check::IoUring,
            "the broker has fallen back to epoll",
            "the log of its start has the cause and the remedy",
        ),
        Some(backend) => Finding::ok(Check::IoUring, format!("the I/O backend is {backend}")),
    };
    let [files, locked] = [Resource::Nofile, Resource::Memlock].map(|resource| {
        getrlimit(resource).current.map_or("unlimited".to_owned(), |most| most.to_string())
    });
    let limits = format!("the node's limits are {files} open files and {locked} locked bytes");
    vec![version(&deployment.host), io, Finding::ok(Check::Limits, limits)]
}

fn version(host: &Host) -> Finding {
    let release = host.read("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(|n| n.parse::<u32>().ok());
    match numbers.next().flatten().zip(numbers.next().flatten()) {
        None => Finding::unknown(Check::Kernel, "/proc/sys/kernel/osrelease has no version"),
        Some(version) if version >= OLDEST_KERNEL => {
            Finding::ok(Check::Kernel, format!("Linux {release}"))
        }
        Some(_) => Finding::warning(
            Check::Kernel,
            format!(
                "Linux {release} is older than 6.1, is not tested, and may be limited to epoll"
            ),
            "install Linux 6.1 or newer",
        ),
    }
}

/// The checks of a start, made by the same code.
fn preflight(deployment: &Deployment) -> Vec<Finding> {
    let found = corelog_daemon::preflight(&deployment.config);
    let errors = found.refusals.into_iter().map(|(requirement, refusal)| {
        let check = match requirement {
            Requirement::Settings => Check::Settings,
            Requirement::IoUring => Check::IoUring,
            Requirement::Limits => Check::Limits,
        };
        Finding::error(check, refusal)
    });
    let mut findings: Vec<Finding> = errors.collect();
    findings.extend(found.backend.map(|backend| match found.fallback {
        Some(why) => Finding::warning(Check::IoUring, why.what, why.remedy),
        None => Finding::ok(Check::IoUring, format!("the I/O backend is {backend}")),
    }));
    if findings.iter().all(|finding| finding.check != Check::IoUring) {
        findings.push(Finding::unknown(Check::IoUring, "the limits allow no start"));
    }
    let shards = counted(deployment.config.layout().shards, "shard");
    findings.extend(found.connections.map(|connections| {
        let message = format!("this shell's limits allow {shards} and {connections} connections");
        if connections >= FEW_CONNECTIONS {
            return Finding::ok(Check::Limits, message);
        }
        let remedy = "raise the limit on open files: LimitNOFILE=1048576 in a systemd unit, \
                      `--ulimit nofile=1048576` for Docker, or for this shell";
        let command = deployment.as_root("prlimit --nofile=1048576 --pid $$");
        Finding::warning(Check::Limits, message, remedy).command(command)
    }));
    findings
}

/// The state of the checks that may have no finding.
pub(super) fn summaries(deployment: &Deployment) -> [Finding; 3] {
    [governors(deployment), interrupts(deployment), numa(deployment)]
}

fn governors(deployment: &Deployment) -> Finding {
    let files = governor_files(deployment);
    let names: BTreeSet<String> =
        files.iter().filter_map(|one| deployment.host.read(one)).collect();
    match names.is_empty() {
        true => Finding::unknown(Check::Governor, "firmware or a hypervisor sets the frequency"),
        false => Finding::ok(Check::Governor, Vec::from_iter(names).join(", ")),
    }
}

fn interrupts(deployment: &Deployment) -> Finding {
    let host = &deployment.host;
    let disks = deployment.disks().into_iter();
    let disks = disks.map(|disk| (disk.name.clone(), host.disk_interrupts(disk)));
    let interfaces = host.network_interfaces().into_iter().map(|one| (one.name, one.interrupts));
    let devices = disks.chain(interfaces).filter(|(_, interrupts)| !interrupts.is_empty());
    let words: Vec<String> = devices
        .map(|(name, interrupts)| {
            let cores = counted(handling_cores(&interrupts).len(), "core");
            format!("{name} has {} on {cores}", interrupts.len())
        })
        .collect();
    match words.is_empty() {
        true => Finding::unknown(Check::Interrupts, "none are visible, as in a container"),
        false => Finding::ok(Check::Interrupts, words.join(", ")),
    }
}

fn numa(deployment: &Deployment) -> Finding {
    let nodes = counted(deployment.host.numa_nodes().len().max(1), "node");
    if !deployment.has_shards() {
        return Finding::ok(Check::Numa, nodes);
    }
    let cores = core_list::format(&deployment.shard_cores());
    Finding::ok(Check::Numa, format!("{nodes}; shards run on cores {cores}"))
}
