//! The configs of tiered topics, and `corelog topic reclaim`, on a single node.

use std::fs;
use std::process::{Command, Output};

use crate::broker::{BrokerProcess, Directory};
use crate::waits::wait_until;
use crate::{json, printed, text};

pub(crate) const CREATE: &str = "topic create t --config remote.storage.enable=true";

pub(crate) fn start(data: &Directory, store: &Directory) -> BrokerProcess {
    let settings = [
        &*format!("remote.log.storage.url=file://{}", store.0.display()),
        "remote.log.storage.system.enable=true",
        "remote.log.manager.task.interval.ms=50",
        "log.segment.delete.delay.ms=0",
    ];
    BrokerProcess::start_with(data, &settings)
}

pub(crate) fn ask(broker: &BrokerProcess, line: &str) -> Output {
    broker.ask(&Vec::from_iter(line.split(' ')))
}

/// Whether the log has given up all its local records, which the manifest must list by then.
fn is_offloaded(broker: &BrokerProcess) -> bool {
    let topic = json(ask(broker, "topic describe t -o json"));
    let partition = &topic["partitions"][0];
    partition["latest"].is_i64() && partition["remote"]["local_start"] == partition["latest"]
}

/// Produces a record, and waits until only the store has it.
pub(crate) fn upload(broker: &BrokerProcess, value: &str) {
    printed(broker.feed(&["produce", "t"], value.as_bytes()));
    wait_until(&format!("{value} is offloaded"), || is_offloaded(broker));
}

#[test]
fn tiering_is_turned_on_and_off_by_kafkas_rules() {
    let (data, store) = (Directory::new(), Directory::new());
    fs::create_dir_all(&store.0).expect("a store");
    let broker = BrokerProcess::start(&data);
    assert!(text(&ask(&broker, CREATE).stderr).contains("remote.log.storage.system.enable"));
    assert!(broker.terminate().0.success());
    let broker = start(&data, &store);
    for (line, refusal) in [
        ("topic create __consumer_offsets --config remote.storage.enable=true", "internal"),
        (&*format!("{CREATE} --config cleanup.policy=compact"), "compacted"),
        (CREATE, ""),
        ("config set topic t cleanup.policy=compact", "compacted"),
        ("config set topic t local.retention.ms=-1", "both tiers"),
        ("config set topic t remote.storage.enable=false", "delete.on.disable"),
        ("topic reclaim t --partition 9", "9"),
        ("config set topic t remote.storage.enable=false remote.log.delete.on.disable=true", ""),
        ("topic reclaim t", "was not reclaimed"),
        ("config set topic t remote.storage.enable=true", ""),
    ] {
        let output = ask(&broker, line);
        assert_eq!(output.status.success(), refusal.is_empty(), "{line}: {output:?}");
        assert!(text(&output.stderr).contains(refusal), "{line}: {output:?}");
    }
}

#[test]
fn a_node_with_old_files_serves_without_its_store_and_reclaims_the_remote_log() {
    let [data, old, store, absent] = [(); 4].map(|()| Directory::new());
    fs::create_dir_all(&store.0).expect("a store");
    let broker = start(&data, &store);
    printed(ask(&broker, &format!("{CREATE} --config local.retention.ms=1")));
    upload(&broker, "oldest");
    // A kill.
    drop(broker);
    let copied = Command::new("cp").arg("-aT").args([&data.0, &old.0]).status();
    assert!(copied.expect("cp runs").success());

    let broker = start(&data, &store);
    for value in ["second", "third"] {
        printed(ask(&broker, "topic reclaim t"));
        upload(&broker, value);
    }
    drop(broker);

    let broker = start(&old, &absent);
    printed(broker.feed(&["produce", "t"], b"diverged"));
    drop(broker);
    let broker = start(&old, &store);
    wait_until("status advises an adoption", || {
        let status = ask(&broker, "cluster status -o json");
        let status = String::from_utf8_lossy(&status.stdout);
        let key = status.split('`').find(|words| words.starts_with("adopt-"));
        key.is_some_and(|key| fs::write(store.0.join(key), b"").is_ok())
    });
    assert!(printed(ask(&broker, "topic reclaim t")).starts_with("reclaimed t-0"));
    upload(&broker, "newest");
    let records = printed(ask(&broker, "consume t"));
    assert_eq!(records, "oldest\nsecond\nthird\nnewest\n");
}
