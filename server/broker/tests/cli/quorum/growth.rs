//! A single node with data becomes the founder of a cluster.

use std::fs;

use serde_json::Value;

use super::nodes::{Cluster, create, eventually, has, stop};
use crate::broker::BrokerProcess;
use crate::releases::{self, Fixture};
use crate::{json, printed, refused};

const BOTH: &str = "broker,controller";
const GROW: &[&str] = &["cluster", "grow"];

/// Node 1 as a single node, with records in two partitions and a group's offsets.
fn single_node(cluster: &Cluster, more: &str) -> BrokerProcess {
    cluster.configure(1, BOTH, more);
    let [single] = cluster.start([1]);
    create(&single, "t", 1);
    create(&single, "u", 1);
    printed(single.ask(&["group", "reset", "g", "--topic", "t", "--to", "latest"]));
    single
}

fn check_grown(broker: &BrokerProcess) {
    has(broker, "t");
    has(broker, "u");
    let group = eventually(|| broker.ask(&["group", "describe", "g", "-o", "json"]));
    let group: Value = serde_json::from_str(&group).expect("JSON");
    assert_eq!(group["partitions"][0]["committed"], 1, "{group}");
}

fn check_clean(log: &str) {
    assert!(!log.contains("unclean") && !log.contains("truncat"), "{log}");
}

#[test]
fn a_single_node_grows_when_it_is_restarted_with_several_voters() {
    for has_crashed in [false, true] {
        let cluster = Cluster::new();
        let (first, second) = (cluster.data(1), cluster.root.0.join("second"));
        let two = format!("log.dirs={},{}", first.display(), second.display());
        let single = single_node(&cluster, if has_crashed { &two } else { "" });
        if has_crashed {
            drop(single)
        } else {
            drop(stop([single]))
        }
        let id = cluster.meta(1, "cluster.id");
        cluster.configure_three(&cluster.voters(3));
        if has_crashed {
            refused(&cluster.run(1, &["start"]), 1, &["cannot grow", "name all its directories"]);
            let reversed = format!("log.dirs={},{}", second.display(), first.display());
            cluster.configure(1, BOTH, &format!("{}\n{reversed}", cluster.voters(3)));
        }
        let nodes = cluster.start([1, 2, 3]);
        assert!(nodes[2].line.ends_with(&id), "{}", nodes[2].line);
        check_grown(&nodes[2]);
        printed(nodes[1].ask(&["topic", "alter", "t", "--replication-factor", "3"]));
        let [founder, second, third] = nodes;
        check_clean(&stop([founder]));
        has(&second, "t");
        check_clean(&stop([second, third]));
    }
}

#[test]
fn a_directory_from_before_clusters_stays_single_until_it_is_told_to_grow() {
    for archive in releases::archives() {
        let (cluster, fixture) = (Cluster::new(), Fixture::unpack(&archive));
        if fixture.expected["format"].as_u64() >= Some(6) {
            continue;
        }
        let settings = format!("{}\n{}", cluster.voters(2), releases::SETTINGS.join("\n"));
        let copy = Fixture::unpack(&archive);
        cluster.configure(1, BOTH, &format!("{settings}\nlog.dirs={}", copy.data.0.display()));
        for _ in 0..2 {
            assert!(stop(cluster.start([1])).contains("run `corelog cluster grow`"));
        }
        cluster.configure(1, BOTH, &format!("{settings}\nlog.dirs={}", fixture.data.0.display()));
        cluster.configure(2, BOTH, &settings);
        let grown = json(cluster.run(1, &["cluster", "grow", "-o", "json"]));
        assert_eq!(grown["cluster_id"], fixture.expected["cluster"]);
        let nodes = cluster.start([1, 2]);
        create(&nodes[1], "new", 2);
        releases::wait_for_retention(&nodes[0]);
        releases::check_topics(&fixture, &nodes[0]);
        releases::check_transactions_and_groups(&fixture, &nodes[0]);
        check_clean(&stop(nodes));
    }
}

#[test]
fn a_releases_directory_grows_by_itself_after_a_start_as_a_single_node() {
    for archive in releases::archives() {
        let (cluster, fixture) = (Cluster::new(), Fixture::unpack(&archive));
        let data = format!("log.dirs={}", fixture.data.0.display());
        cluster.configure(1, BOTH, &data);
        stop(cluster.start([1]));
        cluster.configure(1, BOTH, &format!("{data}\n{}", cluster.voters(2)));
        cluster.configure(2, BOTH, &cluster.voters(2));
        let nodes = cluster.start([1, 2]);
        releases::check_topics(&fixture, &nodes[1]);
    }
}

#[test]
fn an_interrupted_growth_is_completed_and_never_runs_as_a_single_node() {
    let cluster = Cluster::new();
    stop([single_node(&cluster, "")]);
    cluster.configure(1, BOTH, &cluster.servers(1));
    printed(cluster.run(1, GROW));
    refused(&cluster.run(1, GROW), 1, &["already"]);

    // The state before the last step.
    let meta = cluster.data(1).join("meta.properties");
    let grown = fs::read_to_string(&meta).expect("readable");
    let (_checksum, grown) = grown.split_once('\n').expect("lines");
    fs::remove_file(meta.with_added_extension("copy")).expect("a cluster's directory has it");
    fs::write(&meta, grown.replace("roles=broker", "roles=broker,controller")).expect("writable");
    let single = ["start", "--set", "controller.quorum.bootstrap.servers="];
    refused(&cluster.run(1, &single), 1, &["completes an interrupted growth"]);
    let [founder] = cluster.start([1]);
    check_grown(&founder);
    check_clean(&stop([founder]));
    refused(&cluster.run(1, &single), 1, &["belongs to a node of cluster"]);
}

#[test]
fn a_growth_that_cannot_work_is_refused_and_leaves_a_single_node() {
    let cluster = Cluster::new();
    let single = single_node(&cluster, "");
    refused(&cluster.run(1, GROW), 1, &["not those of a cluster's"]);
    cluster.configure_three(&cluster.voters(3));
    refused(&cluster.run(1, GROW), 1, &["is in use by process"]);
    refused(&cluster.run(2, GROW), 1, &["has no single node's metadata"]);
    stop([single]);
    let others = cluster.voters(3).replace("=1@", "=4@");
    for setting in ["node.id=2", &others] {
        refused(&cluster.run(1, &["start", "--set", setting]), 1, &["set node.id=1 here"]);
    }
    cluster.configure(2, "controller", &cluster.servers(2));
    printed(cluster.format(2, &["--standalone"]));
    let _other_cluster = cluster.start([2]);
    refused(&cluster.run(1, &["start"]), 1, &["belongs to cluster", "give this node one"]);

    cluster.configure(1, BOTH, "");
    check_grown(&cluster.start([1])[0]);
}
