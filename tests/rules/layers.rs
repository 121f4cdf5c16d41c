//! Which module of a crate may use which.

use crate::source::Source;
use crate::{circles, module_of, report, sources};

/// The modules of a crate from top to bottom. Each uses only those below it.
const LAYERS: &[(&str, &[&str])] = &[
    (
        "engine/base/src/",
        &[
            "steady_time",
            "finding",
            "sorted",
            "producer",
            "record",
            "big_endian",
            "position",
            "file",
            "little_endian",
            "limits",
            "invariant",
            "id",
        ],
    ),
    (
        "engine/metadata/src/",
        &["autopilot", "settings", "balance", "placement", "schedule", "mirror", "metadata", "acl"],
    ),
    ("engine/coordinator/src/", &["transaction", "group", "share"]),
    (
        "engine/core/src/",
        &[
            "balance",
            "quorum",
            "boot",
            "shard",
            "home",
            "connection",
            "lifecycle",
            "channel",
            "observer",
            "repair",
            "lanes",
            "controller",
            "publisher",
            "delivery",
            "coordinate",
            "scrub",
            "sealing",
            "tiering",
            "partition",
            "remote_reads",
            "storage",
            "replica",
            "io",
            "rewrite",
            "cleaner",
            "transaction",
            "group",
            "log",
            "autopilot",
            "settings",
            "placement",
            "metadata",
            "acl",
            "sorted",
            "manifest",
            "journal",
            "producer",
            "record",
            "queue",
            "answers",
            "big_endian",
            "steady_time",
            "finding",
            "position",
            "file",
            "little_endian",
            "limits",
            "invariant",
            "id",
            "map",
        ],
    ),
    (
        "engine/drive/src/",
        &[
            "run",
            "peek",
            "shard",
            "connection",
            "peer",
            "threads",
            "ring",
            "storage",
            "settings",
            "runtime",
            "recording",
            "removed",
            "memory",
            "transport",
            "error",
            "clock",
        ],
    ),
];

/// Crates in which no module uses itself by way of another.
const WITHOUT_CIRCLES: &[&str] = &[
    "engine/base/src/",
    "engine/metadata/src/",
    "engine/coordinator/src/",
    "engine/remote/src/",
    "engine/core/src/",
    "engine/schedule/src/",
    "engine/sys/mem/src/",
    "engine/sys/os/src/",
    "engine/drive/src/",
    "server/wire/src/",
    "server/client/src/",
    "server/config/src/",
    "server/host/src/",
    "server/metrics/src/",
    "server/kafka/src/",
    "server/quorum/src/",
    "server/http/src/",
    "server/services/listener/src/",
    "server/services/schema/src/",
    "server/services/registry/src/",
    "server/services/rest/src/",
    "server/services/console/src/",
    "server/mirror/src/",
    "server/scheduler/src/",
    "server/daemon/src/",
    "server/cli/src/",
    "bench/src/",
    "bench/measure/src/",
];

#[test]
fn modules_use_only_those_below_them() {
    let mut wrong = Vec::new();
    for (source, (folder, layers)) in in_layers() {
        let floor = |module: &str| layers.iter().position(|known| *known == module);
        let own = module_of(&source, folder);
        let Some(own_floor) = floor(&own) else {
            wrong.push(format!("{}: {own} is not in LAYERS", source.path));
            continue;
        };
        for (number, line) in source.code_lines() {
            for used in line.split("crate::").skip(1).filter_map(|rest| rest.split("::").next()) {
                if floor(used).is_some_and(|used| used < own_floor) {
                    wrong.push(format!("{}:{number}: {own} uses {used}", source.path));
                }
            }
        }
    }
    report(&wrong);
}

#[test]
fn no_module_uses_itself_by_way_of_another() {
    let sources = sources();
    let found = WITHOUT_CIRCLES.iter().flat_map(|folder| circles::circles(&sources, folder));
    report(&found.collect::<Vec<_>>());
}

/// The files of crates that have layers, but for `lib.rs`.
fn in_layers() -> Vec<(Source, (&'static str, &'static [&'static str]))> {
    let found = sources().into_iter().filter_map(|source| {
        let crate_of = |(folder, _): &&(&str, &[&str])| source.path.starts_with(folder);
        let layers = *LAYERS.iter().find(crate_of)?;
        (module_of(&source, layers.0) != "lib").then_some((source, layers))
    });
    found.collect()
}
