//! `corelog format` for a node with the controller role.

use std::fs;

use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::text::Str;

use super::nodes::{Cluster, ID, create, has};
use crate::wire::RawConnection;
use crate::{printed, refused, text};

const DIRECTORY: &str = "AQEBAQEBAQEBAQEBAQEBAQ";

#[test]
fn flags_that_do_not_fit_are_refused_and_change_nothing() {
    let cluster = Cluster::new();
    cluster.configure(1, "broker,controller", &cluster.voters(3));
    cluster.configure(2, "controller", &cluster.servers(3));
    cluster.configure(4, "broker", &cluster.servers(3));
    let twice = format!("-I 2@a:1:{DIRECTORY},3@b:1:{DIRECTORY}");
    let table = [
        (1, "--standalone", 1, "exclude controller.quorum.voters"),
        (2, "-g", 1, "add --standalone, --initial-controllers or"),
        (2, "-s -N", 2, "cannot be used with"),
        (2, "-I 2@a:1", 1, "is not id@host:port:directory"),
        (2, "-I 2@a:1:AAAAAAAAAAAAAAAAAAAAAA", 1, "is not id@host:port:directory"),
        (2, &twice, 1, "repeats a part"),
        (2, "-s -r 4.2-IV2", 1, "not a known release"),
        (2, "-s -r 4.30", 1, "not a known release"),
        (2, "-s -r 3.3-IV2", 1, "give one from 3.3 to"),
        (2, "-s -r 4.3 -f metadata.version=30", 1, "give only --release-version"),
        (2, "-s -f metadata.version=99", 1, "metadata.version cannot be 99"),
        (2, "-s -f kraft.version=0", 1, "needs controller.quorum.voters"),
        (2, "-s -f kraft.version=2", 1, "kraft.version cannot be 2"),
        (2, "-s -f group.version", 1, "as NAME=LEVEL"),
        (2, "-s -f group.version=0 -f group.version=1", 1, "each feature once"),
        (2, "-s -f group.version=9", 1, "group.version"),
        (2, "-s -f colour=1", 1, "colour"),
        (4, "--standalone", 1, "are for a controller"),
    ];
    for (node, flags, code, words) in table {
        refused(&cluster.format(node, &Vec::from_iter(flags.split(' '))), code, &[words]);
        assert!(!cluster.data(node).exists(), "{flags}");
    }
}

#[test]
fn kafkas_stock_file_makes_a_voter_only_with_a_flag() {
    let cluster = Cluster::new();
    let table: [(u16, &[&str], bool); 3] = [
        (1, &[], false),
        (2, &["-s", "-r", "4.3-IV0", "-f", "kraft.version=1", "-f", "group.version=0"], true),
        (3, &["-N"], true),
    ];
    for (node, flags, is_voter) in table {
        let own = format!("controller.quorum.bootstrap.servers={}", cluster.controller(node));
        cluster.configure(node, "broker,controller", &own);
        printed(cluster.format(node, flags));
        assert_eq!(cluster.data(node).join("quorum").exists(), is_voter, "{flags:?}");
        assert_eq!(cluster.meta(node, "process.roles") == "broker", is_voter, "{flags:?}");
        refused(&cluster.format(node, flags), 1, &["add --ignore-formatted"]);
        assert!(printed(cluster.format(node, &[flags, &["-g"]].concat())).starts_with("All"));
    }
}

#[test]
fn a_start_completes_an_interrupted_format_and_no_format_replaces_a_lost_quorum() {
    let cluster = Cluster::new();
    cluster.configure(1, "broker,controller", &cluster.servers(1));
    printed(cluster.format(1, &["--standalone"]));
    fs::remove_file(cluster.data(1).join("meta.properties")).expect("it is formatted");
    refused(&cluster.format(1, &["--standalone"]), 1, &["an interrupted format"]);
    let [node] = cluster.start([1]);
    assert!(node.line.ends_with(ID), "{}", node.line);
    create(&node, "t", 1);
    drop(node);

    let quorum = cluster.data(1).join("quorum");
    fs::remove_dir_all(&quorum).expect("it is ours");
    printed(cluster.format(1, &["--standalone", "--ignore-formatted"]));
    assert!(!quorum.exists());
}

#[test]
fn ids_may_be_any_22_characters() {
    let (cluster, id) = (Cluster::new(), "aaaaabbbbbcccccddddd11");
    cluster.configure(1, "controller", &cluster.servers(1));
    printed(cluster.format(1, &["-I", &format!("1@{}:{id}", cluster.controller(1))]));
    assert_eq!(cluster.meta(1, "directory.id"), "aaaaabbbbbcccccddddd1w");
    cluster.configure(2, "broker,controller", "");
    printed(cluster.run(2, &["format", "-t", id]));
    assert!(cluster.start([2])[0].line.ends_with(id));
}

#[test]
fn a_cluster_begins_at_the_requested_level_or_warns_of_a_higher_one() {
    let table = [
        ("-r 4.2", 30, "metadata.version 30"),
        ("-f metadata.version=21", 30, "at least Kafka 4.3"),
        ("-r 4.3.1 -f kraft.version=0", 30, "kraft.version 1"),
        ("-r 4.4-IV0", 31, ""),
        ("-f metadata.version=32", 32, ""),
        ("-r 4.4", 33, ""),
    ];
    for (flags, level, warning) in table {
        let cluster = Cluster::new();
        cluster.configure(1, "controller", &cluster.voters(1));
        cluster.configure(2, "broker", &cluster.voters(1));
        let output = cluster.format(1, &Vec::from_iter(flags.split(' ')));
        refused(&output, 0, &[warning]);
        assert_eq!(text(&output.stderr).is_empty(), warning.is_empty(), "{flags}");
        let [_controller, broker] = cluster.start([1, 2]);
        let request = ApiVersionsRequest {
            client_software_name: Str::from_static("test"),
            client_software_version: Str::from_static("1"),
            ..Default::default()
        };
        let all = RawConnection::open(broker.address()).call(3, &request).finalized_features;
        let found = all.iter().find(|one| one.name == "metadata.version");
        assert_eq!(found.map(|one| one.max_version_level), Some(level), "{flags}");
    }
}

#[test]
fn a_broker_serves_its_second_disk_after_the_first_is_formatted_again() {
    let cluster = Cluster::new();
    let [a, b] = [8, 9].map(|disk| cluster.data(disk).display().to_string());
    cluster.configure(1, "controller", &cluster.servers(1));
    cluster.configure(2, "broker", &format!("{}\nlog.dirs={a},{b}", cluster.servers(1)));
    printed(cluster.format(1, &["--standalone"]));
    printed(cluster.format(2, &[]));
    let [_controller, broker] = cluster.start([1, 2]);
    ["on-a", "on-b"].iter().for_each(|topic| create(&broker, topic, 1));
    broker.terminate();
    fs::remove_dir_all(&a).expect("it is ours");
    assert!(printed(cluster.format(2, &["--ignore-formatted"])).contains(&a));
    has(&cluster.start([2])[0], "on-b");
}
