//! What a refusal of a batch tells besides its error.

use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::record::{BatchBuilder, Codec, NewRecord, Sequence};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::broker::{BrokerProcess, Directory};
use crate::printed;
use crate::wire::RawConnection;

#[test]
fn a_refusal_by_the_log_tells_where_it_starts() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    printed(broker.feed(&["produce", "t"], b"a\nb\nc\n"));
    printed(broker.ask(&["topic", "delete-records", "t", "--before", "2"]));
    let plain = || BatchBuilder::new(Codec::None);
    let numbered = |first| plain().producer(ProducerId(7), ProducerEpoch(0), Sequence(first));
    for (index, mut batch, expected) in [
        (0, numbered(0), (ErrorCode::None, 2)),
        (0, numbered(5), (ErrorCode::OutOfOrderSequenceNumber, 2)),
        (0, plain().control(), (ErrorCode::InvalidRecord, 2)),
        (1, plain(), (ErrorCode::UnknownTopicOrPartition, -1)),
    ] {
        batch.append(NewRecord::default());
        let partition_data = vec![PartitionProduceData { index, records: batch.build().ok() }];
        let topic_data =
            vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
        let request = ProduceRequest { acks: 1, topic_data, ..Default::default() };
        let response = RawConnection::open(broker.address()).call(9, &request);
        let answer = &response.responses[0].partition_responses[0];
        assert_eq!((answer.error_code, answer.log_start_offset), expected);
    }
}

#[test]
fn a_first_batch_without_memory_for_its_recompression_is_not_overtaken() {
    let directory = Directory::new();
    let settings = ["memory.share.requests=1", "compression.type=uncompressed"];
    let broker = BrokerProcess::start_with(&directory, &settings);
    printed(broker.ask(&["topic", "create", "t", "--partitions", "4"]));
    let mut connection = RawConnection::open(broker.address());
    let mut produce = |indexes: std::ops::Range<i32>, first| {
        let builder = BatchBuilder::new(Codec::Lz4);
        let mut batch = builder.producer(ProducerId(7), ProducerEpoch(0), Sequence(first));
        batch.append(NewRecord { value: Some(&vec![0; 600_000]), ..NewRecord::default() });
        let records = batch.build().ok();
        let data = indexes.map(|index| PartitionProduceData { index, records: records.clone() });
        let (name, partition_data) = ("t".into(), data.collect());
        let topic_data = vec![TopicProduceData { name, partition_data, ..Default::default() }];
        let request = ProduceRequest { acks: -1, topic_data, ..Default::default() };
        let response = connection.call(9, &request);
        response.responses[0].partition_responses.last().expect("a partition").error_code
    };
    assert_eq!(produce(0..4, 0), ErrorCode::NotEnoughReplicas);
    assert_eq!(produce(3..4, 1), ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!([0, 1].map(|first| produce(3..4, first)), [ErrorCode::None; 2]);
}
