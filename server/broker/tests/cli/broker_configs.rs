//! Configs of the broker and levels of its loggers, changed while it runs.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode::{self, InvalidConfig, InvalidRequest};
use corelog_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
};
use corelog_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest,
};
use corelog_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use corelog_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use corelog_wire::text::Str;
use serde_json::Value;

use crate::broker::{BrokerProcess, Directory};
use crate::waits::wait_until;
use crate::wire::RawConnection;
use crate::{printed, refused};

/// Its type and name.
type Resource = (i8, &'static str);

const TOPIC: Resource = (2, "t");
const CLUSTER: Resource = (4, "");
const BROKER: Resource = (4, "1");
const LOGGERS: Resource = (8, "1");

/// Sets `name=value`, or deletes `name`.
fn alter(
    broker: &BrokerProcess,
    of: Resource,
    change: &str,
    validate_only: bool,
) -> (ErrorCode, Str) {
    alter_on(&mut RawConnection::open(broker.address()), of, change, validate_only)
}

fn alter_on(
    connection: &mut RawConnection,
    of: Resource,
    change: &str,
    validate_only: bool,
) -> (ErrorCode, Str) {
    let (name, value) = change.split_once('=').unzip();
    let configs = vec![AlterableConfig {
        name: name.unwrap_or(change).into(),
        config_operation: i8::from(value.is_none()),
        value: value.map(Str::from),
    }];
    let resources =
        vec![AlterConfigsResource { resource_type: of.0, resource_name: of.1.into(), configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only };
    let result = connection.call(1, &request).responses.remove(0);
    (result.error_code, result.error_message.unwrap_or_default())
}

#[track_caller]
fn change(broker: &BrokerProcess, of: Resource, change: &str) {
    assert_eq!(alter(broker, of, change, false), (ErrorCode::None, "".into()), "{change}");
}

/// Value, source, and the sources of the synonyms.
fn described(broker: &BrokerProcess, of: Resource, name: &str) -> String {
    let resources = vec![DescribeConfigsResource {
        resource_type: of.0,
        resource_name: of.1.into(),
        configuration_keys: Some(vec![name.into()]),
    }];
    let request =
        DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
    let config = RawConnection::open(broker.address()).call(4, &request).results[0].configs.pop();
    let Some(config) = config else { return "nothing".to_owned() };
    let synonyms: Vec<_> = config.synonyms.iter().map(|synonym| synonym.source).collect();
    format!("{} {} {synonyms:?}", config.value.unwrap_or_default(), config.config_source)
}

#[test]
fn the_strongest_value_counts_at_once() {
    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory, &["message.max.bytes=5000"]);
    printed(broker.ask(&["topic", "create", "t"]));
    for (of, what, expected, fits) in [
        (BROKER, "queued.max.requests", "5000 4 [4, 5]", true),
        (CLUSTER, "message.max.bytes=10", "10 3 [3, 4, 5]", false),
        (BROKER, "message.max.bytes=2000", "2000 2 [2, 3, 4, 5]", true),
        (TOPIC, "max.message.bytes=20", "20 1 [1, 2, 3, 4, 5]", false),
        (TOPIC, "max.message.bytes", "2000 2 [2, 3, 4, 5]", true),
        (BROKER, "message.max.bytes", "10 3 [3, 4, 5]", false),
        (CLUSTER, "message.max.bytes", "5000 4 [4, 5]", true),
    ] {
        change(&broker, of, what);
        assert_eq!(described(&broker, TOPIC, "max.message.bytes"), expected, "{what}");
        assert_eq!(broker.feed(&["produce", "t"], b"x\n").status.success(), fits, "{what}");
    }
}

#[test]
fn what_would_have_no_effect_is_refused_with_a_remedy() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    change(&broker, BROKER, "log.cleaner.max.compaction.lag.ms=5");
    for (of, what, code, remedy) in [
        (BROKER, "num.partitions=2", InvalidRequest, "restart the broker"),
        (CLUSTER, "queued.max.requests=2", InvalidRequest, "remove it"),
        (CLUSTER, "num.io.threads=0", InvalidRequest, "at least"),
        (CLUSTER, "log.segment.bytes=1", InvalidRequest, "at least"),
        (CLUSTER, "log.cleaner.min.compaction.lag.ms=6", InvalidRequest, "lower the first"),
        (CLUSTER, "max.connections=0", InvalidRequest, "raise it"),
        (CLUSTER, "max.connections.per.ip=0", InvalidRequest, "name addresses"),
        (CLUSTER, "max.connections.per.ip.overrides=host:1", InvalidRequest, "IP addresses"),
        (CLUSTER, "log.cleaner.io.buffer.size=2000000000", InvalidRequest, "lower it"),
        (CLUSTER, "cordoned.log.dirs=*", InvalidRequest, "name the broker"),
        (BROKER, "cordoned.log.dirs=/nowhere", InvalidRequest, "name some of those"),
        ((4, "2"), "log.retention.ms=1", InvalidRequest, "This is broker 1"),
        ((8, ""), "root=WARN", InvalidRequest, "This is broker 1"),
        (LOGGERS, "root", InvalidRequest, "set another"),
        (LOGGERS, "root=warn", InvalidConfig, "WARN"),
        (LOGGERS, "kafka.log=WARN", InvalidConfig, "corelog.drive"),
    ] {
        let (found, message) = alter(&broker, of, what, false);
        assert!(found == code && message.contains(remedy), "{what}: {found:?} {message}");
    }
    for (of, name, value, stays) in
        [(CLUSTER, "log.roll.ms", "1", "nothing"), (LOGGERS, "root", "WARN", "INFO 6 []")]
    {
        assert_eq!(alter(&broker, of, &format!("{name}={value}"), true).0, ErrorCode::None);
        assert_eq!(described(&broker, of, name), stays);
    }
}

#[test]
fn what_has_no_effect_on_one_kafka_broker_either_is_kept() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    for (of, name, shown_by, expected) in [
        (BROKER, "leader.replication.throttled.rate", BROKER, "2 2 [2]"),
        (BROKER, "follower.replication.throttled.rate", BROKER, "2 2 [2]"),
        (BROKER, "sasl.kerberos.min.time.before.relogin", BROKER, "2 2 [2, 5]"),
        (CLUSTER, "remote.log.reader.threads", CLUSTER, "2 3 [3]"),
        (CLUSTER, "listener.name.other.max.connections", BROKER, "2 3 [3, 5]"),
        (CLUSTER, "min.insync.replicas", TOPIC, "2 3 [3, 5]"),
        (BROKER, "min.insync.replicas", TOPIC, "2 2 [2, 3, 5]"),
    ] {
        change(&broker, of, &format!("{name}=2"));
        assert_eq!(described(&broker, shown_by, name), expected, "{name}");
    }
    printed(broker.feed(&["produce", "t"], b"x\n"));
}

#[test]
fn write_caching_is_a_default_of_all_but_internal_topics() {
    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory, &["log.write.caching=true"]);
    change(&broker, CLUSTER, "log.write.delay.ms=1000");
    for (topic, expected) in [("t", "true 4 [4, 5]"), ("__consumer_offsets", "false 4 [4, 5]")] {
        printed(broker.ask(&["topic", "create", topic]));
        assert_eq!(described(&broker, (TOPIC.0, topic), "write.caching"), expected);
    }
    assert_eq!(described(&broker, TOPIC, "write.delay.ms"), "1000 3 [3, 5]");
    printed(broker.feed(&["produce", "t"], b"delayed\n"));
    assert!(broker.terminate().0.success());
    let broker = BrokerProcess::start(&directory);
    assert_eq!(printed(broker.ask(&["consume", "t"])), "delayed\n");
}

#[test]
fn what_tunes_only_kafka_is_kept_with_a_warning() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    let table = [
        ("log.index.interval.bytes", "9", TOPIC, "index.interval.bytes"),
        ("log.index.size.max.bytes", "9", TOPIC, "segment.index.bytes"),
        ("log.preallocate", "true", TOPIC, "preallocate"),
        ("compression.lz4.level", "2", TOPIC, "compression.lz4.level"),
        ("num.io.threads", "9", BROKER, "num.io.threads"),
    ];
    for (name, value, of, shown) in table {
        change(&broker, BROKER, &format!("{name}={value}"));
        assert_eq!(described(&broker, of, shown), format!("{value} 2 [2, 5]"), "{name}");
    }
    change(&broker, BROKER, "num.io.threads");
    assert_eq!(alter(&broker, BROKER, "num.io.threads=9", true).0, ErrorCode::None);
    let (_, log) = broker.terminate();
    for (name, ..) in table {
        assert_eq!(log.matches(&format!("{name} has no effect: ")).count(), 1, "{name}: {log}");
    }
}

#[test]
fn clients_hear_of_telemetry_only_while_there_is_a_subscription() {
    let is_told = |broker: &BrokerProcess| {
        let told = RawConnection::open(broker.address()).call(0, &ApiVersionsRequest::default());
        told.api_keys.iter().any(|row| row.api_key == ApiKey::GetTelemetrySubscriptions as i16)
    };
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    assert!(!is_told(&broker));
    let all: Vec<Resource> = (0..256).map(|number| (16, &*format!("s{number}").leak())).collect();
    all.iter().for_each(|one| change(&broker, *one, "metrics=a, b"));
    assert_eq!(alter(&broker, (16, "more"), "metrics=*", false).0, ErrorCode::PolicyViolation);
    drop(broker);

    let broker = BrokerProcess::start(&directory);
    assert_eq!(described(&broker, all[0], "metrics"), "a,b 7 [7]");
    assert!(is_told(&broker));
    all.iter().for_each(|one| change(&broker, *one, "metrics"));
    assert!(!is_told(&broker));
}

/// A new connection, if it is served.
fn served(broker: &BrokerProcess) -> Option<RawConnection> {
    let mut connection = RawConnection::open(broker.address());
    connection.send("test", 0, &ApiVersionsRequest::default());
    connection.receive::<ApiVersionsRequest>(0).map(|_| connection)
}

#[test]
fn limits_of_connections_count_at_once_over_all_shards() {
    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory.two(), &["max.connections=2"]);
    let mut open = vec![served(&broker).expect("the first")];
    for (what, most) in [
        ("max.connections.per.ip=6", 2),
        ("max.connections=4", 4),
        ("max.connections=20", 6),
        ("max.connections.per.ip.overrides=127.0.0.2:9", 6),
        ("max.connections.per.ip.overrides=[::1]:1, 127.0.0.1:9", 9),
    ] {
        assert_eq!(alter_on(&mut open[0], BROKER, what, false).0, ErrorCode::None, "{what}");
        open.extend((0..10).filter_map(|_| served(&broker)));
        assert_eq!(open.len(), most, "{what}");
    }
    open.pop();
    wait_until("a free connection", || served(&broker).is_some());
}

#[test]
fn an_operator_on_loopback_is_never_locked_out() {
    let directory = Directory::new();
    let limits = ["max.connections.per.ip=0", "max.connections.per.ip.overrides=10.0.0.1:1"];
    let broker = BrokerProcess::start_with(&directory, &limits);
    let _only = served(&broker).expect("one");
    assert!(served(&broker).is_none());
}

#[test]
fn connections_beyond_the_brokers_rate_wait() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory.two());
    change(&broker, CLUSTER, "max.connection.creation.rate=2");
    let began = Instant::now();
    assert!((0..22).all(|_| served(&broker).is_some()));
    assert!(began.elapsed() > Duration::from_millis(900));
}

fn log_start(broker: &BrokerProcess, topic: &str) -> i64 {
    let partitions = vec![ListOffsetsPartition { timestamp: -2, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: topic.into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    RawConnection::open(broker.address()).call(5, &request).topics[0].partitions[0].offset
}

#[test]
fn logs_follow_the_dynamic_retention_also_after_a_crash() {
    let (directory, often) = (Directory::new(), "log.retention.check.interval.ms=20");
    let broker = BrokerProcess::start_with(&directory, &[often]);
    let create = |topic| {
        printed(broker.ask(&["topic", "create", topic]));
        printed(broker.feed(&["produce", topic], b"x\n"));
    };
    create("t");
    create("old");
    change(&broker, TOPIC, "retention.ms=-1");
    change(&broker, CLUSTER, "log.retention.ms=-1");
    change(&broker, BROKER, "log.retention.ms=1");
    change(&broker, BROKER, "log.cleaner.io.buffer.size=2000000");
    create("new");
    wait_until("retention", || log_start(&broker, "old") == 1 && log_start(&broker, "new") == 1);
    drop(broker);

    let mut smaller = crate::broker::corelog();
    let start = crate::broker::start_command(&directory, "127.0.0.1:0");
    let halved = |word: &std::ffi::OsStr| word.to_string_lossy().replace("=128MiB", "=64MiB");
    smaller.args(start.get_args().map(halved)).args(["--set", often]);
    let broker = BrokerProcess::spawn(smaller);
    printed(broker.feed(&["produce", "old"], b"x\n"));
    wait_until("retention", || log_start(&broker, "old") == 2);
    assert_eq!(log_start(&broker, "t"), 0);
    // What the memory of this start does not allow is left out, and is in nobody's way.
    assert_eq!(described(&broker, BROKER, "log.cleaner.io.buffer.size"), "524288 5 [5]");
    change(&broker, BROKER, "log.retention.ms");
    assert_eq!(described(&broker, BROKER, "log.retention.ms"), "-1 3 [3, 5]");
    assert!(broker.terminate().1.contains("a dynamic config is not in effect"));
}

#[test]
fn a_throttled_move_goes_on_when_the_throttle_is_removed() {
    let (directory, rate) = (Directory::new(), "replica.alter.log.dirs.io.max.bytes.per.second");
    let broker = BrokerProcess::start(&directory.two());
    printed(broker.ask(&["topic", "create", "t"]));
    printed(broker.feed(&["produce", "t"], format!("{:1000}\n", 0).repeat(3000).as_bytes()));
    // The rate is for whole mebibytes of segments, which a stop writes.
    change(&broker, BROKER, &format!("{rate}=1"));
    broker.terminate();
    let broker = BrokerProcess::start(&directory.two());
    let empty_directory = || {
        let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
        let all = RawConnection::open(broker.address()).call(4, &request).results;
        all.into_iter().find(|one| one.topics.is_empty()).map(|one| one.log_dir)
    };
    let path = empty_directory().expect("one of two");
    let topics = vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![0] }];
    let dirs = vec![AlterReplicaLogDir { path: path.clone(), topics }];
    RawConnection::open(broker.address()).call(2, &AlterReplicaLogDirsRequest { dirs });
    let has_moved = || empty_directory().is_some_and(|empty| empty != path);
    sleep(Duration::from_millis(500));
    assert!(!has_moved());
    change(&broker, BROKER, rate);
    wait_until("the move", has_moved);
}

/// Asks for a topic `u`, and for a third partition of `t`: on this broker, or on any.
fn create_and_grow(broker: &BrokerProcess, on: Option<i32>) -> [ErrorCode; 2] {
    let mut connection = RawConnection::open(broker.address());
    let assigned =
        on.map(|id| CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![id] });
    let topics = vec![CreatableTopic {
        name: "u".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: Vec::from_iter(assigned),
        configs: Vec::new(),
    }];
    let created = connection.call(7, &CreateTopicsRequest { topics, ..Default::default() });
    let assignments = on.map(|id| vec![CreatePartitionsAssignment { broker_ids: vec![id] }]);
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: 3, assignments }];
    let grown = connection.call(3, &CreatePartitionsRequest { topics, ..Default::default() });
    [created.topics[0].error_code, grown.results[0].error_code]
}

#[test]
fn cordoned_directories_get_no_new_partitions() {
    let directory = Directory::new();
    let cordon = |name| format!("cordoned.log.dirs={}/{name}", directory.0.display());
    let broker = BrokerProcess::start_with(&directory.two(), &[&cordon("a")]);
    let held = || {
        let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
        let all = RawConnection::open(broker.address()).call(5, &request).results;
        Vec::from_iter(all.iter().map(|one| {
            (one.is_cordoned, one.topics.iter().flat_map(|topic| &topic.partitions).count())
        }))
    };
    printed(broker.ask(&["topic", "create", "t", "--partitions", "2"]));
    assert_eq!(held(), [(true, 0), (false, 2)]);
    let grow = ["topic", "grow", "t", "--partitions", "8"];
    change(&broker, BROKER, "cordoned.log.dirs=*");
    refused(&broker.ask(&["topic", "create", "u"]), 1, &["cordoned.log.dirs"]);
    refused(&broker.ask(&grow), 1, &["cordoned.log.dirs"]);
    assert_eq!(create_and_grow(&broker, None), [ErrorCode::InvalidReplicationFactor; 2]);
    assert_eq!(create_and_grow(&broker, Some(1)), [ErrorCode::InvalidReplicaAssignment; 2]);
    printed(broker.feed(&["produce", "t"], b"x\n"));
    change(&broker, BROKER, &cordon("b/"));
    printed(broker.ask(&grow));
    assert_eq!(held(), [(false, 6), (true, 2)]);
}

#[test]
fn a_cordoned_directory_stands_in_for_one_that_is_unusable_at_the_start() {
    let directory = Directory::new();
    drop(BrokerProcess::start(&directory.two()));
    fs::remove_dir_all(directory.0.join("b")).expect("it was made");
    fs::write(directory.0.join("b"), "").expect("a file in its place");
    let cordon = format!("cordoned.log.dirs={}/a", directory.0.display());
    let broker = BrokerProcess::start_with(&directory.two(), &[&cordon]);
    printed(broker.ask(&["topic", "create", "t"]));
    printed(broker.feed(&["produce", "t"], b"x\n"));
    change(&broker, BROKER, "cordoned.log.dirs=*");
    refused(&broker.ask(&["topic", "create", "u"]), 1, &["cordoned.log.dirs"]);
}

#[test]
fn loggers_change_at_once_and_write_json() {
    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory, &["log.format=json"]);
    // Each change is logged by `corelog.requests` at INFO.
    for (what, level) in [
        ("root=ERROR", "ERROR"),
        ("corelog=DEBUG", "DEBUG"),
        ("corelog.requests=FATAL", "FATAL"),
        ("corelog.requests", "DEBUG"),
        ("corelog", "ERROR"),
    ] {
        change(&broker, LOGGERS, what);
        assert_eq!(described(&broker, LOGGERS, "corelog.requests"), format!("{level} 6 []"));
    }
    let (_, log) = broker.terminate();
    let lines: Vec<Value> = log.lines().map(|line| line.parse().expect(line)).collect();
    let ready = lines.iter().find(|line| line["message"] == "ready").expect("a line");
    assert!(ready["level"] == "INFO" && ready["node"] == 1 && ready["time"].is_string(), "{ready}");
    let told = lines.iter().filter(|line| line["logger"] == "corelog.requests");
    let told: Vec<_> = told.map(|line| line["message"].clone()).collect();
    let expected = |name| format!("logger {name} has the level DEBUG now");
    assert_eq!(told, ["corelog", "corelog.requests"].map(expected));
    assert!(!log.contains("stopped"), "{log}");
}
