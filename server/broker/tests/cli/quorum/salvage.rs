//! A cluster's broker starts with damaged, missing or stale files, and a follower keeps committed
//! records that it must truncate.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use corelog_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use corelog_wire::text::Str;
use rustix::process::Signal;

use super::links::pause;
use super::nodes::{Cluster, eventually};
use super::operating::{signal, status_when};
use crate::broker::{BrokerProcess, corelog, run};
use crate::waits::wait_until;
use crate::wire::RawConnection;
use crate::{printed, refused, text};

const METADATA: &str = "topics/AAAAAAAAAAAAAAAAAAAAAQ/0";
const STATUS: &[&str] = &["cluster", "status"];

/// Node 1 is the only voter, and node 2 a broker with these further settings.
fn two_brokers(cluster: &Cluster, more: &str) -> [BrokerProcess; 2] {
    let snapshots = "metadata.log.max.record.bytes.between.snapshots=2000";
    cluster.configure(1, "broker,controller", &format!("{}\n{snapshots}", cluster.servers(1)));
    cluster.configure(2, "broker", &format!("{}\n{more}", cluster.servers(1)));
    printed(cluster.format(1, &["--standalone"]));
    cluster.start([1, 2])
}

fn create(broker: &BrokerProcess, topic: &'static str, replicas: &[&[i32]]) {
    let assignments = (0..).zip(replicas).map(|(partition_index, ids)| {
        CreatableReplicaAssignment { partition_index, broker_ids: ids.to_vec() }
    });
    let min_isr = CreatableTopicConfig {
        name: Str::from_static("min.insync.replicas"),
        value: Some(Str::from_static("1")),
    };
    let topics = vec![CreatableTopic {
        name: Str::from_static(topic),
        num_partitions: -1,
        replication_factor: -1,
        assignments: assignments.collect(),
        configs: vec![min_isr],
    }];
    let request = CreateTopicsRequest { topics, ..Default::default() };
    eventually(|| {
        RawConnection::open(broker.address()).call(7, &request);
        broker.ask(&["topic", "describe", topic])
    });
}

fn produce(broker: &BrokerProcess, topic: &str, record: &str) {
    eventually(|| broker.feed(&["produce", topic], record.as_bytes()));
}

/// A repeated command may have produced a record twice.
fn records(broker: &BrokerProcess, topic: &str) -> Vec<String> {
    let all = eventually(|| broker.ask(&["consume", topic]));
    let mut all = Vec::from_iter(all.lines().map(str::to_owned));
    all.dedup();
    all
}

/// Waits until `cluster status` has this result and these words.
#[track_caller]
fn await_status(broker: &BrokerProcess, is_healthy: bool, words: &str) {
    let deadline = Instant::now() + Duration::from_secs(120);
    loop {
        let output = broker.ask(STATUS);
        let said = format!("{}{}", text(&output.stdout), text(&output.stderr));
        if output.status.success() == is_healthy && said.contains(words) {
            return;
        }
        assert!(Instant::now() < deadline, "{words}: {said}");
        thread::sleep(Duration::from_millis(200));
    }
}

fn files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.into()] };
    entries.flat_map(|entry| files(&entry.expect("readable").path())).collect()
}

/// Flips a bit at this byte of every file below `path`.
fn flip(path: &Path, at: usize) {
    for file in files(path) {
        let mut bytes = fs::read(&file).expect("readable");
        bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1);
        fs::write(file, bytes).expect("writable");
    }
}

fn remove(path: &Path) {
    fs::remove_dir_all(path).or_else(|_| fs::remove_file(path)).expect("it exists");
}

fn copy_over(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-rT").args([from, to]).status().expect("cp").success());
}

fn contains(path: &Path, words: &str) -> bool {
    let has = |file| String::from_utf8_lossy(&fs::read(file).expect("readable")).contains(words);
    files(path).into_iter().any(has)
}

#[test]
fn a_broker_with_damaged_files_keeps_its_logs_and_catches_up() {
    // The words of the log, the damage, and whether a sole replica may have lost records.
    type Row = (&'static str, fn(&Path), bool);
    let rows: [Row; 10] = [
        ("metadata cannot be recovered", |data| flip(&data.join(METADATA), 70), false),
        ("checkpoint", |data| flip(&data.join(METADATA), 70), false),
        ("the journal of shard 0", |data| flip(&data.join("journal"), 30), true),
        ("journal is missing", |data| remove(&data.join("journal/s0-0.journal")), true),
        ("manifest/ is missing or broken", |data| flip(&data.join("manifest"), 20), false),
        ("there is no manifest", |data| remove(&data.join("manifest")), false),
        ("meta.properties: damaged", |data| flip(&data.join("meta.properties"), 45), false),
        ("meta.properties: damaged", |data| remove(&data.join("meta.properties")), false),
        ("registration.properties", |data| flip(&data.join("registration.properties"), 9), false),
        ("an older copy", |data| copy_over(&data.with_extension("old"), data), true),
    ];
    let cluster = Cluster::new();
    let ([first, mut second], data) = (two_brokers(&cluster, ""), cluster.data(2));
    create(&first, "sole", &[&[2]]);
    create(&first, "both", &[&[1, 2]]);
    produce(&first, "sole", "alone");
    let mut expected = Vec::new();
    for (row, (words, damage, may_lose)) in rows.into_iter().enumerate() {
        expected.push(row.to_string());
        produce(&first, "both", &expected[row]);
        // Only a stop puts the metadata into their segment at once.
        if row == 0 {
            second.terminate();
            copy_over(&data, &data.with_extension("old"));
        } else {
            drop(second);
        }
        damage(&data);
        [second] = cluster.start([2]);
        assert!(contains(&data.join("damaged"), words), "{words}: {}", second.terminate().1);
        second.logged_after(words);
        let registered = second.logged_after("registered with the controller");
        assert!(registered.contains("may have lost records"), "{words}: {registered}");
        await_status(&first, !may_lose, if may_lose { "sole-0: records from" } else { words });
        assert_eq!(records(&first, "sole"), ["alone"], "{words}");
        remove(&data.join("damaged"));
        await_status(&first, true, "");
    }
    // It moves the leadership, and fails because node 1 is the only voter.
    first.ask(&["cluster", "drain", "1"]);
    assert_eq!(records(&second, "both"), expected);

    second.terminate();
    remove(&data.join("journal"));
    refused(&cluster.run(2, &["start"]), 1, &["journal/ is empty", "mount the volume"]);
}

#[test]
fn a_healthy_disk_takes_over_from_the_lost_metadata_disk() {
    let cluster = Cluster::new();
    let [a, b, away] = ["a", "b", "away"].map(|name| cluster.root.0.join(name));
    let [first, second] =
        two_brokers(&cluster, &format!("log.dirs={},{}", a.display(), b.display()));
    // New replicas alternate between the directories.
    for (topic, directory) in [("sole-a", &a), ("sole-b", &b)] {
        create(&first, topic, &[&[2]]);
        produce(&first, topic, &format!("record of {topic}"));
        assert!(contains(&directory.join("journal"), &format!("record of {topic}")), "{topic}");
    }
    create(&first, "both", &[&[2, 1], &[2, 1]]);
    produce(&first, "both", "twice");
    await_status(&first, true, "");
    drop(second);

    // The disk is not mounted, and comes back.
    fs::rename(&a, &away).expect("ours");
    let without = ["start", "--set", &format!("log.dirs={}", b.display())];
    refused(&cluster.run(2, &without), 1, &["lost.log.dirs="]);
    let [second] = cluster.start([2]);
    assert_eq!(records(&first, "sole-b"), ["record of sole-b"]);
    await_status(&first, false, "sole-a");
    assert!(!a.join("meta.properties").exists());
    drop(second);
    remove(&a);
    fs::rename(&away, &a).expect("ours");
    let [second] = cluster.start([2]);
    assert_eq!(records(&first, "sole-a"), ["record of sole-a"]);

    // The other disk has the metadata now, and is replaced.
    printed(first.ask(&["topic", "delete", "sole-b"]));
    await_status(&first, true, "");
    drop(second);
    remove(&b);
    let [second] = cluster.start([2]);
    await_status(&first, true, "is lost or not mounted");
    assert_eq!(records(&first, "sole-a"), ["record of sole-a"]);
    assert_eq!(records(&first, "both"), ["twice"]);

    // A damaged disk that takes no copies is left out.
    drop(second);
    flip(&b.join("manifest"), 20);
    fs::write(b.join("damaged"), "").expect("writable");
    let [_second] = cluster.start([2]);
    assert_eq!(records(&first, "sole-a"), ["record of sole-a"]);
}

#[test]
fn formatting_a_replaced_metadata_disk_gives_up_its_sole_replicas() {
    let cluster = Cluster::new();
    let [a, b] = ["a", "b"].map(|name| cluster.root.0.join(name));
    let [first, second] =
        two_brokers(&cluster, &format!("log.dirs={},{}", a.display(), b.display()));
    for topic in ["sole-a", "sole-b"] {
        create(&first, topic, &[&[2]]);
        produce(&first, topic, "old");
    }
    second.terminate();
    // A disk that was added before the loss is no replacement.
    let others = format!("{},{}", b.display(), cluster.root.0.join("added").display());
    let all = format!("log.dirs={},{others}", a.display());
    printed(cluster.format(2, &["--ignore-formatted", "--set", &all]));
    remove(&a);
    let without = ["start", "--set", &format!("log.dirs={others}")];
    refused(&cluster.run(2, &without), 1, &["lost.log.dirs="]);
    printed(cluster.format(2, &["--ignore-formatted"]));
    let [_second] = cluster.start([2]);
    produce(&first, "sole-a", "new");
    assert_eq!([records(&first, "sole-a"), records(&first, "sole-b")], [["new"], ["old"]]);
}

#[test]
fn a_log_that_is_harmed_along_with_its_manifest_is_whole_before_it_leads() {
    type Row = (&'static str, fn(&[PathBuf]));
    let rows: [Row; 4] = [
        ("first", |segments| remove(&segments[0])),
        ("middle", |segments| remove(&segments[1])),
        ("all", |segments| remove(segments[0].parent().expect("the partition"))),
        // Reads of a directory fail.
        ("unreadable", |segments| {
            remove(&segments[1]);
            fs::create_dir_all(segments[1].join("entry")).expect("writable");
        }),
    ];
    let cluster = Cluster::new();
    let ([first, second], data) = (two_brokers(&cluster, ""), cluster.data(2));
    let expected = |topic| [0, 1, 2].map(|number| format!("record of {topic} {number}"));
    for (topic, _) in rows {
        create(&first, topic, &[&[1, 2]]);
        printed(first.ask(&["topic", "alter", topic, "--config", "segment.ms=1"]));
        eventually(|| second.ask(&["topic", "describe", topic]));
    }
    await_status(&first, true, "");
    for number in 0..3 {
        rows.iter().for_each(|(topic, _)| produce(&first, topic, &expected(*topic)[number]));
    }
    second.terminate();
    // After another start, the journal cannot replace a segment.
    let [second] = cluster.start([2]);
    second.terminate();
    for (topic, harm) in rows {
        let mut segments = files(&data.join("topics"));
        segments.retain(|file| contains(file, &format!("record of {topic}")));
        segments.sort();
        assert!(segments.len() > 2, "{segments:?}");
        harm(&segments);
    }
    remove(&data.join("manifest"));
    let [mut second] = cluster.start([2]);
    second.logged_after("no segment has the offsets 0 to 0");
    await_status(&first, true, "there is no manifest");
    // It moves the leaderships, and fails because node 1 is the only voter.
    first.ask(&["cluster", "drain", "1"]);
    for (topic, _) in rows {
        assert_eq!(records(&second, topic), expected(topic));
    }
}

#[test]
fn committed_records_that_a_follower_truncates_are_kept_and_fail_the_status() {
    let cluster = Cluster::new();
    let [first, second] = two_brokers(&cluster, "");
    cluster.configure(3, "broker", &cluster.servers(1));
    let [third] = cluster.start([3]);
    create(&first, "t", &[&[2, 3]]);
    printed(first.ask(&["topic", "alter", "t", "--config", "unclean.leader.election.enable=true"]));
    produce(&first, "t", "shared");
    third.terminate();
    produce(&first, "t", "committed");
    // Its commit has the high watermark, which no manifest has yet.
    produce(&first, "t", "last");
    drop(second);
    let [_third] = cluster.start([3]);
    produce(&first, "t", "other");

    let [mut second] = cluster.start([2]);
    let words = "t-0: the leader lacked committed records";
    await_status(&first, false, words);
    second.logged_after("the leader of t-0 lacks the committed offsets");
    drop(second);
    let [_second] = cluster.start([2]);
    await_status(&first, false, words);
    let kept = cluster.data(2).join("truncated");
    assert_eq!(
        ["shared", "committed", "last"].map(|one| contains(&kept, one)),
        [false, true, true]
    );
    let mut dump = corelog();
    dump.args(["log", "dump"]).args(files(&kept));
    printed(run(dump, b""));
    remove(&kept);
    await_status(&first, true, "");
    assert_eq!(records(&first, "t"), ["shared", "other"]);
}

#[test]
fn a_replaced_leader_keeps_its_unreplicated_records_until_the_topic_is_deleted() {
    let cluster = Cluster::new();
    let [first, second] = two_brokers(&cluster, "");
    cluster.configure(3, "broker", &cluster.servers(1));
    let [third] = cluster.start([3]);
    create(&first, "t", &[&[2, 3]]);
    printed(first.ask(&["topic", "alter", "t", "--config", "min.insync.replicas=2"]));
    produce(&first, "t", "shared");
    third.terminate();
    eventually(|| second.feed(&["produce", "t", "--acks", "1"], b"only here"));
    pause(&second);
    let [_third] = cluster.start([3]);
    let is_led_by_third = |status: &serde_json::Value| status["nodes"][2]["leaders"] == 1;
    status_when(&first, is_led_by_third);
    signal(&second, Signal::CONT);

    await_status(&first, true, "t-0: a new leader lacked records that may have had acks=1");
    let kept = cluster.data(2).join("truncated");
    let mut dump = corelog();
    dump.args(["log", "dump", "--records"]).args(files(&kept));
    let dumped = printed(run(dump, b""));
    assert!(dumped.contains("only here") && !dumped.contains("shared"), "{dumped}");
    assert_eq!(records(&first, "t"), ["shared"]);
    printed(first.ask(&["topic", "delete", "t"]));
    wait_until("the kept records are deleted", || {
        fs::read_dir(&kept).is_ok_and(|it| it.count() == 0)
    });
}
