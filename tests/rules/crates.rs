//! Which crate may depend on which.

use std::collections::BTreeSet;

use crate::{read, report, root};

/// What the pure crates of the engine must not depend on.
const IMPURE_CRATES: &[&str] =
    &["glommio", "tokio", "libc", "rustix", "io-uring", "tracing", "rand", "serde"];

/// Which crates of ours a crate may depend on, and which others it must not.
const GRAPH: &[(&str, &[&str], &[&str])] = &[
    ("engine/base", &["corelog-mem"], IMPURE_CRATES),
    ("engine/metadata", &["corelog-base"], IMPURE_CRATES),
    ("engine/coordinator", &["corelog-base", "corelog-metadata"], IMPURE_CRATES),
    ("engine/remote", &["corelog-base", "corelog-metadata"], IMPURE_CRATES),
    (
        "engine/core",
        &[
            "corelog-base",
            "corelog-coordinator",
            "corelog-mem",
            "corelog-metadata",
            "corelog-remote",
        ],
        IMPURE_CRATES,
    ),
    ("engine/schedule", &[], IMPURE_CRATES),
    ("engine/sys/crc", &[], &["libc", "rustix"]),
    ("engine/sys/gss", &[], &["libc", "rustix"]),
    ("engine/sys/pki", &[], &["libc", "rustix"]),
    ("engine/sys/mem", &[], &["libc", "io-uring"]),
    ("engine/sys/os", &["corelog-mem"], &["glommio", "tokio"]),
    ("engine/drive", &["corelog-core", "corelog-mem", "corelog-os"], &["corelog-wire", "tokio"]),
    ("server/wire", &[], &["glommio", "tokio", "rustix", "libc"]),
    (
        "server/security",
        &["corelog-gss", "corelog-pki", "corelog-wire"],
        &["glommio", "io-uring", "tokio"],
    ),
    (
        "server/client",
        &[
            "corelog-base",
            "corelog-config",
            "corelog-coordinator",
            "corelog-security",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/config",
        &[
            "corelog-base",
            "corelog-coordinator",
            "corelog-host",
            "corelog-metadata",
            "corelog-security",
        ],
        &["glommio", "io-uring", "tokio"],
    ),
    (
        "server/metrics",
        &[
            "corelog-client",
            "corelog-config",
            "corelog-core",
            "corelog-drive",
            "corelog-security",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/kafka",
        &[
            "corelog-config",
            "corelog-core",
            "corelog-drive",
            "corelog-metrics",
            "corelog-security",
            "corelog-wire",
        ],
        &["glommio", "io-uring", "tokio"],
    ),
    (
        "server/store",
        &["corelog-config", "corelog-core", "corelog-drive", "corelog-metrics", "corelog-security"],
        &["glommio", "io-uring"],
    ),
    ("server/host", &[], &["glommio", "io-uring", "libc", "tokio"]),
    ("server/quorum", &["corelog-core", "corelog-security"], &["glommio", "io-uring", "serde"]),
    (
        "server/http",
        &[
            "corelog-client",
            "corelog-core",
            "corelog-drive",
            "corelog-http-listener",
            "corelog-metrics",
            "corelog-security",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/services/listener",
        &["corelog-client", "corelog-metadata", "corelog-security"],
        &["glommio", "io-uring"],
    ),
    ("server/services/schema", &[], &["axum", "glommio", "rustix", "tokio"]),
    // The services reach the broker only through the client.
    (
        "server/services/registry",
        &[
            "corelog-base",
            "corelog-client",
            "corelog-http-listener",
            "corelog-metadata",
            "corelog-schema",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/services/rest",
        &[
            "corelog-client",
            "corelog-coordinator",
            "corelog-http-listener",
            "corelog-metadata",
            "corelog-registry",
            "corelog-schema",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/services/console",
        &["corelog-client", "corelog-http-listener", "corelog-metadata", "corelog-security"],
        &["glommio", "io-uring"],
    ),
    (
        "server/mirror",
        &[
            "corelog-base",
            "corelog-client",
            "corelog-config",
            "corelog-coordinator",
            "corelog-metadata",
            "corelog-schedule",
            "corelog-security",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/scheduler",
        &[
            "corelog-base",
            "corelog-client",
            "corelog-config",
            "corelog-metadata",
            "corelog-schedule",
            "corelog-security",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/restore",
        &[
            "corelog-base",
            "corelog-client",
            "corelog-config",
            "corelog-coordinator",
            "corelog-metadata",
            "corelog-mirror",
            "corelog-registry",
            "corelog-remote",
            "corelog-schedule",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/daemon",
        &[
            "corelog-client",
            "corelog-config",
            "corelog-console",
            "corelog-core",
            "corelog-drive",
            "corelog-host",
            "corelog-http",
            "corelog-http-listener",
            "corelog-kafka",
            "corelog-metrics",
            "corelog-mirror",
            "corelog-quorum",
            "corelog-registry",
            "corelog-rest",
            "corelog-restore",
            "corelog-scheduler",
            "corelog-security",
            "corelog-store",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    (
        "server/cli",
        &[
            "corelog-bench",
            "corelog-client",
            "corelog-config",
            "corelog-console",
            "corelog-core",
            "corelog-daemon",
            "corelog-drive",
            "corelog-host",
            "corelog-measure",
            "corelog-metrics",
            "corelog-mirror",
            "corelog-restore",
            "corelog-schema",
            "corelog-security",
            "corelog-wire",
        ],
        &["glommio", "io-uring"],
    ),
    ("server/broker", &["corelog-cli"], &["glommio", "io-uring"]),
    (
        "bench",
        &[
            "corelog-base",
            "corelog-client",
            "corelog-measure",
            "corelog-mem",
            "corelog-metadata",
            "corelog-security",
            "corelog-wire",
        ],
        &["corelog-drive", "glommio", "tokio"],
    ),
    ("bench/measure", &[], &["clap", "glommio", "tokio"]),
    (
        "tests",
        &[
            "corelog-core",
            "corelog-mem",
            "corelog-wire",
            "corelog-drive",
            "corelog-quorum",
            "corelog-sim-runtime",
        ],
        &["glommio", "tokio"],
    ),
    ("tests/live", &["corelog-base", "corelog-client", "corelog-wire"], &["glommio", "tokio"]),
    ("tests/runtime", &[], &["glommio"]),
];

#[test]
fn crates_depend_only_where_the_graph_allows() {
    let mut wrong = Vec::new();
    for (folder, ours, never) in GRAPH {
        let manifest = read(&root().join(folder).join("Cargo.toml"));
        for dependency in dependencies(&manifest) {
            let ours = dependency.starts_with("corelog") && !ours.contains(&dependency);
            if ours || never.contains(&dependency) {
                wrong.push(format!("{folder} must not depend on {dependency}"));
            }
        }
    }
    report(&wrong);
}

#[test]
fn every_crate_is_in_the_graph() {
    let manifest = read(&root().join("Cargo.toml"));
    let members = manifest.lines().skip_while(|line| !line.starts_with("members"));
    let members = members.skip(1).take_while(|line| !line.starts_with(']'));
    let members: BTreeSet<&str> = members.map(|l| l.trim_matches([' ', '"', ','])).collect();
    let known: BTreeSet<&str> = GRAPH.iter().map(|(folder, ..)| *folder).collect();
    assert_eq!(members, known);
}

/// The names under `[dependencies]` of a manifest; what only tests use is free.
fn dependencies(manifest: &str) -> Vec<&str> {
    let section = manifest.lines().skip_while(|line| line.trim() != "[dependencies]").skip(1);
    let entries = section.take_while(|line| !line.starts_with('['));
    let names = entries.filter_map(|line| line.split(['.', ' ', '=']).next());
    names.filter(|name| !name.is_empty()).collect()
}
