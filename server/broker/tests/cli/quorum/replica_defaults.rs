//! A cluster without settings for replicas.

use super::links::is_replicated;
use super::nodes::{Cluster, eventually};
use super::operating::{ask, finding, status_when};
use crate::waits::wait_until;
use crate::{printed, text};

#[test]
fn three_brokers_give_a_topic_three_replicas_and_a_minimum_of_two() {
    let cluster = Cluster::new();
    cluster.configure(1, "broker,controller", &cluster.servers(1));
    (2..=3).for_each(|node| cluster.configure(node, "broker", &cluster.servers(1)));
    printed(cluster.format(1, &["--standalone"]));
    let [one, two, three] = cluster.start([1, 2, 3]);
    assert!(printed(ask(&one, "topic create t")).contains("replication factor 3"));
    printed(ask(&one, "topic create pair --replication-factor 2"));
    let has_minimum = |of: &str, minimum: &str| {
        let line = format!("config get {of} min.insync.replicas -o json");
        wait_until(&line, || {
            text(&ask(&one, &line).stdout)
                .replace(' ', "")
                .contains(&format!("\"value\":\"{minimum}\""))
        });
    };
    let slip = ask(&one, "config set broker all min.insync.replica=1");
    crate::refused(&slip, 1, &["did you mean `min.insync.replicas`"]);
    has_minimum("topic t", "2");
    has_minimum("topic pair", "1");
    has_minimum("broker 1", "2");

    three.terminate();
    assert!(printed(ask(&one, "topic create later")).contains("replication factor 3"));
    eventually(|| one.feed(&["produce", "t"], b"two in sync"));
    two.terminate();
    finding(&one, "under_min_isr");
    assert!(!is_replicated(&one, "t"));

    printed(ask(&one, "config set broker all min.insync.replicas=1"));
    has_minimum("topic t", "1");
    wait_until("one replica suffices", || is_replicated(&one, "t"));
    let status = finding(&one, "low_min_isr").to_string();
    let remedy = "config set broker all --unset min.insync.replicas";
    assert!(status.contains("of 1: later, t\"") && status.contains(remedy), "{status}");
    printed(ask(&one, remedy));
    has_minimum("topic t", "2");
    status_when(&one, |status| !status.to_string().contains("low_min_isr"));
}
