//! The broker's side of mirroring. The test plays the copier.

use std::process::Output;

use corelog_core::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use corelog_core::mirror::CLIENT_ID;
use corelog_core::record::batch::{HEADER_LEN, stamp};
use corelog_core::record::retain::put_empty;
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Sequence};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::broker::{BrokerProcess, Directory};
use crate::waits::wait_until;
use crate::wire::RawConnection;
use crate::{json, printed, refused};

const CREATE: &str = "topic create t --config mirror.name=east --config cleanup.policy=compact";
const SEAL: &str = "topic alter t --unset mirror.name --config mirror.sealed=east:failed-over";

fn ask(broker: &BrokerProcess, line: &str) -> Output {
    broker.ask(&Vec::from_iter(line.split(' ')))
}

fn header_of(batch: &[u8]) -> BatchHeader {
    BatchHeader::parse(batch).expect("a batch")
}

fn batch(mut builder: BatchBuilder, value: &[u8]) -> Vec<u8> {
    let (timestamp, key, value) = (Timestamp(1_000), Some(&b"k"[..]), Some(value));
    builder.append(NewRecord { timestamp, key, value, headers: &[] });
    builder.build().expect("a batch").to_vec()
}

fn plain(value: &[u8]) -> Vec<u8> {
    batch(BatchBuilder::new(Codec::None), value)
}

fn with_producer() -> BatchBuilder {
    let id = ProducerId(0).mirrored();
    BatchBuilder::new(Codec::None).producer(id, ProducerEpoch(0), Sequence(0))
}

/// An empty batch with 2^31 offsets.
fn filler() -> Vec<u8> {
    let mut batch = Vec::new();
    put_empty(&BatchHeader { last_offset_delta: i32::MAX, ..header_of(&plain(b"")) }, &mut batch);
    batch
}

/// Sends each partition its batches, from one offset on. Returns the errors and end offsets.
fn copy(broker: &BrokerProcess, from: i64, all: Vec<Vec<Vec<u8>>>) -> Vec<(ErrorCode, i64)> {
    let partition = |(index, mut batches): (i32, Vec<Vec<u8>>)| {
        let mut at = Offset(from);
        for batch in &mut batches {
            stamp(batch, at, LeaderEpoch(77));
            at = header_of(batch).next_offset();
        }
        PartitionProduceData { index, records: Some(batches.concat().into()) }
    };
    let partition_data = (0..).zip(all).map(partition).collect();
    let topic = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
    let request = ProduceRequest { acks: -1, topic_data: vec![topic], ..Default::default() };
    let mut connection = RawConnection::open(broker.address());
    connection.send(CLIENT_ID, 9, &request);
    let response = connection.receive::<ProduceRequest>(9).expect("a response");
    let answers = response.responses[0].partition_responses.iter();
    answers.map(|answer| (answer.error_code, answer.base_offset)).collect()
}

fn delete(broker: &BrokerProcess, client_id: &str, offset: i64) -> (ErrorCode, i64) {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    let mut connection = RawConnection::open(broker.address());
    connection.send(client_id, 2, &DeleteRecordsRequest { topics, timeout_ms: 60_000 });
    let response = connection.receive::<DeleteRecordsRequest>(2).expect("a response");
    let answer = &response.topics[0].partitions[0];
    (answer.error_code, answer.low_watermark)
}

#[test]
fn each_partition_of_a_copy_gets_its_end_or_its_error() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(ask(&broker, &format!("{CREATE} --partitions 4 --config segment.bytes=1048576")));
    let unmarked = with_producer().producer(ProducerId(0), ProducerEpoch(0), Sequence(0));
    let (all, expected): (Vec<_>, Vec<_>) = [
        (vec![plain(b"small"); 30_000], (ErrorCode::None, 30_000)),
        (vec![plain(b"a"), plain(&vec![7; 10 << 20]), plain(b"b")], (ErrorCode::None, 3)),
        (vec![plain(b"cut")[..65].to_vec()], (ErrorCode::CorruptMessage, -1)),
        (vec![batch(unmarked, b"")], (ErrorCode::InvalidRecord, -1)),
        (vec![plain(b"")], (ErrorCode::UnknownTopicOrPartition, -1)),
    ]
    .into_iter()
    .unzip();
    assert_eq!(copy(&broker, 0, all), expected);
    let expected = [(ErrorCode::OffsetOutOfRange, -1), (ErrorCode::None, 4)];
    assert_eq!(copy(&broker, 3, vec![vec![plain(b"c")]; 2]), expected);
    assert_eq!(printed(ask(&broker, "consume t -p 1")).len(), (10 << 20) + 7);
}

#[test]
fn a_topic_is_read_only_until_its_seal_aborts_the_open_transactions() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(ask(&broker, CREATE));
    let (open, first) = (batch(with_producer().transactional(), b"open"), 1_i64 << 31);
    let copied = copy(&broker, 0, vec![vec![filler(), plain(b"copied"), open]]);
    assert_eq!(copied, [(ErrorCode::None, first + 2)]);
    assert_eq!(delete(&broker, "test", 5), (ErrorCode::PolicyViolation, -1));
    assert_eq!(delete(&broker, CLIENT_ID, 5), (ErrorCode::None, 5));
    drop(broker);

    let broker = BrokerProcess::start(&directory);
    let write = || broker.feed(&["produce", "t", "--key-separator", ":"], b"n:new\n");
    refused(&write(), 1, &["POLICY_VIOLATION", "corelog mirror promote east"]);
    assert_eq!(printed(ask(&broker, "transaction find-hanging")), "no hanging transactions\n");
    let abort = format!("transaction abort t 0 --start-offset {}", first + 1);
    refused(&ask(&broker, &abort), 1, &["POLICY_VIOLATION"]);
    printed(ask(&broker, "config set group g share.auto.offset.reset=earliest"));
    assert_eq!(printed(ask(&broker, "consume t --share-group g -n 1 --idle 60s")), "copied\n");

    let unset = ask(&broker, "topic alter t --unset mirror.name");
    refused(&unset, 1, &["corelog mirror promote east", "corelog mirror failover east"]);
    printed(ask(&broker, SEAL));
    printed(write());
    let read = printed(ask(&broker, "consume t --isolation-level read_committed --offsets"));
    assert_eq!(read, format!("0:{first}\tcopied\n0:{}\tnew\n", first + 3));
    assert_eq!(copy(&broker, first + 4, vec![vec![filler()]]), [(ErrorCode::PolicyViolation, -1)]);
    assert_eq!(delete(&broker, CLIENT_ID, 6), (ErrorCode::PolicyViolation, -1));
}

/// Batches with a valid CRC, each with odd flags, an extreme field or a wrong byte in its record.
fn nonsense() -> Vec<Vec<u8>> {
    let sound = batch(with_producer(), b"v");
    let flags = [1, 2, 3, 4, 0x08, 0x10, 0x20, 0x30, 0x33, 0x40, 0x78, 0x80];
    let mut changes = Vec::from_iter(flags.map(|flags: u8| (22, vec![flags])));
    for (at, len) in [(27, 8), (35, 8), (43, 8), (51, 2), (53, 4)] {
        changes.extend([i64::MIN, i64::MAX, -1].map(|it| (at, it.to_be_bytes()[..len].to_vec())));
    }
    changes.extend((HEADER_LEN..sound.len()).flat_map(|at| [0x7e, 0x7f].map(|it| (at, vec![it]))));
    changes.extend([(23, i32::MAX.to_be_bytes().to_vec()), (60, vec![0])]);
    let changed = |(at, field): (usize, Vec<u8>)| {
        let mut batch = sound.clone();
        batch[at..at + field.len()].copy_from_slice(&field);
        let crc = crc32c::crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
        batch
    };
    changes.into_iter().map(changed).collect()
}

#[test]
fn nonsense_with_a_valid_crc_passes_recovery_searches_and_the_cleaner() {
    let (directory, all) = (Directory::new(), nonsense());
    let start = || BrokerProcess::start_with(&directory, &["log.cleaner.backoff.ms=100"]);
    let (broker, count) = (start(), all.len());
    printed(ask(&broker, &format!("{CREATE} --partitions {count}")));
    let logs = all.into_iter().map(|batch| vec![batch.clone(), batch, filler(), plain(b"last")]);
    let copied = copy(&broker, 0, logs.collect());
    assert!(copied.iter().all(|(error, _)| *error == ErrorCode::None), "{copied:?}");
    drop(broker);

    let broker = start();
    // The search fails in some partitions.
    ask(&broker, "consume t --from @500 -n 1");
    printed(ask(&broker, SEAL));
    wait_until("every log is compacted or uncleanable", || {
        let report = json(ask(&broker, "topic retention t -o json"));
        let mut logs = report["partitions"].as_array().expect("partitions").iter();
        logs.all(|log| ["last_ms_ago", "error"].iter().any(|it| !log["compaction"][*it].is_null()))
    });
    assert!(broker.terminate().0.success());

    let broker = start();
    printed(ask(&broker, "cluster verify"));
    let described = json(ask(&broker, "topic describe t -o json"));
    for (index, (_, end)) in copied.into_iter().enumerate() {
        assert!(described["partitions"][index]["latest"].as_i64() >= Some(end), "{described}");
    }
}
