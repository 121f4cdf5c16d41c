//! `corelog cluster resize`, as the hooks of the Helm chart run it.

use serde_json::{Value, json};

use super::moving::{Background, CRAWL, fill, records};
use super::nodes::{Cluster, NO_AUTO_JOIN, PORTS};
use super::operating::{ask, column, finding, healthy, result, status_when};
use crate::{printed, refused};

#[test]
fn a_cluster_shrinks_and_grows_again() {
    let cluster = Cluster::new();
    let voters = [0, 1, 2].map(|id| format!("{id}@{}", cluster.controller(id))).join(",");
    let more = format!("controller.quorum.voters={voters}\nbroker.rack=a");
    (0..3).for_each(|id| cluster.configure(id, "broker,controller", &more));
    let [zero, _one, two] = cluster.start([0, 1, 2]);
    status_when(&zero, |status| column(&status["nodes"], "state") == ["up"; 3]);
    let before = fill(&zero, 3, 3);
    let address = format!("{}:{}{{id}}", cluster.host, (PORTS + 100) / 10);
    let resize = |stage: &str, nodes: u8, controllers: u8| {
        let size = format!("--nodes {nodes} --controllers {controllers}");
        format!("cluster resize {stage} {size} --address {address}")
    };
    let is_undrained = |status: &Value| column(&status["nodes"], "drained") == [false; 3];
    let crowded = ask(&zero, &format!("{} --controllers-per-rack 2", resize("check", 3, 3)));
    assert_eq!(crowded.status.code(), Some(10), "{crowded:?}");

    let prepare = resize("prepare", 2, 1);
    refused(&ask(&zero, &resize("finish", 2, 1)), 1, &["brokers 2 ", "still hold replicas"]);
    printed(ask(&zero, "config set broker all min.insync.replicas=2"));
    refused(&ask(&zero, &prepare), 1, &["broker all min.insync.replicas=1"]);
    printed(ask(&zero, "config set broker all --unset min.insync.replicas"));
    refused(&ask(&zero, &prepare), 1, &["`t` has replication factor 3"]);
    assert!(is_undrained(&healthy(&zero)));

    printed(ask(&zero, "topic alter t --replication-factor 2"));
    let crawling = Background::start(&zero, &format!("{prepare} {CRAWL}"));
    assert!(!is_undrained(&finding(&zero, "reassigning")));
    crawling.terminate();
    status_when(&zero, is_undrained);

    let plan = result(&zero, &prepare);
    let left = ["voters", "leaving", "occupied"].map(|field| plan[field].clone());
    assert_eq!(left, [json!([0]), json!([2]), json!([])]);
    two.terminate();
    result(&zero, &resize("finish", 2, 1));
    status_when(&zero, |status| column(&status["nodes"], "id") == [0, 1]);

    cluster.configure(2, "broker,controller", &format!("{more}\n{NO_AUTO_JOIN}"));
    let _two = cluster.start([2]);
    result(&zero, &resize("finish", 3, 3));
    status_when(&zero, |status| column(&status["quorum"]["voters"], "id").len() == 3);
    assert_eq!(records(&zero), before);
}
