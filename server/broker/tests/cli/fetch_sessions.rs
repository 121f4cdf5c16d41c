//! Fetch sessions over the wire: one partition of a thousand changes, requests cross each other,
//! and there is a slot less than needed. `tests/clients` compares each rule with Apache Kafka.

use std::thread;
use std::time::{Duration, Instant};

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use corelog_wire::uuid::Uuid;

use crate::broker::{BrokerProcess, Directory};
use crate::printed;
use crate::wire::RawConnection;

const PARTITIONS: i32 = 1_000;
/// Longer than a test waits for an answer that comes at once.
const LONG: Duration = Duration::from_secs(60);
const NEW_SESSION: (i32, i32) = (0, 0);

fn create(address: &str) -> Uuid {
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: PARTITIONS,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    RawConnection::open(address).call(7, &request).topics[0].topic_id
}

/// Asks in a session, by its id and epoch, for some more partitions from their first record on.
fn request(topic_id: Uuid, (session_id, session_epoch): (i32, i32), more: &[i32]) -> FetchRequest {
    let partition =
        |p: &i32| FetchPartition { partition: *p, partition_max_bytes: 1000, ..default() };
    let partitions = more.iter().map(partition).collect();
    let topics = vec![FetchTopic { topic_id, partitions, ..default() }];
    FetchRequest { session_id, session_epoch, topics, min_bytes: 1, ..default() }
}

fn default<T: Default>() -> T {
    T::default()
}

/// The partitions that an answer tells of.
fn told(answer: &FetchResponse) -> Vec<i32> {
    assert_eq!(answer.error_code, ErrorCode::None);
    answer.responses.iter().flat_map(|t| &t.partitions).map(|p| p.partition_index).collect()
}

fn produce(broker: &BrokerProcess, partition: &str) {
    printed(broker.feed(&["produce", "t", "--partition", partition], b"record\n"));
}

#[test]
fn of_a_thousand_partitions_the_one_with_records_is_told() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let topic = create(broker.address());
    let mut connection = RawConnection::open(broker.address());
    let all: Vec<i32> = (0..PARTITIONS).collect();
    let first = connection.call(18, &request(topic, NEW_SESSION, &all));
    assert_eq!(told(&first), all);
    let id = first.session_id;
    assert_ne!(id, 0);
    assert!(told(&connection.call(18, &request(topic, (id, 1), &[]))).is_empty());

    let before = Instant::now();
    let waiting = FetchRequest {
        max_wait_ms: i32::try_from(2 * LONG.as_millis()).expect("little"),
        ..request(topic, (id, 2), &[])
    };
    let waiter = thread::spawn(move || (connection.call(18, &waiting), connection));
    thread::sleep(Duration::from_millis(200));
    produce(&broker, "777");
    let (answer, mut connection) = waiter.join().expect("an answer");
    assert_eq!(told(&answer), [777]);
    assert!(before.elapsed() < LONG, "it waits for every partition of the session");
    let again = connection.call(18, &request(topic, (id, 3), &[]));
    assert_eq!(told(&again), [777], "from the same offset");
}

#[test]
fn the_later_of_two_requests_has_the_session() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let topic = create(broker.address());
    let mut connections = [(); 2].map(|()| RawConnection::open(broker.address()));
    let id = connections[0].call(13, &request(topic, NEW_SESSION, &[1, 2])).session_id;
    let [mut earlier, mut later] = connections;
    let waiting = FetchRequest { max_wait_ms: 1_000, ..request(topic, (id, 1), &[]) };
    let waiter = thread::spawn(move || earlier.call(13, &waiting));
    thread::sleep(Duration::from_millis(300));
    let twice = later.call(13, &request(topic, (id, 1), &[]));
    assert_eq!((twice.error_code, twice.session_id), (ErrorCode::InvalidFetchSessionEpoch, 0));
    assert_eq!(told(&later.call(13, &request(topic, (id, 2), &[3]))), [3]);
    let late = waiter.join().expect("an answer");
    assert_eq!((late.error_code, late.session_id), (ErrorCode::InvalidFetchSessionEpoch, id));
    assert!(told(&later.call(13, &request(topic, (id, 3), &[]))).is_empty(), "it goes on");
}

#[test]
fn without_a_slot_everything_is_answered() {
    for (slots, expected) in [("0", [false, false]), ("1", [true, false])] {
        let directory = Directory::new();
        let setting = format!("max.incremental.fetch.session.cache.slots={slots}");
        let broker = BrokerProcess::start_with(&directory, &[&setting]);
        let topic = create(broker.address());
        let mut connection = RawConnection::open(broker.address());
        for expected in expected {
            let answer = connection.call(16, &request(topic, NEW_SESSION, &[5, 6]));
            assert_eq!(told(&answer), [5, 6]);
            assert_eq!(answer.session_id != 0, expected, "{slots} slots");
        }
    }
}
