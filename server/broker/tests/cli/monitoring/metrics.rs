//! `/metrics` says what has happened.

use std::fs;

use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use corelog_wire::messages::list_groups::ListGroupsRequest;
use corelog_wire::messages::produce::{ProduceRequest, TopicProduceData};

use super::watched::{HOUR, Watched};
use crate::broker::Directory;
use crate::wire::RawConnection;

#[test]
fn traffic_and_errors_are_counted_under_our_names_and_kafkas() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    watched.ask("topic create t");
    let bytes = watched.produce("t", 0, 0.0) + watched.produce("t", 0, 0.0);
    watched.produce("t", 7, 0.0);
    watched.produce("unknown", 0, 0.0);
    watched.ask("consume t");
    watched.scrape().has(&[
        ("corelog_produced_bytes_total{shard='0'}", bytes),
        ("corelog_produced_batches_total{shard='0'}", 2.0),
        ("corelog_topic_produced_records_total{topic='t'}", 4.0),
        ("corelog_topic_fetched_bytes_total{topic='t'}", bytes),
        ("corelog_errors_total{api='Produce',error='UNKNOWN_TOPIC_OR_PARTITION'}", 2.0),
        ("corelog_request_duration_seconds_bucket{shard='0',api='Produce',le='+Inf'}", 4.0),
        ("kafka_server_brokertopicmetrics_bytesin_total{topic='t'}", bytes),
        ("kafka_server_brokertopicmetrics_bytesoutpersec_total", bytes),
        ("kafka_server_brokertopicmetrics_failedproducerequests_total{topic='t'}", 1.0),
        ("kafka_server_brokertopicmetrics_totalproducerequests_total", 4.0),
        ("kafka_log_log_size{topic='t',partition='0'}", bytes),
        ("kafka_topic_partition_current_offset{topic='t',partition='0'}", 4.0),
    ]);
    for labels in ["name='BytesInPerSec'", "name='BytesOutPerSec',topic='t'"] {
        let series = format!("kafka_server_BrokerTopicMetrics_FifteenMinuteRate{{{labels}}}");
        assert!(watched.scrape().value(&series) > 0.0);
    }
    let scraped = watched.scrape();
    for series in [
        "RequestMetrics_OneMinuteRate{name='RequestsPerSec',request='FetchConsumer'}",
        "RequestMetrics_Mean{name='TotalTimeMs',request='Produce'}",
        "RequestMetrics_999thPercentile{name='TotalTimeMs',request='Produce'}",
    ] {
        assert!(scraped.value(&format!("kafka_network_{series}")) > 0.0, "{series}");
    }
    scraped.has(&[
        ("kafka_network_RequestMetrics_Max{name='RequestQueueTimeMs',request='Produce'}", 0.0),
        ("kafka_network_RequestChannel_Value{name='RequestQueueSize'}", 0.0),
    ]);
    assert!(scraped.0.contains(r#"connection_count{listener="PLAINTEXT",networkProcessor="0"}"#));
    watched.ask("topic delete t");
    let scraped = watched.scrape();
    assert!(!scraped.0.contains("topic=\""), "{}", scraped.0);
    scraped.has(&[("kafka_server_brokertopicmetrics_bytesin_total", bytes)]);
}

#[test]
fn a_request_that_the_work_thread_decodes_has_been_in_the_queue() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    let topic_data = vec![TopicProduceData::default(); 20_000];
    let request = ProduceRequest { acks: 1, topic_data, ..Default::default() };
    RawConnection::open(watched.broker.address()).call(9, &request);
    let scraped = watched.scrape();
    let series = "kafka_network_RequestMetrics_Max{name='RequestQueueTimeMs',request='Produce'}";
    assert!(scraped.value(series) > 0.0);
    scraped.has(&[("kafka_network_RequestChannel_Value{name='RequestQueueSize'}", 0.0)]);
}

#[test]
fn requests_are_in_the_queue_while_they_wait_for_memory() {
    const QUEUED: &str = "kafka_network_RequestChannel_Value{name='RequestQueueSize'}";
    let directory = Directory::new();
    let watched = Watched::start(&directory, &["memory.share.requests=2"]);
    watched.ask("topic create t --partitions 200");
    let of = |partition| FetchPartition { partition, partition_max_bytes: 1, ..Default::default() };
    let partitions = (0..200).map(of).collect();
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    // Each keeps its memory while it waits for records, until the shortage is noticed.
    let fetch = FetchRequest { max_wait_ms: 60_000, min_bytes: 1, topics, ..Default::default() };
    let mut connections = Vec::new();
    while watched.scrape().value(QUEUED) == 0.0 {
        assert!(connections.len() < 100, "there is memory for all of them");
        let mut connection = RawConnection::open(watched.broker.address());
        connection.send("test", 12, &fetch);
        connections.push(connection);
    }
    watched.produce("t", 0, 0.0);
    for connection in &mut connections {
        assert!(connection.receive::<FetchRequest>(12).is_some());
    }
    watched.scrape().has(&[(QUEUED, 0.0)]);
}

#[track_caller]
fn lags(watched: &Watched, records: f64, hours: f64) {
    let scraped = watched.scrape();
    scraped.has(&[
        ("corelog_lag_complete", 1.0),
        ("corelog_group_lag_records{group='g'}", records),
        ("kafka_consumergroup_lag{consumergroup='g',topic='t',partition='0'}", records),
    ]);
    let seconds = scraped.value("corelog_group_lag_seconds{group='g'}");
    assert_eq!((seconds / HOUR).round(), hours);
}

#[test]
fn lag_is_known_in_records_and_seconds_from_memory_and_from_disk() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    watched.ask("topic create t");
    for hours in [30.0, 20.0, 10.0] {
        watched.produce("t", 0, hours);
    }
    watched.ask("group reset g --topic t --to earliest");
    lags(&watched, 6.0, 30.0);
    watched.ask("group reset g --topic t --to 3");
    lags(&watched, 3.0, 20.0);
    assert!(watched.broker.terminate().0.success());

    let watched = Watched::start(&directory, &[]);
    lags(&watched, 3.0, 20.0);
    watched.ask("topic delete-records t --before 4 --partition 0");
    lags(&watched, 3.0, 10.0);
    watched.ask("group reset g --topic t --to latest");
    lags(&watched, 0.0, 0.0);
}

/// With a group that has not read `t`, after a restart: nothing of either is in memory.
fn restarted_with_lag(directory: &Directory) -> Watched {
    let watched = Watched::start(directory, &[]);
    watched.ask("topic create t");
    watched.produce("t", 0, 1.0);
    watched.ask("group reset g --topic t --to earliest");
    assert!(watched.broker.terminate().0.success());
    Watched::start(directory, &[])
}

#[test]
fn nobody_lags_in_a_new_topic_for_having_read_one_of_its_name() {
    let directory = Directory::new();
    let watched = restarted_with_lag(&directory);
    watched.ask("topic delete t");
    watched.ask("topic create t");
    watched.produce("t", 0, 1.0);
    assert_eq!(watched.scrape().series("kafka_consumergroup_lag"), 0);
}

#[test]
fn a_scrape_says_that_it_lacks_the_age_of_a_batch_that_cannot_be_read() {
    let directory = Directory::new();
    let watched = restarted_with_lag(&directory);
    // The coordinators read their partitions while they can.
    watched.ask("group list");
    fs::rename(directory.0.join("topics"), directory.0.join("away")).expect("it is there");
    let scraped = watched.scrape();
    scraped.has(&[("corelog_group_lag_records{group='g'}", 2.0), ("corelog_lag_complete", 0.0)]);
}

#[test]
fn a_group_with_an_offline_partition_is_not_said_to_have_caught_up() {
    let (first, second) = (Directory::new(), Directory::new());
    let both = Directory(format!("{},{}", first.0.display(), second.0.display()).into());
    let watched = Watched::start(&both, &[]);
    watched.ask("topic create t --partitions 2");
    // One for the coordinator in each directory.
    for group in ["g", "h"] {
        watched.ask(&format!("group reset {group} --topic t --to earliest"));
    }
    watched.broker.terminate();
    drop(second);
    let scraped = Watched::start(&both, &[]).scrape();
    assert_eq!(scraped.series("corelog_group_active"), 1);
    assert_eq!(scraped.series("corelog_group_lag_seconds"), 0);
}

#[test]
fn only_the_largest_have_series_and_any_name_is_a_label() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &["metrics.series.max=1"]);
    watched.ask("topic create a --partitions 2100");
    watched.ask("topic create b --partitions 2");
    let last = watched.produce("a", 2099, 0.0);
    let bytes = watched.produce("b", 1, 0.0) + watched.produce("b", 1, 0.0);
    watched.ask("group reset near --topic b --to latest");
    watched.ask("group reset f\"a\\r\n --topic b --to earliest");
    let scraped = watched.scrape();
    scraped.has(&[
        ("kafka_log_log_size{topic='b',partition='1'}", bytes),
        (r"corelog_group_partition_lag_records{group='f\'a\\r\n',topic='b',partition='1'}", 4.0),
        ("kafka_server_brokertopicmetrics_messagesin_total", 6.0),
        ("corelog_series_omitted{kind='topics'}", 2.0),
        ("corelog_series_omitted{kind='partitions'}", 2103.0),
        ("corelog_series_omitted{kind='groups'}", 1.0),
        ("corelog_series_omitted{kind='group_partitions'}", 3.0),
    ]);
    assert!(scraped.value("corelog_log_size_bytes") > bytes + last);
    for name in ["corelog_topic_size_bytes", "kafka_log_log_size", "kafka_consumergroup_lag"] {
        assert_eq!(scraped.series(name), 1, "{name}");
    }
}

#[test]
fn more_groups_than_one_page_has_are_each_listed_once() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    watched.ask("topic create t");
    watched.ask("group reset g --topic t --to earliest");
    let mut connection = RawConnection::open(watched.broker.address());
    for number in 1..600 {
        let request = JoinGroupRequest {
            group_id: format!("g{number}").into(),
            session_timeout_ms: 600_000,
            protocol_type: "any".into(),
            protocols: vec![JoinGroupRequestProtocol::default()],
            ..Default::default()
        };
        connection.call(5, &request);
    }
    assert_eq!(connection.call(4, &ListGroupsRequest::default()).groups.len(), 600);
    // A scrape leaves out what a slow machine does not answer in time.
    assert!((0..10).any(|_| watched.scrape().series("corelog_group_active") == 600));
}

#[test]
fn more_logs_and_topics_are_counted_than_a_shard_tells_of_at_once() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &["metrics.series.max=10000"]);
    let mut connection = RawConnection::open(watched.broker.address());
    for first in (0..4_500).step_by(500) {
        let names = (first..first + 500).map(|number| format!("t{number}").into());
        let topic = |name| CreatableTopic {
            name,
            num_partitions: 2,
            replication_factor: 1,
            ..Default::default()
        };
        let topics = names.clone().map(topic).collect();
        connection.call(7, &CreateTopicsRequest { topics, ..Default::default() });
        let without_batch = |name| TopicProduceData {
            name,
            partition_data: vec![Default::default()],
            ..Default::default()
        };
        let topic_data = names.map(without_batch).collect();
        connection.call(9, &ProduceRequest { acks: 1, topic_data, ..Default::default() });
    }
    let scraped = watched.scrape();
    assert_eq!(scraped.series("kafka_log_log_size"), 9_000);
    let failed = scraped.0.lines().filter(|line| line.contains("failedproducerequests_total{"));
    assert_eq!(failed.filter(|line| line.ends_with("} 1")).count(), 4_500);
}
