//! Which settings make a broker of a cluster, and which of them are refused.

use std::fs;

use super::{loaded, properties, refused, value};

const BROKER: &str = "process.roles=broker\nnode.id=4\ncontroller.quorum.voters=1@[::1]:9093\n";

#[test]
fn a_java_brokers_file_makes_a_cluster_broker_with_kafkas_defaults() {
    let more = "listeners=in://:1,OUT://:2\ninter.broker.listener.name=in\n\
                listener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT\n\
                replica.lag.time.max.ms=3000\n";
    let loaded = properties(&format!("{BROKER}{more}"));
    assert_eq!(loaded.notices, []);
    let (groups, transactions) = (loaded.config.groups.topic, loaded.config.transactions.topic);
    assert_eq!((groups.replication_factor, transactions.min_isr), (3, Some(2)));
    let cluster = loaded.config.cluster.expect("a cluster");
    assert_eq!(cluster.controllers[0].to_string(), "[::1]:9093");
    assert_eq!((&*cluster.inter_broker_listener, cluster.replication.lag_time_ms), ("IN", 3000));

    let both = properties(&format!("{BROKER}controller.quorum.bootstrap.servers=a:1,b:2"));
    let cluster = both.config.cluster.expect("a cluster");
    assert_eq!((cluster.controllers.len(), cluster.voters.len()), (2, 1));
}

#[test]
fn other_roles_and_directories_of_earlier_releases_stay_single_nodes() {
    let directory = std::env::temp_dir().join(format!("corelog-earlier-{}", std::process::id()));
    fs::create_dir_all(&directory).expect("a directory");
    fs::write(directory.join("meta.properties"), "corelog.format=5\n").expect("a file");
    let earlier = format!("{BROKER}log.dirs={}", directory.display());
    let table = [
        ("process.roles=broker,controller\ncontroller.quorum.voters=1@a:1", None),
        ("process.roles=broker", Some("set controller.quorum.bootstrap.servers")),
        (&earlier, Some("a release that ignored cluster settings")),
    ];
    for (text, warning) in table {
        let loaded = properties(&format!("{text}\noffsets.topic.replication.factor=3"));
        assert_eq!(loaded.config.cluster, None, "{text}");
        let factor = value(&loaded.config, "offsets.topic.replication.factor");
        assert_eq!(factor.as_deref(), Some("1"), "{text}");
        let said = loaded.notices.iter().find(|notice| notice.why.contains("runs as a single"));
        assert_eq!(said.is_some(), warning.is_some(), "{text}");
        assert!(said.is_none_or(|said| said.why.contains(warning.unwrap_or_default())), "{text}");
    }
    fs::remove_dir_all(directory).expect("it is ours");
}

#[test]
fn settings_that_cannot_join_are_refused() {
    let table = [
        ("controller.quorum.voters=a:1", "not of the form id@host:port"),
        ("controller.quorum.bootstrap.servers=:1", "not of the form host:port"),
        ("controller.quorum.voters=4@a:1", "also the id of a controller"),
        ("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:X", "no security protocol"),
        ("inter.broker.listener.name=IN", "IN, which is not in `listeners`"),
        ("listeners=PLAINTEXT://:1,SSL://:2", "CONTROLLER has no security protocol"),
        ("replica.selector.class=a.B", "no Java class is loaded"),
        ("replica.lag.time.max.ms=100", "exceeds replica.lag.time.max.ms"),
    ];
    let table = table.map(|(more, words)| (format!("{BROKER}{more}"), words));
    for (text, words) in table.into_iter().chain([(BROKER.replace("node.id=4", ""), "a node.id")]) {
        let said = refused(loaded((Some(("server.properties", &text)), &[], &[])));
        assert!(said.contains(words), "{text}: {said}");
    }
}

#[test]
fn every_node_refuses_a_bad_value_of_a_cluster_setting() {
    let table = [
        "replica.socket.timeout.ms=0",
        "offsets.topic.replication.factor=",
        "transaction.state.log.min.isr=two",
        "controlled.shutdown.enable=maybe",
    ];
    for line in table {
        let (name, _) = line.split_once('=').expect("a pair");
        for base in ["", BROKER] {
            let file = format!("{base}{line}");
            let said = refused(loaded((Some(("server.properties", &file)), &[], &[])));
            assert!(said.contains(name), "{file}: {said}");
        }
    }
}

#[test]
fn only_a_single_node_refuses_a_policy_class() {
    for name in ["create.topic.policy.class.name", "alter.config.policy.class.name"] {
        let line = format!("{name}=a.B");
        let said = refused(loaded((Some(("server.properties", &line)), &[], &[])));
        assert!(said.contains(name), "{said}");
        let notices = properties(&format!("{BROKER}{line}")).notices;
        assert!(notices.iter().any(|one| one.name == name && one.why.contains("controllers")));
    }
}

#[test]
fn only_unknown_settings_are_stored_unchecked_for_java_brokers() {
    let table = [
        ("transaction.partition.verification.enable", false),
        ("remote.fetch.max.wait.ms", false),
        ("listener.name.clients.max.connections", false),
        ("a.plugin.setting", true),
        ("auto.leader.rebalance.enable", false),
        ("socket.send.buffer.bytes", false),
        ("ssl.keystore.password", false),
        ("sasl.jaas.config", false),
        ("num.io.threads", false),
        ("min.insync.replicas", false),
        ("leader.replication.throttled.rate", false),
        ("log.dirs", false),
    ];
    for (name, expected) in table {
        assert_eq!(crate::table::is_for_java_brokers(name), expected, "{name}");
    }
}
