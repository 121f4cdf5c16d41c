//! `corelog cluster status`, `drain`, `undrain`, `add-voter` and `remove-voter`.

use std::fs;
use std::process::Output;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::nodes::{Cluster, NO_AUTO_JOIN, create, eventually, has};
use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::{printed, refused, text};

/// A command against a broker.
pub(super) fn ask(broker: &BrokerProcess, line: &str) -> Output {
    broker.ask(&Vec::from_iter(line.split(' ')))
}

/// The JSON of a successful command.
#[track_caller]
pub(super) fn result(broker: &BrokerProcess, line: &str) -> Value {
    crate::json(ask(broker, &format!("{line} -o json")))
}

pub(super) fn ask_controller(cluster: &Cluster, node: u16, line: &str) -> Output {
    let mut command = corelog();
    command.args(line.split(' ')).args(["--controller", &cluster.controller(node)]);
    run(command, b"")
}

/// The first status that meets a condition. The exit code must agree with each.
#[track_caller]
pub(super) fn status_when(broker: &BrokerProcess, is_expected: impl Fn(&Value) -> bool) -> Value {
    let deadline = Instant::now() + Duration::from_secs(120);
    loop {
        let output = ask(broker, "cluster status --json");
        if let Ok(status) = serde_json::from_slice::<Value>(&output.stdout) {
            assert_eq!(output.status.code(), Some(if status["healthy"] == true { 0 } else { 10 }));
            if is_expected(&status) {
                return status;
            }
        }
        assert!(Instant::now() < deadline, "{}{}", text(&output.stdout), text(&output.stderr));
        thread::sleep(Duration::from_millis(200));
    }
}

#[track_caller]
pub(super) fn healthy(broker: &BrokerProcess) -> Value {
    status_when(broker, |status| status["healthy"] == true)
}

#[track_caller]
pub(super) fn finding(broker: &BrokerProcess, kind: &str) -> Value {
    status_when(broker, |status| column(&status["findings"], "kind").contains(&kind.into()))
}

/// One field of each element.
pub(super) fn column(rows: &Value, field: &str) -> Vec<Value> {
    rows.as_array().into_iter().flatten().map(|row| row[field].clone()).collect()
}

/// Three healthy combined nodes.
pub(super) fn three() -> (Cluster, [BrokerProcess; 3]) {
    let cluster = Cluster::new();
    cluster.configure_three(&format!("{}\noffsets.topic.num.partitions=3", cluster.voters(3)));
    let nodes = cluster.start([1, 2, 3]);
    for node in &nodes {
        status_when(node, |status| column(&status["nodes"], "replicas") == [0, 0, 0]);
        healthy(node);
    }
    (cluster, nodes)
}

/// The id of the active controller.
pub(super) fn leader(broker: &BrokerProcess) -> u16 {
    let status = status_when(broker, |status| status["quorum"].is_object());
    status["quorum"]["leader"].as_u64().expect("an id") as u16
}

pub(super) fn signal(node: &BrokerProcess, signal: Signal) {
    kill_process(Pid::from_raw(node.pid() as i32).expect("a pid"), signal).expect("it runs");
}

#[test]
fn a_single_node_has_a_status_and_nothing_to_move() {
    let directory = Directory::new();
    let node = BrokerProcess::start(&directory);
    create(&node, "t", 1);
    let status = healthy(&node);
    assert_eq!(status["findings"], json!([]));
    assert_eq!(status["nodes"][0]["roles"], json!(["broker", "controller"]));
    assert_eq!(status["nodes"][0]["leaders"], 1);
    assert!(status["nodes"][0]["bytes"].as_u64() > Some(0), "{status}");
    for line in ["cluster balance --throttle 1MiB", "topic alter t --replication-factor 1"] {
        assert!(printed(ask(&node, line)).ends_with("nothing to move\n"), "{line}");
    }
    let add = format!("cluster add-voter 2 --address {}", node.address());
    for (line, words) in [
        ("cluster drain 1", "this is a single node"),
        ("cluster decommission 1", "is the only broker"),
        ("cluster remove-voter 1", "it is the only one"),
        (add.as_str(), "`corelog cluster grow`"),
        ("topic alter t --replication-factor 2", "only 1 broker (1) can take replicas"),
        ("topic alter u --replication-factor 1", "there is no topic `u`"),
    ] {
        refused(&ask(&node, line), 1, &[words]);
    }
}

#[test]
fn status_explains_a_paused_node_and_a_lost_majority() {
    let (cluster, [one, two, three]) = three();
    create(&one, "t", 3);
    assert_eq!(healthy(&one)["findings"], json!([]));
    for node in 1..=3 {
        let page = eventually(|| ask_controller(&cluster, node, "cluster status"));
        assert!(page.contains("ask a broker") && page.contains("follower"), "{page}");
    }

    signal(&three, Signal::STOP);
    let expected = ["voter_silent", "broker_fenced", "under_replicated"];
    let status = status_when(&one, |status| column(&status["findings"], "kind") == expected);
    assert_eq!(column(&status["nodes"], "state"), ["up", "up", "fenced"]);
    let mut command = corelog();
    let both = format!("{},{}", three.address(), one.address());
    command.args(["cluster", "status", "--bootstrap", &both]);
    assert_eq!(run(command, b"").status.code(), Some(10));

    drop(two);
    let explains = |status: &Value| status.to_string().contains("1 of 3 voters can vote");
    assert_eq!(status_when(&one, explains)["findings"][0]["kind"], "no_majority");
    let direct = ask_controller(&cluster, 1, "cluster status");
    assert!(text(&direct.stdout).contains("has no majority"), "{direct:?}");

    signal(&three, Signal::CONT);
    let _two = cluster.start([2]);
    healthy(&one);
}

#[test]
fn a_drained_node_leads_only_where_it_must() {
    let (cluster, nodes) = three();
    let topic = "topic create t --partitions 6 --replication-factor 3";
    printed(ask(&nodes[0], &format!("{topic} --config min.insync.replicas=2")));
    printed(ask(&nodes[0], "topic create alone --partitions 3 --replication-factor 1"));
    refused(&ask(&nodes[0], "cluster drain 9"), 1, &["there is no node 9; the nodes are 1,2,3"]);
    let id = leader(&nodes[0]);
    let (mut nodes, at) = (Vec::from(nodes), usize::from(id - 1));
    let (drained, drain) = (nodes.remove(at), format!("cluster drain {id}"));
    let other = &nodes[0];

    let first = ask(other, &drain);
    assert_eq!(first.status.code(), Some(10), "{first:?}");
    assert!(text(&first.stdout).contains("but leads 1 partition (alone-"), "{first:?}");
    assert!(text(&first.stdout).contains("would be offline"), "{first:?}");
    let status = status_when(other, |status| {
        let has_moved = status["nodes"][at]["leaders"] == 1 && status["quorum"]["leader"] != id;
        status["healthy"] == true && has_moved
    });
    assert_eq!(status["nodes"][at]["drained"], true);

    printed(ask(other, "topic delete alone"));
    assert!(eventually(|| ask(other, &drain)).contains("it is safe to stop"));
    drained.terminate();
    let second = ask(other, &format!("cluster drain {}", id % 3 + 1));
    assert_eq!(second.status.code(), Some(10), "{second:?}");
    for words in ["below min.insync.replicas", "lose its majority"] {
        assert!(text(&second.stdout).contains(words), "{second:?}");
    }
    for node in [id % 3 + 1, id] {
        assert_eq!(result(other, &format!("cluster undrain {node}"))["was_drained"], true);
    }

    let _again = cluster.start([id]);
    healthy(other);
    assert_eq!(result(other, &format!("cluster undrain {id}"))["was_drained"], false);
    status_when(other, |status| column(&status["nodes"], "leaders") == [2, 2, 2]);
}

#[test]
fn only_a_former_identity_is_replaced() {
    let (cluster, [one, _two, three]) = three();
    create(&one, "t", 3);
    let add = format!("cluster add-voter 3 --address {}", cluster.controller(3));
    let identities = |status: Value| column(&status["quorum"]["voters"], "directory_id");
    let before = identities(healthy(&one));
    assert_eq!(result(&one, &add)["change"], "already_voter");
    let elsewhere = format!("cluster add-voter 3 --address {}", cluster.controller(4));
    refused(&ask(&one, &elsewhere), 1, &["is a running voter at"]);

    drop(three);
    finding(&one, "voter_silent");
    refused(&ask(&one, &add), 1, &["does not hear from it", "refuses connections"]);
    refused(&ask(&one, "cluster remove-voter 2"), 1, &["first start or remove voter 3"]);
    assert_eq!(identities(finding(&one, "voter_silent")), before);

    fs::remove_dir_all(cluster.data(3)).expect("removable");
    let three = BrokerProcess::spawn(cluster.command(3, &["start", "--set", NO_AUTO_JOIN]));
    assert!(finding(&one, "voter_wiped").to_string().contains(&add));
    assert_eq!(result(&one, &add)["change"], "replaced");
    let after = identities(healthy(&one));
    assert!(after[..2] == before[..2] && after[2] != before[2], "{after:?}");
    assert_eq!(result(&three, &add)["change"], "already_voter");
    has(&three, "t");
}

#[test]
fn the_leader_is_removed_and_added_through_another_controller() {
    let (cluster, [one, _two, _three]) = three();
    let id = leader(&one);
    let change = |line: &str| {
        let output = ask_controller(&cluster, id % 3 + 1, &format!("{line} -o json"));
        crate::json(output)["change"].clone()
    };
    for expected in ["removed", "not_voter"] {
        assert_eq!(change(&format!("cluster remove-voter {id}")), expected);
    }
    let add = format!("cluster add-voter {id} --address {}", cluster.controller(id));
    let expected = ["two_voters", "not_a_voter"];
    let status = status_when(&one, |status| column(&status["findings"], "kind") == expected);
    assert!(status.to_string().contains(&add), "{status}");
    let to_broker = format!("cluster add-voter {id} --address {}", one.address());
    refused(&ask(&one, &to_broker), 1, &["is a broker's listener"]);
    assert_eq!(change(&add), "added");
    status_when(&one, |status| status["findings"] == json!([]));
}
