//! Quotas of clients. They are so small here that no machine is slow enough to keep them.

use std::time::{Duration, Instant};

use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode::{self, ThrottlingQuotaExceeded};
use corelog_wire::messages::alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData};
use corelog_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use corelog_wire::messages::delete_topics::DeleteTopicsRequest;
use corelog_wire::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, EntityData,
};
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::metadata::MetadataRequest;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use crate::broker::{BrokerProcess, Directory};
use crate::printed;
use crate::wire::RawConnection;

const PRODUCE: &str = "producer_byte_rate";

/// Of `type=name`, or `type` for its default, separated by blanks.
fn entity(text: &str) -> Vec<EntityData> {
    let part = |part: &str| {
        let (of, name) = part.split_once('=').unzip();
        EntityData { entity_type: of.unwrap_or(part).into(), entity_name: name.map(Into::into) }
    };
    text.split_whitespace().map(part).collect()
}

pub(crate) fn alter(of: &str, key: &str, value: Option<f64>) -> AlterClientQuotasRequest {
    let ops =
        vec![OpData { key: key.into(), value: value.unwrap_or(0.0), remove: value.is_none() }];
    AlterClientQuotasRequest {
        entries: vec![EntryData { entity: entity(of), ops }],
        validate_only: false,
    }
}

/// The name `*` is any.
pub(crate) fn describe(filter: &str, strict: bool) -> DescribeClientQuotasRequest {
    let component = |EntityData { entity_type, entity_name }| match entity_name.as_deref() {
        None => ComponentData { entity_type, match_type: 1, match_name: None },
        Some("*") => ComponentData { entity_type, match_type: 2, match_name: None },
        Some(_) => ComponentData { entity_type, match_type: 0, match_name: entity_name },
    };
    DescribeClientQuotasRequest {
        components: entity(filter).into_iter().map(component).collect(),
        strict,
    }
}

fn open(broker: &BrokerProcess) -> RawConnection {
    RawConnection::open(broker.address())
}

#[track_caller]
fn set(broker: &BrokerProcess, of: &str, key: &str, value: Option<f64>) {
    let result = open(broker).call(1, &alter(of, key, value)).entries.remove(0);
    assert_eq!((result.error_code, result.error_message), (ErrorCode::None, None));
}

/// Produces a little more than 10,000 bytes; the throttle time.
fn produce(connection: &mut RawConnection, client_id: &str) -> i32 {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(NewRecord { value: Some(&[0; 10_000]), ..NewRecord::default() });
    let partition_data = vec![PartitionProduceData { index: 0, records: batch.build().ok() }];
    let topic_data =
        vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    connection.send(client_id, 9, &ProduceRequest { acks: 1, topic_data, ..Default::default() });
    let response = connection.receive::<ProduceRequest>(9).expect("a response");
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::None);
    response.throttle_time_ms
}

#[test]
fn quotas_are_checked_kept_and_found() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    for (of, key, value, remedy) in [
        ("", PRODUCE, 1.0, "name a user"),
        ("group", PRODUCE, 1.0, "Entity types are"),
        ("user ip", PRODUCE, 1.0, "name it alone"),
        ("client-id=", PRODUCE, 1.0, "Give a name"),
        ("ip", PRODUCE, 1.0, "can have connection_creation_rate"),
        ("user", PRODUCE, 0.0, "whole number"),
        ("user", PRODUCE, 1.5, "whole number"),
        ("user", "request_percentage", f64::NAN, "above 0"),
    ] {
        let result = open(&broker).call(1, &alter(of, key, Some(value))).entries.remove(0);
        assert_eq!(result.error_code, ErrorCode::InvalidRequest, "{of} {value}");
        assert!(result.error_message.expect("why").contains(remedy), "{of} {value}");
    }
    for (value, of) in (1..).zip(["client-id", "client-id=a", "client-id=a user", "user"]) {
        set(&broker, of, PRODUCE, Some(f64::from(value)));
    }
    set(&broker, "user", PRODUCE, None);
    set(&broker, "user=alice", PRODUCE, Some(5.0));
    let dry = AlterClientQuotasRequest { validate_only: true, ..alter("client-id", PRODUCE, None) };
    open(&broker).call(0, &dry);
    drop(broker);

    let broker = BrokerProcess::start(&directory);
    for (filter, strict, expected) in [
        ("", false, Some(&[1.0, 2.0, 3.0, 5.0][..])),
        ("user=alice", true, Some(&[5.0])),
        ("", true, Some(&[])),
        ("client-id", false, Some(&[1.0])),
        ("client-id=a", false, Some(&[2.0, 3.0])),
        ("client-id=*", true, Some(&[1.0, 2.0])),
        ("user=* client-id=a", true, Some(&[3.0])),
        ("user user", false, None),
    ] {
        let entries = open(&broker).call(1, &describe(filter, strict)).entries;
        let values = entries.map(|all| Vec::from_iter(all.iter().map(|one| one.values[0].value)));
        assert_eq!(values.as_deref(), expected, "{filter} {strict}");
    }
}

#[test]
fn producers_share_a_quota_over_all_shards() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory.two());
    printed(broker.ask(&["topic", "create", "t"]));
    // At a byte a second each request is a debt of a little more than 10,000 seconds.
    let owed = |client_id| (produce(&mut open(&broker), client_id) + 5_000_000) / 10_000_000;
    set(&broker, "client-id", PRODUCE, Some(1.0));
    set(&broker, "client-id=free", PRODUCE, Some(1e12));
    set(&broker, "user=alice", PRODUCE, Some(1e12));
    (1..=12).for_each(|requests| assert_eq!(owed("a"), requests));
    assert_eq!(["b", "free"].map(owed), [1, 0]);
    set(&broker, "user", PRODUCE, Some(1.0));
    assert_eq!(["a", "b", "free"].map(owed), [1, 2, 3]);
    set(&broker, "user=ANONYMOUS client-id=a", PRODUCE, Some(1e12));
    assert_eq!(["a", "b"].map(owed), [0, 4]);
    assert!(broker.terminate().0.success(), "muted connections end");
}

#[test]
fn a_client_that_does_not_wait_is_muted() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    let mut connection = open(&broker);
    assert_eq!(produce(&mut connection, "a"), 0);
    set(&broker, "client-id=a", PRODUCE, Some(950.0));
    let began = Instant::now();
    produce(&mut connection, "a");
    produce(&mut connection, "b");
    assert!(began.elapsed() > Duration::from_millis(500));

    set(&broker, "client-id=a", PRODUCE, Some(1.0));
    assert!(produce(&mut connection, "a") > 1_000_000);
    set(&broker, "client-id=a", PRODUCE, None);
    assert_eq!(produce(&mut connection, "a"), 0, "the mute ends with its quota");
}

#[test]
fn fetches_and_request_time_are_throttled() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    set(&broker, "user", "consumer_byte_rate", Some(1.0));
    (0..3).for_each(|_| assert_eq!(produce(&mut open(&broker), "test"), 0));
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let fetch = |session_id, session_epoch| {
        let request = FetchRequest {
            session_id,
            session_epoch,
            topics: topics.clone(),
            ..Default::default()
        };
        let response = open(&broker).call(12, &request);
        assert_eq!(response.error_code, ErrorCode::None);
        let owed_batches = (response.throttle_time_ms + 5_000_000) / 10_000_000;
        (response.session_id, response.responses.len(), owed_batches)
    };
    let (session, told, owed) = fetch(0, 0);
    assert_eq!((told, owed), (1, 0));
    assert_eq!([fetch(session, 1), fetch(0, 0)], [(session, 0, 1), (0, 0, 1)], "empty");
    set(&broker, "user", "consumer_byte_rate", None);
    assert_eq!(fetch(session, 2), (session, 1, 0));

    set(&broker, "user", "request_percentage", Some(1e-9));
    let (mut connection, began) = (open(&broker), Instant::now());
    let mut times =
        (0..100).map(|_| connection.call(9, &MetadataRequest::default()).throttle_time_ms);
    let ms = times.find(|ms| *ms > 0).expect("throttled");
    times.next();
    assert!(ms <= 1000 && began.elapsed().as_millis() >= ms as u128 - 1, "{ms}");
}

#[test]
fn mutations_beyond_the_quota_are_refused_to_clients_that_understand_it() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    set(&broker, "client-id", "controller_mutation_rate", Some(0.001));
    let create = |version, names: &[&str], replication_factor| {
        let topic = |name: &&str| CreatableTopic {
            name: (*name).into(),
            num_partitions: 2,
            replication_factor,
            ..Default::default()
        };
        let request =
            CreateTopicsRequest { topics: names.iter().map(topic).collect(), ..Default::default() };
        let response = open(&broker).call(version, &request);
        (
            Vec::from_iter(response.topics.iter().map(|topic| topic.error_code)),
            response.throttle_time_ms > 0,
        )
    };
    assert_eq!(create(7, &["a"], 9), (vec![ErrorCode::InvalidReplicationFactor], false));
    assert_eq!(create(7, &["a", "b"], 1), (vec![ErrorCode::None, ThrottlingQuotaExceeded], true));
    assert_eq!(create(7, &["a"], 1), (vec![ErrorCode::TopicAlreadyExists], false));
    assert_eq!(create(5, &["b"], 1), (vec![ErrorCode::None], true));
    let topics = vec![CreatePartitionsTopic { name: "a".into(), count: 3, assignments: None }];
    let grow = CreatePartitionsRequest { topics, ..Default::default() };
    let delete = DeleteTopicsRequest { topic_names: vec!["b".into()], ..Default::default() };
    for (older, code) in [(0, ThrottlingQuotaExceeded), (1, ErrorCode::None)] {
        assert_eq!(open(&broker).call(3 - older, &grow).results[0].error_code, code);
        assert_eq!(open(&broker).call(5 - older, &delete).responses[0].error_code, code);
    }
}

#[test]
fn an_address_that_connects_too_often_is_cut_off() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory.two());
    set(&broker, "ip=127.0.0.1", "connection_creation_rate", Some(1.0));
    let is_served = || {
        let mut connection = open(&broker);
        connection.send("test", 9, &MetadataRequest::default());
        connection.receive::<MetadataRequest>(9).is_some()
    };
    let began = Instant::now();
    let served = (0..100).take_while(|_| is_served()).count() as u64;
    assert!((10..=12 + began.elapsed().as_secs()).contains(&served), "{served}");
    assert!(is_served(), "the last was held until there was room");
}
