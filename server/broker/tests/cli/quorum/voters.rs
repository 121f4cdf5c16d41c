//! Voters with replaced and rolled-back disks, their links, and their part of `cluster status`.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, thread};

use rustix::process::Signal;
use serde_json::Value;

use super::nodes::{Cluster, create, eventually, has};
use super::operating::{ask_controller, column, healthy, leader, signal, status_when, three};
use crate::broker::{BrokerProcess, corelog, run};
use crate::waits::wait_until;
use crate::{printed, text};

/// Starts a node, and waits for one of these texts in its log or its output.
fn start_until(cluster: &Cluster, node: u16, texts: &[&str]) -> BrokerProcess {
    let node = cluster.launch(node);
    wait_until(texts[0], || texts.iter().any(|text| (node.log() + &node.output()).contains(text)));
    node
}

#[test]
fn each_disk_is_replaced_as_soon_as_the_previous_node_is_ready() {
    let cluster = Cluster::new();
    let settings = format!("{}\noffsets.topic.replication.factor=1", cluster.voters(3));
    (1..=3).for_each(|node| cluster.configure(node, "controller", &settings));
    cluster.configure(4, "broker", &settings);
    let [first, second, third, broker] = cluster.start([1, 2, 3, 4]);
    create(&broker, "before", 1);
    let _replaced = [(1, first), (2, second), (3, third)].map(|(id, node)| {
        drop(node);
        fs::remove_dir_all(cluster.data(id)).expect("it is ours");
        cluster.start([id])
    });
    create(&broker, "after", 1);
    has(&broker, "before");
}

#[test]
fn a_wiped_combined_node_votes_when_it_is_ready() {
    let (cluster, [first, second, third]) = three();
    drop(first);
    fs::remove_dir_all(cluster.data(1)).expect("it is ours");
    let _wiped = cluster.start([1]);
    drop(second);
    create(&third, "with-its-vote", 2);
}

#[test]
fn auto_join_adds_a_new_controller_but_not_a_removed_one() {
    let cluster = Cluster::new();
    let settings = format!("{}\ncontroller.quorum.auto.join.enable=true", cluster.servers(1));
    (1..=2).for_each(|node| cluster.configure(node, "controller", &settings));
    printed(cluster.format(1, &["--standalone"]));
    let [first, second] = cluster.start([1, 2]);
    let voters = |status: &Value| column(&status["quorum"]["voters"], "id");
    status_when(&first, |status| voters(status) == [1, 2]);
    eventually(|| ask_controller(&cluster, 1, "cluster remove-voter 2"));
    drop(second);
    let [mut second] = cluster.start([2]);
    second.logged_after("To make it one, run");
    assert_eq!(voters(&healthy(&first)), [1]);
}

#[test]
fn a_restored_copy_and_a_lagging_voter_lose_no_topic_after_a_crash_of_all() {
    let cluster = Cluster::new();
    let wait = "controller.quorum.restart.wait.ms=600000";
    cluster.configure_three(&format!("{}\n{wait}", cluster.voters(3)));
    let [first, second, third] = cluster.start([1, 2, 3]);
    let copy = |from: u16, to: u16| {
        let mut copy = Command::new("cp");
        copy.arg("-aT").args([cluster.data(from), cluster.data(to)]);
        assert!(copy.status().expect("cp runs").success());
    };
    signal(&first, Signal::STOP);
    copy(1, 9);
    signal(&first, Signal::CONT);
    drop(third);
    create(&second, "t", 2);
    drop((first, second));
    copy(9, 1);

    let waits = ["waiting for the voters [2", "corelog ready on"];
    let first = start_until(&cluster, 1, &["listeners: "]);
    let _third = start_until(&cluster, 3, &waits);
    let [second] = cluster.start([2]);
    healthy(&second);
    drop(first);
    printed(cluster.start([1])[0].ask(&["topic", "describe", "t"]));
}

/// Stands for a host name: new connections go to its current target, and open ones stay.
#[derive(Default)]
struct Name {
    target: String,
    /// The target of each connection so far, while the connection is open.
    links: Vec<Option<String>>,
}

fn serve_name(address: &str, target: String) -> Arc<Mutex<Name>> {
    let listener = TcpListener::bind(address).expect("a free port");
    let name = Arc::new(Mutex::new(Name { target, ..Name::default() }));
    let shared = name.clone();
    let pump = |mut from: &TcpStream, mut to: &TcpStream| {
        let _ = to.set_nodelay(true).and_then(|()| io::copy(&mut from, &mut to));
        let _ = to.shutdown(Shutdown::Both);
    };
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let mut name = shared.lock().expect("no panic");
            let Ok(server) = TcpStream::connect(&name.target) else { continue };
            let (index, target, shared) = (name.links.len(), name.target.clone(), shared.clone());
            name.links.push(Some(target));
            thread::spawn(move || {
                thread::scope(|scope| {
                    scope.spawn(|| pump(&server, &client));
                    pump(&client, &server);
                });
                shared.lock().expect("no panic").links[index] = None;
            });
        }
    });
    name
}

/// Configures three controllers that reach each other through names, and returns those.
fn named_controllers(cluster: &Cluster, more: &str) -> [Arc<Mutex<Name>>; 3] {
    let listed = [1, 2, 3].map(|node| format!("{node}@{}", cluster.controller(node + 10)));
    let settings = format!("controller.quorum.voters={}\n{more}", listed.join(","));
    [1, 2, 3].map(|node| {
        cluster.configure(node, "controller", &settings);
        serve_name(&cluster.controller(node + 10), cluster.controller(node))
    })
}

/// A heartbeat every second, and no election during a test.
const PATIENT: &str = "controller.quorum.election.timeout.ms=4000";

#[test]
fn a_link_to_the_wrong_voter_is_closed() {
    let cluster = Cluster::new();
    let names = named_controllers(&cluster, PATIENT);
    let mut nodes = cluster.start([1, 2, 3]).map(Some);
    let leader = leader(nodes[0].as_ref().expect("it runs"));
    let (moved, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let name = || names[usize::from(moved - 1)].lock().expect("no panic");
    name().target = cluster.controller(other);
    nodes[usize::from(moved - 1)] = None;
    let before = name().links.len();
    wait_until("links to the wrong node", || name().links.len() >= before + 2);
    name().target = cluster.controller(moved);
    let [moved] = cluster.start([moved]);
    wait_until("their end", || !name().links.contains(&Some(cluster.controller(other))));
    healthy(&moved);
}

#[test]
fn a_late_heartbeat_keeps_its_connection() {
    let cluster = Cluster::new();
    let names = named_controllers(&cluster, PATIENT);
    let nodes = cluster.start([1, 2, 3]);
    let follower = usize::from(leader(&nodes[0]) % 3);
    let links = || names[follower].lock().expect("no panic").links.clone();
    // One for heartbeats, and one for appends.
    wait_until("two lasting links", || {
        let before = links();
        thread::sleep(Duration::from_millis(500));
        before.iter().flatten().count() == 2 && before == links()
    });
    let before = links();
    signal(&nodes[follower], Signal::STOP);
    thread::sleep(Duration::from_millis(2_500));
    assert_eq!(links()[..before.len()], before);
}

#[test]
fn status_names_the_missing_one_of_three_new_voters_and_one_that_has_just_stopped() {
    let cluster = Cluster::new();
    (1..=3).for_each(|node| cluster.configure(node, "controller", &cluster.voters(3)));
    printed(cluster.format(2, &[]));
    let waiting = [1, 2].map(|node| start_until(&cluster, node, &["waiting for node 3"]));
    let missing = format!("waits for node 3 ({} refuses connections)", cluster.controller(3));
    for node in 1..=2 {
        let page = || ask_controller(&cluster, node, "cluster status").stdout;
        wait_until(&missing, || text(&page()).contains(&missing));
    }
    drop(waiting);

    let mut nodes = Vec::from(cluster.start([1, 2, 3]));
    healthy(&nodes[0]);
    let follower = usize::from(leader(&nodes[0]) % 3);
    drop(nodes.remove(follower));
    let status = status_when(&nodes[0], |_| true);
    assert_eq!(status["nodes"][follower]["state"], "unreachable", "{status}");
    assert_eq!(status["healthy"], false);
}

#[test]
fn status_at_the_closed_port_of_a_new_broker_names_the_missing_voter() {
    let cluster = Cluster::new();
    cluster.configure_three(&cluster.voters(3));
    // The port before the controller's, as 9092 is to 9093.
    let (broker, controller) = (cluster.controller(0), cluster.controller(1));
    let listeners = format!("listeners=PLAINTEXT://{broker},CONTROLLER://{controller}");
    cluster.configure(1, "broker,controller", &format!("{}\n{listeners}", cluster.voters(3)));
    let status = || {
        let mut command = corelog();
        command.args(["cluster", "status", "--bootstrap", &broker]);
        run(command, b"")
    };
    assert!(text(&status().stderr).contains("--controller"));
    let _waiting = [1, 2].map(|id| start_until(&cluster, id, &["waiting for node 3"]));
    wait_until("the missing node", || text(&status().stdout).contains("waits for node 3 ("));
    assert_eq!(status().status.code(), Some(10));
}
