//! Resolves `cores` and the per-core entries into a [`CoreLayout`], with the data directories and
//! the default memory that follow from it.

use std::path::PathBuf;
use std::sync::Arc;

use corelog_base::id::DirectoryIndex;
use corelog_host::core_list;
use corelog_metadata::placement::{Slot, assign};

use crate::broker::Config;
use crate::core_fault::{CoreFault, MAX_SHARDS};
use crate::core_layout::{CoreConfig, CoreLayout};
use crate::machine::{MIN_CORE_MEMORY, Machine};
use crate::memory::Journal;
use crate::notice::Notice;
use crate::origin::Origin;
use crate::problem::Problem;
use crate::rows::core_settings::{CoreEntry, CoreKey};
use crate::settings::{Assigned, Settings};
use crate::value::Value;
use crate::{form, metadata_directory, paths};

const DATA_DIR: &str = "data.dir";
const MEMORY: &str = "memory.per.core";
const SHARDS_PER_CORE: &str = "shards.per.core";

/// Gives `settings` their layout. Returns warnings about the directories and the shards' memory.
///
/// # Errors
/// The entries do not fit `cores` or `data.dir`.
pub(super) fn resolve(
    settings: &mut Settings,
    mut entries: Vec<CoreEntry>,
    machine: &Machine,
) -> Result<Vec<Notice>, Vec<Problem>> {
    entries.sort_by_key(|entry| (entry.cores[0], entry.key));
    let shards_per_core = settings.count32(SHARDS_PER_CORE) as usize;
    let has_default_memory = settings.origin(MEMORY) == Origin::Default;
    let (numbers, limit) = match form::cores(settings.text("cores")) {
        Some(listed) if !listed.is_empty() => (listed, None),
        _ => machine.all_cores(shards_per_core, has_default_memory),
    };
    let mut problems = foreign_cores(&entries, &numbers);
    if numbers.len() * shards_per_core > MAX_SHARDS {
        let fault = CoreFault::TooManyShards(numbers.len() * shards_per_core);
        problems.push((settings.origin(SHARDS_PER_CORE), fault).into());
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let core = |number: &u16| core_config(*number, &entries, settings, machine);
    let cores: Vec<CoreConfig> = numbers.iter().map(core).collect();
    let listed = merge_directories(settings, &entries, &cores)?;
    let found = metadata_directory::resolve(settings, listed)
        .map_err(|fault| vec![Problem::from((settings.origin(metadata_directory::NAME), fault))])?;
    let (directories, dedicated_metadata_dir) = (found.all, found.dedicated);
    let own_memory = shard_memory(&cores, shards_per_core, &directories);
    let (shards, assigned) = (own_memory.len(), own_memory.iter().flatten().sum::<u64>());
    Journal::scale_default(settings, shards);
    let with_default = own_memory.iter().filter(|bytes| bytes.is_none()).count();
    if let Some(bytes) = machine.default_memory(with_default, assigned, shards) {
        settings.assign_default(MEMORY, bytes);
    }
    let all = assigned + with_default as u64 * settings.count(MEMORY);
    settings.assign_default("replica.memory.bytes", ((all >> 20) * 3 / 4) << 20);
    let notice = memory_warning(settings, &entries, (cores.len(), &own_memory), machine);
    settings.layout = Arc::new(CoreLayout {
        cores,
        shards_per_core,
        shards,
        limit,
        dedicated_metadata_dir,
        directories,
        entries,
    });
    Ok(found.warning.into_iter().chain(notice).collect())
}

/// Warns if the shards' memory exceeds the machine's, if `core.N.memory` leaves the other shards
/// only the minimum, or if more cores than the CPU quota share the default memory.
fn memory_warning(
    settings: &Settings,
    entries: &[CoreEntry],
    (cores, own_memory): (usize, &[Option<u64>]),
    machine: &Machine,
) -> Option<Notice> {
    let (available, default) = (machine.memory_bytes?, settings.count(MEMORY));
    let total: u64 = own_memory.iter().map(|own| own.unwrap_or(default)).sum();
    let even_share = machine.default_memory(own_memory.len(), 0, own_memory.len())?;
    let has_default = settings.origin(MEMORY) == Origin::Default && own_memory.contains(&None);
    let why = if total > available {
        let (total, available) = (total >> 20, available >> 20);
        format!(
            "the memory of all shards adds up to {total} MiB, and this process may use {available} \
             MiB; lower it, or run fewer cores"
        )
    } else if has_default && default == MIN_CORE_MEMORY && default < even_share {
        format!(
            "the cores without a memory of their own are left with {} MiB each, which limits \
             requests and batches on all cores; lower it, or set {MEMORY}",
            default >> 20
        )
    } else if let Some(quota) = machine.cpu_quota.filter(|quota| has_default && cores > *quota) {
        format!(
            "{cores} cores share the memory under a CPU quota of {quota}, which leaves each shard \
             {} MiB and limits requests and batches; list fewer cores, or set {MEMORY}",
            default >> 20
        )
    } else {
        return None;
    };
    Some(match entries.iter().find(|entry| entry.key == CoreKey::Memory) {
        Some(entry) => Notice::warning(entry.origin.clone(), &entry.name(), why),
        None => Notice::warning(settings.origin(MEMORY), MEMORY, why),
    })
}

fn foreign_cores(entries: &[CoreEntry], numbers: &[u16]) -> Vec<Problem> {
    let problem = |entry: &CoreEntry| {
        let core = *entry.cores.iter().find(|core| numbers.binary_search(core).is_err())?;
        let (name, cores) = (entry.name(), core_list::format(numbers));
        Some(Problem::from((entry.origin.clone(), CoreFault::NotInCores { name, core, cores })))
    };
    entries.iter().filter_map(problem).collect()
}

fn core_config(
    number: u16,
    entries: &[CoreEntry],
    settings: &Settings,
    machine: &Machine,
) -> CoreConfig {
    let own = |key: CoreKey| {
        let is_own = |one: &&CoreEntry| one.key == key && one.cores.binary_search(&number).is_ok();
        entries.iter().find(is_own).map(|entry| &entry.value)
    };
    let count = |key| match own(key)? {
        Value::Number(value) => Some(value.unsigned_abs()),
        other => unreachable!("{key:?} is a number, not {other:?}"),
    };
    let text = |key, default| own(key).map(Value::to_string).or(settings.optional_text(default));
    let helper_cores = text(CoreKey::HelperCores, "helper.cores").map(|text| {
        let listed = form::cores(&text).expect("the table has checked it");
        if listed.is_empty() { machine.cores.clone() } else { listed }
    });
    let poll_us = count(CoreKey::PollUs).unwrap_or(settings.count("poll.us"));
    CoreConfig {
        number,
        memory_bytes: count(CoreKey::Memory),
        data_dirs: directories(&text(CoreKey::DataDir, DATA_DIR).expect("it has a default")),
        listeners: own(CoreKey::Listeners).map(listener_names),
        helper_cores,
        poll_us: u32::try_from(poll_us).expect("the table bounds it"),
    }
}

fn directories(text: &str) -> Vec<PathBuf> {
    form::directories(text).expect("the table has checked it")
}

fn listener_names(value: &Value) -> Vec<String> {
    match value {
        Value::List(names) => names.iter().map(|name| name.to_ascii_uppercase()).collect(),
        other => unreachable!("listeners are a list, not {other:?}"),
    }
}

/// Appends the directories that only cores name to `data.dir`, and returns all. Its default is
/// dropped if no core serves it and it has no data.
fn merge_directories(
    settings: &mut Settings,
    entries: &[CoreEntry],
    cores: &[CoreConfig],
) -> Result<Vec<PathBuf>, Vec<Problem>> {
    let own: Vec<_> = entries.iter().filter(|entry| entry.key == CoreKey::DataDir).collect();
    let mut text = settings.text(DATA_DIR).to_owned();
    let mut all = directories(&text);
    let Some(first) = own.first() else { return Ok(all) };
    let is_default = settings.origin(DATA_DIR) == Origin::Default;
    let origin = if is_default { first.origin.clone() } else { settings.origin(DATA_DIR) };
    let is_served = |path: &PathBuf| cores.iter().any(|core| core.data_dirs.contains(path));
    if let Some(unserved) = all.iter().find(|path| !is_served(path)) {
        if !is_default || paths::with_data(&text).is_some() {
            return Err(vec![(origin, CoreFault::DirectoryWithoutCore(unserved.clone())).into()]);
        }
        (text, all) = Default::default();
    }
    for entry in own {
        let value = entry.value.to_string();
        for (item, path) in value.split(',').map(str::trim).zip(directories(&value)) {
            if all.contains(&path) {
                continue;
            }
            text = if text.is_empty() { item.to_owned() } else { format!("{text},{item}") };
            let fault = || vec![(entry.origin.clone(), CoreFault::DirectoryOverlaps(path)).into()];
            all = form::directories(&text).ok_or_else(fault)?;
        }
    }
    if text != settings.text(DATA_DIR) {
        settings.assign(DATA_DIR, Assigned { value: Value::Text(text), origin });
    }
    Ok(all)
}

/// For each shard that will run, the memory that its core sets.
fn shard_memory(cores: &[CoreConfig], per_core: usize, all: &[PathBuf]) -> Vec<Option<u64>> {
    let slot = |core: &CoreConfig| {
        let served = (0..all.len()).filter(|at| core.data_dirs.contains(&all[*at]));
        Slot { numa_node: None, directories: served.map(|at| DirectoryIndex(at as u16)).collect() }
    };
    let slots: Vec<Slot> = cores.iter().cycle().take(cores.len() * per_core).map(slot).collect();
    let shards = assign(&slots, &vec![None; all.len()]).into_iter();
    shards.map(|(slot, _)| cores[slot % cores.len()].memory_bytes).collect()
}

/// Checks that the cores name only the broker's listeners, and that each listener has a core.
pub(super) fn check_listeners(config: &Config) -> Result<(), Vec<Problem>> {
    let layout = config.layout();
    let known: Vec<&str> = config.listeners.iter().map(|listener| &*listener.name).collect();
    let own: Vec<_> = layout.entries.iter().filter(|one| one.key == CoreKey::Listeners).collect();
    // A node that is only a controller has no listeners for shards.
    let Some(last) = own.last().filter(|_| !known.is_empty()) else { return Ok(()) };
    let mut problems: Vec<Problem> = Vec::new();
    for entry in &own {
        let mut names = listener_names(&entry.value).into_iter();
        if let Some(listener) = names.find(|name| !known.contains(&name.as_str())) {
            let (name, known) = (entry.name(), known.join(", "));
            let fault = CoreFault::UnknownListener { name, listener, known };
            problems.push((entry.origin.clone(), fault).into());
        }
    }
    for name in known.into_iter().filter(|name| !layout.cores.iter().any(|one| one.accepts(name))) {
        let fault = CoreFault::ListenerWithoutCore(name.to_owned());
        problems.push((last.origin.clone(), fault).into());
    }
    if problems.is_empty() { Ok(()) } else { Err(problems) }
}
