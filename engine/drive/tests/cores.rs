//! The settings of cores: the directories of their shards, their affinity and their memory policy.

use std::fs;
use std::path::Path;
use std::sync::mpsc::channel;

use corelog_drive::{CoreSettings, Settings, ShardHandle, Stop, run};
use corelog_os::cpu::allowed_cores;
use corelog_os::numa::PreferredNode;

use crate::common::client::{Client, batch, partition, producers_part};
use crate::common::dir::TestDir;
use crate::common::service::Tiny;
use crate::common::{Broker, settings};

const PARTITIONS: u32 = 12;

/// A core that is only a name, so that the test needs no such core.
fn floating() -> CoreSettings {
    let helpers = allowed_cores().expect("affinity").iter().map(|core| core.0.into()).collect();
    CoreSettings { is_floating: true, helper_cores: Some(helpers), ..CoreSettings::default() }
}

/// Each letter of `listed` is an entry of `data_dirs`, and of `cores` the directory of one core.
fn mapped(root: &Path, listed: &str, cores: &str) -> Settings {
    let path = |letter: char| root.join(letter.to_string());
    let core = |letter| CoreSettings { data_dirs: vec![path(letter)], ..floating() };
    Settings {
        data_dirs: listed.chars().map(path).collect(),
        cores: (0..cores.len()).collect(),
        per_core: cores.chars().map(core).enumerate().collect(),
        ..settings(root, 1)
    }
}

#[test]
fn records_survive_a_crash_and_a_change_of_the_map() {
    let dir = TestDir::new();
    // `x` is unusable. The metadata are in `a`; the last column has each shard's directory.
    fs::write(dir.path().join("x"), "").expect("writable");
    let starts = [
        ("ab", "ab", "ab"),
        ("ab", "bbba", "abbb"),
        ("ba", "aab", "aab"),
        ("xba", "xxxb", "aabb"),
        ("ab", "b", "ab"),
        ("ab", "aba", "aba"),
    ];
    let mut topic = None;
    for (number, (listed, cores, expected)) in (0..).zip(starts) {
        let broker = Broker::start(mapped(dir.path(), listed, cores));
        let identity = &broker.ready.identity;
        let paths = identity.shards.iter().map(|shard| {
            let path = &identity.directories[usize::from(shard.directory.0)].path;
            path.file_name().expect("a name").to_string_lossy()
        });
        assert_eq!(paths.collect::<String>(), expected, "{listed} {cores}");
        let mut client = Client::connect(broker.address());
        let topic = *topic.get_or_insert_with(|| client.create("t", PARTITIONS));
        for one in (0..PARTITIONS).map(|index| partition(topic, index)) {
            client.append(one, &batch(number, 100)).expect("appended");
            let stored = client.fetch_all(one, 0);
            assert_eq!(stored.len() as u64, number + 1, "{listed} {cores}");
            for (stored, sent) in stored.iter().zip(0..) {
                assert!(producers_part(stored) == producers_part(&batch(sent, 100)), "{sent}");
            }
        }
        broker.crash();
    }
}

#[test]
fn a_shard_has_the_affinity_and_the_memory_policy_of_its_core() {
    let allowed = allowed_cores().expect("affinity");
    let may_prefer = matches!(PreferredNode::set(0), Ok(Some(_)));
    let prefers = || {
        let maps = fs::read_to_string("/proc/thread-self/numa_maps").unwrap_or_default();
        maps.contains(" prefer:0 ")
    };
    let on_node = |node| CoreSettings { numa_node: Some(node), ..CoreSettings::default() };
    let table = [
        (CoreSettings::default(), &allowed[..1], false),
        (floating(), &allowed[..], false),
        (on_node(0), &allowed[..1], may_prefer),
        // The kernel refuses this node, and the shard runs without a policy.
        (on_node(1000), &allowed[..1], false),
    ];
    let dir = TestDir::new();
    for (core, affinity, is_preferred) in table {
        let mut settings = settings(dir.path(), 1);
        settings.per_core.insert(settings.cores[0], core.clone());
        let (stop, (sender, seen)) = (Stop::new(), channel());
        let service = move |handle: ShardHandle| {
            sender.send((allowed_cores().expect("affinity"), prefers())).expect("the test waits");
            Tiny::new(handle)
        };
        run(settings, stop.clone(), |_| stop.now(), service).expect("it runs");
        assert_eq!(seen.recv(), Ok((affinity.to_vec(), is_preferred)), "{core:?}");
        assert!(!prefers(), "the caller's policy is restored");
    }
}
