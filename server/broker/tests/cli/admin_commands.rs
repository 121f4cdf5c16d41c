//! `corelog feature`, `corelog quota`, `corelog cluster elect`, and the broker that they ask.

use std::fs;
use std::process::Output;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest,
};
use serde_json::{Value, json};

use crate::broker::{BrokerProcess, Directory, corelog, run};
use crate::quorum::nodes::{Cluster, eventually};
use crate::waits::wait_until;
use crate::wire::RawConnection;
use crate::{json, printed, text};

fn ask(broker: &BrokerProcess, line: &str) -> Output {
    broker.ask(&Vec::from_iter(line.split(' ')))
}

/// Runs commands in order. Each has its exit code, and words of its output or its error.
#[track_caller]
fn play(broker: &BrokerProcess, steps: &[(&str, i32, &str)]) {
    for (line, code, words) in steps {
        let Output { status, stdout, stderr } = ask(broker, line);
        let said = Vec::from_iter(text(&[stdout, stderr].concat()).split_whitespace()).join(" ");
        assert!(status.code() == Some(*code) && said.contains(words), "{line}: {status}: {said}");
    }
}

#[test]
fn features_are_listed_lowered_and_raised() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let steps = [
        ("feature downgrade group.version=0 --dry-run", 0, "would change group.version from 1"),
        ("feature downgrade group.version=0 other=0", 1, "unknown"),
        ("feature list", 0, "group.version 1 0 to 1"),
        ("feature upgrade group.version=0", 1, "ask for a downgrade"),
        ("feature downgrade group.version=0 transaction.version=1", 0, "from 2 to 1"),
        ("feature list", 0, "group.version 0 0 to 1"),
        ("feature downgrade group.version=0", 0, "is already 0"),
        ("feature upgrade metadata.version=999", 1, "choose a supported level"),
        ("feature upgrade metadata.version=4.4", 2, "a whole number"),
        ("feature upgrade group.version=1 group.version=0", 2, "named twice"),
    ];
    play(&broker, &steps);
    let raised = json(ask(&broker, "feature upgrade group.version=1 -o json"));
    let change = json!({"name": "group.version", "previous_level": 0, "level": 1});
    assert_eq!(raised, json!({"features": [change], "dry_run": false}));
}

#[test]
fn quotas_are_set_listed_and_removed() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let steps = [
        ("quota set --user a producer_byte_rate=1 --dry-run", 0, "would set 1 quota"),
        ("quota list", 0, "no quotas"),
        ("quota set --user a\r producer_byte_rate=1MiB request_percentage=0.5", 0, "set 2 quotas"),
        ("quota set --user a --default-client-id consumer_byte_rate=7", 0, "a <default> -"),
        ("quota set --ip 2001:DB8::1 connection_creation_rate=5", 0, "- - 2001:db8::1"),
        ("quota list --user a", 0, "a - - producer_byte_rate 1048576"),
        ("quota list --default-user", 0, "no quotas"),
        ("quota set producer_byte_rate=1", 2, "a quota needs"),
        ("quota set --user * producer_byte_rate=1", 2, "--default-user"),
        ("quota set --user User:a producer_byte_rate=1", 2, "leave out"),
        ("quota set --client-id a,b producer_byte_rate=1 --dry-run", 0, "a list counts"),
        ("quota set --ip 10.0.0.0/8 connection_creation_rate=1", 2, "one IP address"),
        ("quota set --user a --default-ip producer_byte_rate=1", 2, "cannot be used with"),
        ("quota set --user a --default-user producer_byte_rate=1", 2, "cannot be used with"),
        ("quota set --user a producer_byte_rate=1MB", 2, "10MiB"),
        ("quota set --user a request_percentage=NaN", 2, "above 0"),
        ("quota set --user a request_percentage=1 request_percentage=2", 2, "named twice"),
        ("quota set --user a rate=1", 1, "can have producer_byte_rate"),
        ("quota remove --user a rate", 1, "has no `rate`"),
        ("quota remove --user a --dry-run", 0, "would remove 2 quotas"),
        ("quota remove --user a request_percentage", 0, "removed 1 quota"),
        ("quota remove --user a", 0, "removed 1 quota"),
        ("quota remove --user a", 1, "has no quota"),
        ("quota remove --ip 2001:DB8::1", 0, "removed 1 quota"),
    ];
    play(&broker, &steps);
    let (entity, values) =
        (json!({"user": "a", "client-id": null}), json!({"consumer_byte_rate": 7.0}));
    let left = json!({"quotas": [{"entity": entity, "values": values}]});
    assert_eq!(json(ask(&broker, "quota list -o json")), left);
}

#[test]
fn a_client_file_names_the_broker_unless_a_flag_or_a_variable_does() {
    let (directory, files) = (Directory::new(), Directory::new());
    let broker = BrokerProcess::start(&directory);
    printed(ask(&broker, "topic create here"));
    let (address, path) = (broker.address(), files.0.join("client.properties"));
    for (servers, variable, flag) in [
        (&*format!("PLAINTEXT://{address}, "), None, None),
        ("no:port", Some(address), None),
        ("no:port", None, Some(address)),
    ] {
        fs::write(&path, format!("bootstrap.servers={servers}\r\n")).expect("writable");
        let mut command = corelog();
        command.args(["topic", "describe", "here", "--command-config"]).arg(&path);
        command.envs(variable.map(|address| ("CORELOG_BOOTSTRAP", address)));
        command.args(flag.map(|address| format!("--bootstrap={address}")));
        printed(run(command, b""));
    }
}

#[test]
fn a_stale_replica_is_elected_only_after_a_confirmation() {
    let cluster = Cluster::new();
    let settings = format!("{}\nauto.leader.rebalance.enable=false", cluster.servers(1));
    cluster.configure(1, "broker,controller", &settings);
    printed(cluster.format(1, &["--standalone"]));
    (2..=3).for_each(|node| cluster.configure(node, "broker", &settings));
    let [first, stale, current] = cluster.start([1, 2, 3]);
    create_on_others(&first);
    eventually(|| first.feed(&["produce", "t", "-p", "0"], b"kept"));
    let await_offline = |expected: Value| {
        wait_until("the partitions are offline", || {
            let found = json(ask(&first, "cluster elect --unclean --dry-run -o json"));
            found["partitions"][1]["offline"] == expected
        });
    };
    play(&first, &[("cluster elect --unclean", 0, "no election is needed")]);
    stale.terminate();
    eventually(|| first.feed(&["produce", "t", "-p", "0"], b"lost"));
    current.terminate();
    await_offline(json!([3, 2]));
    play(&first, &[("cluster elect --unclean --yes", 1, "ELIGIBLE_LEADERS_NOT_AVAILABLE")]);
    let _stale = cluster.start([2]);
    await_offline(json!([3]));
    let lower = format!("feature downgrade group.version=0 --controller {}", cluster.controller(1));
    let steps = [
        ("cluster elect t", 1, "PREFERRED_LEADER_NOT_AVAILABLE"),
        ("cluster elect t --unclean", 1, "2 leaders that may lack acknowledged records, add --yes"),
        ("cluster elect t -p 0,9 --unclean --yes", 1, "has no partition 9"),
        ("cluster elect t -p 0 --unclean --yes", 0, "t 0 2 3,2 3 elected"),
        ("cluster elect --unclean --dry-run", 0, "result t 1 - 3,2 3 needs an election"),
        ("quota set --user a producer_byte_rate=1", 0, "set 1 quota"),
        ("quota remove --user a", 0, "removed 1 quota"),
        (&lower, 0, "from 1 to 0"),
    ];
    play(&first, &steps);
    assert_eq!(eventually(|| ask(&first, "consume t -p 0")), "kept\n");
    let _current = cluster.start([3]);
    let elected = eventually(|| ask(&first, "cluster elect t -p 0 -o json"));
    let elected: Value = serde_json::from_str(&elected).expect("JSON");
    assert_eq!(elected["partitions"][0]["leader"], 3, "{elected}");
}

/// Creates `t`, whose two partitions are on the brokers 3 and 2.
fn create_on_others(broker: &BrokerProcess) {
    let on_others =
        |partition_index| CreatableReplicaAssignment { partition_index, broker_ids: vec![3, 2] };
    let topics = vec![CreatableTopic {
        name: "t".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..2).map(on_others).collect(),
        ..Default::default()
    }];
    let request = CreateTopicsRequest { topics, timeout_ms: 20_000, ..Default::default() };
    let response = RawConnection::open(broker.address()).call(7, &request);
    assert_eq!(response.topics[0].error_code, ErrorCode::None);
}
