//! Snapshots of a broker that is killed, and `corelog metadata dump`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::thread::sleep;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde_json::Value;

use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::waits::wait_until;
use crate::{printed, refused};

const EAGER: [&str; 4] = [
    "metadata.log.max.record.bytes.between.snapshots=1",
    "metadata.max.retention.bytes=0",
    "log.segment.delete.delay.ms=0",
    "broker.rack=left",
];

fn dump(path: &Path) -> Output {
    let mut command = corelog();
    command.args(["metadata", "dump", "-o", "json"]).arg(path);
    run(command, b"")
}

fn snapshots(log: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(log).expect("it is there").map(|entry| entry.expect("a file").path());
    paths.filter(|path| path.extension() == Some("checkpoint".as_ref())).collect()
}

fn newest_snapshot(log: &Path) -> PathBuf {
    snapshots(log).into_iter().max().expect("one")
}

/// Records from 1970 would make a snapshot due at once, and their segment would expire.
#[test]
fn the_records_of_a_start_have_its_time() {
    let directory = Directory::new();
    let before = UNIX_EPOCH.elapsed().expect("after 1970").as_millis();
    for topic in ["first", "second"] {
        let broker = BrokerProcess::start(&directory);
        printed(broker.ask(&["topic", "create", topic]));
        broker.terminate();
    }
    let segment = directory.0.join("topics/AAAAAAAAAAAAAAAAAAAAAQ/0/00000000000000000000.log");
    let mut command = corelog();
    command.args(["log", "dump", "-o", "json"]).arg(segment);
    let all = printed(run(command, b""));
    let lines = all.lines().map(|line| line.parse::<Value>().expect("JSON"));
    let times: Vec<u64> = lines.filter_map(|line| line["max_timestamp"].as_u64()).collect();
    assert_eq!(all.matches(r#""type":"register_broker""#).count(), 2, "{all}");
    assert!(times.len() >= 4 && times.iter().all(|time| u128::from(*time) >= before), "{all}");
}

#[test]
fn topics_outlive_their_records_in_the_log_and_a_damaged_or_missing_snapshot() {
    let directory = Directory::new();
    let (two, log) = (directory.two(), directory.0.join("a/topics/AAAAAAAAAAAAAAAAAAAAAQ/0"));
    let (begun, mut topics) = (Instant::now(), 0);
    while topics < 3 || log.join("00000000000000000000.log").exists() {
        assert!(begun.elapsed() < Duration::from_secs(120), "the log is not trimmed");
        let killed = BrokerProcess::start_with(&two, &EAGER);
        printed(killed.ask(&["topic", "create", &format!("t{topics}")]));
        sleep(Duration::from_millis(10 * topics * topics));
        topics += 1;
    }
    let (damaged, draft) =
        (newest_snapshot(&log), log.join("00000000000000000001-0000000001.checkpoint.tmp"));
    assert!(printed(dump(&damaged)).contains("register_broker"));
    fs::write(&damaged, &fs::read(&damaged).expect("it is there")[..200]).expect("writable");
    fs::write(&draft, b"half").expect("writable");
    refused(&dump(&damaged), 1, &[".checkpoint", "ends within a batch"]);

    let broker = BrokerProcess::start_with(&two, &EAGER);
    // A snapshot that precedes the registration has the name of the damaged one.
    wait_until("its replacement", || !damaged.exists() || dump(&damaged).status.success());
    assert!(broker.terminate().1.contains(".checkpoint is damaged") && !draft.exists());
    let all = printed(dump(&directory.0.join("a")));
    let lines: Vec<Value> = all.lines().map(|line| line.parse().expect("JSON")).collect();
    let of = |kind: &str| Vec::from_iter(lines.iter().filter(|line| line["type"] == kind));
    assert_eq!(of("topic").len() as u64, topics);
    let [registered] = of("register_broker")[..] else { panic!("{all}") };
    assert_eq!(registered["rack"], "left");
    assert_eq!(registered["log_dirs"].as_array().map(Vec::len), Some(2));
    // A new leader epoch for each partition follows it.
    let offset = registered["broker_epoch"].as_u64().expect("a number");
    assert_eq!(of("image")[0]["next_offset"], offset + 1 + of("partition").len() as u64);

    fs::remove_file(newest_snapshot(&log)).expect("writable");
    let only = newest_snapshot(&log);
    // A stop between the write of a snapshot and the removal of the oldest leaves three.
    for older in snapshots(&log).into_iter().filter(|path| *path != only) {
        fs::remove_file(older).expect("writable");
    }
    let _broker = BrokerProcess::start(&two);
    wait_until("a second snapshot", || newest_snapshot(&log) != only);
}
