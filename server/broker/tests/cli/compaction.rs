//! Compaction in a broker with many shards, and its backlog.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::broker::{BrokerProcess, Directory, first_core};
use crate::waits::wait_until;
use crate::{json, printed};

/// Five times as many as fit 1 MiB of the key buffer.
const KEYS: usize = 150_000;

/// Bytes that the broker has written to storage.
fn written_bytes(broker: &BrokerProcess) -> u64 {
    let io = fs::read_to_string(format!("/proc/{}/io", broker.pid())).expect("I/O accounting");
    let bytes = io.lines().find_map(|line| line.strip_prefix("write_bytes: ")?.parse().ok());
    bytes.expect("write_bytes")
}

fn start(directory: &Directory, setting: &str) -> BrokerProcess {
    let small = ["memory.per.core=64MiB", "journal.file.bytes=1MiB", "journal.files=2"];
    let settings = [&small[..], &[setting, "log.cleaner.backoff.ms=100"]].concat();
    BrokerProcess::start_on_cores(directory, &first_core(), &settings)
}

fn log(broker: &BrokerProcess) -> Value {
    json(broker.ask(&["topic", "retention", "t", "-o", "json"]))["partitions"][0].take()
}

#[test]
fn a_log_is_compacted_in_one_pass_with_64_and_128_shards() {
    for shards in ["shards.per.core=64", "shards.per.core=128"] {
        let directory = Directory::new();
        let broker = start(&directory, shards);
        let configs = ["segment.bytes=2097152", "min.cleanable.dirty.ratio=0"];
        let create = ["topic", "create", "t", "--config", configs[0], "--config", configs[1]];
        printed(broker.ask(&create));
        let lines: String = (0..2 * KEYS).map(|at| format!("{}:{at:040}\n", at % KEYS)).collect();
        printed(broker.feed(&["produce", "t", "--key-separator", ":"], lines.as_bytes()));
        // After a clean stop the journals are formatted and all closed segments are recorded.
        assert!(broker.terminate().0.success());

        let broker = start(&directory, shards);
        let size = log(&broker)["bytes"].as_u64().expect("a size");
        let before = written_bytes(&broker);
        printed(broker.ask(&["topic", "alter", "t", "--config", "cleanup.policy=compact"]));
        let deadline = Instant::now() + Duration::from_secs(300);
        while log(&broker)["compaction"]["dirty_ratio"] != 0.0 {
            assert!(Instant::now() < deadline, "{shards}: {}", log(&broker));
            sleep(Duration::from_millis(200));
        }
        let written = written_bytes(&broker) - before;
        let left = log(&broker)["bytes"].as_u64().expect("a size");
        assert!(left < size * 3 / 4, "{shards}: {left} of {size} bytes are left");
        assert!(written < size, "{shards}: {written} bytes written for {size}");
    }
}

#[test]
fn the_status_names_a_backlog_until_it_is_compacted() {
    let directory = Directory::new();
    let broker = start(&directory, "log.cleaner.io.max.bytes.per.second=1");
    let configs = ["segment.bytes=1048576", "cleanup.policy=compact"];
    printed(broker.ask(&["topic", "create", "t", "--config", configs[0], "--config", configs[1]]));
    let is_named =
        || printed(broker.ask(&["cluster", "status"])).contains("compaction falls behind");
    let lines = format!("k:{}\n", "v".repeat(100_000)).repeat(80);
    let named_after = (1..10).find(|_| {
        printed(broker.feed(&["produce", "t", "--key-separator", ":"], lines.as_bytes()));
        is_named()
    });
    assert!(named_after > Some(1), "{named_after:?}");
    let rate = "log.cleaner.io.max.bytes.per.second=1000000000";
    printed(broker.ask(&["config", "set", "broker", "1", rate]));
    let deadline = Instant::now() + Duration::from_secs(300);
    while is_named() {
        assert!(Instant::now() < deadline, "{}", log(&broker));
        sleep(Duration::from_millis(200));
    }
}

#[test]
fn a_node_without_cleaner_threads_starts_and_compacts_nothing() {
    let directory = Directory::new();
    let broker = start(&directory, "log.cleaner.threads=0");
    let create = "topic create t --config cleanup.policy=compact --config segment.ms=1";
    printed(broker.ask(&Vec::from_iter(create.split(' '))));
    for _ in 0..4 {
        printed(broker.feed(&["produce", "t", "--key-separator", ":"], b"key:value\n"));
    }
    let raise = broker.ask(&["config", "set", "broker", "all", "log.cleaner.threads=1"]);
    crate::refused(&raise, 1, &["from 0", "restart"]);
    assert!(broker.terminate().1.contains("no log is compacted"));

    // After a clean stop all closed segments are recorded, so a cleaner would begin at once.
    let count = |broker: &BrokerProcess| printed(broker.ask(&["consume", "t"])).lines().count();
    let broker = start(&directory, "log.cleaner.threads=0");
    sleep(Duration::from_secs(1));
    assert_eq!(count(&broker), 4);
    drop(broker);
    let broker = start(&directory, "log.cleaner.threads=1");
    wait_until("the log is compacted", || count(&broker) < 4);
}
