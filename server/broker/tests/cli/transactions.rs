//! `corelog transaction`, of transactions that a producer has left open.

use corelog_core::id::{ProducerEpoch, ProducerId, Timestamp};
use corelog_core::record::{BatchBuilder, Codec, NewRecord, Sequence};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use serde_json::json;

use crate::broker::{BrokerProcess, Directory};
use crate::wire::RawConnection;
use crate::{json, printed, refused};

/// Writes a record to partition 1 of `t`, in a transaction that stays open; its producer.
fn open(broker: &BrokerProcess) -> i64 {
    let mut connection = RawConnection::open(broker.address());
    let begins = InitProducerIdRequest {
        transactional_id: Some("orders".into()),
        transaction_timeout_ms: 600_000,
        ..Default::default()
    };
    let producer = connection.call(4, &begins);
    assert_eq!(producer.error_code, ErrorCode::None);
    // From this version on that makes the partition a part of the transaction.
    assert_eq!(write(&mut connection, 12, &producer), ErrorCode::None);
    producer.producer_id
}

/// Sends the first record of `orders` to partition 1 of `t`.
pub(crate) fn write(
    connection: &mut RawConnection,
    version: i16,
    producer: &InitProducerIdResponse,
) -> ErrorCode {
    send(connection, version, numbered(producer, 0).transactional())
}

/// Sends one record in such a batch to partition 1 of `t`.
pub(crate) fn send(
    connection: &mut RawConnection,
    version: i16,
    mut batch: BatchBuilder,
) -> ErrorCode {
    let timestamp = Timestamp(1);
    batch.append(NewRecord { timestamp, value: Some(b"v"), ..Default::default() });
    let data = PartitionProduceData { index: 1, records: Some(batch.build().expect("small")) };
    let writes = ProduceRequest {
        transactional_id: Some("orders".into()),
        acks: -1,
        timeout_ms: 10_000,
        topic_data: vec![TopicProduceData {
            name: "t".into(),
            partition_data: vec![data],
            ..Default::default()
        }],
    };
    connection.call(version, &writes).responses[0].partition_responses[0].error_code
}

pub(crate) fn numbered(producer: &InitProducerIdResponse, first: i32) -> BatchBuilder {
    let (id, epoch) = (ProducerId(producer.producer_id), ProducerEpoch(producer.producer_epoch));
    BatchBuilder::new(Codec::None).producer(id, epoch, Sequence(first))
}

#[test]
fn an_open_transaction_is_listed_described_and_aborted() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t", "--partitions", "2"]));
    assert_eq!(printed(broker.ask(&["transaction", "list"])), "no transactions\n");
    let missing = ["there is no transactional id `orders`", "`corelog transaction list`"];
    refused(&broker.ask(&["transaction", "describe", "orders"]), 1, &missing);
    refused(&broker.ask(&["transaction", "abort", "--id", "orders"]), 1, &missing);

    let producer = open(&broker);
    let filters = ["--state", "ongoing", "--producer", &producer.to_string(), "--pattern", "or.*"];
    let listed = json(broker.ask(&[&["transaction", "list", "-o", "json"], &filters[..]].concat()));
    let expected = json!({"id": "orders", "state": "Ongoing", "producer_id": producer});
    assert_eq!(listed["transactions"], json!([expected]));
    let older = broker.ask(&["transaction", "list", "--longer-than", "1h"]);
    assert_eq!(printed(older), "no transactions\n");
    let described = json(broker.ask(&["transaction", "describe", "orders", "-o", "json"]));
    let described = &described["transactions"][0];
    assert_eq!(
        (&described["state"], &described["timeout_ms"]),
        (&"Ongoing".into(), &json!(600_000))
    );
    assert_eq!(described["partitions"], json!({"t": [1]}));
    assert!(described["open_ms"].as_i64().is_some_and(|ms| ms < 60_000), "{described}");

    let aborted = printed(broker.ask(&["transaction", "abort", "--id", "orders"]));
    assert_eq!(aborted, format!("aborted the transaction of producer {producer} in t:1\n"));
    let again = broker.ask(&["transaction", "abort", "--id", "orders"]);
    refused(&again, 1, &["`orders` has no open transaction", "its state is Empty"]);
}

#[test]
fn a_topic_shows_what_is_open_and_where_it_can_be_aborted() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t", "--partitions", "2"]));
    printed(broker.feed(&["produce", "t", "--partition", "1"], b"a\nb\n"));
    let open_in_t = || {
        let mut described = json(broker.ask(&["topic", "describe", "t", "-o", "json"]));
        described["open_transactions"].take()
    };
    assert_eq!(open_in_t(), json!([]));
    // Makes the topic that keeps transactions, and waits for it.
    refused(&broker.ask(&["transaction", "describe", "orders"]), 1, &["there is no"]);
    let producer = open(&broker);
    let found = open_in_t();
    let first = &found[0];
    assert_eq!(found.as_array().map(Vec::len), Some(1), "{found}");
    assert_eq!((&first["partition"], &first["start_offset"]), (&json!(1), &json!(2)));
    assert_eq!(first["producer_id"], producer);
    assert!(first["open_ms"].as_i64().is_some_and(|ms| ms > 0), "{first}");

    let abort = |offset| broker.ask(&["transaction", "abort", "t", "1", "--start-offset", offset]);
    refused(&abort("1"), 1, &["no open transaction begins at offset 1 of partition 1 of `t`"]);
    let aborted = printed(abort("2"));
    assert_eq!(aborted, format!("aborted the transaction of producer {producer} in t:1\n"));
    assert_eq!(open_in_t(), json!([]));
}
