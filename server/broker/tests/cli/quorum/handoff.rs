//! The connections of followers move to the leader's shard that owns their partitions.

use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::nodes::{Cluster, eventually, stop};
use crate::monitoring::watched::get;
use crate::wire::RawConnection;

/// Each of three nodes leads one for each of its four shards.
const PARTITIONS: i32 = 12;

/// Each is at least one fetch of each lane: more than two windows of a connection.
const REQUESTS: usize = 200;

fn handoffs(http: &str) -> f64 {
    let (_, response) = get(http, "/metrics");
    let series = response.lines().filter(|line| line.starts_with("corelog_connection_handoffs"));
    series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
}

#[test]
fn replication_continues_while_followers_move() {
    let cluster = Cluster::new();
    let more = "shards.per.core=4\nmin.insync.replicas=3\nhttp.listener=127.0.0.1:0";
    cluster.configure_three(&format!("{}\n{more}", cluster.voters(3)));
    (1..=3).for_each(|node| assert!(cluster.format(node, &[]).status.success()));
    let mut nodes = cluster.start([1, 2, 3]);
    let http = nodes[0].logged_after("metrics and health are at http://");
    let create = format!("topic create t --partitions {PARTITIONS} --replication-factor 3");
    eventually(|| {
        // An attempt that has failed may have created it.
        let created = nodes[0].ask(&create.split(' ').collect::<Vec<_>>());
        if created.status.success() { created } else { nodes[0].ask(&["topic", "describe", "t"]) }
    });
    for partition in 0..PARTITIONS {
        let produce = ["produce", "t", "--partition", &partition.to_string()];
        eventually(|| nodes[0].feed(&produce, b"first\n"));
    }

    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(NewRecord::default());
    let records = batch.build().ok();
    let data = |index| PartitionProduceData { index, records: records.clone() };
    let partition_data = (0..PARTITIONS).map(data).collect();
    let topic = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 120_000,
        topic_data: vec![topic],
        ..Default::default()
    };
    let mut acknowledged = 0;
    for _ in 0..REQUESTS {
        // A new connection each time, so that only followers move.
        let response = RawConnection::open(nodes[0].address()).call(9, &request);
        for partition in &response.responses[0].partition_responses {
            let code = partition.error_code;
            assert!([ErrorCode::None, ErrorCode::NotLeaderOrFollower].contains(&code), "{code:?}");
            acknowledged += usize::from(code == ErrorCode::None);
        }
    }
    assert!(acknowledged >= REQUESTS, "the first node leads a partition");
    // Each of eight lanes began on the right shard with a probability of a quarter.
    assert!(handoffs(&http) > 0.0);
    stop(nodes);
}
