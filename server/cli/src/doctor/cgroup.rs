//! Checks the limits of this process's cgroup against the broker's needs.

use corelog_config::core_layout::CoreConfig;
use corelog_daemon::shell_word;
use corelog_host::{CgroupLimit, Disk};

use crate::deployment::{Deployment, shell_path};
use crate::finding::{Check, Finding};
use crate::output::{counted, size};

const CHECK: Check = Check::Cgroup;
/// The most threads of a busy shard: helpers and io_uring workers.
const TASKS_PER_SHARD: u64 = 25;

pub(super) fn check(deployment: &Deployment) -> Vec<Finding> {
    let mut findings = Vec::new();
    if deployment.has_shards() {
        findings
            .extend([cpu(deployment), memory(deployment), tasks(deployment)].into_iter().flatten());
    }
    findings.extend(deployment.disks().into_iter().filter_map(|disk| io(deployment, disk)));
    if findings.is_empty() {
        findings.push(match deployment.host.read("/proc/self/cgroup") {
            Some(_) => Finding::ok(CHECK, "no limit on CPU, memory, tasks or I/O is in the way"),
            None => Finding::unknown(CHECK, "/proc/self/cgroup cannot be read"),
        });
    }
    findings
}

/// Adds the command that sets a property of the limit's systemd unit, if it has one.
fn with_property<T>(
    deployment: &Deployment,
    finding: Finding,
    limit: &CgroupLimit<T>,
    property: &str,
) -> Finding {
    let group = limit.file.parent().and_then(|group| group.file_name()?.to_str());
    let is_unit =
        |name: &&str| [".service", ".slice", ".scope"].iter().any(|end| name.ends_with(end));
    let Some(unit) = group.filter(is_unit).map(shell_word) else { return finding };
    finding.command(deployment.as_root(&format!("systemctl set-property {unit} {property}")))
}

fn cpu(deployment: &Deployment) -> Option<Finding> {
    let quota = deployment.host.cpu_quota()?;
    let (cores, file) = (deployment.config.layout().cores.len(), quota.file.display());
    let found = format!("the CPU quota is {} cores ({file})", quota.value as f64 / 1000.0);
    let remedy = "replace the quota by a cpuset: AllowedCPUs= in a systemd unit, `--cpuset-cpus` \
                  for Docker, the static CPU manager in Kubernetes";
    let finding = if quota.value < cores as u64 * 1000 {
        let message =
            format!("{found}, and the broker runs on {cores}: all shards stall once it is spent");
        Finding::warning(CHECK, message, format!("list fewer `cores`, or {remedy}"))
    } else if quota.value < deployment.machine.cores.len() as u64 * 1000 {
        let message = format!("{found}, which {} share with their helpers", counted(cores, "core"));
        Finding::note(CHECK, message, remedy)
    } else {
        return None;
    };
    Some(with_property(deployment, finding, &quota, "CPUQuota="))
}

fn memory(deployment: &Deployment) -> Option<Finding> {
    let (config, usable) = (&deployment.config, deployment.machine.memory_bytes?);
    let layout = config.layout();
    let of_core = |core: &CoreConfig| config.memory_of(core.number).total;
    let average = layout.cores.iter().map(of_core).sum::<u64>() / layout.cores.len() as u64;
    let budget = average * layout.shards as u64;
    // Sockets, the cleaner's keys and the metadata are outside the shards' budgets.
    if budget <= usable / 4 * 3 {
        return None;
    }
    let message = format!(
        "the shards may take {} of the {} that this process may use, so it can run out of memory",
        size(budget.cast_signed()),
        size(usable.cast_signed())
    );
    let remedy = "remove `memory.per.core` and the cores' `memory`, whose default is half of it; \
                  or run fewer cores, or raise the limit (`--memory` for Docker)";
    let finding = Finding::warning(CHECK, message, remedy);
    let property = format!("MemoryMax={}M MemoryHigh=infinity", (budget * 2) >> 20);
    Some(match deployment.host.memory_limit().filter(|limit| limit.value <= usable) {
        Some(limit) => with_property(deployment, finding, &limit, &property),
        None => finding,
    })
}

fn tasks(deployment: &Deployment) -> Option<Finding> {
    let shards = deployment.config.layout().shards;
    let needed = (shards as u64 + 1) * TASKS_PER_SHARD;
    let limit = deployment.host.task_limit().filter(|limit| limit.value < needed)?;
    let message = format!(
        "{} allows {} tasks, and {} may need {needed}",
        limit.file.display(),
        limit.value,
        counted(shards, "busy shard")
    );
    let remedy = "raise it: TasksMax=infinity in a systemd unit, `--pids-limit -1` for Docker";
    let finding = Finding::warning(CHECK, message, remedy);
    Some(with_property(deployment, finding, &limit, "TasksMax=infinity"))
}

fn io(deployment: &Deployment, disk: &Disk) -> Option<Finding> {
    let host = &deployment.host;
    // The limit may be on a device above the disk.
    let above = deployment.directories.iter().filter_map(|directory| {
        let device = directory.device.as_ref().filter(|device| device.disks.contains(disk))?;
        Some(&device.name)
    });
    let number = |name: &String| host.read(format!("/sys/class/block/{name}/dev"));
    let numbers: Vec<String> = above.chain([&disk.name]).filter_map(number).collect();
    let (limit, line) = host.io_limits().into_iter().find_map(|limit| {
        let is_ours =
            |line: &&str| numbers.iter().any(|one| line.split(' ').next() == Some(one.as_str()));
        let line = limit.value.lines().find(is_ours)?.to_owned();
        Some((limit, line))
    })?;
    let message = format!("I/O to {} is throttled ({line}), and commits wait for it", disk.name);
    let (device, _) = line.split_once(' ')?;
    let unlimited = match limit.file.ends_with("io.max") {
        true => "rbps=max wbps=max riops=max wiops=max",
        false => "0",
    };
    let (tee, file) = (deployment.as_root("tee"), shell_path(&host.path(&limit.file)));
    let finding = Finding::warning(CHECK, message, "remove the limit, also where it is configured");
    Some(finding.command(format!("echo '{device} {unlimited}' | {tee} {file}")))
}
