//! Fixed limits (`docs/reference/limits.md`): large requests are served, and a refusal has an error
//! code and a log line.

use std::io::Write;
use std::net::TcpStream;
use std::ops::Range;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use corelog_core::record::batch::HEADER_LEN;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData};
use corelog_wire::messages::alter_configs::{self, AlterConfigsRequest};
use corelog_wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use corelog_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use corelog_wire::messages::delete_topics::DeleteTopicsRequest;
use corelog_wire::messages::describe_client_quotas::EntityData;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest;
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use corelog_wire::messages::join_group::JoinGroupRequest;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use corelog_wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use corelog_wire::messages::push_telemetry::PushTelemetryRequest;
use corelog_wire::messages::sync_group::SyncGroupRequest;
use corelog_wire::messages::update_features::UpdateFeaturesRequest;
use corelog_wire::text::Str;

use crate::broker::{BrokerProcess, Directory};
use crate::printed;
use crate::wire::RawConnection;

/// Partitions of a large fetch.
const WIDE: i32 = 70_000;

/// Elements that exceed the limit of every API that has one.
const TOO_MANY: usize = 66_000;

const TOPIC: i8 = 2;
const CLIENT_METRICS: i8 = 16;

type Sender = fn(&mut RawConnection) -> ErrorCode;

fn default<T: Default>() -> T {
    T::default()
}

fn names(numbers: Range<i32>) -> impl Iterator<Item = Str> {
    numbers.map(|number| format!("t{number}").into())
}

fn create(connection: &mut RawConnection, name: &str, num_partitions: i32) -> ErrorCode {
    let topic =
        CreatableTopic { name: name.into(), num_partitions, replication_factor: 1, ..default() };
    let request = CreateTopicsRequest { topics: vec![topic], ..default() };
    connection.call(7, &request).topics[0].error_code
}

fn grow(connection: &mut RawConnection, count: i32, times: usize) -> ErrorCode {
    let topic = CreatePartitionsTopic { name: "t".into(), count, assignments: None };
    let request = CreatePartitionsRequest { topics: vec![topic; times], ..default() };
    connection.call(3, &request).results[0].error_code
}

fn fetch_topic(topic: Str, partitions: Range<i32>) -> FetchTopic {
    let of = |partition| FetchPartition { partition, partition_max_bytes: 1000, ..default() };
    FetchTopic { topic, partitions: partitions.map(of).collect(), ..default() }
}

/// The positions of the partitions that have records, in a response with all partitions.
#[track_caller]
fn with_records(response: &FetchResponse) -> Vec<i32> {
    let partitions = || response.responses.iter().flat_map(|topic| &topic.partitions);
    assert_eq!(partitions().filter(|one| one.error_code == ErrorCode::None).count(), WIDE as usize);
    let sizes = (0..).zip(partitions().map(|one| one.records.as_ref()));
    sizes.filter(|(_, records)| records.is_some_and(|r| !r.is_empty())).map(|(at, _)| at).collect()
}

#[test]
fn one_fetch_reads_all_partitions_of_a_large_topic() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let mut connection = RawConnection::open(broker.address());
    assert_eq!(create(&mut connection, "t", 10_000), ErrorCode::None);
    for count in [30_000, 50_000, WIDE] {
        assert_eq!(grow(&mut connection, count, 1), ErrorCode::None);
    }
    let request = |max_wait_ms, max_bytes| {
        let topics = vec![fetch_topic("t".into(), 0..WIDE)];
        FetchRequest { max_wait_ms, max_bytes, min_bytes: 1, topics, ..default() }
    };
    assert!(with_records(&connection.call(12, &request(50, 1000))).is_empty());

    connection.send("test", 12, &request(i32::MAX, 1000));
    thread::sleep(Duration::from_millis(500));
    let mut producer = RawConnection::open(broker.address());
    assert_eq!(produce(&mut producer, WIDE - 1, Codec::None, 100), ErrorCode::None);
    let woken = connection.receive::<FetchRequest>(12).expect("a response");
    assert_eq!(with_records(&woken), [WIDE - 1]);

    assert_eq!(produce(&mut producer, 20_000, Codec::None, 100), ErrorCode::None);
    // Only the first batch of a response may exceed `max_bytes`.
    for (max_bytes, expected) in [(1, &[20_000][..]), (1000, &[20_000, WIDE - 1])] {
        assert_eq!(with_records(&connection.call(12, &request(0, max_bytes))), expected);
    }
}

#[test]
fn a_session_of_several_portions_starves_no_partition() {
    const LAST: i32 = 16_384;
    let directory = Directory::new();
    let settings = ["memory.share.fetches=45", "memory.share.tail=5", "memory.share.dirty=5"];
    let broker = BrokerProcess::start_with(&directory, &settings);
    let mut connection = RawConnection::open(broker.address());
    assert_eq!(create(&mut connection, "t", 10_000), ErrorCode::None);
    assert_eq!(grow(&mut connection, LAST + 1, 1), ErrorCode::None);
    let topics = vec![fetch_topic("t".into(), 0..LAST + 1)];
    let full = FetchRequest { topics, session_epoch: 0, ..default() };
    let session_id = connection.call(12, &full).session_id;
    assert_ne!(session_id, 0);
    for index in [0, LAST] {
        assert_eq!(produce(&mut connection, index, Codec::None, 100), ErrorCode::None);
    }
    // The offsets stay, so both partitions always have a batch, and one of the two fits.
    for (session_epoch, expected) in (1..).zip([0, LAST, 0, LAST]) {
        let request = FetchRequest { session_id, session_epoch, max_bytes: 1, ..default() };
        let response = connection.call(12, &request);
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let read = partitions.filter(|one| one.records.as_ref().is_some_and(|r| !r.is_empty()));
        assert_eq!(Vec::from_iter(read.map(|one| one.partition_index)), [expected]);
    }
}

#[test]
fn one_request_fetches_or_deletes_all_of_many_topics() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let mut connection = RawConnection::open(broker.address());
    for first in (0..WIDE).step_by(10_000) {
        let topic = |name| MetadataRequestTopic { name: Some(name), ..default() };
        let topics = Some(names(first..first + 10_000).map(topic).collect());
        connection
            .call(9, &MetadataRequest { topics, allow_auto_topic_creation: true, ..default() });
    }
    let topics = names(0..WIDE).map(|name| fetch_topic(name, 0..1)).collect();
    assert!(with_records(&connection.call(12, &FetchRequest { topics, ..default() })).is_empty());

    // A topic that is named twice is refused, however far apart the two names are.
    let topic_names = names(0..WIDE).chain(names(0..1)).collect();
    let results = connection.call(5, &DeleteTopicsRequest { topic_names, ..default() }).responses;
    assert_eq!(results.len(), WIDE as usize);
    let failed = results.iter().filter(|result| result.error_code != ErrorCode::None);
    let failed: Vec<_> = failed.map(|result| (result.name.as_deref(), result.error_code)).collect();
    assert_eq!(failed, [(Some("t0"), ErrorCode::InvalidRequest)]);
    let left = connection.call(9, &MetadataRequest { topics: None, ..default() }).topics;
    assert_eq!(Vec::from_iter(left.iter().map(|topic| topic.name.as_deref())), [Some("t0")]);
}

fn batch(codec: Codec, bytes: usize) -> Bytes {
    let mut batch = BatchBuilder::new(codec);
    batch.append(NewRecord { value: Some(&vec![0; bytes]), ..default() });
    batch.build().expect("a batch")
}

fn produce(connection: &mut RawConnection, index: i32, codec: Codec, bytes: usize) -> ErrorCode {
    produce_batch(connection, index, batch(codec, bytes))
}

/// Produces a batch whose compressed stream is `payload`.
fn produce_stream(connection: &mut RawConnection, codec: Codec, payload: &[u8]) -> ErrorCode {
    let mut batch = [&batch(codec, 1)[..HEADER_LEN], payload].concat();
    let length = batch.len() as u32 - 12;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    produce_batch(connection, 0, batch.into())
}

fn produce_batch(connection: &mut RawConnection, index: i32, batch: Bytes) -> ErrorCode {
    let partition_data = vec![PartitionProduceData { index, records: Some(batch) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..default() }];
    let response = connection.call(9, &ProduceRequest { acks: -1, topic_data, ..default() });
    response.responses[0].partition_responses[0].error_code
}

/// Sets one config so many times on each of so many resources of a type.
fn alter(connection: &mut RawConnection, kind: i8, resources: i32, configs: usize) -> ErrorCode {
    let config = |number| AlterableConfig {
        name: if number == 0 { "interval.ms".into() } else { format!("c{number}").into() },
        config_operation: 0,
        value: Some("1000".into()),
    };
    let resource = |resource_name| AlterConfigsResource {
        resource_type: kind,
        resource_name,
        configs: (0..configs).map(config).collect(),
    };
    let resources = names(0..resources).map(resource).collect();
    let request = IncrementalAlterConfigsRequest { resources, validate_only: true };
    connection.call(1, &request).responses.last().expect("a result").error_code
}

fn replace_configs(connection: &mut RawConnection) -> ErrorCode {
    let resources = vec![alter_configs::AlterConfigsResource::default(); TOO_MANY];
    connection.call(2, &AlterConfigsRequest { resources, ..default() }).responses[0].error_code
}

fn alter_quotas(connection: &mut RawConnection, name_bytes: usize, parts: usize) -> ErrorCode {
    let entity_name = Some("x".repeat(name_bytes).into());
    let entity = vec![EntityData { entity_type: "user".into(), entity_name }; parts];
    let entries = vec![EntryData { entity, ops: Vec::new() }];
    connection.call(1, &AlterClientQuotasRequest { entries, ..default() }).entries[0].error_code
}

/// Gives a quota to each of so many users; the result of the last one.
fn set_quotas(connection: &mut RawConnection, users: Range<i32>) -> ErrorCode {
    let entry = |name| EntryData {
        entity: vec![EntityData { entity_type: "user".into(), entity_name: Some(name) }],
        ops: vec![OpData { key: "producer_byte_rate".into(), value: 1e6, remove: false }],
    };
    let request =
        AlterClientQuotasRequest { entries: names(users).map(entry).collect(), ..default() };
    connection.call(1, &request).entries.last().expect("a result").error_code
}

fn push_metrics(connection: &mut RawConnection, bytes: usize) -> ErrorCode {
    let subscribed = connection.call(0, &GetTelemetrySubscriptionsRequest::default());
    let request = PushTelemetryRequest {
        client_instance_id: subscribed.client_instance_id,
        subscription_id: subscribed.subscription_id,
        metrics: vec![0; bytes].into(),
        ..default()
    };
    connection.call(0, &request).error_code
}

/// Commits 4,000 bytes of metadata and fetches them so many times; the result of the last time.
fn fetch_offsets(connection: &mut RawConnection, times: usize) -> ErrorCode {
    connection.call(3, &FindCoordinatorRequest { key: "g".into(), ..default() });
    let committed_metadata = Some("x".repeat(4_000).into());
    let partitions = vec![OffsetCommitRequestPartition { committed_metadata, ..default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..default() }];
    let commit = OffsetCommitRequest { group_id: "g".into(), topics, ..default() };
    assert_eq!(connection.call(8, &commit).topics[0].partitions[0].error_code, ErrorCode::None);
    let group = OffsetFetchRequestGroup { group_id: "g".into(), topics: None, ..default() };
    let request = OffsetFetchRequest { groups: vec![group; times], ..default() };
    connection.call(8, &request).groups.last().expect("a result").error_code
}

fn update_features(connection: &mut RawConnection) -> ErrorCode {
    let request = UpdateFeaturesRequest { feature_updates: vec![default(); TOO_MANY], ..default() };
    connection.call(1, &request).error_code
}

fn join(connection: &mut RawConnection) -> ErrorCode {
    let request = JoinGroupRequest { protocols: vec![default(); TOO_MANY], ..default() };
    connection.call(5, &request).error_code
}

fn sync(connection: &mut RawConnection) -> ErrorCode {
    let request = SyncGroupRequest { assignments: vec![default(); TOO_MANY], ..default() };
    connection.call(3, &request).error_code
}

fn heartbeat(connection: &mut RawConnection) -> ErrorCode {
    let subscribed_topic_names = Some(vec![default(); TOO_MANY]);
    let request = ConsumerGroupHeartbeatRequest { subscribed_topic_names, ..default() };
    connection.call(1, &request).error_code
}

fn begin_session(connection: &mut RawConnection) -> ErrorCode {
    let topics = vec![fetch_topic("t".into(), 0..1)];
    connection.call(12, &FetchRequest { topics, session_epoch: 0, ..default() }).error_code
}

#[test]
fn a_refusal_has_an_error_code_and_one_log_line() {
    use ErrorCode::{InvalidRecord, InvalidRequest, MessageTooLarge, PolicyViolation};
    let cases: [(&str, Sender, ErrorCode); 17] = [
        ("request-elements", |to| grow(to, 2, TOO_MANY), PolicyViolation),
        ("request-elements", |to| alter(to, TOPIC, 1, TOO_MANY), PolicyViolation),
        ("request-elements", replace_configs, PolicyViolation),
        ("request-elements", |to| alter_quotas(to, 1, TOO_MANY), PolicyViolation),
        ("request-elements", update_features, PolicyViolation),
        ("request-elements", join, InvalidRequest),
        ("request-elements", sync, InvalidRequest),
        ("request-elements", heartbeat, InvalidRequest),
        ("metadata-change", |to| create(to, "large", 10_001), PolicyViolation),
        ("metadata-change", |to| grow(to, 20_002, 1), PolicyViolation),
        ("configs", |to| alter(to, TOPIC, 1, 1_001), InvalidRequest),
        ("configured-resources", |to| alter(to, CLIENT_METRICS, 257, 1), PolicyViolation),
        ("quota-name", |to| alter_quotas(to, 513, 1), InvalidRequest),
        ("batch-size", |to| produce(to, 0, Codec::None, 2 << 20), MessageTooLarge),
        ("batch-expansion", |to| produce(to, 0, Codec::Zstd, 17 << 20), InvalidRecord),
        // There is one slot, so the second fetch gets no session.
        ("fetch-sessions", begin_session, ErrorCode::None),
        ("fetch-sessions", begin_session, ErrorCode::None),
    ];
    let directory = Directory::new();
    let settings = [
        "memory.share.requests=65",
        "memory.share.tail=5",
        "memory.share.dirty=5",
        "max.incremental.fetch.session.cache.slots=1",
    ];
    let broker = BrokerProcess::start_with(&directory, &settings);
    printed(broker.ask(&["topic", "create", "t"]));
    let mut connection = RawConnection::open(broker.address());
    for (row, (limit, send, expected)) in cases.iter().enumerate() {
        assert_eq!(send(&mut connection), *expected, "row {row}, {limit}");
    }
    let (_, log) = broker.terminate();
    for (limit, ..) in cases {
        let field = format!("limit=\"{limit}\"");
        let lines: Vec<_> = log.lines().filter(|line| line.contains(&field)).collect();
        // A second line needs a minute between two refusals.
        assert!(matches!(lines.len(), 1 | 2), "{limit}: {log}");
        assert!(lines[0].contains(" WARN ") && lines[0].contains("client=\"test\""), "{log}");
    }
}

/// A broker for each row, since one log line a minute may hide a second limit of the same name.
#[test]
fn a_limit_names_its_cause_in_the_log() {
    use ErrorCode::{CoordinatorLoadInProgress, InvalidRecord, TelemetryTooLarge};
    /// A frame with a window of 256 MiB and one stored block.
    const ZSTD_FRAME: &[u8] = b"\x28\xb5\x2f\xfd\0\x90\x29\0\0hello";
    const EMPTY_GZIP: &[u8] = b"\x1f\x8b\x08\0\0\0\0\0\0\x03\x03\0\0\0\0\0\0\0\0\0";
    let cases: [(&str, &str, Sender, ErrorCode); 4] = [
        (
            "batch-stream",
            "128 MiB",
            |to| produce_stream(to, Codec::Zstd, ZSTD_FRAME),
            InvalidRecord,
        ),
        (
            "batch-stream",
            "empty",
            |to| produce_stream(to, Codec::Gzip, &EMPTY_GZIP.repeat(102)),
            InvalidRecord,
        ),
        ("telemetry-size", "telemetry.max.bytes", |to| push_metrics(to, 1_001), TelemetryTooLarge),
        (
            "response-memory",
            "memory.share.requests",
            |to| fetch_offsets(to, 1_000),
            CoordinatorLoadInProgress,
        ),
    ];
    for (limit, cause, send, expected) in cases {
        let directory = Directory::new();
        let settings = ["memory.share.requests=2", "telemetry.max.bytes=1000"];
        let broker = BrokerProcess::start_with(&directory, &settings);
        let mut connection = RawConnection::open(broker.address());
        assert_eq!(create(&mut connection, "t", 1), ErrorCode::None);
        assert_eq!(send(&mut connection), expected, "{limit}, {cause}");
        let ((_, log), field) = (broker.terminate(), format!("limit=\"{limit}\""));
        assert!(log.lines().any(|line| line.contains(&field) && line.contains(cause)), "{log}");
    }
}

#[test]
fn many_quotas_and_subscriptions_are_accepted() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let mut connection = RawConnection::open(broker.address());
    let quotas = [0..6_000, 6_000..12_000].map(|users| set_quotas(&mut connection, users));
    let subscriptions = alter(&mut connection, CLIENT_METRICS, 256, 1);
    assert_eq!((quotas, subscriptions), ([ErrorCode::None; 2], ErrorCode::None));
}

#[test]
fn an_http_request_with_too_large_a_head_is_logged() {
    let directory = Directory::new();
    let mut broker = BrokerProcess::start_with(&directory, &["http.listener=127.0.0.1:0"]);
    let address = broker.logged_after("metrics and health are at http://");
    let mut socket = TcpStream::connect(address).expect("it listens");
    let head = format!("GET /metrics HTTP/1.1\r\nPadding: {}", "x".repeat(20 << 10));
    socket.write_all(head.as_bytes()).expect("it fits the socket's buffer");
    let fields = broker.logged_after("closed an HTTP connection");
    assert!(fields.contains("its request head is too large"), "{fields}");
}
