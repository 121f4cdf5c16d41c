//! Per-core settings: their sources, their mistakes, and the defaults of a machine.

use std::path::PathBuf;

use super::super::broker::Config;
use super::super::core_layout::CoreConfig;
use super::super::describe::describe_broker;
use super::super::load::{Loaded, Sources, load};
use super::super::machine::{CoreLimit, Machine};
use super::super::origin::Source;
use super::super::{check, problem::Rejected};
use super::{Written, accepted, map, refused, sources, value};

const MIB: u64 = 1 << 20;
const TWO_LISTENERS: [&str; 2] =
    ["listeners=A://:1,B://:2", "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT"];

fn on(machine: Machine, written: Written<'_>) -> Result<Loaded, Rejected> {
    load(&Sources { machine, ..sources(written) })
}

fn on_four_cores(written: Written<'_>) -> Result<Loaded, Rejected> {
    on(Machine { cores: vec![0, 1, 2, 3], ..Machine::default() }, written)
}

fn with(set: &[&str]) -> Config {
    accepted(on_four_cores((None, &[], set))).config
}

fn mebibytes(config: &Config) -> Vec<u64> {
    config.layout().cores.iter().map(|core| config.memory_of(core.number).total / MIB).collect()
}

#[test]
fn every_source_sets_every_key() {
    let toml = "[core.1-2]\nmemory = \"2GiB\"\ndata.dir = \"/b\"\nlisteners = [\"plaintext\"]\n\
                helper.cores = [6, 7]\npoll.us = 50\n";
    let pairs = [
        "core.1-2.memory=2GiB",
        "core.1-2.log.dirs=/b",
        "core.1,2.listeners=PLAINTEXT",
        "core.1-2.helper.cores=6-7",
        "core.1-2.poll.us=50",
    ];
    let variables = [
        ("CORELOG_CORE_1_2_MEMORY", "2GiB"),
        ("CORELOG_CORE_1_2_DATA_DIR", "/b"),
        ("CORELOG_CORE_2_LISTENERS", "PLAINTEXT"),
        ("CORELOG_CORE_1_2_HELPER_CORES", "6-7"),
        ("CORELOG_CORE_1_2_POLL_US", "50"),
    ];
    let properties = pairs.join("\n");
    let table: [Written<'_>; 5] = [
        (Some(("c.toml", toml)), &[], &[]),
        (Some(("s.properties", &properties)), &[], &[]),
        (Some(("s.conf", &properties)), &[], &[]),
        (None, &variables, &[]),
        (None, &[], &pairs),
    ];
    let expected = CoreConfig {
        number: 2,
        memory_bytes: Some(2 << 30),
        data_dirs: vec!["/b".into()],
        listeners: Some(vec!["PLAINTEXT".into()]),
        helper_cores: Some(vec![6, 7]),
        poll_us: 50,
    };
    for written in table {
        let config = accepted(on_four_cores(written)).config;
        assert_eq!(config.layout().cores[2], expected, "{written:?}");
        assert_eq!(mebibytes(&config), [512, 2048, 2048, 512], "{written:?}");
    }
}

#[test]
fn a_stronger_source_overrides_core_by_core_and_no_default_overrides_a_core() {
    let file = "poll.us = 1\n[core.0-2]\nmemory = \"128MiB\"\n[core.1]\npoll.us = 2\n";
    let set = ["core.1.memory=256MiB", "memory.per.core=1GiB", "helper.cores=all"];
    let outcome = on_four_cores((Some(("c.toml", file)), &[], &set));
    let shown = "\
core.0,2.memory = 134217728  (c.toml:3)
core.1.memory = 268435456  (--set core.1.memory)
core.1.poll.us = 2  (c.toml:5)
ok
";
    assert!(check::report(&outcome).ends_with(shown), "{}", check::report(&outcome));
    let config = accepted(outcome).config;
    assert_eq!(mebibytes(&config), [128, 256, 128, 1024]);
    let cores = &config.layout().cores;
    assert_eq!(Vec::from_iter(cores.iter().map(|core| core.poll_us)), [1, 2, 1, 1]);
    assert_eq!(cores[3].helper_cores, Some(vec![0, 1, 2, 3]));

    let entry = describe_broker(&config).into_iter().find(|one| one.name == "core.0,2.memory");
    let entry = entry.expect("it is described");
    let found = (entry.value.as_deref(), entry.source, entry.read_only);
    assert_eq!(found, (Some("134217728"), Source::Static, true));
    let problems = config.with_dynamic(&map(&[]), &map(&[("core.1.memory", "1")])).unwrap_err();
    assert!(problems[0].to_string().contains("cannot be changed while the broker runs"));
}

#[test]
fn the_smallest_core_limits_requests_and_batches() {
    for (set, mebibytes, setting) in [
        ("core.1.memory=64MiB", 64, "the smallest core.N.memory"),
        ("core.1.memory=1GiB", 512, "memory.per.core"),
        ("core.0-3.memory=1GiB", 1024, "the smallest core.N.memory"),
    ] {
        let config = with(&[set, "socket.request.max.bytes=1GiB"]);
        let requests = mebibytes * MIB / 100 * 20;
        assert_eq!(config.batch_limit.bytes, requests, "{set}");
        assert_eq!(u64::from(config.connections.request_max_bytes), requests, "{set}");
        assert!(config.batch_limit.to_string().contains(&format!("raise {setting} or ")), "{set}");
    }
}

#[test]
fn the_directory_of_a_core_is_added_to_the_data_directories() {
    // The settings, `data.dir`, the directories of cores 0 and 3, and the shards.
    type Row<'a> = (&'a [&'a str], &'a str, [&'a [&'a str]; 2], usize);
    let table: [Row<'_>; 5] = [
        (&["log.dirs=/a,/b", "core.0.data.dir=/b/"], "/a,/b", [&["/b"], &["/a", "/b"]], 4),
        (&["log.dirs=/a", "core.0.data.dir=/b"], "/a,/b", [&["/b"], &["/a"]], 4),
        (&["log.dirs=/a", "core.0.data.dir=/b,/c"], "/a,/b,/c", [&["/b", "/c"], &["/a"]], 5),
        (&["core.2-3.data.dir=/a", "core.0-1.data.dir=/b"], "/b,/a", [&["/b"], &["/a"]], 4),
        (&["core.0-3.data.dir=/a", "cordoned.log.dirs=/a"], "/a", [&["/a"], &["/a"]], 4),
    ];
    for (set, all, of_cores, shards) in table {
        let config = with(set);
        assert_eq!(value(&config, "data.dir").as_deref(), Some(all), "{set:?}");
        assert_eq!(config.data_dirs, Vec::from_iter(all.split(',').map(PathBuf::from)));
        for (core, expected) in [0, 3].into_iter().zip(of_cores) {
            let expected = Vec::from_iter(expected.iter().map(PathBuf::from));
            assert_eq!(config.layout().cores[core].data_dirs, expected, "{set:?}");
        }
        assert_eq!(config.layout().shards, shards, "{set:?}");
    }
}

#[test]
fn a_mistake_is_refused_with_its_location_and_remedy() {
    let table = [
        (
            "[core.0-2]\npoll.us = 1\n[core.2-3]\npoll.us = 2",
            "c.toml:4: `core.2-3.poll.us` overlaps `core.0-2.poll.us` at c.toml:2, which has \
             another value; name each core in only one of the two",
        ),
        (
            "cores = \"0-1\"\n[core.1-2]\npoll.us = 1",
            "c.toml:3: `core.1-2.poll.us` names core 2, which is not in `cores` (0-1); list it",
        ),
        ("core.4.poll.us = 1", "c.toml:1: `core.4.poll.us` names core 4, which is not in"),
        ("core.3-1.poll.us = 1", "c.toml:1: `3-1` is not a core or a range of cores; write"),
        (
            "[core.1]\nnum.partitions = 3",
            "c.toml:2: `core.1.num.partitions` is not a setting of a core; a core has memory, \
             data.dir, listeners, helper.cores, poll.us; in TOML, put",
        ),
        ("[core.all]\npoll.us = 1", "c.toml:2: `core.all.poll.us` does not name a core or a"),
        ("[cores.1]\npoll.us = 1", "c.toml:2: `cores.1.poll.us` does not name a core or a"),
        ("cores = \"0-1\"\n[cores.1]\npoll.us = 1", "c.toml:2: `[cores.1]` does not name a core"),
        ("[core.\"0..1\"]\npoll.us = 1", "c.toml:2: `core.0..1.poll.us` does not name a core"),
        (
            "[core.0,2] # fast\npoll.us = 1",
            "c.toml:1: `[core.0,2]` does not name a core or a range of cores; write core.4.KEY",
        ),
        ("core.1.memory = \"1MiB\"", "c.toml:1: core.1.memory = \"1MiB\": must be 64MiB to 1TiB"),
        ("core.1.helper.cores = 2", "c.toml:1: core.1.helper.cores = 2: expected a list of cores"),
        (
            "core.1.listeners = \"C\"",
            "c.toml:1: `core.1.listeners` names C, which is not a listener of the broker; use any \
             of A, B",
        ),
        ("core.0-3.listeners = \"A\"", "c.toml:1: no core accepts listener B; add it to"),
        (
            "data.dir = \"/a,/b\"\ncore.0-3.data.dir = \"/a\"",
            "c.toml:1: no core serves data directory /b; add it to",
        ),
        ("data.dir = \"/a\"\ncore.0.data.dir = \"/a/b\"", "c.toml:2: /a/b is within or around"),
        (
            "cores = \"0-8\"\nshards.per.core = 128",
            "c.toml:2: `cores` and `shards.per.core` give 1152 shards; lower one",
        ),
    ];
    for (file, expected) in table {
        let said = refused(on_four_cores((Some(("c.toml", file)), &[], &TWO_LISTENERS)));
        assert!(said.starts_with(expected) && !said.contains('\n'), "{said}");
    }
}

#[test]
fn a_properties_file_may_repeat_a_name_and_have_unknown_ones() {
    let file = "core.1.poll.us=1\ncore.1.poll.us=2\ncore.1.plugin=x\ncore.2.listeners=\n";
    let loaded = accepted(on_four_cores((Some(("s.properties", file)), &[], &[])));
    let cores = &loaded.config.layout().cores;
    assert_eq!((cores[1].poll_us, cores[2].accepts("PLAINTEXT")), (2, false));
    let noticed = Vec::from_iter(loaded.notices.iter().map(|notice| &*notice.name));
    assert_eq!(noticed, ["core.1.poll.us", "core.1.plugin"]);
}

#[test]
fn the_default_memory_is_divided_by_the_shards_that_run() {
    use CoreLimit::{CpuQuota, Memory};
    // On 64 cores: the quota, MiB of memory and the settings; the shards, their limit and the MiB
    // of the last core.
    type Row<'a> = (Option<usize>, u64, &'a [&'a str], usize, Option<CoreLimit>, u64);
    let table: [Row<'_>; 14] = [
        (None, 65_536, &[], 64, None, 512),
        (Some(4), 8_192, &[], 4, Some(CpuQuota), 1_024),
        (Some(4), 8_192, &["cores=all", "memory.per.core=128MiB"], 4, Some(CpuQuota), 128),
        (Some(4), 8_192, &["cores=0-63"], 64, None, 64),
        (Some(4), 256, &[], 2, Some(Memory), 64),
        (None, 2_048, &[], 16, Some(Memory), 64),
        (None, 100, &[], 1, Some(Memory), 64),
        (None, 8_192, &["memory.per.core=64MiB"], 64, None, 64),
        (Some(2), 8_192, &["cores=2,3"], 2, None, 2_048),
        (Some(2), 8_192, &["cores=2,3", "shards.per.core=4"], 8, None, 512),
        (Some(2), 8_192, &["cores=2", "log.dirs=/a,/b,/c"], 3, None, 1_344),
        (Some(2), 8_192, &["cores=0-2", "core.0.memory=3GiB"], 3, None, 512),
        // One of several brokers of a host.
        (None, 65_536, &["cores=16-31"], 16, None, 512),
        (None, 65_536, &["cores=0-3", "core.0.memory=3GiB"], 4, None, 512),
    ];
    for (cpu_quota, memory, set, shards, limit, each) in table {
        let machine =
            Machine { cores: (0..64).collect(), cpu_quota, memory_bytes: Some(memory * MIB) };
        let Loaded { config, notices, .. } = accepted(on(machine, (None, &[], set)));
        let found = (config.layout().shards, config.layout().limit, mebibytes(&config).pop());
        assert_eq!(found, (shards, limit, Some(each)), "{cpu_quota:?} {memory} {set:?}");
        let exceeds_quota = cpu_quota.is_some_and(|quota| config.layout().cores.len() > quota);
        let warns = |notice| ToString::to_string(notice).contains("under a CPU quota of");
        let expected = vec![true; usize::from(exceeds_quota)];
        assert_eq!(Vec::from_iter(notices.iter().map(warns)), expected, "{set:?}");
    }
}

#[test]
fn more_memory_than_the_machine_has_is_a_warning() {
    let machine = Machine { memory_bytes: Some(1 << 30), ..Machine::default() };
    for (set, name) in [("core.0.memory=2GiB", "core.0.memory"), ("cores=0-31", "memory.per.core")]
    {
        let notices = accepted(on(machine.clone(), (None, &[], &[set]))).notices;
        let expected = format!("{name}: the memory of all shards adds up to 2048 MiB");
        assert!(notices[0].to_string().contains(&expected), "{notices:?}");
    }
}

#[test]
fn cores_that_are_left_with_the_minimum_are_a_warning() {
    let machine = Machine { cores: vec![0, 1, 2, 3], cpu_quota: None, memory_bytes: Some(8 << 30) };
    let table: [(&[&str], usize); 4] = [
        (&["core.0-1.memory=2GiB"], 1),
        (&["core.0-1.memory=1GiB"], 0),
        (&["core.0-1.memory=2GiB", "memory.per.core=64MiB"], 0),
        (&["core.0-3.memory=1GiB"], 0),
    ];
    for (set, warnings) in table {
        let notices = accepted(on(machine.clone(), (None, &[], set))).notices;
        assert_eq!(notices.len(), warnings, "{set:?}");
        assert!(notices.iter().all(|notice| notice.why.contains("left with 64 MiB each")));
    }
}
