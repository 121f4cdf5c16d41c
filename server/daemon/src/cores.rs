//! Finds the cores, the memory and the NUMA nodes of this machine, and makes the driver's settings
//! of each core (docs/reference/cores.md).

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::thread::available_parallelism;

use corelog_config::broker::Config;
use corelog_config::core_layout::{CoreConfig, CoreLayout};
use corelog_config::machine::{CoreLimit, Machine};
use corelog_config::memory::Memory;
use corelog_drive::{CoreSettings, MachineMemory, ShardMemory};
use corelog_host::{Host, core_list};
use rustix::thread::{CpuSet, sched_getaffinity};

use super::refusal::Refusal;

/// The cores and the memory that this process may use.
#[must_use]
pub fn machine() -> Machine {
    // Beyond `memory.high` the kernel throttles the process.
    let limit = Host::at("/".as_ref()).memory_limit().map_or(u64::MAX, |limit| limit.value);
    let memory_bytes = MachineMemory::now().ok().map(|memory| memory.total.min(limit));
    // A start reports why the cores cannot be listed.
    let Ok(allowed) = allowed_cores() else {
        return Machine { memory_bytes, ..Machine::default() };
    };
    // This is the smaller of the affinity mask and the quota, of either version of cgroups.
    let cpu_quota = available_parallelism().ok().map(usize::from);
    Machine {
        cpu_quota: cpu_quota.filter(|quota| *quota < allowed.len()),
        cores: allowed.into_iter().map(|core| core as u16).collect(),
        memory_bytes,
    }
}

pub(super) fn allowed_cores() -> io::Result<Vec<usize>> {
    let set = sched_getaffinity(None)?;
    Ok((0..CpuSet::MAX_CPU).filter(|core| set.is_set(*core)).collect())
}

/// `0,1,4`.
pub(super) fn comma_separated(numbers: &[usize]) -> String {
    let numbers: Vec<String> = numbers.iter().map(usize::to_string).collect();
    numbers.join(",")
}

/// The refusals for cores of shards and of helper threads that are not `allowed`.
pub(super) fn check(layout: &CoreLayout, allowed: &[usize]) -> Vec<Refusal> {
    let is_foreign = |core: &u16| !allowed.contains(&usize::from(*core));
    let shard = layout.cores.iter().map(|core| core.number).find(is_foreign);
    let helpers = layout.cores.iter().filter_map(|core| core.helper_cores.as_ref());
    let helper = helpers.flatten().copied().find(is_foreign);
    let refusal = |(core, setting): (Option<u16>, &str)| {
        Some(Refusal::new(
            format!("core {} of `{setting}` is not one that this process may use", core?),
            format!("it may use {}; or set `{setting}` to `all`", comma_separated(allowed)),
        ))
    };
    [(shard, "cores"), (helper, "helper.cores")].into_iter().filter_map(refusal).collect()
}

/// The core of each shard: all cores once, and then again for each further shard of a core.
pub(super) fn of_shards(layout: &CoreLayout) -> Vec<usize> {
    let numbers = layout.cores.iter().map(|core| usize::from(core.number));
    numbers.cycle().take(layout.cores.len() * layout.shards_per_core).collect()
}

/// The driver's settings of each core. On a host with one NUMA node, no core has a node.
pub(super) fn per_core(
    config: &Config,
    allowed: &[usize],
    host: &Host,
) -> BTreeMap<usize, CoreSettings> {
    let is_floating = config.layout().limit.is_some();
    let mut nodes = host.numa_nodes();
    if nodes.len() < 2 || is_floating {
        nodes.clear();
    }
    let settings = |core: &CoreConfig| {
        let node = nodes.iter().find(|(_, cores)| cores.contains(&core.number));
        let all = config.listeners.iter().enumerate();
        let accepted = all.filter(|(_, listener)| core.accepts(&listener.name));
        let helpers = core.helper_cores.as_ref();
        let helpers = helpers.map(|cores| cores.iter().copied().map(usize::from).collect());
        CoreSettings {
            numa_node: node.map(|(node, _)| *node),
            is_floating,
            data_dirs: core.data_dirs.clone(),
            listeners: Some(accepted.map(|(index, _)| index).collect()),
            helper_cores: helpers.or_else(|| is_floating.then(|| allowed.to_vec())),
            poll_us: core.poll_us,
            memory: Some(shard_memory(config, config.memory_of(core.number))),
        }
    };
    config.layout().cores.iter().map(|core| (usize::from(core.number), settings(core))).collect()
}

/// The NUMA nodes of the directories' disks, where they are known.
pub(super) fn disk_nodes(config: &Config, host: &Host) -> BTreeMap<PathBuf, u16> {
    let node = |path: &PathBuf| Some((path.clone(), host.numa_node_of_path(path)?));
    config.data_dirs.iter().filter_map(node).collect()
}

/// The driver's budgets for a shard with this memory.
pub(super) fn shard_memory(config: &Config, memory: Memory) -> ShardMemory {
    // Followers have fetch sessions of their own.
    let session_caches = 1 + u64::from(config.cluster.is_some());
    ShardMemory {
        total_bytes: memory.total,
        dirty_bytes: memory.dirty,
        tail_bytes: memory.tail,
        index_bytes: memory.indexes,
        request_bytes: memory.requests - memory.work(),
        work_bytes: memory.work(),
        answer_bytes: memory.fetches - session_caches * memory.fetch_sessions(),
        remote_bytes: memory.remote,
    }
}

/// Logs why `cores=all` runs on fewer cores than the process may use.
pub(super) fn log_limit(layout: &CoreLayout) {
    let why = match layout.limit {
        None => return,
        Some(CoreLimit::CpuQuota) => "the cgroup's CPU quota allows no more",
        Some(CoreLimit::Memory) => "half of the memory does not give 64 MiB to more",
    };
    let numbers: Vec<u16> = layout.cores.iter().map(|core| core.number).collect();
    tracing::info!(
        "`cores=all` is {}: {why}; the shards are not pinned, unless `cores` lists their cores",
        core_list::format(&numbers)
    );
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::Ipv4Addr;
    use std::process::Command;

    use corelog_config::load::{Flags, Mode, Sources, UnknownNames, load};
    use corelog_drive::{Settings, ShardSettings};

    use super::*;
    use crate::run_settings::assemble;

    /// The recorded host: cores 0-63, /mnt/a and /mnt/b are on node 0, and cores 64-127, /mnt/c and
    /// /mnt/d on node 1.
    struct TwoSockets(PathBuf);

    impl TwoSockets {
        fn unpack(test: &str) -> TwoSockets {
            let root = std::env::temp_dir().join(format!("corelog-{test}-{}", std::process::id()));
            fs::create_dir_all(&root).expect("a directory");
            let tree = concat!(env!("CARGO_MANIFEST_DIR"), "/../host/recorded/two-sockets.tar.gz");
            let status = Command::new("tar").args(["-xzf", tree, "-C"]).arg(&root).status();
            assert!(status.expect("tar runs").success());
            TwoSockets(root)
        }

        /// `set` has settings between spaces.
        fn settings(&self, set: &str, cpu_quota: Option<usize>) -> Result<Settings, Vec<Refusal>> {
            let loaded = load(&Sources {
                mode: Mode::Dev,
                file: None,
                environment: Vec::new(),
                flags: Flags { set: set.split(' ').map(Into::into).collect(), ..Flags::default() },
                host_name: "host".to_owned(),
                machine: Machine { cores: (0..128).collect(), cpu_quota, memory_bytes: None },
                unknown: UnknownNames::Refused,
            });
            let (config, allowed) = (loaded.expect(set).config, Vec::from_iter(0..128));
            assemble(&config, &allowed, Ipv4Addr::UNSPECIFIED.into(), &Host::at(&self.0))
        }
    }

    impl Drop for TwoSockets {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    fn helpers(shard: &ShardSettings) -> String {
        core_list::format(&Vec::from_iter(shard.helper_cores.iter().map(|core| core.0)))
    }

    #[test]
    fn the_shards_of_a_directory_are_on_the_node_of_its_disk() {
        // For each directory, its shards on node 0 and on node 1.
        let table: [(&str, &[[usize; 2]]); 9] = [
            ("log.dirs=/mnt/a,/mnt/b,/mnt/c,/mnt/d", &[[32, 0], [32, 0], [0, 32], [0, 32]]),
            ("log.dirs=/mnt/c,/mnt/a", &[[0, 64], [64, 0]]),
            ("log.dirs=/mnt/c,/mnt/a cores=2-127", &[[0, 64], [62, 0]]),
            ("log.dirs=/mnt/c", &[[64, 64]]),
            ("log.dirs=/mnt/a,/mnt/b", &[[32, 32], [32, 32]]),
            ("log.dirs=/mnt/a,/mnt/b,/mnt/c", &[[32, 0], [32, 0], [0, 64]]),
            ("log.dirs=/mnt/mirror,/mnt/a", &[[0, 64], [64, 0]]),
            (
                "log.dirs=/mnt/a,/mnt/b,/mnt/partition,/mnt/c",
                &[[22, 10], [21, 11], [21, 11], [0, 32]],
            ),
            ("log.dirs=/mnt/a,/mnt/c core.0-3.data.dir=/mnt/d", &[[60, 0], [0, 64], [4, 0]]),
        ];
        let host = TwoSockets::unpack("disks");
        for (set, expected) in table {
            let settings = host.settings(set, None).expect(set);
            let mut counts = vec![[0; 2]; expected.len()];
            for shard in settings.shards(&settings.data_dirs).iter() {
                let node = shard.core.0 / 64;
                assert_eq!(shard.numa_node, Some(node), "{set}");
                assert!(shard.helper_cores.iter().all(|core| core.0 / 64 == node), "{set}");
                counts[usize::from(shard.directory.0)][usize::from(node)] += 1;
            }
            assert_eq!(counts, expected, "{set}");
        }
    }

    #[test]
    fn helpers_and_pinning_follow_the_settings_and_the_quota() {
        // The number of shards; of the last one, the helper cores, the node, and whether it floats.
        let table = [
            ("cores=all", None, (128, "64-127", Some(1), false)),
            ("cores=62-65 shards.per.core=2", None, (8, "64-65", Some(1), false)),
            ("cores=2-5 helper.cores=0-1", None, (4, "0-1", Some(0), false)),
            ("cores=2-5 helper.cores=0-1 core.5.helper.cores=6", None, (4, "6", Some(0), false)),
            ("cores=all", Some(4), (4, "0-127", None, true)),
            ("cores=0-7", Some(4), (8, "0-7", Some(0), false)),
        ];
        let host = TwoSockets::unpack("helpers");
        for (set, quota, expected) in table {
            let settings = host.settings(set, quota).expect(set);
            let shards = settings.shards(&settings.data_dirs);
            let last = shards.iter().max_by_key(|shard| shard.core).expect("a shard");
            let helpers = helpers(last);
            let found = (shards.len(), &*helpers, last.numa_node, last.is_floating);
            assert_eq!(found, expected, "{set}");
        }
        let refusals = host.settings("core.1.helper.cores=128", None).expect_err("no such core");
        assert!(refusals[0].to_string().starts_with("core 128 of `helper.cores` is not one"));
    }
}
