//! Connections move between two shards, as the metrics show, and their clients notice nothing.

use std::collections::VecDeque;
use std::thread;
use std::time::{Duration, Instant};

use corelog_core::id::{ProducerEpoch, ProducerId, TopicId};
use corelog_core::record::{BatchBuilder, Codec, NewRecord, Sequence};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use rustix::thread::{CpuSet, sched_getaffinity};

use super::watched::Watched;
use crate::broker::{BrokerProcess, Directory, SMALL};
use crate::wire::RawConnection;

/// An idempotent producer's limit.
const IN_FLIGHT: usize = 5;

/// Requests between two scrapes, and how often that is repeated at most.
const ROUND: usize = 128;
const MAX_ROUNDS: usize = 40;

/// Two shards, and a topic `t` whose partitions 0 and 1 have different owners.
fn start(directory: &Directory, settings: &[&str]) -> Watched {
    let own = ["shards.per.core=2", "shards.balance.enable=false"];
    let watched = Watched::start(directory, &[&own, settings].concat());
    watched.ask("topic create t --partitions 2");
    watched
}

/// A shard on each of two cores; `None` if the machine has only one.
fn start_on_two_cores(directory: &Directory) -> Option<(Watched, [usize; 2])> {
    let allowed = sched_getaffinity(None).expect("cores");
    let mut cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
    let (Some(first), Some(second)) = (cores.next(), cores.next()) else {
        eprintln!("skipped: it needs two cores");
        return None;
    };
    let settings = [&SMALL[..], &["http.listener=127.0.0.1:0"]].concat();
    let cores = format!("{first},{second}");
    let mut broker = BrokerProcess::start_on_cores(directory, &cores, &settings);
    let http = broker.logged_after("metrics and health are at http://");
    Some((Watched { broker, http }, [first, second]))
}

fn by_shard(watched: &Watched, metric: &str) -> [f64; 2] {
    let scraped = watched.scrape();
    [0, 1].map(|shard| scraped.value(&format!("{metric}{{shard='{shard}'}}")))
}

fn handoffs(watched: &Watched) -> f64 {
    by_shard(watched, "corelog_connection_handoffs_total").iter().sum()
}

/// Repeats a round of requests until this holds.
fn until(what: &str, mut holds_after_round: impl FnMut() -> bool) {
    assert!((0..MAX_ROUNDS).any(|_| holds_after_round()), "never: {what}");
}

/// A pipelining, idempotent producer of one record a request.
struct Producer {
    connection: RawConnection,
    id: i64,
    /// The next sequence of each partition.
    sequences: [i32; 3],
    /// The offsets of its acknowledged records, by partition.
    offsets: [Vec<i64>; 3],
}

impl Producer {
    fn new(watched: &Watched, id: i64) -> Producer {
        let connection = RawConnection::open(watched.broker.address());
        Producer { connection, id, sequences: [0; 3], offsets: Default::default() }
    }

    fn request(&mut self, partition: usize) -> ProduceRequest {
        let (id, sequence) = (ProducerId(self.id), Sequence(self.sequences[partition]));
        self.sequences[partition] += 1;
        let mut batch = BatchBuilder::new(Codec::None).producer(id, ProducerEpoch(0), sequence);
        batch.append(NewRecord { value: Some(&[7; 100]), ..NewRecord::default() });
        let data = PartitionProduceData { index: partition as i32, records: batch.build().ok() };
        let topic =
            TopicProduceData { name: "t".into(), partition_data: vec![data], ..Default::default() };
        ProduceRequest { acks: -1, topic_data: vec![topic], ..Default::default() }
    }

    /// Writes to these partitions in turn. A gap or a swap would be an error of the sequence.
    fn produce(&mut self, partitions: impl IntoIterator<Item = usize>) {
        let mut in_flight = VecDeque::new();
        for partition in partitions {
            if in_flight.len() == IN_FLIGHT {
                self.receive(in_flight.pop_front().expect("five"));
            }
            let request = self.request(partition);
            self.connection.send("test", 9, &request);
            in_flight.push_back(partition);
        }
        in_flight.into_iter().for_each(|partition| self.receive(partition));
    }

    fn receive(&mut self, partition: usize) {
        let response = self.connection.receive::<ProduceRequest>(9).expect("it stays connected");
        let result = &response.responses[0].partition_responses[0];
        assert_eq!((result.index, result.error_code), (partition as i32, ErrorCode::None));
        self.offsets[partition].push(result.base_offset);
    }
}

#[test]
fn pipelining_producers_follow_their_partition_and_lose_nothing() {
    let directory = Directory::new();
    let watched = start(&directory, &["poll.us=100"]);
    let mut producers: Vec<_> = (1..=4).map(|id| Producer::new(&watched, id)).collect();
    let mut owners = Vec::new();
    for partition in [0, 1, 0] {
        until("one shard serves all producers", || {
            let before = by_shard(&watched, "corelog_produced_batches_total");
            thread::scope(|scope| {
                for producer in &mut producers {
                    scope.spawn(move || producer.produce([partition; ROUND]));
                }
            });
            let after = by_shard(&watched, "corelog_produced_batches_total");
            let sole = (0..2).find(|shard| after[1 - shard] == before[1 - shard]);
            // The first round may find them all on the other shard.
            let has_settled = producers[0].offsets[partition].len() > 3 * ROUND;
            let owner = sole.filter(|shard| has_settled && owners.last() != Some(shard));
            owners.extend(owner);
            owner.is_some()
        });
    }
    assert!(handoffs(&watched) >= 8.0, "each has moved at both changes");
    for partition in 0..2 {
        let of_each = producers.iter().map(|producer| &producer.offsets[partition]);
        assert!(of_each.clone().all(|offsets| offsets.is_sorted()), "partition {partition}");
        let mut all: Vec<i64> = of_each.flatten().copied().collect();
        all.sort_unstable();
        assert!(all.iter().copied().eq(0..all.len() as i64), "partition {partition}");
    }
    let (status, log) = watched.broker.terminate();
    assert_eq!(status.code(), Some(0), "{log}");
}

#[test]
fn a_connection_stays_with_spread_traffic_or_without_the_setting() {
    // The setting, and the requests for one partition before the other's.
    for (setting, run) in [("true", 1), ("false", 3 * ROUND)] {
        let directory = Directory::new();
        let watched = start(&directory, &[&format!("connections.handoff.enable={setting}")]);
        Producer::new(&watched, 1).produce((0..6 * ROUND).map(|number| number / run % 2));
        assert_eq!(handoffs(&watched), 0.0, "{setting}");
    }
}

#[test]
fn the_metrics_count_what_crosses() {
    let directory = Directory::new();
    let watched = start(&directory, &["connections.handoff.enable=false"]);
    let sum = |name| by_shard(&watched, &format!("corelog_{name}_total")).iter().sum::<f64>();
    let before = sum("journal_commits");
    let mut producer = Producer::new(&watched, 1);
    (0..20).for_each(|number| producer.produce([number % 2]));
    assert_eq!(2.0 * sum("shard_crossed_bytes"), sum("produced_bytes"));
    assert!(sum("shard_calls") >= 10.0 && sum("journal_commits") >= before + 20.0);
    assert!(sum("shard_wakeups") <= sum("shard_messages") && sum("shard_messages") >= 20.0);
}

#[test]
fn a_connection_follows_its_commits_to_the_coordinator() {
    let directory = Directory::new();
    let watched = start(&directory, &["offsets.topic.num.partitions=2"]);
    let mut connection = RawConnection::open(watched.broker.address());
    connection.call(1, &FindCoordinatorRequest { key: "a".into(), ..Default::default() });
    // These groups are in different partitions.
    for group in ["a", "b"] {
        let partitions = vec![OffsetCommitRequestPartition::default()];
        let topic = OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() };
        let (group_id, topics) = (group.into(), vec![topic]);
        let commit = OffsetCommitRequest { group_id, topics, ..Default::default() };
        until("no commit crosses", || {
            let calls = || by_shard(&watched, "corelog_shard_calls_total").iter().sum::<f64>();
            let before = calls();
            let mut code = || connection.call(8, &commit).topics[0].partitions[0].error_code;
            let committed = (0..ROUND).filter(|_| code() == ErrorCode::None).count();
            // A scrape calls other shards, too.
            committed == ROUND && calls() - before < 16.0
        });
    }
    assert!(handoffs(&watched) >= 1.0);
}

#[test]
fn a_consumer_keeps_its_fetch_session_and_counts_as_one_connection() {
    let directory = Directory::new();
    let watched = start(&directory, &[]);
    (0..2).for_each(|partition| assert!(watched.produce("t", partition, 0.0) > 0.0));
    let mut connection = RawConnection::open(watched.broker.address());
    connection.call(3, &ApiVersionsRequest::default());
    let accepted = by_shard(&watched, "corelog_connections_accepted_total");
    for partition in [0, 1] {
        let wanted = FetchPartition { partition, partition_max_bytes: 1, ..Default::default() };
        let topic =
            FetchTopic { topic: "t".into(), partitions: vec![wanted], ..Default::default() };
        let full = FetchRequest { session_epoch: 0, topics: vec![topic], ..Default::default() };
        let session_id = connection.call(12, &full).session_id;
        assert_ne!(session_id, 0);
        for session_epoch in 1..=4 * ROUND as i32 {
            let next = FetchRequest { session_id, session_epoch, ..Default::default() };
            let response = connection.call(12, &next);
            assert_eq!((response.error_code, response.session_id), (ErrorCode::None, session_id));
            assert_eq!(response.responses[0].partitions[0].partition_index, partition);
        }
    }
    assert!([1.0, 2.0].contains(&handoffs(&watched)), "it has followed the second partition");
    assert_eq!(by_shard(&watched, "corelog_connections_accepted_total"), accepted);
    assert_eq!(by_shard(&watched, "corelog_connections").iter().sum::<f64>(), 1.0);
}

#[test]
fn a_moved_connection_still_counts_for_its_address() {
    let directory = Directory::new();
    let settings = ["shards.per.core=2", "max.connections.per.ip=1"];
    // The topic is created before a restart, so that no other connection is open.
    start(&directory, &[]).broker.terminate();
    let watched = Watched::start(&directory, &settings);
    let mut producer = Producer::new(&watched, 1);
    for partition in [0, 1] {
        producer.produce([partition; 4 * ROUND]);
    }
    assert!(handoffs(&watched) >= 1.0);
    let mut second = RawConnection::open(watched.broker.address());
    second.send("test", 3, &ApiVersionsRequest::default());
    assert!(second.receive::<ApiVersionsRequest>(3).is_none(), "the limit is reached");
}

#[test]
fn other_connections_leave_the_core_of_a_pinned_topic() {
    let directory = Directory::new();
    let Some((watched, [_, second])) = start_on_two_cores(&directory) else { return };
    watched.ask(&format!("topic create t --config pinned.cores={second}"));
    let mut producer = Producer::new(&watched, 1);
    let mut others: Vec<_> =
        (0..16).map(|_| RawConnection::open(watched.broker.address())).collect();
    until("only the producer is on the pinned core", || {
        producer.produce([0; ROUND]);
        for other in &mut others {
            (0..8).for_each(|_| drop(other.call(3, &ApiVersionsRequest::default())));
        }
        by_shard(&watched, "corelog_connections") == [16.0, 1.0]
    });
}

#[test]
fn a_shard_closes_the_files_of_a_log_that_it_hands_over() {
    let directory = Directory::new();
    let Some((watched, [first, second])) = start_on_two_cores(&directory) else { return };
    watched.ask(&format!("topic create t --config pinned.cores={first}"));
    // The handover writes these records to their segment.
    Producer::new(&watched, 1).produce([0; ROUND]);
    let before = by_shard(&watched, "corelog_shard_partitions");
    watched.ask(&format!("topic alter t --config pinned.cores={second}"));
    let has_segment_open = || {
        let all = std::fs::read_dir(format!("/proc/{}/fd", watched.broker.pid())).expect("it runs");
        let files = all.flatten().filter_map(|entry| std::fs::read_link(entry.path()).ok());
        let mut names = files.map(|file| file.to_string_lossy().into_owned());
        let metadata = TopicId::METADATA.to_string();
        names.any(|it| it.contains("/topics/") && it.ends_with(".log") && !it.contains(&metadata))
    };
    let deadline = Instant::now() + Duration::from_secs(100);
    while by_shard(&watched, "corelog_shard_partitions")[1] == before[1] || has_segment_open() {
        assert!(Instant::now() < deadline, "never: the log has moved, and its segment is closed");
        thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn one_of_two_busy_partitions_moves_to_the_idle_shard_with_its_producer() {
    let directory = Directory::new();
    let settings = ["shards.per.core=2", "shards.balance.interval.ms=100"];
    let watched = Watched::start(&directory, &settings);
    // Two of three partitions have one owner.
    let (mut owners, mut created) = (Vec::new(), [0.0; 2]);
    for (verb, partitions) in [("create", 1), ("grow", 2), ("grow", 3)] {
        watched.ask(&format!("topic {verb} t --partitions {partitions}"));
        let before =
            std::mem::replace(&mut created, by_shard(&watched, "corelog_shard_partitions"));
        owners.push(created[0] > before[0]);
    }
    let busy = if owners[0] == owners[2] { [0, 2] } else { [1, 2] };
    let mut producers = [1, 2].map(|id| Producer::new(&watched, id));
    let deadline = Instant::now() + Duration::from_secs(100);
    loop {
        let before = by_shard(&watched, "corelog_produced_batches_total");
        thread::scope(|scope| {
            for (producer, partition) in producers.iter_mut().zip(busy) {
                scope.spawn(move || producer.produce([partition; 4 * ROUND]));
            }
        });
        let even = before.map(|count| count + 4.0 * ROUND as f64);
        if by_shard(&watched, "corelog_shard_partitions") == [created[1], created[0]]
            && by_shard(&watched, "corelog_produced_batches_total") == even
        {
            break;
        }
        assert!(Instant::now() < deadline, "never: each shard has a partition and its producer");
    }
    assert!(watched.scrape().value("corelog_balance_partition_moves_total") >= 1.0);
    for (producer, partition) in producers.iter().zip(busy) {
        let offsets = &producer.offsets[partition];
        assert!(offsets.iter().copied().eq(0..offsets.len() as i64), "partition {partition}");
    }
    let (status, log) = watched.broker.terminate();
    assert!(status.code() == Some(0) && log.contains("balancing the shards"), "{log}");
}
