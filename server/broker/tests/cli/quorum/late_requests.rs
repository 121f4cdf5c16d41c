//! A request on a connection that was silent while its coordinator moved away and back.

use std::thread;
use std::time::{Duration, Instant};

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::end_txn::EndTxnRequest;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use super::nodes::{Cluster, create, eventually, stop};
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

fn wait_for<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(120);
    loop {
        if let Some(found) = attempt() {
            return found;
        }
        assert!(Instant::now() < deadline, "the coordinator has not settled");
        thread::sleep(Duration::from_millis(50));
    }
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
        let id = wait_for(|| Some(finder.call(3, &find).node_id).filter(is_found));
        let open = || RawConnection::open(nodes[id as usize - 1].address());
        let mut silent = open();
        wait_for(|| (ask(&mut silent) == served).then_some(()));

        eventually(|| nodes[0].ask(&["cluster", "drain", &id.to_string()]));
        wait_for(|| (ask(&mut open()) == ErrorCode::NotCoordinator).then_some(()));
        eventually(|| nodes[0].ask(&["cluster", "undrain", &id.to_string()]));
        wait_for(|| (ask(&mut open()) == served).then_some(()));
        assert_eq!(ask(&mut silent), ErrorCode::NotCoordinator);
        wait_for(|| (ask(&mut silent) == served).then_some(()));
    }
    stop(nodes);
}
