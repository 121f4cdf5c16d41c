//! What ARCHITECTURE.md says must never be, held by tests: the crate graph, imports that are banned
//! where they are, where `unsafe` and the clock may be, how long files and functions may grow.

mod circles;
mod crates;
mod layers;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use source::Source;

/// Lines of a file outside its tests.
const FILE_LINES: usize = 500;
/// Lines of a function.
const FUNCTION_LINES: usize = 60;
/// Columns of a line.
const COLUMNS: usize = 100;

/// Files and functions that are longer than the limits, each no longer than said here. The list
/// only ever shrinks.
const EXEMPT_FILES: &[(&str, usize)] = &[];
/// Files that shall stay shorter than others: they only route.
const SHORT_FILES: &[(&str, usize)] = &[("engine/core/src/shard/mod.rs", 300)];
const EXEMPT_FUNCTIONS: &[(&str, &str, usize)] = &[];

/// What the pure crates of the engine must not use.
const IMPURE_WORDS: &[&str] = &[
    "async",
    "await",
    "HashSet",
    "Instant::now",
    "SystemTime",
    "std::fs",
    "std::net",
    "std::thread",
    "std::env",
    "std::collections::HashMap",
    "RandomState",
    "rand",
    "println",
    "corelog_os",
    "corelog_wire",
];

/// Words that must not occur in the code (comments and strings aside) below a folder.
const BANNED: &[(&str, &[&str])] = &[
    ("engine/base/src", IMPURE_WORDS),
    ("engine/metadata/src", IMPURE_WORDS),
    ("engine/coordinator/src", IMPURE_WORDS),
    ("engine/remote/src", IMPURE_WORDS),
    ("engine/core/src", IMPURE_WORDS),
    ("engine/schedule/src", IMPURE_WORDS),
    // What must hold must hold in release builds.
    ("engine", &["debug_assert", "debug_assert_eq", "debug_assert_ne"]),
    ("engine/drive/src", &["ErrorCode", "corelog_wire"]),
    ("server/wire/src", &["corelog_core", "corelog_drive", "std::net", "std::fs", "await"]),
    ("server/", &["corelog_os", "glommio", "io_uring"]),
    // Tokio is for the control thread, and never runs on a shard.
    ("server/kafka/src", &["tokio", "axum", "hyper"]),
    ("", &["todo!", "unimplemented!", "dbg!"]),
];

/// Where a clock may be read; everything else is given the time.
const CLOCKS: &[&str] = &[
    "engine/drive/src/clock.rs",
    // When slabs are prefaulted, which no decision depends on.
    "engine/sys/mem/src/pool.rs",
    // Time-outs of the command line's client, and the time in front of log lines.
    "server/cli/src/",
    "server/daemon/src/",
    // The validity of certificates; none of it runs in a shard's machines.
    "server/metrics/src/monitor/certificates.rs",
    "server/security/src/tls/authority.rs",
    // Deadlines and timestamps of clients and of the HTTP services, which run on no shard.
    "server/client/src/blocking/cluster.rs",
    "server/client/src/blocking/propagation.rs",
    "server/client/src/blocking/retries.rs",
    "server/client/src/stream.rs",
    "server/client/src/nonblocking/",
    "server/mirror/src/",
    "server/scheduler/src/",
    "server/restore/src/run/context.rs",
    "server/services/listener/src/",
    "server/services/registry/src/",
    "server/services/rest/src/",
    "server/services/console/src/",
    // The time of day, as for the expiry of tokens.
    "server/security/src/clock.rs",
    // The deadline of a request to an identity provider, over its redirects.
    "server/security/src/sasl/oauth/http.rs",
    // The audit log's rate limit, which shards, work threads and the controller share.
    "server/kafka/src/authorization/audit.rs",
    // The record of use, which is saved once more when the shards and their clock have ended.
    "server/metrics/src/usage/mod.rs",
    // The store's threads.
    "server/store/src/",
    // The quorum's threads.
    "server/quorum/src/host/",
    "bench/",
];

/// Types that are asked, and whose fields nobody else touches.
const MACHINES: &[(&str, &str)] = &[
    ("engine/core/src/shard/mod.rs", "Shard"),
    ("engine/core/src/home/mod.rs", "Home"),
    ("engine/core/src/controller.rs", "ActiveController"),
    ("engine/core/src/coordinate/mod.rs", "Coordinators<C: Coordinator>"),
    ("engine/core/src/partition/mod.rs", "Partitions"),
    ("engine/core/src/storage/mod.rs", "Storage"),
    ("engine/core/src/storage/memory.rs", "Memory"),
    ("engine/core/src/storage/cleaner.rs", "Cleaner"),
    ("engine/core/src/storage/cleaning.rs", "Cleaning"),
    ("engine/core/src/storage/move_in.rs", "Arrivals"),
    ("engine/core/src/storage/move_out.rs", "Departures"),
    ("engine/core/src/storage/transfers.rs", "Transfers"),
    ("engine/core/src/storage/coalescing.rs", "Coalescer"),
    ("engine/core/src/storage/suspects.rs", "Suspects"),
    ("engine/core/src/log/mod.rs", "Log"),
    ("engine/core/src/log/damage.rs", "DamagedRanges"),
];

/// Calls on a connected socket, which only the driver's transport makes.
const SOCKET_CALLS: &[&str] = &["recv_into", "recv_behind", "net::send", "splice::drain"];

#[test]
fn banned_words_do_not_occur() {
    let mut wrong = Vec::new();
    for source in sources() {
        for (folder, words) in BANNED {
            if !source.path.starts_with(folder) {
                continue;
            }
            for (number, line) in source.code_lines() {
                for word in words.iter().filter(|word| source::has_word(line, word)) {
                    wrong.push(format!("{}:{number}: {word}", source.path));
                }
            }
        }
    }
    report(&wrong);
}

#[test]
fn unsafe_is_in_engine_sys_alone() {
    let outside = sources().into_iter().filter(|source| !source.path.starts_with("engine/sys/"));
    let mut wrong = Vec::new();
    for source in outside {
        for (number, line) in source.code_lines() {
            if source::has_word(line, "unsafe") {
                wrong.push(format!("{}:{number}: unsafe", source.path));
            }
        }
    }
    report(&wrong);
}

#[test]
fn one_file_reads_the_clock() {
    let mut wrong = Vec::new();
    for source in sources() {
        if CLOCKS.iter().any(|allowed| source.path.starts_with(allowed)) || source.is_test() {
            continue;
        }
        for (number, line) in source.code_lines() {
            if line.contains("Instant::now") || line.contains("SystemTime::now") {
                wrong.push(format!("{}:{number}: reads a clock", source.path));
            }
        }
    }
    report(&wrong);
}

#[test]
fn machines_keep_their_fields_to_themselves() {
    let mut wrong = Vec::new();
    for (path, name) in MACHINES {
        let text = read(&root().join(path));
        let lines = text.lines().skip_while(|line| !line.contains(&format!("struct {name} {{")));
        let fields: Vec<&str> = lines.skip(1).take_while(|line| *line != "}").collect();
        assert!(!fields.is_empty(), "{path} has no struct {name}");
        let open = fields.into_iter().filter(|field| source::has_word(field, "pub"));
        wrong.extend(open.map(|field| format!("{path}: {name} has {}", field.trim())));
    }
    report(&wrong);
}

#[test]
fn only_the_transport_touches_a_connected_socket() {
    let mut wrong = Vec::new();
    for source in sources() {
        let folder = "engine/drive/src/";
        if !source.path.starts_with(folder) || module_of(&source, folder) == "transport" {
            continue;
        }
        for (number, line) in source.code_lines() {
            if let Some(call) = SOCKET_CALLS.iter().find(|call| line.contains(**call)) {
                wrong.push(format!("{}:{number}: {call} outside of the transport", source.path));
            }
        }
    }
    report(&wrong);
}

#[test]
fn one_ledger_knows_how_much_memory_logs_may_take() {
    let mut wrong = Vec::new();
    for source in sources() {
        // The disk keeps room for what may be in memory.
        let may_know = ["memory", "disk"].map(|file| format!("engine/core/src/storage/{file}.rs"));
        let is_storage = source.path.starts_with("engine/core/src/storage/");
        if !is_storage || may_know.contains(&source.path) {
            continue;
        }
        for (number, line) in source.code_lines() {
            let limits = ["limits.dirty_bytes", "limits.tail_bytes", "limits.index_bytes"];
            if limits.iter().any(|limit| line.contains(limit)) {
                wrong.push(format!("{}:{number}: a limit beside the ledger's", source.path));
            }
        }
    }
    report(&wrong);
}

fn module_of(source: &Source, folder: &str) -> String {
    let inside = source.path.strip_prefix(folder).unwrap_or_default();
    inside.split(['/', '.']).next().unwrap_or_default().to_owned()
}

#[test]
fn files_and_functions_do_not_grow() {
    let mut wrong = Vec::new();
    for source in sources() {
        let lines = source.lines_outside_tests();
        let limit = EXEMPT_FILES.iter().chain(SHORT_FILES).find(|(path, _)| *path == source.path);
        let limit = limit.map_or(FILE_LINES, |(_, limit)| *limit);
        if lines > limit && !source.is_test() {
            wrong.push(format!("{}: {lines} lines, at most {limit}", source.path));
        }
        for (name, lines) in source.functions() {
            let exempt = |(path, function, _): &&(&str, &str, usize)| {
                *path == source.path && *function == name
            };
            let limit = EXEMPT_FUNCTIONS.iter().find(exempt).map_or(FUNCTION_LINES, |e| e.2);
            if lines > limit {
                let path = &source.path;
                wrong.push(format!("{path}: fn {name} has {lines} lines, at most {limit}"));
            }
        }
    }
    report(&wrong);
}

#[test]
fn files_say_what_they_are_for_and_lines_fit() {
    let mut wrong = Vec::new();
    for source in sources() {
        if !source.text.starts_with("//!") && !source.text.starts_with("#![") {
            wrong.push(format!("{}: no `//!` header", source.path));
        }
        for (number, line) in (1..).zip(source.text.lines()) {
            if line.chars().count() > COLUMNS {
                wrong.push(format!("{}:{number}: more than {COLUMNS} columns", source.path));
            }
        }
    }
    report(&wrong);
}

#[test]
fn the_architecture_names_only_what_exists() {
    let text = read(&root().join("ARCHITECTURE.md"));
    let named: BTreeSet<&str> = text.split('`').skip(1).step_by(2).collect();
    let paths = named.into_iter().filter(|name| {
        let first = name.split('/').next().unwrap_or_default();
        name.contains('/') && !name.contains(' ') && root().join(first).is_dir()
    });
    let missing: Vec<String> =
        paths.filter(|path| !root().join(path).exists()).map(str::to_owned).collect();
    report(&missing);
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().map(Path::to_path_buf).unwrap_or_default()
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn sources() -> Vec<Source> {
    let mut found = BTreeMap::new();
    for folder in ["engine", "server", "bench", "tests"] {
        collect(&root().join(folder), &mut found);
    }
    found.into_iter().map(|(path, text)| Source { path, text }).collect()
}

fn collect(folder: &Path, found: &mut BTreeMap<String, String>) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    for entry in entries.flatten() {
        let path = entry.path();
        let hidden = entry.file_name().to_string_lossy().starts_with('.');
        if path.is_dir() && !hidden && !path.ends_with("target") {
            collect(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let relative = path.strip_prefix(root()).unwrap_or(&path).display().to_string();
            found.insert(relative, read(&path));
        }
    }
}

fn report(wrong: &[String]) {
    assert!(wrong.is_empty(), "\n{}\n", wrong.join("\n"));
}
