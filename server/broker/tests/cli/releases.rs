//! The data directory of each release opens whole. `tests/releases/make.py` writes the fixtures.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use serde_json::{Map, Value, json};

use crate::broker::{BrokerProcess, Directory, corelog, run, start_command};
use crate::waits::wait_until;
use crate::wire::RawConnection;
use crate::{json, printed, refused, release_services};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/releases");
const FIRST_RELEASE: &str = "41fb149.tar.gz";
const MARK: &str = "predates.retention=true\n";
const UPGRADED: &str = "upgrading a data directory from a release without retention";

/// Retention runs at once, and offsets and transactional ids outlast the age of the fixtures.
pub(crate) const SETTINGS: [&str; 3] = [
    "log.retention.check.interval.ms=50",
    "offsets.retention.minutes=2147483647",
    "transactional.id.expiration.ms=2147483647",
];

pub(crate) struct Fixture {
    _root: Directory,
    pub(crate) data: Directory,
    pub(crate) expected: Value,
}

impl Fixture {
    pub(crate) fn unpack(archive: &Path) -> Fixture {
        let root = Directory::new();
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(Path::new(FIXTURES).join(archive)).arg("-C").arg(&root.0);
        printed(run(tar, b""));
        let expected = fs::read(root.0.join("expected.json")).expect("readable");
        let expected = serde_json::from_slice(&expected).expect("JSON");
        Fixture { data: Directory(root.0.join("data")), _root: root, expected }
    }

    fn start(&self, more: &[&str]) -> BrokerProcess {
        BrokerProcess::start_with(&self.data, &[&SETTINGS, more].concat())
    }

    pub(crate) fn each(&self, kind: &str) -> &Map<String, Value> {
        self.expected[kind].as_object().expect("an object")
    }
}

/// Other runs of a test on the same machine wait until the listener is dropped.
pub(crate) fn reserve(host: &str, port: u16) -> TcpListener {
    let mut listener = None;
    wait_until("the fixture's address is free", || {
        listener = TcpListener::bind((host, port)).ok();
        listener.is_some()
    });
    listener.expect("bound")
}

/// Returns once retention has deleted an old record of a new topic.
pub(crate) fn wait_for_retention(broker: &BrokerProcess) {
    printed(broker.ask(&["topic", "create", "expiring"]));
    printed(broker.feed(&["produce", "expiring", "--timestamp", "@1000"], b"old\n"));
    wait_until("retention runs", || is_empty(broker, "expiring"));
    printed(broker.ask(&["topic", "delete", "expiring"]));
}

/// Whether partition 0 has no records. `consume` fails if retention deletes them under it.
fn is_empty(broker: &BrokerProcess, topic: &str) -> bool {
    let output = broker.ask(&["consume", topic, "-p", "0"]);
    output.status.success() && output.stdout.is_empty()
}

pub(crate) fn records(broker: &BrokerProcess, topic: &str, partition: usize) -> Vec<String> {
    let (partition, all) = (partition.to_string(), "--isolation-level=read_uncommitted");
    let flags = ["consume", topic, all, "-p", &partition, "--format", r"%o %T %k %h %v\n"];
    printed(broker.ask(&flags)).lines().map(str::to_owned).collect()
}

/// The configs that are set on the topic itself.
fn configs(broker: &BrokerProcess, topic: &str) -> Value {
    let found = json(broker.ask(&["config", "get", "topic", topic, "-o", "json"]));
    let own = found["configs"]
        .as_array()
        .expect("an array")
        .iter()
        .filter(|one| one["source"] == "topic");
    own.map(|one| (one["name"].as_str().expect("a name"), one["value"].clone())).collect()
}

pub(crate) fn check_topics(fixture: &Fixture, broker: &BrokerProcess) {
    for (name, topic) in fixture.each("topics") {
        let mut expected = topic["configs"].clone();
        if expected["retention.ms"].is_null() && expected["cleanup.policy"] != "compact" {
            expected["retention.ms"] = "-1".into();
        }
        assert_eq!(configs(broker, name), expected, "{name}");
        for (partition, lines) in topic["records"].as_array().expect("an array").iter().enumerate()
        {
            let found = records(broker, name, partition);
            assert!(json!(found) == *lines, "{name}-{partition} has {} records", found.len());
        }
    }
}

fn fetch_committed(broker: &BrokerProcess, fetch_offset: i64) -> PartitionData {
    let partitions =
        vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "events".into(), partitions, ..Default::default() }];
    let request = FetchRequest { isolation_level: 1, topics, ..Default::default() };
    let mut response = RawConnection::open(broker.address()).call(12, &request);
    response.responses.remove(0).partitions.remove(0)
}

pub(crate) fn check_transactions_and_groups(fixture: &Fixture, broker: &BrokerProcess) {
    for (id, state) in fixture.each("transactions") {
        wait_until(&format!("transaction {id} is {state}"), || {
            let found = json(broker.ask(&["transaction", "describe", id, "-o", "json"]));
            found["transactions"][0]["state"] == *state
        });
    }
    let fetched = fetch_committed(broker, 0);
    assert_eq!(fetched.last_stable_offset, fetched.high_watermark);
    // A response lists the aborted transactions of its own records only.
    let fetches = (0..fetched.high_watermark).map(|offset| fetch_committed(broker, offset));
    let aborted = fetches.filter_map(|fetched| fetched.aborted_transactions).flatten();
    let aborted: BTreeSet<_> = aborted.map(|one| one.first_offset).collect();
    assert_eq!(json!(aborted), fixture.expected["aborted"]);
    for (group, offsets) in fixture.each("groups") {
        let found = json(broker.ask(&["group", "describe", group, "-o", "json"]));
        let partitions = found["partitions"].as_array().expect("an array").iter();
        assert_eq!(partitions.map(|one| one["committed"].clone()).collect::<Value>(), *offsets);
    }
}

/// The fixtures of single nodes.
pub(crate) fn archives() -> Vec<PathBuf> {
    archives_in("", 6)
}

pub(crate) fn archives_in(folder: &str, at_least: usize) -> Vec<PathBuf> {
    let entries = fs::read_dir(Path::new(FIXTURES).join(folder)).expect("readable");
    let paths = entries.map(|one| one.expect("listed").path());
    let archives: Vec<PathBuf> =
        paths.filter(|path| path.extension() == Some("gz".as_ref())).collect();
    assert!(archives.len() >= at_least, "{archives:?}");
    archives
}

#[test]
fn the_directory_of_each_release_opens_whole() {
    for archive in archives() {
        println!("{}", archive.display());
        let fixture = Fixture::unpack(&archive);
        for is_upgrade in [true, false] {
            let mut dump = corelog();
            dump.args(["log", "dump"]).arg(&fixture.data.0);
            printed(run(dump, b""));
            release_services::check_manifests(&fixture, &fixture.data.0);
            let mut broker = fixture.start(&[release_services::registry_setting(&fixture)]);
            assert!(broker.line.ends_with(fixture.expected["cluster"].as_str().expect("an id")));
            wait_for_retention(&broker);
            check_topics(&fixture, &broker);
            check_transactions_and_groups(&fixture, &broker);
            if !is_upgrade {
                release_services::check(&fixture, &mut broker);
            }
            let (status, log) = broker.terminate();
            assert!(status.success() && !log.contains(" ERROR "), "{log}");
            let says_so = is_upgrade && matches!(fixture.expected["format"].as_u64(), Some(1 | 2));
            assert_eq!(log.contains(UPGRADED), says_so, "{log}");
        }
    }
}

#[test]
fn a_retention_time_of_the_broker_applies_to_upgraded_topics() {
    let fixture = Fixture::unpack(FIRST_RELEASE.as_ref());
    let broker = fixture.start(&["log.retention.hours=24"]);
    assert_eq!(configs(&broker, "events"), json!({}));
    wait_until("old records are deleted", || is_empty(&broker, "events"));
}

#[test]
fn an_upgraded_node_gets_share_groups_by_one_command() {
    let fixture = Fixture::unpack("0.2.0.tar.gz".as_ref());
    let broker = fixture.start(&["share.coordinator.state.topic.num.partitions=1"]);
    let ask = |line: &str| broker.ask(&Vec::from_iter(line.split(' ')));
    printed(ask("topic create work"));
    printed(broker.feed(&["produce", "work"], b"job\n"));
    printed(ask("config set group workers share.auto.offset.reset=earliest"));
    let consume = "consume work --share-group workers -n 1";
    refused(&ask(consume), 1, &["share.version is 0"]);
    printed(ask("feature upgrade share.version=2 streams.version=1"));
    assert_eq!(printed(ask(consume)), "job\n");
}

#[test]
fn the_waivers_of_a_release_excuse_no_setting() {
    let fixture = Fixture::unpack("b83c5c66.tar.gz".as_ref());
    let waivers = fixture.data.0.join("waivers");
    fs::write(&waivers, "num.partitions\n").expect("writable");
    let mut start = start_command(&fixture.data, "127.0.0.1:0");
    start.env("KAFKA_NUM_PARTITIONS", "0");
    refused(&run(start, b""), 2, &["KAFKA_NUM_PARTITIONS", "the default is `1`"]);

    check_topics(&fixture, &fixture.start(&[]));
    assert_eq!(fs::read_to_string(waivers).expect("readable"), "num.partitions\n");
}

#[test]
fn an_interrupted_upgrade_is_completed_once() {
    const UNKNOWN_TOPIC: &str = "BwcHBwcHBwcHBwcHBwcHBw";
    let fixture = Fixture::unpack(FIRST_RELEASE.as_ref());
    let data = &fixture.data.0;
    let meta = data.join("meta.properties");

    // A dangling link in `orphans/` fails the last step of recovery, before any config is written.
    let obstacle = data.join("orphans").join(UNKNOWN_TOPIC);
    fs::create_dir(data.join("topics").join(UNKNOWN_TOPIC)).expect("writable");
    symlink("missing", &obstacle).expect("writable");
    refused(&run(start_command(&fixture.data, "127.0.0.1:0"), b""), 1, &[]);
    fs::remove_file(obstacle).expect("writable");
    let interrupted = fs::read_to_string(&meta).expect("readable");
    assert!(!interrupted.contains("corelog.format=1"), "the upgrade has not begun: {interrupted}");

    // A crash after the configs are durable leaves the mark as well.
    drop(fixture.start(&[]));
    let upgraded = fs::read_to_string(&meta).expect("readable");
    assert!(interrupted.contains(MARK) && !upgraded.contains(MARK), "{interrupted} {upgraded}");
    fs::write(&meta, upgraded + MARK).expect("writable");

    let broker = fixture.start(&[]);
    wait_for_retention(&broker);
    check_topics(&fixture, &broker);
    printed(broker.ask(&["topic", "alter", "empty", "--unset", "retention.ms"]));
    let (_, log) = broker.terminate();
    assert!(log.contains(UPGRADED), "{log}");
    assert_eq!(configs(&fixture.start(&[]), "empty"), json!({}));
}
