//! A single node loses a manifest, or deletes a topic, while its store is away.

use std::fs;

use crate::broker::{BrokerProcess, Directory};
use crate::tiered_topics::{CREATE, ask, start, upload};
use crate::waits::wait_until;
use crate::{json, printed};

/// Only the manifest of a shard other than the first may be lost.
fn start_two_shards(data: &Directory, store: &Directory) -> BrokerProcess {
    let settings = [
        &*format!("remote.log.storage.url=file://{}", store.0.display()),
        "remote.log.storage.system.enable=true",
        "remote.log.manager.task.interval.ms=50",
        "log.segment.delete.delay.ms=0",
        "shards.per.core=2",
    ];
    BrokerProcess::start_with(data, &settings)
}

/// Produces a record to both partitions.
fn write(broker: &BrokerProcess, value: &str) {
    for partition in ["0", "1"] {
        printed(broker.feed(&["produce", "t", "--partition", partition], value.as_bytes()));
    }
}

/// Waits until the disk has no record below `end`, and keeps later records there.
fn offload(broker: &BrokerProcess, end: i64) {
    printed(ask(broker, "config set topic t local.retention.ms=1"));
    wait_until("the segments leave the disk", || {
        let described = json(ask(broker, "topic describe t -o json"));
        (0..2).all(|index: usize| described["partitions"][index]["remote"]["local_start"] == end)
    });
    printed(ask(broker, "config set topic t local.retention.ms=1d"));
}

#[test]
fn a_lost_local_manifest_erases_no_history() {
    let [data, store, absent] = [(); 3].map(|()| Directory::new());
    fs::create_dir_all(&store.0).expect("a store");
    let broker = start_two_shards(&data, &store);
    printed(ask(&broker, &format!("{CREATE} --partitions 2")));
    write(&broker, "oldest");
    offload(&broker, 1);
    write(&broker, "local");
    assert!(broker.terminate().0.success());
    let manifests = fs::read_dir(data.0.join("manifest")).expect("manifests").flatten();
    let lost = manifests.filter(|one| one.file_name().to_string_lossy().ends_with("-s1.manifest"));
    lost.for_each(|one| fs::remove_file(one.path()).expect("it is removed"));

    let broker = start_two_shards(&data, &absent);
    let described = json(ask(&broker, "topic describe t -o json"));
    assert_eq!(described["remote"]["held"], true, "{described}");
    // A kill.
    drop(broker);
    let broker = start_two_shards(&data, &store);
    write(&broker, "newest");
    offload(&broker, 3);
    for partition in 0..2 {
        let records = printed(ask(&broker, &format!("consume t --partition {partition}")));
        assert_eq!(records, "oldest\nlocal\nnewest\n");
    }
}

#[test]
fn a_topic_that_is_deleted_in_an_outage_leaves_no_object() {
    let [data, store, absent] = [(); 3].map(|()| Directory::new());
    fs::create_dir_all(&store.0).expect("a store");
    let broker = start(&data, &store);
    printed(ask(&broker, &format!("{CREATE} --partitions 1 --config local.retention.ms=1")));
    upload(&broker, "doomed");
    let described = json(ask(&broker, "topic describe t -o json"));
    let folder = store.0.join(described["id"].as_str().expect("an id"));
    let has_objects = || {
        let mut files = fs::read_dir(folder.join("0")).into_iter().flatten();
        files.next().is_some() || folder.join("topic").exists()
    };
    drop(broker);

    let broker = start(&data, &absent);
    printed(ask(&broker, "topic delete t"));
    drop(broker);
    assert!(has_objects());
    let _broker = start(&data, &store);
    wait_until("the objects are deleted", || !has_objects());
}
