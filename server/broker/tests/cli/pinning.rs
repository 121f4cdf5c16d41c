//! Topics that are pinned to cores while the broker runs.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread;
use std::time::Duration;

use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use rustix::thread::{CpuSet, sched_getaffinity};

use crate::broker::{BrokerProcess, Directory, SMALL};
use crate::waits::wait_until;
use crate::wire::RawConnection;
use crate::{json, printed, refused};

pub(crate) const TOPICS: [&str; 2] = ["hot", "other"];
pub(crate) const PARTITIONS: i32 = 4;

/// The first two cores that this process may use; the same twice on a machine with one.
pub(crate) fn cores() -> [usize; 2] {
    let allowed = sched_getaffinity(None).expect("cores");
    let mut all = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
    let first = all.next().expect("a core");
    [first, all.next().unwrap_or(first)]
}

fn start(directory: &Directory, cores: &[usize], shards_per_core: u32) -> BrokerProcess {
    let mut cores = Vec::from_iter(cores.iter().map(usize::to_string));
    cores.dedup();
    let shards = format!("shards.per.core={shards_per_core}");
    BrokerProcess::start_on_cores(directory, &cores.join(","), &[&SMALL[..], &[&shards]].concat())
}

fn ask(broker: &BrokerProcess, words: &str) -> String {
    printed(broker.ask(&Vec::from_iter(words.split(' '))))
}

fn request(topic: &str, index: i32, number: i64, acks: i16) -> ProduceRequest {
    let (mut batch, value) = (BatchBuilder::new(Codec::None), number.to_string());
    batch.append(NewRecord { value: Some(value.as_bytes()), ..NewRecord::default() });
    let partition_data = vec![PartitionProduceData { index, records: batch.build().ok() }];
    let name = topic.to_owned().into();
    let topic_data = vec![TopicProduceData { name, partition_data, ..Default::default() }];
    ProduceRequest { acks, timeout_ms: 60_000, topic_data, ..Default::default() }
}

/// Appends record `number` to a partition, and repeats it while the partition moves. Without
/// idempotence, an error after a successful append would show as a wrong offset.
fn produce(connection: &mut RawConnection, topic: &str, index: i32, number: i64) -> Option<()> {
    let request = request(topic, index, number, -1);
    loop {
        connection.send("test", 9, &request);
        let response = connection.receive::<ProduceRequest>(9)?;
        let answer = &response.responses[0].partition_responses[0];
        if answer.error_code != ErrorCode::NotLeaderOrFollower {
            assert_eq!((answer.error_code, answer.base_offset), (ErrorCode::None, number));
            return Some(());
        }
    }
}

/// Appends to all partitions in rounds, and counts the complete rounds.
fn load(address: &str, rounds: &AtomicI64, is_over: &AtomicBool) -> Option<()> {
    let mut connection = RawConnection::open(address);
    while !is_over.load(Ordering::SeqCst) {
        let number = rounds.load(Ordering::SeqCst);
        for topic in TOPICS {
            (0..PARTITIONS).try_for_each(|index| produce(&mut connection, topic, index, number))?;
        }
        rounds.fetch_add(1, Ordering::SeqCst);
    }
    Some(())
}

/// Whether all partitions of a topic are served on this core.
fn is_on(broker: &BrokerProcess, topic: &str, core: usize) -> bool {
    let output = broker.ask(&["topic", "describe", topic, "-o", "json"]);
    let described = json(output);
    let partitions = described["partitions"].as_array().expect("partitions");
    assert_eq!(partitions.len(), PARTITIONS as usize);
    partitions.iter().all(|partition| partition["cores"][0]["core"] == core)
}

fn assert_records(broker: &BrokerProcess, rounds: i64) {
    let expected = Vec::from_iter((0..rounds).map(|number| number.to_string()));
    for (topic, index) in TOPICS.into_iter().flat_map(|t| (0..PARTITIONS).map(move |i| (t, i))) {
        let words = format!("consume {topic} --partition {index}");
        assert_eq!(Vec::from_iter(ask(broker, &words).lines()), expected, "{topic}-{index}");
    }
}

#[test]
fn pins_change_under_load_and_survive_a_kill_and_other_cores() {
    let (directory, [first, second]) = (Directory::new(), cores());
    let broker = start(&directory, &[first, second], 2);
    for topic in TOPICS {
        ask(&broker, &format!("topic create {topic} --partitions {PARTITIONS}"));
    }
    let (rounds, is_over) = (AtomicI64::new(0), AtomicBool::new(false));
    thread::scope(|scope| {
        let producer = scope.spawn(|| load(broker.address(), &rounds, &is_over));
        let operator = scope.spawn(|| {
            for (pinned, other) in [(first, second), (second, first), (first, second)] {
                ask(&broker, "config set topic hot pinned.cores=");
                ask(&broker, &format!("config set topic hot pinned.cores={pinned}"));
                let before = rounds.load(Ordering::SeqCst);
                wait_until("appends go on", || rounds.load(Ordering::SeqCst) > before + 2);
                wait_until("moved", || {
                    is_on(&broker, "hot", pinned) && is_on(&broker, "other", other)
                });
            }
        });
        let pinned = operator.join();
        is_over.store(true, Ordering::SeqCst);
        assert!(pinned.is_ok() && producer.join().is_ok_and(|end| end.is_some()));
    });
    // The logs are not flushed yet, and the kill follows the response at once.
    ask(&broker, &format!("config set topic hot pinned.cores={second}"));
    drop(broker);

    let broker = start(&directory, &[first, second], 1);
    assert!(is_on(&broker, "hot", second) && is_on(&broker, "other", first));
    assert_records(&broker, rounds.load(Ordering::SeqCst));
    drop(broker);

    let broker = start(&directory, &[first], 3);
    assert_records(&broker, rounds.load(Ordering::SeqCst));
    let (status, log) = broker.terminate();
    assert!(status.success(), "{log}");
    assert_eq!(log.contains("no core in pinned.cores of topic hot"), first != second, "{log}");
}

#[test]
fn a_new_topic_is_pinned_and_a_malformed_list_is_refused() {
    let (directory, [first, second]) = (Directory::new(), cores());
    let broker = start(&directory, &[first, second], 1);
    let config = format!("--config pinned.cores={second},1020-1023");
    ask(&broker, &format!("topic create hot --partitions {PARTITIONS} {config}"));
    wait_until("moved", || is_on(&broker, "hot", second));
    for value in ["all", "3-1", "1024", "1,,2"] {
        let output =
            broker.ask(&["config", "set", "topic", "hot", &format!("pinned.cores={value}")]);
        refused(&output, 1, &["pinned.cores"]);
    }
    assert!(is_on(&broker, "hot", second));
}

/// Changes the pins of the empty topics while a producer without acknowledgements writes to them.
pub(crate) fn repin_without_acks(broker: &BrokerProcess) {
    let mut connection = RawConnection::open(broker.address());
    let mut send = |number, acks| {
        for (topic, index) in TOPICS.into_iter().flat_map(|t| (0..PARTITIONS).map(move |i| (t, i)))
        {
            match acks {
                0 => connection.send("test", 9, &request(topic, index, number, 0)),
                _ => produce(&mut connection, topic, index, number).expect("a response"),
            }
        }
    };
    send(0, -1);
    let ([first, second], mut rounds) = (cores(), 1);
    thread::scope(|scope| {
        let operator = scope.spawn(|| {
            for (pinned, other) in [(first, second), (second, first), (first, second)] {
                ask(broker, &format!("config set topic hot pinned.cores={pinned}"));
                wait_until("moved", || {
                    is_on(broker, "hot", pinned) && is_on(broker, "other", other)
                });
            }
        });
        while !operator.is_finished() {
            send(rounds, 0);
            rounds += 1;
            thread::sleep(Duration::from_millis(2));
        }
    });
    // This request waits for those before it.
    connection.call(0, &ApiVersionsRequest::default());
    // Consumers see only what is replicated.
    for (topic, index) in TOPICS.into_iter().flat_map(|t| (0..PARTITIONS).map(move |i| (t, i))) {
        produce(&mut connection, topic, index, rounds).expect("a response");
    }
    assert_records(broker, rounds + 1);
}

#[test]
fn batches_without_acks_survive_handovers_in_order() {
    let directory = Directory::new();
    let broker = start(&directory, &cores(), 2);
    // The broker copies each batch of the second topic.
    for (topic, time) in TOPICS.into_iter().zip(["CreateTime", "LogAppendTime"]) {
        let config = format!("--config message.timestamp.type={time}");
        ask(&broker, &format!("topic create {topic} --partitions {PARTITIONS} {config}"));
    }
    repin_without_acks(&broker);
}
