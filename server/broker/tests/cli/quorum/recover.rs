//! `corelog cluster recover`, after a majority is lost.

use std::fs;

use rustix::process::Signal;

use super::nodes::{Cluster, add_as_logged, create, has, stop};
use crate::waits::PATIENCE;
use crate::{printed, refused, text};

#[test]
fn a_survivor_founds_a_new_quorum_with_the_topics() {
    let cluster = Cluster::new();
    cluster.configure_three(&cluster.voters(3));
    let [first, second, third] = cluster.start([1, 2, 3]);
    create(&third, "t", 3);
    let (ask, recover) = (["cluster", "recover"], ["cluster", "recover", "--yes"]);
    refused(&cluster.run(3, &recover), 1, &["in use"]);
    drop((third, first));
    refused(&cluster.run(3, &recover), 1, &["no recovery is needed"]);
    drop(second);
    [1, 2].iter().for_each(|node| fs::remove_dir_all(cluster.data(*node)).expect("it is ours"));

    let unconfirmed = cluster.run(3, &ask);
    refused(&unconfirmed, 1, &["add --yes"]);
    for words in ["1 topic and the brokers [1, 2, 3]", "silent or wiped", "will be lost"] {
        assert!(text(&unconfirmed.stdout).contains(words), "{}", text(&unconfirmed.stdout));
    }
    assert!(printed(cluster.run(3, &recover)).contains("remove `quorum`"));
    let [survivor, mut first, mut second] = cluster.start([3, 1, 2]);
    has(&first, "t");
    add_as_logged(&mut first);
    add_as_logged(&mut second);
    drop(survivor);
    create(&second, "after", 2);
}

/// Removes it from node 1, and follows the remedy of a recovery: a start, which `signal` ends.
fn lose_quorum_directory(cluster: &Cluster, signal: Signal) {
    fs::remove_dir_all(cluster.data(1).join("quorum")).expect("it is ours");
    refused(&cluster.run(1, &["cluster", "recover"]), 1, &["start this node once"]);
    let mut waiting = cluster.launch(1);
    waiting.logs("corelog cluster recover");
    waiting.end(signal, PATIENCE).expect("it ends");
}

#[test]
fn a_sole_voter_without_its_quorum_directory_recovers_from_its_broker() {
    let cluster = Cluster::new();
    cluster.configure(1, "broker,controller", &cluster.servers(1));
    printed(cluster.format(1, &["--standalone"]));
    let [node] = cluster.start([1]);
    create(&node, "t", 1);
    drop(node);
    lose_quorum_directory(&cluster, Signal::KILL);

    printed(cluster.run(1, &["cluster", "recover", "--yes"]));
    let [node] = cluster.start([1]);
    has(&node, "t");
    create(&node, "after", 1);
    stop([node]);
}

#[test]
fn reading_a_brokers_metadata_keeps_a_clean_stop_and_a_crash_apart() {
    for (is_clean, state) in [(true, "state=stopped"), (false, "state=running")] {
        let cluster = Cluster::new();
        cluster.configure(1, "broker,controller", &cluster.servers(1));
        printed(cluster.format(1, &["--standalone"]));
        let [node] = cluster.start([1]);
        create(&node, "t", 1);
        if is_clean {
            stop([node]);
        } else {
            drop(node);
        }
        lose_quorum_directory(&cluster, if is_clean { Signal::TERM } else { Signal::KILL });
        refused(&cluster.run(1, &["cluster", "recover"]), 1, &["add --yes"]);
        let stored = fs::read_to_string(cluster.data(1).join("registration.properties"));
        let stored = stored.expect("it is readable");
        assert!(stored.contains(state) && !stored.contains("broker.epoch=-1"), "{stored}");
    }
}
