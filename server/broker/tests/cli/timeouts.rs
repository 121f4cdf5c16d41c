//! Every request with a timeout field, sent with a timeout that has already expired.
//!
//! In Kafka the timeout of Produce and DeleteRecords covers only the wait for followers, and that
//! of ListOffsets only remote storage. UpdateFeatures and ListPartitionReassignments ignore theirs.
//! For the other requests Kafka's controller answers REQUEST_TIMED_OUT if the deadline passes in
//! its queue. Corelog executes those too, as all its releases have.

use corelog_core::id::Timestamp;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use corelog_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use corelog_wire::messages::delete_topics::DeleteTopicsRequest;
use corelog_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use corelog_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use corelog_wire::messages::update_features::UpdateFeaturesRequest;

use crate::broker::{BrokerProcess, Directory};
use crate::features;
use crate::wire::RawConnection;

/// An error code, and the offset in the response if it has one.
type Outcome = (ErrorCode, Option<i64>);

/// Sends a request about topic `t` with this timeout.
type Sender = fn(&mut RawConnection, i32) -> Outcome;

const OK: Outcome = (ErrorCode::None, None);

#[test]
fn a_short_timeout_fails_no_request() {
    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory, &["transaction.state.log.num.partitions=1"]);
    let mut connection = RawConnection::open(broker.address());
    let find = FindCoordinatorRequest { key: "id".into(), key_type: 1, ..Default::default() };
    assert_eq!(connection.call(3, &find).error_code, ErrorCode::None);
    let at = |offset| (ErrorCode::None, Some(offset));
    let out_of_range = (ErrorCode::OffsetOutOfRange, Some(-1));
    let mut wrong = Vec::new();
    for timeout_ms in [i32::MIN, -1, 0, 1] {
        // This one is the timeout of the producer's transactions, and has to be positive.
        let init = if timeout_ms > 0 { OK } else { (ErrorCode::InvalidTransactionTimeout, None) };
        let cases: [(&str, Sender, Outcome); 17] = [
            ("CreateTopics", create_topics, OK),
            ("CreatePartitions", create_partitions, OK),
            ("Produce, acks=all", |to, ms| produce(to, ms, -1), at(0)),
            ("Produce, acks=1", |to, ms| produce(to, ms, 1), at(1)),
            ("Fetch", fetch, at(2)),
            ("DeleteRecords", |to, ms| delete_records(to, ms, 1), at(1)),
            ("ListOffsets", list_offsets, at(1)),
            ("DeleteRecords, below the start", |to, ms| delete_records(to, ms, 0), at(1)),
            ("DeleteRecords, beyond the end", |to, ms| delete_records(to, ms, 3), out_of_range),
            ("DeleteRecords, all", |to, ms| delete_records(to, ms, -1), at(2)),
            ("ElectLeaders", elect_leaders, (ErrorCode::ElectionNotNeeded, None)),
            ("AlterPartitionReassignments", alter_reassignments, OK),
            ("ListPartitionReassignments", list_reassignments, OK),
            ("UpdateFeatures", update_features, OK),
            ("InitProducerId, idempotent", |to, ms| init_producer_id(to, ms, None), OK),
            ("InitProducerId", |to, ms| init_producer_id(to, ms, Some("id")), init),
            ("DeleteTopics", delete_topics, OK),
        ];
        for (name, send, expected) in cases {
            let outcome = send(&mut connection, timeout_ms);
            if outcome != expected {
                wrong.push(format!("{name}, {timeout_ms} ms: {outcome:?}, not {expected:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn create_topics(connection: &mut RawConnection, timeout_ms: i32) -> Outcome {
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms, validate_only: false };
    (connection.call(7, &request).topics[0].error_code, None)
}

fn create_partitions(connection: &mut RawConnection, timeout_ms: i32) -> Outcome {
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 2, assignments: None }];
    let request = CreatePartitionsRequest { topics, timeout_ms, validate_only: false };
    (connection.call(3, &request).results[0].error_code, None)
}

fn produce(connection: &mut RawConnection, timeout_ms: i32, acks: i16) -> Outcome {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(NewRecord { timestamp: Timestamp(1), value: Some(b"v"), ..Default::default() });
    let records = Some(batch.build().expect("a batch"));
    let partition_data = vec![PartitionProduceData { index: 0, records }];
    let topic = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
    let request =
        ProduceRequest { acks, timeout_ms, topic_data: vec![topic], transactional_id: None };
    let response = connection.call(9, &request);
    let partition = &response.responses[0].partition_responses[0];
    (partition.error_code, Some(partition.base_offset))
}

fn fetch(connection: &mut RawConnection, max_wait_ms: i32) -> Outcome {
    let partitions = vec![FetchPartition { fetch_offset: 2, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let request = FetchRequest { max_wait_ms, min_bytes: 1, topics, ..Default::default() };
    let response = connection.call(12, &request);
    let partition = &response.responses[0].partitions[0];
    (partition.error_code, Some(partition.high_watermark))
}

fn delete_records(connection: &mut RawConnection, timeout_ms: i32, offset: i64) -> Outcome {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    let response = connection.call(2, &DeleteRecordsRequest { topics, timeout_ms });
    let partition = &response.topics[0].partitions[0];
    (partition.error_code, Some(partition.low_watermark))
}

fn list_offsets(connection: &mut RawConnection, timeout_ms: i32) -> Outcome {
    const EARLIEST: i64 = -2;
    let partitions = vec![ListOffsetsPartition { timestamp: EARLIEST, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, topics, timeout_ms, isolation_level: 0 };
    let response = connection.call(10, &request);
    let partition = &response.topics[0].partitions[0];
    (partition.error_code, Some(partition.offset))
}

fn elect_leaders(connection: &mut RawConnection, timeout_ms: i32) -> Outcome {
    let topic_partitions = Some(vec![TopicPartitions { topic: "t".into(), partitions: vec![0] }]);
    let request = ElectLeadersRequest { election_type: 0, topic_partitions, timeout_ms };
    (connection.call(2, &request).replica_election_results[0].partition_result[0].error_code, None)
}

fn alter_reassignments(connection: &mut RawConnection, timeout_ms: i32) -> Outcome {
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(vec![1]) }];
    let topics = vec![ReassignableTopic { name: "t".into(), partitions }];
    let request = AlterPartitionReassignmentsRequest { timeout_ms, topics, ..Default::default() };
    (connection.call(0, &request).responses[0].partitions[0].error_code, None)
}

fn list_reassignments(connection: &mut RawConnection, timeout_ms: i32) -> Outcome {
    let request = ListPartitionReassignmentsRequest { timeout_ms, topics: None };
    (connection.call(0, &request).error_code, None)
}

fn update_features(connection: &mut RawConnection, timeout_ms: i32) -> Outcome {
    let request = UpdateFeaturesRequest { timeout_ms, ..features::update(&[("group", 1, 1)]) };
    (connection.call(1, &request).error_code, None)
}

fn init_producer_id(connection: &mut RawConnection, timeout_ms: i32, id: Option<&str>) -> Outcome {
    let request = InitProducerIdRequest {
        transactional_id: id.map(Into::into),
        transaction_timeout_ms: timeout_ms,
        ..Default::default()
    };
    (connection.call(4, &request).error_code, None)
}

fn delete_topics(connection: &mut RawConnection, timeout_ms: i32) -> Outcome {
    let request =
        DeleteTopicsRequest { topic_names: vec!["t".into()], timeout_ms, topics: Vec::new() };
    (connection.call(5, &request).responses[0].error_code, None)
}
