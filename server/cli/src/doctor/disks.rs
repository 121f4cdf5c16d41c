//! Checks the disks of the data directories: write cache and FUA, queues, NUMA node.

use std::collections::BTreeSet;

use corelog_host::{Disk, core_list};
use rustix::fs::{Access, access};

use crate::deployment::{DataDirectory, Deployment};
use crate::finding::{Check, Finding};

/// `flags` select the same directories for `corelog tune`.
pub(super) fn check(deployment: &Deployment, flags: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for directory in deployment.directories.iter().filter(|one| one.device.is_none()) {
        let message = format!("no block device of {} is visible", directory.path.display());
        findings.push(Finding::unknown(Check::WriteCache, message));
    }
    for disk in deployment.disks() {
        findings.push(write_cache(deployment, disk, flags));
        if deployment.has_shards() {
            findings.extend(single_queue(deployment, disk));
            findings.extend(remote(deployment, disk));
        }
    }
    findings
}

/// The state of the checks that may have no finding.
pub(super) fn summaries(deployment: &Deployment) -> [Finding; 1] {
    let schedulers = deployment.disks().into_iter().filter_map(|disk| {
        let files = disk.scheduler_files();
        Some(format!("{} uses {}", disk.name, deployment.host.setting(files.first()?)?))
    });
    let words: Vec<String> = schedulers.collect();
    [match words.is_empty() {
        true => Finding::unknown(Check::Scheduler, "no disk's queue is visible"),
        false => Finding::ok(Check::Scheduler, words.join(", ")),
    }]
}

/// No remedy writes `write_cache`: that only stops the kernel's flushes, and loses data.
fn write_cache(deployment: &Deployment, disk: &Disk, flags: &str) -> Finding {
    let (host, name, check) = (&deployment.host, &disk.name, Check::WriteCache);
    let has_fua = host.number(disk.queue_file("fua")) == Some(1);
    let finding = match host.read(disk.queue_file("write_cache")).as_deref() {
        None => return Finding::unknown(check, format!("{name} does not report its cache")),
        Some("write through") => {
            return Finding::ok(check, format!("{name} reports no volatile cache"));
        }
        Some(_) if has_fua => Finding::note(
            check,
            format!(
                "{name} has a volatile cache and FUA: a commit is safe, and waits for the medium"
            ),
            "if a durable write takes over 1 ms, use a disk with power-loss protection",
        ),
        Some(_) => Finding::warning(
            check,
            format!("{name} has a volatile cache and no FUA: a commit is safe, but flushes it all"),
            "if a durable write takes over 1 ms, use a disk with power-loss protection, or turn \
             the cache off in the drive (`hdparm -W0`) or the hypervisor",
        ),
    };
    // `tune` refuses a node without shards.
    if !deployment.has_shards() {
        return finding;
    }
    let is_writable =
        |one: &DataDirectory| access(one.nearest_existing(), Access::WRITE_OK).is_ok();
    let tune = match deployment.directories.iter().all(is_writable) {
        true => format!("corelog tune{flags}"),
        false => deployment.as_root(&format!("corelog tune{flags}")),
    };
    let remedy = finding.remedy.as_ref().map(|remedy| format!("{remedy}; this measures it"));
    Finding { remedy, ..finding }.command(format!("{tune} | grep -B1 Measured"))
}

fn single_queue(deployment: &Deployment, disk: &Disk) -> Option<Finding> {
    let interrupts = deployment.host.disk_interrupts(disk);
    let [only] = &interrupts[..] else { return None };
    let [core] = only.cores[..] else { return None };
    let cores = deployment.shard_cores();
    if cores == [core] {
        return None;
    }
    let message = format!(
        "{} has one interrupt, on core {core}; a commit of any other core pays for a wake-up",
        disk.name
    );
    let remedy = match cores.contains(&core) {
        true => format!(
            "use NVMe or virtio with a queue for each core, or pin a latency-critical topic there: \
             `corelog topic alter TOPIC --config pinned.cores={core}`"
        ),
        false => format!("use NVMe or virtio with a queue for each core, or add {core} to `cores`"),
    };
    Some(Finding::note(Check::Interrupts, message, remedy))
}

fn remote(deployment: &Deployment, disk: &Disk) -> Option<Finding> {
    let node = disk.numa_node?;
    let local = deployment.host.numa_nodes().remove(&node)?;
    let shards: BTreeSet<u16> = deployment.shard_cores().into_iter().collect();
    if local.iter().any(|core| shards.contains(core)) {
        return None;
    }
    let message = format!("{} is on NUMA node {node}, where the broker has no core", disk.name);
    let remedy = format!("add some of the cores {} to `cores`", core_list::format(&local));
    Some(Finding::warning(Check::Numa, message, remedy))
}
