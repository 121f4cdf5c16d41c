//! Chooses the settings for a deployment, each with its reason. A given setting is never replaced.

use std::collections::BTreeMap;

use corelog_config::core_layout::CoreConfig;
use corelog_config::machine::CoreLimit;
use corelog_config::origin::Origin;
use corelog_host::core_list;

use super::document::Section;
use super::measure::Measurement;
use super::plan::{Demand, Group, Node, divide};
use super::profile::Profile;
use crate::adjustment::{CORES_PER_INTERRUPT_CORE, handling_cores};
use crate::deployment::Deployment;
use crate::output::{counted, size};

/// A node with fewer physical cores gives all of them to shards, with their SMT siblings.
const LARGE_NODE_CORES: usize = 8;
/// A disk whose durable write takes this long flushes a cache or seeks.
const SLOW_WRITE_US: u64 = 2000;
const SLOW_DISK_CORES: usize = 4;
const SMALL_PROFILE_CORES: usize = 2;
/// On so few cores the latency and throughput profiles are slower than the defaults.
const FEW_CORES: usize = 2;
/// The longest poll that waits out a commit.
const MAX_POLL_US: u64 = 500;
const MEMORY_STEP: u64 = 64 << 20;

struct Tuner<'a> {
    deployment: &'a Deployment,
    /// By directory.
    measured: &'a [Option<Measurement>],
    profile: Option<Profile>,
}

/// The cores that may run shards, and the reasons why the others do not.
#[derive(Default)]
struct Candidates {
    nodes: Vec<Node>,
    reasons: Vec<String>,
}

pub(super) fn settings(
    deployment: &Deployment,
    measured: &[Option<Measurement>],
    profile: Option<Profile>,
) -> Vec<Section> {
    let has_few_cores = deployment.machine.cores.len() <= FEW_CORES;
    let unsuited = profile.filter(|profile| has_few_cores && *profile != Profile::Small);
    let tuner = Tuner { deployment, measured, profile: profile.filter(|_| unsuited.is_none()) };
    let mut sections = vec![tuner.facts()];
    sections.extend(unsuited.map(Profile::name).map(|name| {
        Section::comment(format!(
            "Profile {name} is left out: with at most {FEW_CORES} cores it gains nothing over the \
             defaults. To use it anyway, copy the settings of tuning/{name}.toml."
        ))
    }));
    sections.extend(tuner.profile_sections());
    let layout = deployment.config.layout();
    let kept = match layout.limit {
        _ if layout.has_core_settings() => "The given per-core settings are kept.",
        Some(CoreLimit::CpuQuota) => {
            "No cores are listed: under a CPU quota every container of the host would choose the \
             same ones. The broker runs a shard for each core of the quota. Give it a cpuset \
             instead."
        }
        Some(CoreLimit::Memory) if profile != Some(Profile::Small) => {
            "No cores are listed: there is too little memory for a shard on each, so the broker \
             runs fewer."
        }
        _ => {
            sections.extend(tuner.core_sections());
            return sections;
        }
    };
    sections.push(Section::comment(kept));
    sections
}

impl Tuner<'_> {
    fn is_given(&self, name: &str) -> bool {
        self.deployment.config.settings().origin(name) != Origin::Default
    }

    /// If `cores` is given, all of them run shards.
    fn has_listed_cores(&self) -> bool {
        self.is_given("cores")
    }

    fn facts(&self) -> Section {
        let Deployment { host, machine, directories, .. } = self.deployment;
        let memory = machine.memory_bytes.map(|bytes| size(bytes.cast_signed()));
        let mut section = Section::comment(format!(
            "The host has {}. The broker may use cores {} and {} of memory.",
            counted(host.numa_nodes().len().max(1), "NUMA node"),
            core_list::format(&machine.cores),
            memory.as_deref().unwrap_or("an unknown amount")
        ));
        let on = |node: Option<u16>| node.map(|id| format!(" on node {id}")).unwrap_or_default();
        for (directory, measured) in directories.iter().zip(self.measured) {
            let device = directory.device.as_ref().map_or("no visible disk", |one| &one.name);
            let (path, node) = (directory.path.display(), on(directory.numa_node()));
            section.reasons.push(format!("{path} is on {device}{node}."));
            section.reasons.extend(measured.map(|measured| format!("Measured: {measured}.")));
        }
        for interface in host.network_interfaces().iter().filter(|one| !one.interrupts.is_empty()) {
            let (name, node) = (&interface.name, on(interface.numa_node));
            let interrupts = counted(interface.interrupts.len(), "interrupt");
            let cores = core_list::format(&handling_cores(&interface.interrupts));
            section.reasons.push(format!("{name}{node} has {interrupts}, now on cores {cores}."));
        }
        section
    }

    /// Settings that belong together, such as shares of memory, are left out together.
    fn profile_sections(&self) -> Vec<Section> {
        let sections = self.profile.map(Profile::sections).unwrap_or_default().into_iter();
        let unless_given = |section: Section| {
            let names: Vec<&str> = section.settings.iter().map(|(name, _)| &**name).collect();
            match names.iter().find(|name| self.is_given(name)) {
                Some(given) => Section::comment(format!(
                    "The profile's value of {} is left out, since {given} is given.",
                    names.join(" and ")
                )),
                None => section,
            }
        };
        sections.map(unless_given).collect()
    }

    fn core_sections(&self) -> Vec<Section> {
        let Candidates { nodes, mut reasons } = self.candidates();
        let demands = self.demands(&mut reasons);
        let use_remote = self.has_listed_cores() || self.profile == Some(Profile::Throughput);
        let groups = divide(&nodes, &demands, use_remote);
        for node in nodes.iter().filter(|node| groups.iter().all(|group| group.node != node.id)) {
            reasons.push(format!(
                "Node {} runs no shard: no disk there needs one, and remote I/O is slower. \
                 `--profile throughput` uses such nodes.",
                node.id
            ));
        }
        let mut cores: Vec<u16> = groups.iter().flat_map(|group| group.cores.clone()).collect();
        cores.sort_unstable();
        reasons.insert(0, format!("Shards run on {}.", counted(cores.len(), "core")));
        let mut section = Section { reasons, ..Section::default() };
        if !self.has_listed_cores() {
            section.set("cores", core_list::format(&cores));
        }
        let tables = groups.iter().map(|group| self.table(group, &groups, &cores));
        let tables: Vec<Section> = tables.filter(|table| !table.settings.is_empty()).collect();
        [section].into_iter().chain(tables).collect()
    }

    fn candidates(&self) -> Candidates {
        let (host, numa) = (&self.deployment.host, self.deployment.host.numa_nodes());
        let mut by_node: BTreeMap<u16, Vec<u16>> = BTreeMap::new();
        for CoreConfig { number, .. } in &self.deployment.config.layout().cores {
            let node = numa.iter().find(|(_, cores)| cores.contains(number));
            by_node.entry(node.map_or(0, |(id, _)| *id)).or_default().push(*number);
        }
        let (interfaces, mut found) = (host.network_interfaces(), Candidates::default());
        let first_node = by_node.keys().next().copied();
        for (id, cores) in by_node {
            let local = interfaces.iter().filter(|one| one.numa_node.or(first_node) == Some(id));
            let queues = local.map(|interface| interface.interrupts.len()).sum();
            let cores = match self.has_listed_cores() {
                true => cores,
                false => self.shard_threads(id, &cores, queues, &mut found.reasons),
            };
            found.nodes.push(Node { id, cores });
        }
        found
    }

    /// The cores of a node that may run shards. Its network interfaces have `queues` interrupts.
    fn shard_threads(
        &self,
        node: u16,
        cores: &[u16],
        queues: usize,
        reasons: &mut Vec<String>,
    ) -> Vec<u16> {
        let mut physical: Vec<Vec<u16>> = cores.iter().map(|core| self.siblings(*core)).collect();
        physical.sort();
        physical.dedup();
        let is_large = physical.len() >= LARGE_NODE_CORES;
        if is_large {
            let count = queues.min(physical.len().div_ceil(CORES_PER_INTERRUPT_CORE)).max(1);
            let mut spare: Vec<u16> = physical.drain(..count).flatten().collect();
            spare.sort_unstable();
            let interrupts = match queues {
                0 => "",
                _ => " and for network interrupts, which `corelog tune apply` moves there",
            };
            let spare = core_list::format(&spare);
            reasons.push(format!("Cores {spare} of node {node} are for the system{interrupts}."));
        }
        let takes_siblings = match self.profile {
            Some(Profile::Throughput) => true,
            Some(Profile::Latency | Profile::Small) => false,
            None => !is_large,
        };
        if !takes_siblings && physical.iter().any(|threads| threads.len() > 1) {
            physical.iter_mut().for_each(|threads| threads.truncate(1));
            reasons.push(format!(
                "On node {node} a physical core has one shard, since SMT siblings slow each other."
            ));
        }
        physical.concat()
    }

    /// The SMT threads of a core's physical core that the broker may use.
    fn siblings(&self, core: u16) -> Vec<u16> {
        let Deployment { host, machine, .. } = self.deployment;
        host.siblings(core).into_iter().filter(|one| machine.cores.contains(one)).collect()
    }

    fn demands(&self, reasons: &mut Vec<String>) -> Vec<Demand> {
        let directories = &self.deployment.directories;
        let speeds = self.measured.iter().flatten().map(|one| one.write_mb_per_second.max(1));
        // A smaller difference may be noise.
        let are_unequal = speeds.clone().max() > speeds.min().map(|slowest| slowest * 2);
        if are_unequal {
            reasons.push("The disks' bandwidths differ, and a faster disk gets more cores.".into());
        }
        let mut limit = usize::MAX;
        if self.profile == Some(Profile::Small) && !self.has_listed_cores() {
            limit = (SMALL_PROFILE_CORES / directories.len()).max(1);
            reasons.push("Each shard costs memory and a journal, so there are few.".into());
        }
        let cores = self.deployment.config.layout().cores.len();
        let demands = directories.iter().zip(self.measured).map(|(directory, measured)| {
            let is_slow = measured.is_some_and(|one| one.durable_write_p5_us >= SLOW_WRITE_US);
            let mut max_cores = limit;
            if is_slow && !self.has_listed_cores() && limit.min(cores) > SLOW_DISK_CORES {
                max_cores = SLOW_DISK_CORES;
                reasons.push(format!(
                    "{} gets at most {SLOW_DISK_CORES} cores: its durable writes are slow, and \
                     fewer shards make fewer, larger commits.",
                    directory.path.display()
                ));
            }
            let speed = measured.filter(|_| are_unequal).map(|one| one.write_mb_per_second);
            Demand { node: directory.numa_node(), weight: speed.unwrap_or(1).max(1), max_cores }
        });
        demands.collect()
    }

    /// The settings of one group. `cores` are those of all groups.
    fn table(&self, group: &Group, groups: &[Group], cores: &[u16]) -> Section {
        let mut table = Section { cores: group.cores.clone(), ..Section::default() };
        table.cores.sort_unstable();
        let directories = &self.deployment.directories;
        let has_core = |at: usize| groups.iter().any(|group| group.directory == at);
        // With fewer cores than directories, the broker shares the cores.
        if !(0..directories.len()).all(has_core) {
            return table;
        }
        let (directory, node) = (&directories[group.directory], group.node);
        let relation = match directory.numa_node() {
            Some(home) if home == node => ", whose disk is on the same node".to_owned(),
            Some(home) => format!(", although its disk is on node {home}"),
            None => String::new(),
        };
        let (count, path) = (counted(group.cores.len(), "core"), directory.path.display());
        table.reasons.push(format!("{count} of node {node} for {path}{relation}."));
        if directories.len() > 1 {
            table.set("data.dir", path.to_string());
        }
        self.memory(group, groups, &mut table);
        self.helpers(group, cores, &mut table);
        self.polling(group, &mut table);
        table
    }

    fn memory(&self, group: &Group, groups: &[Group], table: &mut Section) {
        let Deployment { host, machine, config, .. } = self.deployment;
        if self.is_given("memory.per.core") || self.profile == Some(Profile::Small) {
            return;
        }
        let shards = |node: Option<u16>| {
            let groups = groups.iter().filter(|one| node.is_none_or(|node| one.node == node));
            let cores: usize = groups.map(|one| one.cores.len()).sum();
            (cores * config.layout().shards_per_core) as u64
        };
        let of_process = machine.memory_bytes.map(|bytes| (bytes, shards(None), "the usable"));
        let of_node = host
            .memory_of_node(group.node)
            .map(|bytes| (bytes, shards(Some(group.node)), "the node's"));
        let sources = of_node.into_iter().chain(of_process);
        let Some((bytes, shards, whose)) = sources.min_by_key(|(bytes, shards, _)| bytes / shards)
        else {
            return;
        };
        let each = (bytes / 2 / shards / MEMORY_STEP).max(1) * MEMORY_STEP;
        table.set("memory", format!("{}MiB", each >> 20));
        table.reasons.push(format!(
            "Memory: half of {whose} {}, divided by {}. The rest is for sockets and page cache.",
            size(bytes.cast_signed()),
            counted(shards as usize, "shard")
        ));
    }

    fn helpers(&self, group: &Group, cores: &[u16], table: &mut Section) {
        let siblings = group.cores.iter().flat_map(|core| self.siblings(*core));
        let mut idle: Vec<u16> = siblings.filter(|core| !cores.contains(core)).collect();
        idle.sort_unstable();
        if self.is_given("helper.cores")
            || self.has_listed_cores()
            || idle.len() < group.cores.len()
        {
            return;
        }
        table.set("helper.cores", core_list::format(&idle));
        let reason = "Helpers run on the SMT siblings: they share a cache with their shards, and \
                      never preempt them.";
        table.reasons.push(reason.into());
    }

    fn polling(&self, group: &Group, table: &mut Section) {
        let Some(measured) = self.measured[group.directory] else { return };
        let poll_us = (measured.durable_write_p5_us * 2).next_multiple_of(50);
        if self.profile == Some(Profile::Latency)
            && !self.is_given("poll.us")
            && poll_us <= MAX_POLL_US
        {
            table.set("poll.us", poll_us.cast_signed());
            let reason = "A shard polls for about two durable writes, so it is awake when its \
                          commit completes.";
            table.reasons.push(reason.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use corelog_config::load::{Flags, Mode, Sources, UnknownNames};
    use corelog_config::machine::Machine;
    use corelog_host::Host;

    use super::*;

    #[test]
    fn measurements_decide_cores_and_polling() {
        let sources = Sources {
            mode: Mode::Production,
            file: None,
            environment: Vec::new(),
            flags: Flags { data_dir: Some("/none/a,/none/b".to_owned()), ..Flags::default() },
            unknown: UnknownNames::Refused,
            host_name: "host".to_owned(),
            machine: Machine { cores: (0..13).collect(), ..Machine::default() },
        };
        let deployment = Deployment::load(&Host::at(Path::new("/none")), &sources).expect("valid");
        let disk = |(us, mb_per_second)| Measurement {
            durable_write_p5_us: us,
            durable_write_p50_us: 4000,
            durable_write_p99_us: 8000,
            write_mb_per_second: mb_per_second,
            read_mb_per_second: mb_per_second,
        };
        // Microseconds and MB/s of each disk; the cores and `poll.us` of each.
        for (disks, profile, expected) in [
            ([(40, 1000), (40, 1900)], None, [(6, None), (6, None)]),
            ([(40, 1000), (40, 3000)], None, [(3, None), (9, None)]),
            ([(3000, 1000), (40, 1000)], None, [(4, None), (8, None)]),
            ([(40, 1000), (900, 1000)], Some(Profile::Latency), [(6, Some(100)), (6, None)]),
        ] {
            let sections = settings(&deployment, &disks.map(disk).map(Some), profile);
            let tables = sections.iter().filter(|section| !section.cores.is_empty());
            let found = tables.map(|table| {
                let poll = table.settings.iter().find(|(name, _)| name == "poll.us");
                (table.cores.len(), poll.and_then(|(_, value)| value.as_integer()))
            });
            assert_eq!(Vec::from_iter(found), expected, "{disks:?}");
        }
    }
}
