//! The error codes of transactions: each version gets the one that Kafka gives it.

use std::ops::RangeInclusive;
use std::time::Duration;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use corelog_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::end_txn::EndTxnRequest;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use corelog_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
};
use corelog_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use corelog_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

use crate::broker::{BrokerProcess, Directory};
use crate::transactions::{numbered, send, write};
use crate::wire::RawConnection;
use crate::{json, printed, refused};

const ID: &str = "orders";
const GROUP: &str = "g";
const OFFSET: i64 = 7;
const MAX_TIMEOUT_MS: i32 = 900_000;

/// The name of a request, how it is sent, some versions, and what those are answered.
type Row = (&'static str, fn(&mut Producer, i16) -> ErrorCode, RangeInclusive<i16>, ErrorCode);

/// A producer with a broker of its own. All its requests are about partition 1 of `t`.
struct Producer {
    connection: RawConnection,
    identity: InitProducerIdResponse,
    broker: BrokerProcess,
    _directory: Directory,
}

fn begins(transaction_timeout_ms: i32) -> InitProducerIdRequest {
    let transactional_id = Some(ID.into());
    InitProducerIdRequest { transactional_id, transaction_timeout_ms, ..Default::default() }
}

impl Producer {
    fn start() -> Producer {
        let directory = Directory::new();
        let broker = BrokerProcess::start(&directory);
        printed(broker.ask(&["topic", "create", "t", "--partitions", "2"]));
        let mut connection = RawConnection::open(broker.address());
        // These make the topics that keep groups and transactions.
        connection.call(0, &FindCoordinatorRequest { key: GROUP.into(), ..Default::default() });
        refused(&broker.ask(&["transaction", "describe", ID]), 1, &["there is no"]);
        let identity = connection.call(4, &begins(MAX_TIMEOUT_MS));
        assert_eq!(identity.error_code, ErrorCode::None);
        Producer { connection, identity, broker, _directory: directory }
    }

    #[track_caller]
    fn check(&mut self, rows: &[Row]) {
        for (name, send, versions, expected) in rows {
            for version in versions.clone() {
                assert_eq!(send(self, version), *expected, "{name} {version}");
            }
        }
    }

    fn init(&mut self, version: i16) -> ErrorCode {
        let InitProducerIdResponse { producer_id, producer_epoch, .. } = self.identity;
        let request = InitProducerIdRequest { producer_id, producer_epoch, ..begins(60_000) };
        self.connection.call(version, &request).error_code
    }

    fn add(&mut self, version: i16) -> ErrorCode {
        self.add_or_verify(version, false)
    }

    fn verify(&mut self, version: i16) -> ErrorCode {
        self.add_or_verify(version, true)
    }

    fn add_or_verify(&mut self, version: i16, verify_only: bool) -> ErrorCode {
        let InitProducerIdResponse { producer_id, producer_epoch, .. } = self.identity;
        let topics = vec![AddPartitionsToTxnTopic { name: "t".into(), partitions: vec![1] }];
        let mut request = AddPartitionsToTxnRequest::default();
        let topics = if version <= 3 {
            request.v3_and_below_transactional_id = ID.into();
            request.v3_and_below_producer_id = producer_id;
            request.v3_and_below_producer_epoch = producer_epoch;
            request.v3_and_below_topics = topics;
            self.connection.call(version, &request).results_by_topic_v3_and_below
        } else {
            request.transactions.push(AddPartitionsToTxnTransaction {
                transactional_id: ID.into(),
                producer_id,
                producer_epoch,
                verify_only,
                topics,
            });
            self.connection.call(version, &request).results_by_transaction.remove(0).topic_results
        };
        topics[0].results_by_partition[0].partition_error_code
    }

    fn add_offsets(&mut self, version: i16) -> ErrorCode {
        let InitProducerIdResponse { producer_id, producer_epoch, .. } = self.identity;
        let (transactional_id, group_id) = (ID.into(), GROUP.into());
        let request =
            AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id };
        self.connection.call(version, &request).error_code
    }

    fn produce(&mut self, version: i16) -> ErrorCode {
        write(&mut self.connection, version, &self.identity)
    }

    fn commit_offset(&mut self, version: i16) -> ErrorCode {
        let partitions = vec![TxnOffsetCommitRequestPartition {
            partition_index: 1,
            committed_offset: OFFSET,
            ..Default::default()
        }];
        let request = TxnOffsetCommitRequest {
            transactional_id: ID.into(),
            group_id: GROUP.into(),
            producer_id: self.identity.producer_id,
            producer_epoch: self.identity.producer_epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: "t".into(),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        };
        self.connection.call(version, &request).topics[0].partitions[0].error_code
    }

    fn end(&mut self, version: i16) -> ErrorCode {
        let InitProducerIdResponse { producer_id, producer_epoch, .. } = self.identity;
        let (transactional_id, committed) = (ID.into(), true);
        let request = EndTxnRequest { transactional_id, producer_id, producer_epoch, committed };
        self.connection.call(version, &request).error_code
    }

    fn fetch_offset(&mut self, version: i16, require_stable: bool) -> (ErrorCode, i64) {
        let mut request = OffsetFetchRequest { require_stable, ..Default::default() };
        let partitions = if version <= 7 {
            let topic = OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![1] };
            (request.group_id, request.topics) = (GROUP.into(), Some(vec![topic]));
            self.connection.call(version, &request).topics.remove(0).partitions
        } else {
            let (group_id, topics) = (GROUP.into(), None);
            request.groups.push(OffsetFetchRequestGroup { group_id, topics, ..Default::default() });
            self.connection.call(version, &request).groups[0].topics.remove(0).partitions
        };
        (partitions[0].error_code, partitions[0].committed_offset)
    }
}

#[test]
fn a_replaced_producer_is_fenced_with_a_code_that_it_knows() {
    use ErrorCode::{InvalidProducerEpoch, ProducerFenced};
    let mut producer = Producer::start();
    assert_eq!(producer.connection.call(4, &begins(60_000)).producer_epoch, 1);
    producer.check(&[
        ("InitProducerId", Producer::init, 3..=3, InvalidProducerEpoch),
        ("InitProducerId", Producer::init, 4..=5, ProducerFenced),
        ("AddPartitionsToTxn", Producer::add, 0..=1, InvalidProducerEpoch),
        ("AddPartitionsToTxn", Producer::add, 2..=5, ProducerFenced),
        ("verify only", Producer::verify, 4..=5, ProducerFenced),
        ("AddOffsetsToTxn", Producer::add_offsets, 0..=1, InvalidProducerEpoch),
        ("AddOffsetsToTxn", Producer::add_offsets, 2..=4, ProducerFenced),
        ("EndTxn", Producer::end, 0..=1, InvalidProducerEpoch),
        ("EndTxn", Producer::end, 2..=5, ProducerFenced),
        ("Produce", Producer::produce, 3..=12, InvalidProducerEpoch),
        ("TxnOffsetCommit", Producer::commit_offset, 0..=5, InvalidProducerEpoch),
    ]);
}

#[test]
fn a_partition_that_was_not_added_is_refused_or_added() {
    use ErrorCode::{InvalidTxnState, TransactionAbortable};
    Producer::start().check(&[
        ("EndTxn", Producer::end, 0..=5, InvalidTxnState),
        ("verify only", Producer::verify, 4..=5, TransactionAbortable),
        ("Produce", Producer::produce, 3..=10, InvalidTxnState),
        ("Produce", Producer::produce, 11..=11, TransactionAbortable),
        ("Produce", Producer::produce, 12..=12, ErrorCode::None),
        ("verify only", Producer::verify, 4..=5, ErrorCode::None),
        ("TxnOffsetCommit", Producer::commit_offset, 0..=3, InvalidTxnState),
        ("TxnOffsetCommit", Producer::commit_offset, 4..=4, TransactionAbortable),
        ("TxnOffsetCommit", Producer::commit_offset, 5..=5, ErrorCode::None),
    ]);
}

#[test]
fn an_offset_is_unstable_while_a_transaction_has_one() {
    let mut producer = Producer::start();
    let opens: [Row; 2] = [
        ("AddOffsetsToTxn", Producer::add_offsets, 3..=3, ErrorCode::None),
        ("TxnOffsetCommit", Producer::commit_offset, 3..=3, ErrorCode::None),
    ];
    // An end that comes again is answered when the markers are written.
    let ends: [Row; 1] = [("EndTxn", Producer::end, 2..=3, ErrorCode::None)];
    let (stable, unstable) = ((ErrorCode::None, OFFSET), (ErrorCode::UnstableOffsetCommit, -1));
    producer.check(&opens);
    assert_eq!(producer.fetch_offset(7, true), unstable);
    assert_eq!(producer.fetch_offset(7, false), (ErrorCode::None, -1));
    for (rows, expected) in [(&ends[..], stable), (&opens[..], unstable)] {
        producer.check(rows);
        for version in 1..=10 {
            assert_eq!(producer.fetch_offset(version, false), stable, "version {version}");
        }
        for version in 7..=10 {
            assert_eq!(producer.fetch_offset(version, true), expected, "version {version}");
        }
    }
}

#[test]
fn a_timeout_is_positive_and_at_most_what_the_broker_allows() {
    let mut producer = Producer::start();
    for (timeouts, expected) in [
        (&[-1, 0, MAX_TIMEOUT_MS + 1][..], ErrorCode::InvalidTransactionTimeout),
        (&[1, MAX_TIMEOUT_MS][..], ErrorCode::None),
    ] {
        for ms in timeouts {
            for version in 0..=5 {
                let found = producer.connection.call(version, &begins(*ms)).error_code;
                assert_eq!(found, expected, "{ms} ms in version {version}");
            }
        }
    }
}

/// Without it clients take the older protocol, and say nothing.
#[test]
fn the_second_version_of_transactions_is_finalized() {
    let (client_software_name, client_software_version) = ("test".into(), "1".into());
    let request =
        ApiVersionsRequest { client_software_name, client_software_version, ..Default::default() };
    let features = Producer::start().connection.call(3, &request).finalized_features;
    let found = features.iter().find(|feature| &*feature.name == "transaction.version");
    assert_eq!(found.map(|feature| feature.max_version_level), Some(2));
}

#[test]
fn nobody_is_the_coordinator_before_one_is_looked_for() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let answer = RawConnection::open(broker.address()).call(4, &begins(MAX_TIMEOUT_MS));
    assert_eq!(answer.error_code, ErrorCode::NotCoordinator);
}

#[test]
fn only_in_the_older_protocol_an_unknown_producer_begins_with_any_sequence() {
    let mut producer = Producer::start();
    for (version, expected) in [
        (12, ErrorCode::OutOfOrderSequenceNumber),
        (11, ErrorCode::NotEnoughReplicas),
        (11, ErrorCode::None),
    ] {
        let batch = numbered(&producer.identity, 5).transactional();
        assert_eq!(send(&mut producer.connection, version, batch), expected, "version {version}");
    }
}

#[test]
fn a_partition_waits_for_a_batch_whose_coordinator_could_not_be_asked() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t", "--partitions", "2"]));
    let mut connection = RawConnection::open(broker.address());
    let producer =
        InitProducerIdResponse { producer_id: 7, producer_epoch: 0, ..Default::default() };
    for version in [11, 12] {
        assert_eq!(write(&mut connection, version, &producer), ErrorCode::NotEnoughReplicas);
    }
    // Outside of a transaction, since there is still no coordinator.
    let behind = send(&mut connection, 11, numbered(&producer, 1));
    assert_eq!(behind, ErrorCode::OutOfOrderSequenceNumber);
}

/// Kafka's coordinators keep only one of a producer's results.
#[test]
fn the_markers_of_one_producer_share_a_result() {
    let marker = |producer_id, partition_indexes| WritableTxnMarker {
        producer_id,
        topics: vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes }],
        ..Default::default()
    };
    // More than are appended together.
    let mut markers: Vec<_> = (100..350).map(|id| marker(id, vec![0])).collect();
    markers.push(marker(100, vec![9, 1]));
    let response = Producer::start().connection.call(1, &WriteTxnMarkersRequest { markers });
    assert!(response.markers.iter().map(|result| result.producer_id).eq(100..350));
    for result in response.markers {
        let partitions = result.topics.iter().flat_map(|topic| &topic.partitions);
        let found: Vec<_> = partitions.map(|one| (one.partition_index, one.error_code)).collect();
        let all =
            [(0, ErrorCode::None), (9, ErrorCode::UnknownTopicOrPartition), (1, ErrorCode::None)];
        assert_eq!(found, all[..if result.producer_id == 100 { 3 } else { 1 }]);
    }
}

#[test]
fn each_partition_of_a_wide_marker_gets_its_own_result() {
    let mut producer = Producer::start();
    let mut mark = |producer_epoch, partition_indexes| {
        let topics = vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes }];
        let marker =
            WritableTxnMarker { producer_id: 9, producer_epoch, topics, ..Default::default() };
        let request = WriteTxnMarkersRequest { markers: vec![marker] };
        let response = producer.connection.call(1, &request);
        Vec::from_iter(response.markers[0].topics[0].partitions.iter().map(|one| one.error_code))
    };
    assert_eq!(mark(5, vec![0]), [ErrorCode::None]);
    let pattern = [
        (0, ErrorCode::InvalidProducerEpoch),
        (1, ErrorCode::None),
        (9, ErrorCode::UnknownTopicOrPartition),
        (1, ErrorCode::None),
    ];
    // The appends are submitted in portions, each of which begins at another place in the pattern.
    let (indexes, expected): (Vec<_>, Vec<_>) = pattern.repeat(700).into_iter().unzip();
    assert_eq!(mark(4, indexes), expected);
}

/// The requests and the hang-up arrive together, as after a network partition.
fn deliver_late(broker: &BrokerProcess, send_requests: impl FnOnce(&mut RawConnection)) {
    let mut abandoned = RawConnection::open(broker.address());
    abandoned.call(0, &ApiVersionsRequest::default());
    std::thread::sleep(Duration::from_millis(1_500));

    let pid = Pid::from_raw(broker.pid() as i32).expect("a pid");
    kill_process(pid, Signal::STOP).expect("it runs");
    waitpid(Some(pid), WaitOptions::UNTRACED).expect("it stops");
    send_requests(&mut abandoned);
    let mut socket = abandoned.hang_up();
    kill_process(pid, Signal::CONT).expect("it runs");
    std::io::copy(&mut socket, &mut std::io::sink()).expect("the broker closes it");
}

#[test]
fn a_delayed_end_from_an_abandoned_connection_does_not_end_a_later_transaction() {
    for requests_ahead in [0, 1] {
        let mut producer = Producer::start();
        let InitProducerIdResponse { producer_id, producer_epoch, .. } = producer.identity;
        let end = |committed| {
            let transactional_id = ID.into();
            EndTxnRequest { transactional_id, producer_id, producer_epoch, committed }
        };
        assert_eq!(producer.add(3), ErrorCode::None);
        deliver_late(&producer.broker, |abandoned| {
            for _ in 0..requests_ahead {
                abandoned.send("test", 0, &ApiVersionsRequest::default());
            }
            abandoned.send("test", 3, &end(true));
        });
        let aborted = producer.connection.call(3, &end(false)).error_code;
        assert_eq!(aborted, ErrorCode::None, "{requests_ahead} requests ahead");
    }
}

#[test]
fn a_delayed_marker_from_an_abandoned_connection_is_not_written() {
    let mut producer = Producer::start();
    let request = |partition| {
        let topic = WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![partition] };
        let marker =
            WritableTxnMarker { producer_id: 9, topics: vec![topic], ..Default::default() };
        WriteTxnMarkersRequest { markers: vec![marker] }
    };
    deliver_late(&producer.broker, |abandoned| abandoned.send("test", 1, &request(0)));
    producer.connection.call(1, &request(1));
    let described = json(producer.broker.ask(&["topic", "describe", "t", "-o", "json"]));
    let ends = [0, 1].map(|index| described["partitions"][index]["latest"].as_i64());
    assert_eq!(ends, [Some(0), Some(1)]);
}
