//! One node's disk is rolled back, loses confirmed writes, or is cloned.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::process::Command;
use std::time::UNIX_EPOCH;

use corelog_core::metadata::registration::StoredRegistration;
use rustix::process::{Pid, Signal, kill_process};

use super::nodes::{Cluster, create, eventually, has, stop};
use super::operating::{column, healthy, leader};
use crate::broker::BrokerProcess;
use crate::waits::PATIENCE;

const TOPIC: &str = "ledger";

/// A controller and the brokers 2 to 4, so that a test decides which broker registers first.
fn cluster() -> (Cluster, [BrokerProcess; 4]) {
    let cluster = Cluster::new();
    let settings =
        format!("{}\nmin.insync.replicas=2\nlog.comparison.timeout.ms=600000", cluster.voters(1));
    cluster.configure(1, "controller", &settings);
    (2..=4).for_each(|node| cluster.configure(node, "broker", &settings));
    let nodes = cluster.start([1, 2, 3, 4]);
    create(&nodes[1], TOPIC, 3);
    eventually(|| nodes[1].ask(&["cluster", "status"]));
    (cluster, nodes)
}

/// Overwrites the files of `to` in place, as a block device's snapshot keeps their inodes.
pub(super) fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-aT").args([from, to]).status();
    assert!(status.expect("cp runs").success());
}

fn signal(node: &BrokerProcess, signal: Signal) {
    kill_process(Pid::from_raw(node.pid().cast_signed()).expect("a pid"), signal).expect("it runs");
}

fn snapshot(node: &BrokerProcess, from: &Path, to: &Path) {
    signal(node, Signal::STOP);
    copy(from, to);
    signal(node, Signal::CONT);
}

/// Zeroes the journal from the block of the first record with this value on.
fn zero_journal_tail(directory: &Path, value: &str) {
    let value = regex::bytes::Regex::new(value).expect("a word");
    let mut files = fs::read_dir(directory.join("journal")).expect("journals").flatten();
    let found = files.find_map(|file| {
        let bytes = fs::read(file.path()).expect("readable");
        Some((file.path(), value.find(&bytes)?.start() & !4095, bytes.len()))
    });
    let (path, at, len) = found.expect("the record is in a journal");
    let file = fs::OpenOptions::new().write(true).open(path).expect("writable");
    file.write_all_at(&vec![0; len - at], at as u64).expect("written");
}

/// The value of every offset that has ever been committed.
#[derive(Default)]
struct Ledger(BTreeMap<String, String>);

impl Ledger {
    /// Writes with `acks=all`, and checks that every earlier record has kept its offset.
    fn write(&mut self, broker: &BrokerProcess, value: &str) {
        eventually(|| broker.feed(&["produce", TOPIC], value.as_bytes()));
        let log = eventually(|| broker.ask(&["consume", TOPIC, "-f", "%o %v\\n"]));
        for (offset, value) in log.lines().filter_map(|line| line.split_once(' ')) {
            let first = self.0.entry(offset.to_owned()).or_insert_with(|| value.to_owned());
            assert_eq!(first, value, "offset {offset} was acknowledged twice");
        }
        assert!(log.lines().count() == self.0.len() && log.contains(value), "{log}");
    }
}

/// The state of the broker while its directory is copied.
enum Backup {
    Running,
    Stopped,
}

/// All nodes are killed, and broker 2 returns first, after `damage(its directory, a backup)`.
fn survives(source: Backup, damage: fn(&Path, &Path)) {
    let ((cluster, nodes), mut ledger) = (cluster(), Ledger::default());
    let (data, backup) = (cluster.data(2), cluster.data(9));
    let [controller, mut broker, others @ ..] = nodes;
    match source {
        Backup::Running => snapshot(&broker, &data, &backup),
        Backup::Stopped => {
            stop([broker]);
            copy(&data, &backup);
            [broker] = cluster.start([2]);
            eventually(|| broker.ask(&["cluster", "status"]));
        }
    }
    ledger.write(&broker, "before-the-crash");
    drop((controller, broker, others));
    damage(&data, &backup);
    let [_controller, stale] = cluster.start([1, 2]);
    let _others = cluster.start([3, 4]);
    ledger.write(&stale, "after-the-crash");
    eventually(|| stale.ask(&["cluster", "verify"]));
    eventually(|| stale.ask(&["cluster", "status"]));
}

#[test]
fn a_restored_directory_that_returns_first_loses_nothing() {
    for source in [Backup::Running, Backup::Stopped] {
        survives(source, |data, backup| copy(backup, data));
    }
}

#[test]
fn a_journal_without_its_last_writes_loses_nothing() {
    survives(Backup::Running, |data, _| zero_journal_tail(data, "before-the-crash"));
}

#[test]
fn a_torn_block_whose_commit_is_lost_is_fetched_again() {
    survives(Backup::Stopped, |data, _| {
        zero_journal_tail(data, "before-the-crash");
        let mut find = Command::new("find");
        let found = find
            .arg(data)
            .args(["-name", "*.log", "!", "-path", "*/AAAAAAAAAAAAAAAAAAAAAQ/*"])
            .output();
        let segment = crate::printed(found.expect("find runs"));
        let file = fs::OpenOptions::new().write(true).open(segment.trim()).expect("one segment");
        file.write_all_at(&[0xA5; 512], 0).expect("written");
    });
}

#[test]
fn a_combined_node_is_restored_with_its_voter() {
    let (cluster, mut ledger) = (Cluster::new(), Ledger::default());
    // With this minimum, the restored replica may be the only eligible one.
    cluster.configure_three(&format!("{}\nmin.insync.replicas=1", cluster.voters(3)));
    let nodes = cluster.start([1, 2, 3]);
    create(&nodes[0], TOPIC, 3);
    eventually(|| nodes[0].ask(&["cluster", "status"]));
    snapshot(&nodes[0], &cluster.data(1), &cluster.data(9));
    ledger.write(&nodes[0], "before-the-crash");
    drop(nodes);
    copy(&cluster.data(9), &cluster.data(1));
    let nodes = cluster.start([1, 2, 3]);
    ledger.write(&nodes[0], "after-the-crash");
    eventually(|| nodes[0].ask(&["cluster", "status"]));
}

/// Makes a copy of the files look like a copy of the block device, which has the same inodes.
fn adopt_inodes(directory: &Path) {
    let fingerprint = |path: &Path| {
        let metadata = fs::metadata(path).expect("it exists");
        let created = metadata.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        u128::from(metadata.ino()) << 64 ^ created.unwrap_or_default().as_nanos()
    };
    let path = directory.join(StoredRegistration::FILE);
    let text = fs::read_to_string(&path).expect("registered");
    let (text, _) = text.split_once("inode=").expect("the last line");
    let mut stored = StoredRegistration::decode(text.as_bytes()).expect("intact");
    stored.directories.values_mut().for_each(|one| *one = fingerprint(&directory.join("journal")));
    let text = format!("{}inode={:x}\n", stored.encode(), fingerprint(&path));
    fs::write(&path, text).expect("writable");
}

/// Starts a clone of a running node, which must exit with these words.
fn refused_start(cluster: &Cluster, clone: u16, refusal: &str) {
    let mut clone = cluster.launch(clone);
    // The wait fails as soon as it exits.
    let (is_ready, log) = (clone.wait_ready(PATIENCE).is_ok(), clone.log());
    assert!(is_ready || clone.check_alive().is_err(), "it neither starts nor exits: {log}");
    assert!(!is_ready && log.contains(refusal), "{log}");
}

#[test]
fn a_clone_is_refused_and_the_original_goes_on() {
    let cluster = Cluster::new();
    let settings = format!("{}\nbroker.session.timeout.ms=60000", cluster.voters(1));
    cluster.configure(1, "controller", &settings);
    cluster.configure(2, "broker", &settings);
    let more = format!("{settings}\nnode.id=2\ninitial.broker.registration.timeout.ms=4000");
    cluster.configure(3, "broker", &more);
    let [_controller, original] = cluster.start([1, 2]);
    create(&original, TOPIC, 1);
    snapshot(&original, &cluster.data(2), &cluster.data(3));
    adopt_inodes(&cluster.data(3));
    // At its second start, the clone has the lock of its own previous process.
    for _ in 0..2 {
        refused_start(&cluster, 3, "node id 2 is in use by a running broker");
    }
    has(&original, TOPIC);
}

#[test]
fn a_clone_of_a_combined_node_harms_neither_the_quorum_nor_the_original() {
    let (cluster, mut ledger) = (Cluster::new(), Ledger::default());
    let patient = "broker.session.timeout.ms=60000\ncontroller.quorum.election.timeout.ms=2000";
    let settings = format!("{}\n{patient}", cluster.voters(3));
    cluster.configure_three(&settings);
    let nodes = cluster.start([1, 2, 3]);
    create(&nodes[0], TOPIC, 3);
    let quorum = || {
        let quorum = &healthy(&nodes[0])["quorum"];
        let voters = ["directory_id", "address"].map(|field| column(&quorum["voters"], field));
        (quorum["epoch"].clone(), voters)
    };
    let leader = leader(&nodes[0]);
    // The follower's clone does not list itself, and so advertises its new address.
    let clones = [(4, leader, cluster.voters(3)), (5, leader % 3 + 1, cluster.servers(3))];
    for (clone, id, controllers) in clones {
        let original = &nodes[usize::from(id - 1)];
        let own = format!("node.id={id}");
        cluster.configure(clone, "broker,controller", &format!("{controllers}\n{patient}\n{own}"));
        snapshot(original, &cluster.data(id), &cluster.data(clone));
        adopt_inodes(&cluster.data(clone));
        let before = quorum();
        refused_start(&cluster, clone, "this is a copy of the voter");
        ledger.write(original, &format!("after-clone-{clone}"));
        assert_eq!(quorum(), before);
    }
}

#[test]
fn a_clone_of_a_sole_voter_starts_no_second_cluster() {
    let cluster = Cluster::new();
    let settings = format!("{}\nnode.id=1", cluster.servers(1));
    (1..=2).for_each(|node| cluster.configure(node, "controller", &settings));
    crate::printed(cluster.format(1, &["--standalone"]));
    let [original] = cluster.start([1]);
    snapshot(&original, &cluster.data(1), &cluster.data(2));
    let clone = cluster.run(2, &["start"]);
    let log = String::from_utf8_lossy(&clone.stderr);
    assert!(clone.status.code() == Some(1) && log.contains("a copy of the voter"), "{log}");
    healthy(&original);
}
