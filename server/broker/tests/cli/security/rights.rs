//! Authorization that the matrix cannot show: changes of rights, sessions, the audit log, quotas.

use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_client::Stream;
use corelog_core::acl::{CLUSTER, Operation, Permission, ResourceType};
use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::record::{BatchBuilder, Codec, NewRecord, Sequence};
use corelog_security::protocol::SecurityProtocol;
use corelog_wire::api::Request;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::acls::{AclCreation, CreateAclsRequest};
use corelog_wire::messages::alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData};
use corelog_wire::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use corelog_wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use corelog_wire::messages::describe_client_quotas::EntityData;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::heartbeat::HeartbeatRequest;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use corelog_wire::uuid::Uuid;

use super::transport::{HTTP, metric};
use super::{ADMIN, Secured, Site, TIMEOUT};
use Operation::{Create, Describe, Read, Write};
use Permission::{Allow, Deny};
use ResourceType::{Cluster, Group, Topic, TransactionalId};

const DENIED: ErrorCode = ErrorCode::TopicAuthorizationFailed;
const BATCH_HEADER_BYTES: usize = 61;

/// A broker with the super user's connection.
struct Fixture {
    broker: Secured,
    admin: Stream,
}

impl Fixture {
    fn start(settings: &[&str]) -> Fixture {
        let broker = Site::new().start(&[SecurityProtocol::SaslPlaintext], settings);
        Fixture { admin: broker.stream(ADMIN), broker }
    }

    fn topic(&mut self, name: &str) -> Uuid {
        let created = call(&mut self.admin, 7, &creation(name, 1)).topics.remove(0);
        assert_eq!(created.error_code, ErrorCode::None);
        created.topic_id
    }

    fn acl(&mut self, permission: Permission, user: &str, right: (Operation, ResourceType, &str)) {
        let creation = AclCreation {
            resource_type: right.1.code(),
            resource_name: right.2.into(),
            principal: format!("User:{user}").into(),
            host: "*".into(),
            operation: right.0.code(),
            permission_type: permission.code(),
            ..AclCreation::default()
        };
        let response = call(&mut self.admin, 3, &CreateAclsRequest { creations: vec![creation] });
        assert_eq!(response.results[0].error_code, ErrorCode::None);
    }

    /// Sets a quota. An entity is `type=name`, or a type for its default.
    fn quota(&mut self, entity: &[&str], key: &str, value: f64) {
        let part = |part: &&str| {
            let (kind, name) = part.split_once('=').map_or((*part, None), |(k, n)| (k, Some(n)));
            EntityData { entity_type: kind.into(), entity_name: name.map(Into::into) }
        };
        let op = OpData { key: key.into(), value, remove: false };
        let entries = vec![EntryData { entity: entity.iter().map(part).collect(), ops: vec![op] }];
        let request = AlterClientQuotasRequest { entries, validate_only: false };
        assert_eq!(call(&mut self.admin, 1, &request).entries[0].error_code, ErrorCode::None);
    }
}

fn call<R: Request>(stream: &mut Stream, version: i16, request: &R) -> R::Response {
    stream.call(version, request).expect("a response")
}

pub(super) fn creation(name: &str, num_partitions: i32) -> CreateTopicsRequest {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}

fn batch(mut builder: BatchBuilder, value: &[u8]) -> Bytes {
    builder.append(NewRecord { value: Some(value), ..NewRecord::default() });
    builder.build().expect("a batch")
}

fn plain(value: &[u8]) -> Bytes {
    batch(BatchBuilder::new(Codec::None), value)
}

fn produce(topic: &str, records: Bytes) -> ProduceRequest {
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(records) }];
    let topic = TopicProduceData { name: topic.into(), partition_data, ..Default::default() };
    ProduceRequest { acks: 1, topic_data: vec![topic], ..Default::default() }
}

fn produced(stream: &mut Stream, request: &ProduceRequest) -> ErrorCode {
    call(stream, 9, request).responses[0].partition_responses[0].error_code
}

fn fetch(topic: &str) -> FetchRequest {
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic: topic.into(), partitions, ..Default::default() }];
    FetchRequest { topics, ..Default::default() }
}

fn fetched(response: &FetchResponse) -> Vec<ErrorCode> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.error_code).collect()
}

#[test]
fn a_change_of_rights_applies_to_open_connections_and_sessions() {
    let mut fixture = Fixture::start(&[]);
    let (mut alice, mut bob) = (fixture.broker.stream("alice"), fixture.broker.stream("bob"));
    fixture.topic("t");
    let request = produce("t", plain(b"v"));
    assert_eq!(produced(&mut alice, &request), DENIED);
    fixture.acl(Allow, "*", (Operation::All, Topic, "t"));
    assert_eq!([(); 2].map(|()| produced(&mut alice, &request)), [ErrorCode::None; 2]);

    let opened = call(&mut alice, 12, &FetchRequest { session_epoch: 0, ..fetch("t") });
    assert!(opened.session_id != 0 && fetched(&opened) == [ErrorCode::None]);
    let next = |session_epoch| FetchRequest {
        session_id: opened.session_id,
        session_epoch,
        ..Default::default()
    };
    // Another principal can neither use nor close the session.
    assert_eq!(call(&mut bob, 12, &next(1)).error_code, ErrorCode::FetchSessionIdNotFound);
    call(&mut bob, 12, &next(-1));
    assert_eq!(fetched(&call(&mut alice, 12, &next(1))), [ErrorCode::None]);

    fixture.acl(Deny, "alice", (Operation::All, Topic, "t"));
    assert_eq!(fetched(&call(&mut alice, 12, &next(2))), [DENIED]);
    assert_eq!(produced(&mut alice, &request), DENIED);
    assert_eq!(produced(&mut bob, &request), ErrorCode::None);
}

#[test]
fn an_oversized_batch_is_denied_before_its_size_counts() {
    // Request memory is 2.56 MiB, so only the head of the larger request is kept.
    let mut fixture = Fixture::start(&["memory.share.requests=2"]);
    let (mut alice, id) = (fixture.broker.stream("alice"), fixture.topic("t"));
    for (bytes, is_skipped) in [(3 << 19, false), (3 << 20, true)] {
        let records = plain(&vec![7; bytes]);
        let answer = |stream: &mut Stream, version: i16, name: &str, topic_id: Uuid| {
            let mut request = produce(name, records.clone());
            request.topic_data[0].topic_id = topic_id;
            let mut topic = call(stream, version, &request).responses.remove(0);
            assert_eq!(&*topic.name, name);
            topic.partition_responses.remove(0)
        };
        let missing = answer(&mut alice, 9, "missing", Uuid::ZERO);
        assert_eq!(missing.error_code, DENIED, "{bytes}");
        for (version, name, topic_id) in [(9, "t", Uuid::ZERO), (13, "", id)] {
            assert_eq!(answer(&mut alice, version, name, topic_id), missing, "{bytes} {version}");
            let allowed = answer(&mut fixture.admin, version, name, topic_id);
            assert_eq!(allowed.error_code, ErrorCode::MessageTooLarge, "{bytes} {version}");
            let why = allowed.error_message.unwrap_or_default();
            assert_eq!(why.contains("this broker takes"), is_skipped, "{bytes} {version}");
        }
    }
}

#[test]
fn a_batch_is_decompressed_only_for_a_client_that_may_write_it() {
    let mut fixture = Fixture::start(&[]);
    fixture.topic("t");
    let transactional = |codec| {
        let builder = BatchBuilder::new(codec);
        builder.producer(ProducerId(7), ProducerEpoch(0), Sequence(0)).transactional()
    };
    // The checksum is right, so only decompression finds the damage.
    let damaged = |builder| {
        let mut bytes = batch(builder, b"v").to_vec();
        bytes[BATCH_HEADER_BYTES..].fill(0x42);
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        Bytes::from(bytes)
    };
    let zeros = vec![0; 64 << 20];
    let batches = [
        (None, batch(BatchBuilder::new(Codec::Zstd), &zeros), "decompress to more than"),
        (None, damaged(BatchBuilder::new(Codec::Gzip)), "not valid gzip"),
        (Some("x"), batch(transactional(Codec::Zstd), &zeros), "decompress to more than"),
        (Some("x"), damaged(transactional(Codec::Gzip)), "not valid gzip"),
    ];
    let (no_id, invalid) =
        (ErrorCode::TransactionalIdAuthorizationFailed, ErrorCode::InvalidRecord);
    // The right that is added, and the errors without and with a transaction.
    for (user, right, codes) in [
        ("alice", (Read, Topic, "t"), [DENIED, no_id]),
        ("alice", (Write, TransactionalId, "x"), [DENIED, DENIED]),
        ("bob", (Write, Topic, "t"), [invalid, no_id]),
        ("bob", (Write, TransactionalId, "x"), [invalid, invalid]),
    ] {
        fixture.acl(Allow, user, right);
        let mut stream = fixture.broker.stream(user);
        stream.set_client_id(user);
        for (id, records, words) in &batches {
            let mut request = produce("t", records.clone());
            request.transactional_id = id.map(Into::into);
            let mut topic = call(&mut stream, 9, &request).responses.remove(0);
            let answer = topic.partition_responses.remove(0);
            let why = answer.error_message.unwrap_or_default();
            let expected = codes[usize::from(id.is_some())];
            assert_eq!(answer.error_code, expected, "{user} {right:?} {id:?} {words}");
            assert_eq!(why.contains(*words), expected == invalid, "{why:?}");
        }
    }
    // The log names the first client whose batch has reached the limit.
    let line = fixture.broker.logged("batch-expansion");
    assert!(line.contains("bob"), "{line}");
}

/// CVE-2018-1288: a fetch with a forged replica id. CVE-2018-17196: a produce that passes as
/// idempotent or transactional.
#[test]
fn forged_requests_need_their_rights() {
    let mut fixture = Fixture::start(&["memory.per.core=128MiB"]);
    let mut alice = fixture.broker.stream("alice");
    fixture.topic("mine");
    fixture.topic("other");
    fixture.acl(Allow, "alice", (Operation::All, Topic, "mine"));
    fixture.acl(Allow, "alice", (Operation::IdempotentWrite, Cluster, CLUSTER));
    let forged = FetchRequest { replica_id: 2, ..fetch("mine") };
    assert_eq!(fetched(&call(&mut alice, 12, &forged)), [DENIED]);

    let numbered =
        || BatchBuilder::new(Codec::None).producer(ProducerId(7), ProducerEpoch(0), Sequence(0));
    let (idempotent, transactional) =
        (batch(numbered(), b"v"), batch(numbered().transactional(), b"v"));
    let no_id = ErrorCode::TransactionalIdAuthorizationFailed;
    for (topic, records, id, expected) in [
        ("mine", idempotent.clone(), None, ErrorCode::None),
        ("other", idempotent, None, DENIED),
        ("mine", transactional.clone(), Some("x"), no_id),
        ("mine", transactional.clone(), None, no_id),
        // A denied batch is not validated.
        ("mine", transactional.slice(..30), Some("x"), no_id),
        ("other", plain(b"v").slice(..30), None, DENIED),
        ("other", Bytes::from(vec![0; 40 << 20]), None, DENIED),
    ] {
        let request =
            ProduceRequest { transactional_id: id.map(Into::into), ..produce(topic, records) };
        assert_eq!(produced(&mut alice, &request), expected, "{topic} {id:?}");
    }
    alice
        .send_one_way(9, &ProduceRequest { acks: 0, ..produce("other", plain(b"v")) })
        .expect("sent");
    assert!(alice.receive_frame().expect_err("closed").is_disconnect());
}

#[test]
fn a_topic_is_created_automatically_only_for_a_client_that_may() {
    let mut fixture = Fixture::start(&["auto.create.topics.enable=true"]);
    let mut alice = fixture.broker.stream("alice");
    let request = |name: &str, allow_auto_topic_creation| {
        let topics =
            Some(vec![MetadataRequestTopic { name: Some(name.into()), ..Default::default() }]);
        MetadataRequest { topics, allow_auto_topic_creation, ..Default::default() }
    };
    let missing = ErrorCode::UnknownTopicOrPartition;
    for (name, rights, expected) in [
        ("a", &[Create][..], (DENIED, missing)),
        ("b", &[Describe], (DENIED, missing)),
        ("c", &[Describe, Create], (ErrorCode::None, ErrorCode::None)),
    ] {
        rights.iter().for_each(|right| fixture.acl(Allow, "alice", (*right, Topic, name)));
        let told = call(&mut alice, 12, &request(name, true)).topics[0].error_code;
        let found = call(&mut fixture.admin, 12, &request(name, false)).topics[0].error_code;
        assert_eq!((told, found), expected, "{name}");
    }
    call(&mut alice, 3, &FindCoordinatorRequest { key: "g".into(), ..Default::default() });
    let offsets = call(&mut fixture.admin, 12, &request("__consumer_offsets", false));
    assert_eq!(offsets.topics[0].error_code, missing);
}

/// CVE-2026-41115: the right that ConsumerGroupDescribe needs is Describe.
#[test]
fn a_pattern_gives_only_topics_that_the_member_may_describe() {
    let mut fixture = Fixture::start(&["offsets.topic.num.partitions=1"]);
    let (mut alice, mut bob) = (fixture.broker.stream("alice"), fixture.broker.stream("bob"));
    let (visible, _) = (fixture.topic("t-visible"), fixture.topic("t-secret"));
    fixture.acl(Allow, "alice", (Read, Group, "g"));
    fixture.acl(Allow, "alice", (Read, Topic, "t-visible"));
    call(&mut alice, 3, &FindCoordinatorRequest { key: "g".into(), ..Default::default() });
    let mut beat = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_regex: Some("t-.*".into()),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let deadline = Instant::now() + TIMEOUT;
    let assigned = loop {
        let response = call(&mut alice, 1, &beat);
        beat.member_epoch = response.member_epoch;
        match response.assignment.map(|assignment| assignment.topic_partitions) {
            Some(topics) if !topics.is_empty() => break topics,
            _ => assert!(Instant::now() < deadline, "no assignment: {:?}", response.error_code),
        }
        thread::sleep(Duration::from_millis(20));
    };
    assert_eq!(Vec::from_iter(assigned.iter().map(|topic| topic.topic_id)), [visible]);

    let describe =
        ConsumerGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() };
    for (right, expected) in [
        ((Operation::DescribeConfigs, Group, "g"), (ErrorCode::GroupAuthorizationFailed, 0)),
        ((Describe, Group, "g"), (DENIED, 0)),
        ((Describe, Topic, "t-visible"), (ErrorCode::None, 1)),
    ] {
        fixture.acl(Allow, "bob", right);
        let group = call(&mut bob, 1, &describe).groups.remove(0);
        assert_eq!((group.error_code, group.members.len()), expected, "{right:?}");
    }
}

#[test]
fn the_audit_log_is_escaped_and_a_flood_of_denials_hides_no_change() {
    let mut fixture = Fixture::start(&[HTTP]);
    let mut alice = fixture.broker.stream("alice");
    fixture.acl(Allow, "alice", (Create, Topic, "new"));
    let group_id = format!("g\"\nforged\x1b[2J{}", "x".repeat(10_000)).into();
    let request = HeartbeatRequest { group_id, ..Default::default() };
    for _ in 0..1_000 {
        assert_eq!(call(&mut alice, 4, &request).error_code, ErrorCode::GroupAuthorizationFailed);
    }
    call(&mut alice, 7, &creation("new", 1));
    let change = fixture.broker.logged("created topic new");
    assert!(
        change.contains(r#"principal="User:alice" host=127.0.0.1 api=CreateTopics"#),
        "{change}"
    );
    let denial = fixture.broker.logged("audit: denied");
    assert!(
        denial.contains(r#"operation=Read resource_type=Group resource="g\"\nforged"#),
        "{denial}"
    );
    assert!(denial.len() < 1_000 && !denial.contains('\x1b'), "{denial}");
    let lines = fixture.broker.log().matches("audit: denied").count() as u64;
    assert!(lines < 500);
    let denials = metric(&fixture.broker, "corelog_authorization_denials_total");
    assert!(denials >= 1_000, "{denials}");
    assert_eq!(metric(&fixture.broker, "corelog_audit_suppressed_total"), denials - lines);
}

#[test]
fn quotas_apply_to_users_in_kafkas_order() {
    let mut fixture = Fixture::start(&[]);
    fixture.topic("t");
    fixture.acl(Allow, "*", (Write, Topic, "t"));
    fixture.acl(Allow, "*", (Create, Cluster, CLUSTER));
    let is_throttled = |fixture: &Fixture, user: &str| {
        let mut stream = fixture.broker.stream(user);
        stream.set_client_id("c");
        call(&mut stream, 9, &produce("t", plain(&[0; 100_000]))).throttle_time_ms > 0
    };
    // From the weakest level on, each overrides the one before.
    let levels: [&[&str]; 8] = [
        &["client-id"],
        &["client-id=c"],
        &["user"],
        &["user", "client-id"],
        &["user", "client-id=c"],
        &["user=alice"],
        &["user=alice", "client-id"],
        &["user=alice", "client-id=c"],
    ];
    for (level, entity) in levels.into_iter().enumerate() {
        let is_low = level % 2 == 1;
        fixture.quota(entity, "producer_byte_rate", if is_low { 100.0 } else { 1e9 });
        assert_eq!(is_throttled(&fixture, "alice"), is_low, "{entity:?}");
    }
    assert!(!is_throttled(&fixture, "bob"));

    // Each user has its own share of a default quota.
    fixture.quota(&["user"], "controller_mutation_rate", 0.01);
    let create = |user, name| {
        call(&mut fixture.broker.stream(user), 7, &creation(name, 5)).topics[0].error_code
    };
    let codes = [create("alice", "a"), create("alice", "b"), create("bob", "c")];
    assert_eq!(codes, [ErrorCode::None, ErrorCode::ThrottlingQuotaExceeded, ErrorCode::None]);
}
