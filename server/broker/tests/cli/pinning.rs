//! Topics that are pinned to cores while the broker runs.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread;
use std::time::Duration;

use corelog_core::record::{BatchBuilder, Codec, NewRecord, batch};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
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

/// Takes the response to record `number`. It is not repeated, whatever happens.
fn confirm(connection: &mut RawConnection, number: i64) -> Option<()> {
    let response = connection.receive::<ProduceRequest>(9)?;
    let answer = &response.responses[0].partition_responses[0];
    assert_eq!((answer.error_code, answer.base_offset), (ErrorCode::None, number));
    Some(())
}

/// Appends record `number` to a partition.
fn produce(connection: &mut RawConnection, topic: &str, index: i32, number: i64) -> Option<()> {
    connection.send("test", 9, &request(topic, index, number, -1));
    confirm(connection, number)
}

/// Appends to all partitions in rounds, and counts the complete rounds. Each partition has several
/// batches in flight, without idempotence.
fn load(address: &str, rounds: &AtomicI64, is_over: &AtomicBool) -> Option<()> {
    let mut connection = RawConnection::open(address);
    let all = || TOPICS.into_iter().flat_map(|t| (0..PARTITIONS).map(move |i| (t, i)));
    while !is_over.load(Ordering::SeqCst) {
        let first = rounds.load(Ordering::SeqCst);
        let batches = || all().flat_map(|to| (first..).zip([1, -1, -1]).map(move |it| (to, it)));
        for ((topic, index), (number, acks)) in batches() {
            connection.send("test", 9, &request(topic, index, number, acks));
        }
        batches().try_for_each(|(_, (number, _))| confirm(&mut connection, number))?;
        rounds.fetch_add(3, Ordering::SeqCst);
    }
    Some(())
}

/// Follows all partitions of a topic with long polls, and takes no error.
fn follow(address: &str, topic: &str, is_over: &AtomicBool) {
    let (mut connection, mut next) = (RawConnection::open(address), [0; PARTITIONS as usize]);
    while !is_over.load(Ordering::SeqCst) {
        let partitions = Vec::from_iter((0..).zip(next).map(|(partition, fetch_offset)| {
            let partition_max_bytes = 1 << 20;
            FetchPartition { partition, fetch_offset, partition_max_bytes, ..Default::default() }
        }));
        let topic = topic.to_owned().into();
        let topics = vec![FetchTopic { topic, partitions, ..Default::default() }];
        let request = FetchRequest { topics, min_bytes: 1, max_wait_ms: 200, ..Default::default() };
        for answer in &connection.call(12, &request).responses[0].partitions {
            assert_eq!(answer.error_code, ErrorCode::None);
            let next = &mut next[answer.partition_index as usize];
            let records = answer.records.as_ref().and_then(|records| records.as_bytes());
            for part in records.into_iter().flat_map(batch::split) {
                assert_eq!(part.expect("a batch").0.base_offset.0, *next);
                *next += 1;
            }
        }
    }
    assert!(next.iter().all(|next| *next > 0), "{next:?}");
}

/// Changes the pins of the empty topics while clients that never retry use them. Returns the number
/// of records in each partition.
pub(crate) fn repin_under_load(broker: &BrokerProcess) -> i64 {
    let ([first, second], address) = (cores(), broker.address());
    let (rounds, is_over) = (AtomicI64::new(0), &AtomicBool::new(false));
    thread::scope(|scope| {
        let producer = scope.spawn(|| load(address, &rounds, is_over));
        TOPICS
            .into_iter()
            .for_each(|topic| _ = scope.spawn(move || follow(address, topic, is_over)));
        let operator = scope.spawn(|| {
            for (pinned, other) in [(first, second), (second, first), (first, second)] {
                ask(broker, "config set topic hot pinned.cores=");
                ask(broker, &format!("config set topic hot pinned.cores={pinned}"));
                let before = rounds.load(Ordering::SeqCst);
                wait_until("appends go on", || rounds.load(Ordering::SeqCst) > before + 3);
                wait_until("moved", || {
                    is_on(broker, "hot", pinned) && is_on(broker, "other", other)
                });
            }
        });
        let pinned = operator.join();
        is_over.store(true, Ordering::SeqCst);
        assert!(pinned.is_ok() && producer.join().is_ok_and(|end| end.is_some()));
    });
    rounds.into_inner()
}

/// Whether all partitions of a topic are served on this core.
fn is_on(broker: &BrokerProcess, topic: &str, core: usize) -> bool {
    let output = broker.ask(&["topic", "describe", topic, "-o", "json"]);
    let described = json(output);
    let partitions = described["partitions"].as_array().expect("partitions");
    assert_eq!(partitions.len(), PARTITIONS as usize);
    partitions.iter().all(|partition| partition["cores"][0]["core"] == core)
}

pub(crate) fn assert_records(broker: &BrokerProcess, rounds: i64) {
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
    let rounds = repin_under_load(&broker);
    // The logs are not flushed yet, and the kill follows the response at once.
    ask(&broker, &format!("config set topic hot pinned.cores={second}"));
    drop(broker);

    let broker = start(&directory, &[first, second], 1);
    assert!(is_on(&broker, "hot", second) && is_on(&broker, "other", first));
    assert_records(&broker, rounds);
    drop(broker);

    let broker = start(&directory, &[first], 3);
    assert_records(&broker, rounds);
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

#[test]
fn the_status_names_a_pin_that_cannot_be_met() {
    let (directory, [first, _]) = (Directory::new(), cores());
    let broker = start(&directory, &[first], 2);
    ask(&broker, "topic create hot --partitions 2 --config pinned.cores=1023");
    let page = ask(&broker, "cluster status");
    assert_eq!(page.matches("the topic is not pinned").count(), 1, "{page}");
    assert!(page.contains("hot-0") && page.contains(&format!("the cores {first} to")), "{page}");
    ask(&broker, &format!("config set topic hot pinned.cores={first},1023"));
    assert!(!ask(&broker, "cluster status").contains("pinned"));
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
