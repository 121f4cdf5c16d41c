//! Share fetches of partitions on two shards: the limit of records, the end of a connection, and
//! dead letters. `tests/clients` compares each rule of the protocol with Apache Kafka.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use corelog_wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use corelog_wire::messages::share_fetch::ShareFetchRequest;
use corelog_wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use corelog_wire::uuid::Uuid;

use crate::broker::{BrokerProcess, Directory};
use crate::printed;
use crate::waits::wait_until;
use crate::wire::RawConnection;

const PARTITIONS: i32 = 4;
const REJECT: i8 = 3;

/// A partition, an offset and a delivery count.
type Delivery = (i32, i64, i16);

fn create(broker: &BrokerProcess, name: &str, partitions: i32, configs: &[(&str, &str)]) -> Uuid {
    let config = |&(name, value): &(&str, &str)| CreatableTopicConfig {
        name: name.into(),
        value: Some(value.into()),
    };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: configs.iter().map(config).collect(),
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    RawConnection::open(broker.address()).call(7, &request).topics[0].topic_id
}

/// Makes a group that reads topic `t` from its start.
fn subscribe(broker: &BrokerProcess, group: &str, configs: &[(&str, &str)]) {
    let config = |&(name, value): &(&str, &str)| AlterableConfig {
        name: name.into(),
        config_operation: 0,
        value: Some(value.into()),
    };
    let configs = configs.iter().chain(&[("share.auto.offset.reset", "earliest")]).map(config);
    let (resource_name, configs) = (group.into(), configs.collect());
    let resources = vec![AlterConfigsResource { resource_type: 32, resource_name, configs }];
    let mut connection = RawConnection::open(broker.address());
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    assert_eq!(connection.call(1, &request).responses[0].error_code, ErrorCode::None);
    let heartbeat = ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "first".into(),
        subscribed_topic_names: Some(vec!["t".into()]),
        ..ShareGroupHeartbeatRequest::default()
    };
    let find =
        FindCoordinatorRequest { coordinator_keys: vec![group.into()], ..Default::default() };
    wait_until("an assignment", || {
        connection.call(4, &find);
        let assignment = connection.call(1, &heartbeat).assignment;
        assignment.is_some_and(|assignment| !assignment.topic_partitions.is_empty())
    });
}

struct Worker {
    connection: RawConnection,
    request: ShareFetchRequest,
}

impl Worker {
    fn new(broker: &BrokerProcess, group: &str, member: &str, topic_id: Uuid) -> Worker {
        let partition =
            |partition_index| AcknowledgePartition { partition_index, ..Default::default() };
        let partitions = (0..PARTITIONS).map(partition).collect();
        let request = ShareFetchRequest {
            group_id: Some(group.into()),
            member_id: Some(member.into()),
            max_wait_ms: 200,
            share_acquire_mode: 1,
            topics: vec![AcknowledgeTopic { topic_id, partitions }],
            ..ShareFetchRequest::default()
        };
        Worker { connection: RawConnection::open(broker.address()), request }
    }

    /// One fetch, which rejects some records.
    fn fetch(&mut self, max_records: i32, rejected: &[Delivery]) -> Vec<Delivery> {
        let mut request = ShareFetchRequest { max_records, ..self.request.clone() };
        self.request.share_session_epoch += 1;
        for &(partition, offset, _) in rejected {
            let batch = AcknowledgementBatch {
                first_offset: offset,
                last_offset: offset,
                acknowledge_types: vec![REJECT],
            };
            request.topics[0].partitions[partition as usize].acknowledgement_batches.push(batch);
        }
        let (response, mut deliveries) = (self.connection.call(2, &request), Vec::new());
        assert_eq!(response.error_code, ErrorCode::None);
        for row in response.responses.iter().flat_map(|topic| &topic.partitions) {
            assert_eq!([row.error_code, row.acknowledge_error_code], [ErrorCode::None; 2]);
            for range in &row.acquired_records {
                let delivery = |offset| (row.partition_index, offset, range.delivery_count);
                deliveries.extend((range.first_offset..=range.last_offset).map(delivery));
            }
        }
        assert!(deliveries.len() <= max_records as usize, "{deliveries:?}");
        deliveries
    }

    /// Acquires exactly so many records, in order.
    fn take(&mut self, count: usize) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        wait_until("records", || {
            deliveries.extend(self.fetch((count - deliveries.len()) as i32, &[]));
            deliveries.len() == count
        });
        deliveries.sort_unstable();
        deliveries
    }
}

#[test]
fn locks_outlive_a_replaced_session_and_end_with_its_connection() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory.two());
    let topic = create(&broker, "t", PARTITIONS, &[]);
    for partition in ["0", "1", "2", "3"] {
        printed(broker.feed(&["produce", "t", "--partition", partition], b"a\nb\nc\n"));
    }
    subscribe(&broker, "g", &[]);
    let [mut old, mut new, mut other] =
        ["a", "a", "b"].map(|member| Worker::new(&broker, "g", member, topic));
    let (held, rest) = (old.take(7), other.take(5));
    assert!(held.iter().chain(&rest).all(|(.., count)| *count == 1), "{held:?} {rest:?}");
    assert!(new.fetch(1, &[]).is_empty());
    drop(old);
    assert!(other.fetch(12, &rest).is_empty());
    drop(new);
    let again = Vec::from_iter(held.iter().map(|&(partition, offset, _)| (partition, offset, 2)));
    assert_eq!(other.take(7), again);
}

#[test]
fn rejected_records_become_dead_letters_within_the_size_limit() {
    let directory = Directory::new();
    let settings = ["errors.deadletterqueue.auto.create.topics.enable=true"];
    let broker = BrokerProcess::start_with(&directory.two(), &settings);
    let topic = create(&broker, "t", PARTITIONS, &[]);
    let small = [("errors.deadletterqueue.group.enable", "true"), ("max.message.bytes", "1000")];
    create(&broker, "dlq.small", 1, &small);
    let [a, b, c] = [("a", 400), ("b", 2_000), ("c", 400)].map(|(text, n)| text.repeat(n) + "\n");
    let all = format!("{a}{b}{c}");
    printed(broker.feed(&["produce", "t", "--partition", "3"], all.as_bytes()));
    for (name, expected) in [("dlq.created", all), ("dlq.small", format!("{a}null\n{c}"))] {
        let configs = [
            ("errors.deadletterqueue.topic.name", name),
            ("errors.deadletterqueue.copy.record.enable", "true"),
        ];
        subscribe(&broker, name, &configs);
        let mut worker = Worker::new(&broker, name, "a", topic);
        let held = worker.take(3);
        assert!(worker.fetch(1, &held).is_empty());
        wait_until(name, || broker.ask(&["consume", name]).stdout == expected.as_bytes());
    }
}
