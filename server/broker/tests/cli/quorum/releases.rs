//! The cluster of each release opens whole, with its quorum directories.

use std::fs;

use super::nodes::{Cluster, PORTS, create, eventually};
use crate::broker::{BrokerProcess, Directory};
use crate::releases::{self, Fixture};
use crate::{json, printed, release_services};

/// The address that `tests/releases/make.py` gives the voters.
const HOST: &str = "127.0.6.1";
const AUTHORIZER: &str = "super.users=User:ANONYMOUS\n\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn check(fixture: &Fixture, broker: &BrokerProcess, level: i64) {
    assert!(broker.line.ends_with(fixture.expected["cluster"].as_str().expect("an id")));
    eventually(|| broker.ask(&["cluster", "status"]));
    releases::check_topics(fixture, broker);
    for kind in ["acl", "user"] {
        let listed = json(broker.ask(&[kind, "list", "-o", "json"]));
        assert_eq!(listed, fixture.expected["listings"][kind]);
    }
    let listed = json(broker.ask(&["feature", "list", "-o", "json"]));
    let mut features = listed["features"].as_array().expect("an array").iter();
    assert!(
        features.any(|one| one["name"] == "metadata.version" && one["level"] == level),
        "{listed}"
    );
}

#[test]
fn the_cluster_of_each_release_opens_whole_and_keeps_its_level() {
    let _reserved = releases::reserve(HOST, PORTS);
    for archive in releases::archives_in("clusters", 4) {
        let fixture = Fixture::unpack(&archive);
        let cluster = Cluster { root: Directory(fixture.data.0.clone()), host: HOST.to_owned() };
        let settings =
            releases::SETTINGS.join("\n") + "\n" + release_services::registry_setting(&fixture);
        // A change of leader between a job and its acknowledgement would deliver the job again.
        let settings = settings + "\nauto.leader.rebalance.enable=false";
        cluster.configure_three(&format!("{}\n{AUTHORIZER}\n{settings}", cluster.voters(3)));
        // A voter that could not read its directory would get a new identity.
        let identity =
            |node| fs::read(cluster.data(node).join("quorum/identity")).expect("a voter");
        let identities = [1, 2, 3].map(identity);

        let nodes = cluster.start([1, 2, 3]);
        check(&fixture, &nodes[0], fixture.expected["metadata_version"].as_i64().expect("a level"));
        let events = json(nodes[0].ask(&["topic", "describe", "events", "-o", "json"]));
        let leader = events["partitions"][0]["leader"].as_u64().expect("a leader");
        releases::check_transactions_and_groups(&fixture, &nodes[leader as usize - 1]);
        printed(nodes[1].ask(&["feature", "upgrade", "metadata.version=33"]));
        create(&nodes[1], "new", 3);
        drop(nodes);
        (1..=3).for_each(|node| release_services::check_manifests(&fixture, &cluster.data(node)));

        let mut nodes = cluster.start([1, 2, 3]);
        check(&fixture, &nodes[2], 33);
        release_services::check(&fixture, &mut nodes[2]);
        printed(nodes[2].ask(&["cluster", "verify"]));
        assert_eq!([1, 2, 3].map(identity), identities);
    }
}
