//! Decides how much memory the child may take beside the broker.

use corelog_config::broker::Config;
use corelog_http_listener::compute_threads;

use crate::cores::machine;

/// The bounds of the default of `services.memory.bytes`.
const LEAST_SETTING: u64 = 256 << 20;
const MOST_SETTING: u64 = 4 << 30;

/// The peak of one job on the worst schema within the limits, and the memory for everything else
/// meanwhile.
const JOB_BYTES: u64 = 272 << 20;
const BESIDE_JOBS_BYTES: u64 = 128 << 20;

/// The allowance for the code of both processes, and for the broker's memory outside its shards.
const BESIDE_SHARDS_BYTES: u64 = 64 << 20;

pub(super) struct Plan {
    /// `services.memory.bytes`, or its default.
    pub(super) setting: u64,
    pub(super) heap: u64,
    /// Whether the machine or cgroup lacks the room for the worst job on each thread.
    pub(super) is_confined: bool,
}

pub(super) fn plan(config: &Config, setting: Option<u64>) -> Plan {
    let (total, shards) = (machine().memory_bytes, shards_memory(config));
    let plan = divide(total, shards, setting, compute_threads() as u64);
    if let Some(total) = total.filter(|total| shards.saturating_add(plan.heap) > *total) {
        let [shards, heap, total] = [shards, plan.heap, total].map(|bytes| bytes >> 20);
        tracing::warn!(
            "the shards may take {shards} MiB and the services {heap} MiB, but the machine or \
             cgroup has {total} MiB; lower memory.per.core or services.memory.bytes"
        );
    }
    plan
}

fn shards_memory(config: &Config) -> u64 {
    let layout = config.layout();
    let cores = layout.cores.iter().cycle().take(layout.shards);
    cores.map(|core| config.memory_of(core.number).total).sum()
}

/// The heap has room for the worst job on each thread, as far as the broker leaves that much.
fn divide(total: Option<u64>, shards: u64, setting: Option<u64>, threads: u64) -> Plan {
    let quarter = (total.unwrap_or(0) / 4).min(MOST_SETTING);
    let least = setting.unwrap_or(quarter.max(BESIDE_JOBS_BYTES));
    let room = total.unwrap_or(u64::MAX).saturating_sub(shards + BESIDE_SHARDS_BYTES);
    let wanted = threads * JOB_BYTES + BESIDE_JOBS_BYTES;
    let setting = setting.unwrap_or(quarter.max(LEAST_SETTING));
    Plan { setting, heap: wanted.min(room).max(least), is_confined: room < wanted }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_processes_fit_unless_a_setting_asks_for_more() {
        for (total, shards, setting, expected) in [
            (Some(512), 256, None, (256, 192, true)),
            (Some(1024), 512, Some(256), (256, 448, true)),
            (Some(2048), 1024, None, (512, 672, false)),
            (Some(65_536), 8192, None, (4096, 4096, false)),
            (Some(512), 256, Some(1024), (1024, 1024, true)),
            (Some(512), 1024, None, (256, 128, true)),
            (None, 1024, None, (256, 672, false)),
        ] {
            let bytes = |mib: u64| mib << 20;
            let plan = divide(total.map(bytes), bytes(shards), setting.map(bytes), 2);
            assert_eq!((plan.setting >> 20, plan.heap >> 20, plan.is_confined), expected);
        }
    }
}
