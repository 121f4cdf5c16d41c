//! Batch size limits far above the broker's memory, and batches that do not fit it.

use bytes::Bytes;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::broker::{BrokerProcess, Directory};
use crate::printed;
use crate::wire::RawConnection;

/// Request memory is 2.56 MiB.
const SETTINGS: [&str; 2] = ["memory.share.requests=2", "message.max.bytes=2000000000"];
const FITS: usize = 2 << 20;
const TOO_LARGE: usize = 3 << 20;
const REMEDY: &str = "raise memory.per.core or memory.share.requests";

fn batch(codec: Codec, bytes: usize) -> Bytes {
    let (mut batch, value) = (BatchBuilder::new(codec), vec![7; bytes]);
    batch.append(NewRecord { value: Some(&value), ..NewRecord::default() });
    batch.build().expect("a batch")
}

fn request(topic: &str, batches: &[Bytes]) -> ProduceRequest {
    let partition = |batch: &Bytes| PartitionProduceData { index: 0, records: Some(batch.clone()) };
    let partition_data = batches.iter().map(partition).collect();
    let topic =
        TopicProduceData { name: topic.to_owned().into(), partition_data, ..Default::default() };
    ProduceRequest { acks: 1, topic_data: vec![topic], ..Default::default() }
}

#[test]
fn the_largest_limits_are_accepted_and_a_batch_beyond_the_memory_is_refused() {
    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory, &SETTINGS);
    for words in [
        "topic create plain",
        "topic create expands --config max.message.bytes=2147483647",
        "config set topic expands compression.type=uncompressed",
        "config set topic plain max.message.bytes=2147483647",
        "config set broker all message.max.bytes=2147483647",
    ] {
        printed(broker.ask(&words.split(' ').collect::<Vec<_>>()));
    }
    let mut connection = RawConnection::open(broker.address());
    for (topic, codec, bytes, expected) in [
        ("plain", Codec::None, FITS, (ErrorCode::None, 0)),
        ("plain", Codec::None, TOO_LARGE, (ErrorCode::MessageTooLarge, -1)),
        ("plain", Codec::None, 1, (ErrorCode::None, 1)),
        ("expands", Codec::Lz4, FITS, (ErrorCode::None, 0)),
        ("expands", Codec::Lz4, TOO_LARGE, (ErrorCode::MessageTooLarge, -1)),
        ("expands", Codec::Lz4, 1, (ErrorCode::None, 1)),
    ] {
        let response = connection.call(9, &request(topic, &[batch(codec, bytes)]));
        let answer = &response.responses[0].partition_responses[0];
        assert_eq!((answer.error_code, answer.base_offset), expected, "{topic} {bytes}");
        let names_setting = answer.error_message.as_ref().is_some_and(|why| why.contains(REMEDY));
        assert_eq!(names_setting, bytes == TOO_LARGE, "{answer:?}");
    }
    connection.send(
        "test",
        9,
        &request("plain", &[batch(Codec::None, FITS), batch(Codec::None, FITS)]),
    );
    assert!(connection.receive::<ProduceRequest>(9).is_none());

    let (status, log) = broker.terminate();
    assert!(status.success(), "{log}");
    for said in ["message.max.bytes: this broker takes", "limit=\"batch-memory\"", "does not fit"] {
        assert!(log.lines().any(|line| line.contains(said) && line.contains(REMEDY)), "{log}");
    }
}
