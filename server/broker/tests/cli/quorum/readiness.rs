//! `/readyz?include=replicas`, on which a rolling restart waits.

use std::thread;
use std::time::{Duration, Instant};

use super::nodes::{Cluster, create, eventually, stop};
use crate::monitoring::watched::get;

const IN_SYNC: &str = "/readyz?exclude=disk&include=replicas";

#[track_caller]
fn becomes_ready(http: &str) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while let (503, body) = get(http, IN_SYNC) {
        assert!(Instant::now() < deadline, "{body}");
        thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(get(http, IN_SYNC).0, 200);
}

#[test]
fn a_restarted_broker_is_ready_once_its_replicas_are_in_sync() {
    let cluster = Cluster::new();
    let http = [1, 2, 3].map(|node| format!("{}:{}", cluster.host, 21_404 + node));
    for (node, http) in (1..).zip(&http) {
        let more = format!("http.listener={http}\nreplica.fetch.max.bytes=1048576");
        cluster.configure(node, "broker,controller", &format!("{}\n{more}", cluster.voters(3)));
    }
    let [one, two, three] = cluster.start([1, 2, 3]);
    http.iter().for_each(|http| becomes_ready(http));
    create(&one, "t", 3);
    let set = |words: &str| eventually(|| one.ask(&Vec::from_iter(words.split(' '))));
    set("config set topic t follower.replication.throttled.replicas=*");
    set("config set broker 3 follower.replication.throttled.rate=1000");
    stop([three]);
    let records = format!("{}\n", "x".repeat(100_000)).repeat(200);
    eventually(|| one.feed(&["produce", "t"], records.as_bytes()));

    let [three] = cluster.start([3]);
    let (status, body) = get(&http[2], IN_SYNC);
    assert!(status == 503 && body.contains("the replica of t-0 is not in sync"), "{body}");
    assert_eq!(get(&http[2], "/readyz?exclude=running").0, 200);
    assert_eq!(get(&http[2], "/readyz?include=replica").0, 400);
    assert_eq!([get(&http[0], IN_SYNC).0, get(&http[1], IN_SYNC).0], [200, 200]);

    set("config set broker 3 follower.replication.throttled.rate=1000000000");
    becomes_ready(&http[2]);
    let described = set("topic describe t -o json");
    let described: serde_json::Value = serde_json::from_str(&described).expect("JSON");
    let in_sync = described["partitions"][0]["in_sync"].as_array().map(Vec::len);
    assert_eq!(in_sync, Some(3), "{described}");
    drop(two);
    create(&one, "without-a-peer", 2);
    assert_eq!([get(&http[0], IN_SYNC).0, get(&http[2], IN_SYNC).0], [200, 200]);
    drop((one, three));
}
