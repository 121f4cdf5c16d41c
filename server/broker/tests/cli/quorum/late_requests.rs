//! A request on a connection that was silent for so long that its sender may have retried.

use std::thread;
use std::time::Duration;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::end_txn::EndTxnRequest;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use corelog_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};

use super::links::{assign, configure};
use super::nodes::{Cluster, create, eventually, stop};
use crate::json;
use crate::waits::wait_for;
use crate::wire::RawConnection;

fn commit(connection: &mut RawConnection) -> ErrorCode {
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topic = OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() };
    let request =
        OffsetCommitRequest { group_id: "key".into(), topics: vec![topic], ..Default::default() };
    connection.call(8, &request).topics[0].partitions[0].error_code
}

fn end(connection: &mut RawConnection) -> ErrorCode {
    let request = EndTxnRequest { transactional_id: "key".into(), ..Default::default() };
    connection.call(3, &request).error_code
}

#[test]
fn it_is_refused_and_its_retry_is_served() {
    let cluster = Cluster::new();
    let more = "offsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1\n\
        offsets.topic.replication.factor=3\ntransaction.state.log.replication.factor=3\n\
        leader.imbalance.check.interval.seconds=1";
    cluster.configure_three(&format!("{}\n{more}", cluster.voters(3)));
    let nodes = cluster.start([1, 2, 3]);
    create(&nodes[0], "t", 3);
    type Ask = fn(&mut RawConnection) -> ErrorCode;
    let rows: [(i8, Ask, ErrorCode); 2] =
        [(0, commit, ErrorCode::None), (1, end, ErrorCode::InvalidProducerIdMapping)];
    for (key_type, ask, served) in rows {
        let find = FindCoordinatorRequest { key: "key".into(), key_type, ..Default::default() };
        let mut finder = RawConnection::open(nodes[0].address());
        let is_found = |id: &i32| *id > 0;
        let id =
            wait_for("the coordinator", || Some(finder.call(3, &find).node_id).filter(is_found));
        let open = || RawConnection::open(nodes[id as usize - 1].address());
        let mut silent = open();
        wait_for("the coordinator", || (ask(&mut silent) == served).then_some(()));

        eventually(|| nodes[0].ask(&["cluster", "drain", &id.to_string()]));
        wait_for("the coordinator", || {
            (ask(&mut open()) == ErrorCode::NotCoordinator).then_some(())
        });
        eventually(|| nodes[0].ask(&["cluster", "undrain", &id.to_string()]));
        wait_for("the coordinator", || (ask(&mut open()) == served).then_some(()));
        assert_eq!(ask(&mut silent), ErrorCode::NotCoordinator);
        wait_for("the coordinator", || (ask(&mut silent) == served).then_some(()));
    }
    stop(nodes);
}

/// Sends a marker for each transaction version, in version 1 if all of those are unknown.
fn mark(connection: &mut RawConnection, client_id: &str, versions: &[i8]) -> ErrorCode {
    let marker = |&transaction_version| {
        let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }];
        WritableTxnMarker { producer_id: 9, transaction_version, topics, ..Default::default() }
    };
    let request = WriteTxnMarkersRequest { markers: versions.iter().map(marker).collect() };
    let version = if versions.iter().all(|version| *version == 0) { 1 } else { 2 };
    connection.send(client_id, version, &request);
    let response = connection.receive::<WriteTxnMarkersRequest>(version).expect("a response");
    response.markers[0].topics[0].partitions[0].error_code
}

#[test]
fn a_java_coordinators_marker_after_a_silence_is_written_only_when_retried() {
    const JAVA: &str = "apache-kafka-java";
    const COORDINATOR: &str = "broker-2-txn-marker-sender";
    let cluster = Cluster::new();
    configure(&cluster, 1, "");
    let nodes = cluster.start([1]);
    assign(&nodes[0], "t", &[1]);
    let open = || RawConnection::open(nodes[0].address());
    wait_for("the coordinator", || {
        (mark(&mut open(), "admin", &[1]) == ErrorCode::None).then_some(())
    });
    let end = || {
        let described = json(nodes[0].ask(&["topic", "describe", "t", "-o", "json"]));
        described["partitions"][0]["latest"].as_i64().expect("an offset")
    };
    // The sender's software and client id, the transaction versions, and whether it is refused.
    let rows = [
        (JAVA, COORDINATOR, &[0][..], true),
        (JAVA, COORDINATOR, &[1], true),
        (JAVA, COORDINATOR, &[2, 1], true),
        (JAVA, COORDINATOR, &[2], false),
        (JAVA, "adminclient-1", &[1], false),
        ("corelog", COORDINATOR, &[1], false),
    ];
    for row @ (software, client_id, versions, is_refused) in rows {
        let greeting = ApiVersionsRequest {
            client_software_name: software.into(),
            client_software_version: "1".into(),
            ..Default::default()
        };
        let (mut silent, before) = (open(), end());
        silent.call(3, &greeting);
        thread::sleep(Duration::from_millis(1_500));
        if is_refused {
            let first = mark(&mut silent, client_id, versions);
            assert_eq!(first, ErrorCode::NotLeaderOrFollower, "{row:?}");
            wait_for("the coordinator", || {
                (mark(&mut silent, client_id, versions) == ErrorCode::None).then_some(())
            });
        } else {
            assert_eq!(mark(&mut silent, client_id, versions), ErrorCode::None, "{row:?}");
        }
        assert_eq!(end(), before + versions.len() as i64, "{row:?}");
    }
    stop(nodes);
}
