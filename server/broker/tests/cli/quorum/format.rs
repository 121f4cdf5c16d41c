//! `corelog format` for a node with the controller role.

use std::fs;

use super::nodes::{Cluster, ID, create};
use crate::{printed, refused};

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
        (2, "-s -r 4.2", 1, "the metadata of 4.3"),
        (2, "-s -r 4.30", 1, "the metadata of 4.3"),
        (2, "-s -r 4.3 -f metadata.version=30", 1, "give only --release-version"),
        (2, "-s -f metadata.version=29", 1, "have metadata.version 30"),
        (2, "-s -f kraft.version=0", 1, "have kraft.version 1"),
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
