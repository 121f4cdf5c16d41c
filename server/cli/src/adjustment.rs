//! The kernel settings that a deployment should change. `doctor` reports them, and `tune apply`
//! writes them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use corelog_host::{Host, Interrupt, NetworkInterface, core_list};

use super::deployment::{Deployment, shell_path};
use super::finding::{Check, Finding};
use super::output::counted;

const CORES: &str = "/sys/devices/system/cpu";
const GOVERNOR: &str = "performance";
/// The backlog that the broker asks for.
const LISTEN_BACKLOG: u64 = 1024;
/// One in this many of a node's cores suffices for the interrupts of a network interface.
pub(super) const CORES_PER_INTERRUPT_CORE: usize = 8;

/// A finding, and the writes that resolve it.
pub(super) struct Adjustment {
    pub(super) finding: Finding,
    pub(super) changes: Vec<Change>,
}

/// One write to a file of `/sys` or `/proc`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) file: PathBuf,
    pub(super) from: String,
    pub(super) to: String,
}

impl Change {
    /// `None` if the file cannot be read or already has the value.
    fn of(host: &Host, file: PathBuf, to: &str) -> Option<Change> {
        let from = host.setting(&file).filter(|from| from != to)?;
        Some(Change { file, from, to: to.to_owned() })
    }
}

pub(super) fn all(deployment: &Deployment) -> Vec<Adjustment> {
    let mut found = schedulers(deployment);
    found.extend(governor(deployment));
    found.extend(network_interrupts(deployment));
    found.extend(numa_balancing(deployment));
    found.extend(listen_backlog(deployment));
    found
}

fn single(deployment: &Deployment, finding: Finding, change: Change) -> Adjustment {
    let file = shell_path(&deployment.host.path(&change.file));
    let command = format!("echo {} | {} {file}", change.to, deployment.as_root("tee"));
    Adjustment { finding: finding.command(command), changes: vec![change] }
}

fn schedulers(deployment: &Deployment) -> Vec<Adjustment> {
    let (host, mut found) = (&deployment.host, Vec::new());
    for disk in deployment.disks() {
        // A spinning disk gains from sorted requests. Virtual disks claim to spin.
        let is_virtual = disk.name.starts_with("vd") || disk.name.starts_with("xvd");
        if host.number(disk.queue_file("rotational")) == Some(1) && !is_virtual {
            continue;
        }
        let files = disk.scheduler_files().into_iter();
        for change in files.filter_map(|file| Change::of(host, file, "none")) {
            let message = format!(
                "{} uses the I/O scheduler {}, which queues commits behind other requests",
                disk.name, change.from
            );
            let finding = Finding::warning(Check::Scheduler, message, "use no scheduler");
            found.push(single(deployment, finding, change));
        }
    }
    found
}

/// The governor files of the shards' cores and their siblings. Cores may share one.
pub(super) fn governor_files(deployment: &Deployment) -> BTreeSet<PathBuf> {
    let host = &deployment.host;
    let cores = deployment.shard_cores().into_iter().flat_map(|core| host.siblings(core));
    let file = |core| host.resolve(format!("{CORES}/cpu{core}/cpufreq/scaling_governor"));
    cores.filter_map(file).collect()
}

fn governor(deployment: &Deployment) -> Option<Adjustment> {
    let host = &deployment.host;
    let is_offered = |file: &PathBuf| {
        let offered = host.read(file.with_file_name("scaling_available_governors"));
        offered.is_none_or(|names| names.split(' ').any(|name| name == GOVERNOR))
    };
    let files = governor_files(deployment).into_iter().filter(is_offered);
    let changes: Vec<Change> = files.filter_map(|file| Change::of(host, file, GOVERNOR)).collect();
    let message = format!(
        "the frequency governor is {} in {} of the broker, so a request after a pause meets a slow \
         core",
        changes.first()?.from,
        counted(changes.len(), "frequency domain")
    );
    let (tee, cores) = (deployment.as_root("tee"), shell_path(&host.path(CORES)));
    let finding = Finding::warning(Check::Governor, message, "keep the cores at full speed")
        .command(format!("echo {GOVERNOR} | {tee} {cores}/cpu[0-9]*/cpufreq/scaling_governor"));
    Some(Adjustment { finding, changes })
}

fn network_interrupts(deployment: &Deployment) -> Vec<Adjustment> {
    let host = &deployment.host;
    let (mut found, mut assigned) = (Vec::new(), 0);
    for interface in host.network_interfaces() {
        let node = interface.numa_node.and_then(|node| host.numa_nodes().remove(&node));
        let Some(local) = node.or_else(|| host.online_cores()) else { continue };
        let targets = interrupt_cores(deployment, &interface, &local);
        let Some(finding) = misplaced(&interface, &local, &targets) else { continue };
        let cores = targets.iter().cycle().skip(assigned);
        let pairs: Vec<(&Interrupt, &u16)> = interface.interrupts.iter().zip(cores).collect();
        assigned += pairs.len();
        let words: Vec<String> =
            pairs.iter().map(|(interrupt, core)| format!("{}:{core}", interrupt.number)).collect();
        let command = format!(
            "for pair in {}; do echo ${{pair#*:}} | {} {}/${{pair%:*}}/smp_affinity_list; done",
            words.join(" "),
            deployment.as_root("tee"),
            shell_path(&host.path("/proc/irq"))
        );
        if host.is_running("irqbalance") {
            let finding = Finding {
                remedy: Some(
                    "stop irqbalance, which would undo any change, and check again".into(),
                ),
                ..finding.command(deployment.as_root("systemctl disable --now irqbalance"))
            };
            found.push(Adjustment { finding, changes: Vec::new() });
            continue;
        }
        let changes = pairs.iter().filter_map(|(interrupt, core)| {
            Change::of(host, interrupt.affinity_file(), &core.to_string())
        });
        found.push(Adjustment { finding: finding.command(command), changes: changes.collect() });
    }
    found
}

/// The `local` cores whose physical core has no shard if they suffice, else all of them.
fn interrupt_cores(
    deployment: &Deployment,
    interface: &NetworkInterface,
    local: &[u16],
) -> Vec<u16> {
    let shards = deployment.shard_cores();
    let is_spare =
        |core: &u16| deployment.host.siblings(*core).iter().all(|one| !shards.contains(one));
    let spare: Vec<u16> = local.iter().copied().filter(is_spare).collect();
    let needed = interface.interrupts.len().min(local.len() / CORES_PER_INTERRUPT_CORE).max(1);
    if spare.len() >= needed { spare } else { local.to_vec() }
}

/// The cores that handle these interrupts now, ascending.
pub(super) fn handling_cores(interrupts: &[Interrupt]) -> Vec<u16> {
    let cores = interrupts.iter().flat_map(|interrupt| interrupt.cores.iter().copied());
    cores.collect::<BTreeSet<u16>>().into_iter().collect()
}

fn misplaced(interface: &NetworkInterface, local: &[u16], targets: &[u16]) -> Option<Finding> {
    let (name, queues) = (&interface.name, interface.interrupts.len());
    let cores = handling_cores(&interface.interrupts);
    let outside = |allowed: &[u16]| {
        let cores: Vec<u16> = cores.iter().copied().filter(|one| !allowed.contains(one)).collect();
        (!cores.is_empty()).then(|| core_list::format(&cores))
    };
    let remedy = format!("spread them over cores {}", core_list::format(targets));
    if let Some(remote) = outside(local) {
        let message = format!("interrupts of {name} go to cores {remote}, on another NUMA node");
        return Some(Finding::warning(Check::Interrupts, message, remedy));
    }
    // A virtio interface with one queue has two interrupts.
    if cores.len() == 1 && queues > 2 && targets.len() > 1 {
        let message = format!("all {queues} interrupts of {name} go to core {}", cores[0]);
        return Some(Finding::warning(Check::Interrupts, message, remedy));
    }
    let message = format!(
        "interrupts of {name} go to cores {}, where they delay shards, while other cores are free",
        outside(targets)?
    );
    Some(Finding::note(Check::Interrupts, message, remedy))
}

fn numa_balancing(deployment: &Deployment) -> Option<Adjustment> {
    let host = &deployment.host;
    let file = Path::new("/proc/sys/kernel/numa_balancing");
    // Higher values also move pages between memory tiers, which an operator has chosen.
    let change = Change::of(host, file.into(), "0").filter(|change| change.from == "1")?;
    let message = "automatic NUMA balancing is on; its page faults delay shards, whose memory is \
                   already local";
    let finding = Finding::note(Check::Numa, message, "turn it off on a dedicated host");
    (host.numa_nodes().len() > 1).then(|| single(deployment, finding, change))
}

fn listen_backlog(deployment: &Deployment) -> Option<Adjustment> {
    let (host, file) = (&deployment.host, Path::new("/proc/sys/net/core/somaxconn"));
    let backlog = host.number(file).filter(|backlog| *backlog < LISTEN_BACKLOG)?;
    let message =
        format!("net.core.somaxconn is {backlog}; a larger burst of new connections is dropped");
    let change = Change::of(host, file.into(), &LISTEN_BACKLOG.to_string())?;
    Some(single(deployment, Finding::warning(Check::Limits, message, "raise it"), change))
}
