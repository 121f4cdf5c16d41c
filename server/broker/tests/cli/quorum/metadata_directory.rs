//! `metadata.log.dir` on each kind of node. The directory of "node" 9 stands for it.

use std::fs;
use std::path::Path;

use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use super::nodes::{Cluster, create, eventually, has, stop};
use crate::broker::BrokerProcess;
use crate::wire::RawConnection;
use crate::{printed, refused};

const METADATA: u16 = 9;
const COMBINED: &str = "broker,controller";
const WARNING: &str = "To move the metadata, stop the node and";

fn with_setting(cluster: &Cluster, more: &str) -> String {
    format!("{more}\nmetadata.log.dir={}", cluster.data(METADATA).display())
}

fn has_metadata(cluster: &Cluster, directory: u16) -> bool {
    cluster.meta(directory, "directory.id") == cluster.meta(directory, "metadata.directory.id")
}

/// The name of each directory that DescribeLogDirs lists, with its number of topics.
fn log_dirs(broker: &BrokerProcess) -> String {
    let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
    let all = RawConnection::open(broker.address()).call(4, &request).results.into_iter();
    let all = all.map(|one| {
        let name = Path::new(&*one.log_dir).file_name().expect("a name");
        format!("{}:{}", name.display(), one.topics.len())
    });
    Vec::from_iter(all).join(" ")
}

#[test]
fn a_controller_needs_no_other_directory() {
    let cluster = Cluster::new();
    cluster.configure(1, "controller", &with_setting(&cluster, &cluster.voters(1)));
    cluster.configure(2, "broker", &cluster.voters(1));
    create(&cluster.start([1, 2])[1], "t", 1);
    assert!(!cluster.data(1).exists());
    has(&cluster.start([1, 2])[1], "t");
    fs::create_dir_all(cluster.data(1).join("quorum")).expect("writable");
    refused(&cluster.run(1, &["start"]), 2, &["both `metadata.log.dir` and"]);
}

#[test]
fn the_directory_gets_partitions_only_if_log_dirs_has_it() {
    for (is_voter, is_listed, expected) in
        [(false, false, "1:2"), (true, false, "1:2"), (true, true, "9:1 1:1")]
    {
        let cluster = Cluster::new();
        let [data, metadata] = [1, METADATA].map(|one| cluster.data(one).display().to_string());
        let list = if is_listed { format!("{data},{metadata}/") } else { data };
        let more = format!("{}\nlog.dirs={list}", cluster.servers(1));
        cluster.configure(1, COMBINED, &with_setting(&cluster, &more));
        if is_voter {
            printed(cluster.format(1, &["--standalone"]));
        }
        let [node] = cluster.start([1]);
        create(&node, "a", 1);
        // A dynamic list replaces the static one.
        eventually(|| node.ask(&["config", "set", "broker", "1", "cordoned.log.dirs="]));
        create(&node, "b", 1);
        assert_eq!(log_dirs(&node), expected);
        assert!(!stop([node]).contains(WARNING) && has_metadata(&cluster, METADATA));
        assert_eq!(cluster.data(METADATA).join("quorum").exists(), is_voter);
    }
}

#[test]
fn existing_metadata_stay_until_they_are_moved_as_the_warning_says() {
    for (roles, is_voter) in [(COMBINED, false), (COMBINED, true), ("controller", true)] {
        let cluster = Cluster::new();
        cluster.configure(1, roles, &cluster.servers(1));
        cluster.configure(2, "broker", &cluster.servers(1));
        printed(cluster.format(1, &[if is_voter { "--standalone" } else { "-g" }]));
        let run = |check: fn(&BrokerProcess)| {
            let [node] = cluster.start([1]);
            let broker = (roles != COMBINED).then(|| cluster.start([2]));
            check(broker.as_ref().map_or(&node, |[broker]| broker));
            broker.map(stop);
            let (status, log) = node.terminate();
            // A copy may be an old backup, so the election of its sole replica counts as unclean.
            let is_expected =
                |line: &str| cluster.data(METADATA).exists() && line.contains("unclean election");
            let mut errors = log.lines().filter(|line| line.contains(" ERROR "));
            assert!(status.success() && errors.all(is_expected), "{log}");
            log
        };
        run(|broker| create(broker, "old", 1));
        cluster.configure(1, roles, &with_setting(&cluster, &cluster.servers(1)));
        let log = run(|broker| has(broker, "old"));
        assert!(log.contains(&format!("{WARNING} move everything in")), "{log}");
        assert!(!cluster.data(METADATA).exists());

        // As between two file systems, the files get other inodes.
        super::stale_disks::copy(&cluster.data(1), &cluster.data(METADATA));
        fs::remove_dir_all(cluster.data(1)).expect("it is ours");
        let log = run(|broker| {
            has(broker, "old");
            create(broker, "new", 1);
            assert!(["9:1 1:1", "2:2"].contains(&&*log_dirs(broker)));
        });
        assert!(!log.contains(WARNING), "{log}");
    }
}

#[test]
fn a_replaced_metadata_disk_gets_the_metadata_again() {
    let cluster = Cluster::new();
    cluster.configure(1, COMBINED, &with_setting(&cluster, &cluster.voters(3)));
    (2..=3).for_each(|node| cluster.configure(node, "controller", &cluster.voters(3)));
    let [mut node, _others @ ..] = cluster.start([1, 2, 3]);
    create(&node, "t", 1);
    for is_formatted in [false, true] {
        node.terminate();
        fs::remove_dir_all(cluster.data(METADATA)).expect("it is ours");
        if is_formatted {
            printed(cluster.run(1, &["format", "-g", "-t", &cluster.meta(1, "cluster.id")]));
        }
        [node] = cluster.start([1]);
        has(&node, "t");
        assert!(has_metadata(&cluster, METADATA) && !cluster.data(1).join("quorum").exists());
    }
}

#[test]
fn a_single_node_needs_its_metadata_and_keeps_lost_partitions_out_of_their_directory() {
    let cluster = Cluster::new();
    cluster.configure(1, COMBINED, &with_setting(&cluster, ""));
    create(&cluster.start([1])[0], "t", 1);
    let lost = format!("lost.log.dirs={}", cluster.meta(1, "directory.id"));
    fs::remove_dir_all(cluster.data(1)).expect("it is ours");
    cluster.configure(1, COMBINED, &with_setting(&cluster, &lost));
    let [node] = cluster.start([1]);
    eventually(|| node.feed(&["produce", "t"], b"new"));
    assert_eq!(log_dirs(&node), "1:1");
    drop(node);

    let id = cluster.meta(METADATA, "directory.id");
    fs::remove_dir_all(cluster.data(METADATA)).expect("it is ours");
    refused(&cluster.run(1, &["start"]), 1, &[&id]);
    let inside = format!("metadata.log.dir={}/topics", cluster.data(1).display());
    refused(&cluster.run(1, &["start", "--set", &inside]), 2, &["is within or around"]);
}
