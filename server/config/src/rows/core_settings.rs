//! The rows for shards and for a core or a range of cores.

use corelog_host::core_list;

use crate::origin::Origin;
use crate::setting::{Form, GIB, Kind, MIB, Scope, Setting, Synonym, Unit, int, long, row, same};
use crate::value::Value;

/// The start of a row's name. `N` stands for the cores.
const PREFIX: &str = "core.N.";

pub(crate) const MEMORY_PER_CORE: Kind = long(64 * MIB, 1024 * GIB).of(Unit::Bytes);
const HELPER_CORES: Kind = Kind::Text(Form::Cores);
const POLL_US: Kind = int(0, 1_000_000).of(Unit::Count);

/// The broker's settings for all shards.
pub(crate) const SHARDS: &[Setting] = &[
    row("helper.cores", HELPER_CORES).doc(
        "The cores on which the shards' helper threads and io_uring workers run. They need not be \
         in `cores`. Unset, a shard's helpers run on those of `cores` that are on its NUMA node.",
    ),
    row("poll.us", POLL_US).default("0").doc(
        "Microseconds that a shard may poll before it sleeps, while requests keep coming. This \
         trades processor time for latency; 0 is never.",
    ),
    row("io.backend", Kind::Choice(&["auto", "io_uring", "epoll"])).default("auto").doc(
        "Where the host denies io_uring, `auto` falls back to epoll and `io_uring` refuses to \
         start. Durability and files are the same with both.",
    ),
    row("io.direct", Kind::Choice(&["required", "preferred", "never"])).default("required").doc(
        "Whether data directories need O_DIRECT. With `preferred`, which `--dev` sets, a directory \
         without O_DIRECT is written through the page cache; with `never`, every directory is. \
         That is slower, and keeps every sync.",
    ),
    row("shards.balance.enable", Kind::Bool).default("true").doc(
        "Whether partitions and connections move from a core that stays busier than the others to \
         those with less load. Clients do not notice a move.",
    ),
    row("shards.balance.interval.ms", int(100, 600_000).of(Unit::Millis)).default("3s").doc(
        "How often the loads of the cores are compared. A core must be too busy three times in a \
         row before anything moves.",
    ),
    row("shards.per.core", int(1, 128).of(Unit::Count)).default("1").doc(
        "The shards on each core, to test many shards on few cores. Each has the memory and the \
         journal of a core.",
    ),
];

/// In the order of [`CoreKey::ALL`].
pub(crate) const CORE: &[Setting] = &[
    core_row("core.N.memory", MEMORY_PER_CORE, &[same("memory.per.core")])
        .doc("The memory of each of these cores. The smallest core limits requests and batches."),
    core_row("core.N.data.dir", Kind::Text(Form::Directories), &[same("data.dir")])
        .aliases(&["core.N.log.dirs"])
        .doc(
            "The directories that these cores serve. One that `data.dir` lacks is added to it, and \
             only the cores that name it serve it.",
        ),
    core_row("core.N.listeners", Kind::List(Form::Any), &[same("listeners")])
        .doc("The names of the listeners that these cores accept; an empty list is none."),
    core_row("core.N.helper.cores", HELPER_CORES, &[same("helper.cores")])
        .doc("The cores on which the helper threads and io_uring workers of these cores run."),
    core_row("core.N.poll.us", POLL_US, &[same("poll.us")])
        .doc("Microseconds that these cores may poll before they sleep."),
];

const fn core_row(name: &'static str, kind: Kind, synonyms: &'static [Synonym]) -> Setting {
    Setting { scope: Scope::Core(synonyms), ..row(name, kind) }
}

/// One of the settings of a core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CoreKey {
    Memory,
    DataDir,
    Listeners,
    HelperCores,
    PollUs,
}

impl CoreKey {
    pub(crate) const ALL: [CoreKey; 5] = [
        CoreKey::Memory,
        CoreKey::DataDir,
        CoreKey::Listeners,
        CoreKey::HelperCores,
        CoreKey::PollUs,
    ];

    /// The key of this name or alias, written without `core.N.`.
    pub(crate) fn named(key: &str) -> Option<CoreKey> {
        CoreKey::ALL.into_iter().find(|one| {
            let mut names = one.row().aliases.iter().chain([&one.row().name]);
            names.any(|name| name.strip_prefix(PREFIX) == Some(key))
        })
    }

    pub(crate) fn row(self) -> &'static Setting {
        &CORE[self as usize]
    }

    /// Its name without `core.N.`.
    pub(crate) fn name(self) -> &'static str {
        &self.row().name[PREFIX.len()..]
    }
}

/// A setting of some cores.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CoreEntry {
    pub(crate) key: CoreKey,
    /// Ascending.
    pub(crate) cores: Vec<u16>,
    pub(crate) value: Value,
    pub(crate) origin: Origin,
}

impl CoreEntry {
    /// Such as `core.8-15.memory`.
    pub(crate) fn name(&self) -> String {
        format!("core.{}.{}", core_list::format(&self.cores), self.key.name())
    }
}
