//! Nodes and commands with the files and variables that were written for Kafka.

use std::fs;
use std::process::Output;

use crate::broker::{BrokerProcess, Directory, start_command};
use crate::quorum::nodes::{Cluster, create};
use crate::{json, printed};

const SASL: &str = "SASL_PLAINTEXT://127.0.0.1:0";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

fn log_in(broker: &BrokerProcess, mechanism: &str, user: &str, password: &str) -> Output {
    ask_as(broker, [mechanism, user, password], "topic list")
}

fn ask_as(broker: &BrokerProcess, [mechanism, user, password]: [&str; 3], line: &str) -> Output {
    let files = Directory::new();
    let path = files.0.join("client.properties").display().to_string();
    let text = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config={PLAIN} username=\"{user}\" password=\"{password}\";"
    );
    fs::write(&path, text).expect("writable");
    broker.ask(&Vec::from_iter(line.split(' ').chain(["--command-config", &path])))
}

#[test]
fn a_password_works_as_utf_8_and_as_java_reads_it() {
    let (directory, files) = (Directory::new(), Directory::new());
    // Kafka reads ann's password as kafka's is written here.
    let text = format!(
        "sasl.enabled.mechanisms=PLAIN\nlistener.name.sasl_plaintext.plain.sasl.jaas.config=\
         {PLAIN} user_ann=\"Grün\" user_kafka=\"GrÃ¼n\" user_jörg=\"a\";"
    );
    fs::write(files.0.join("s.properties"), text).expect("writable");
    let mut command = start_command(&directory, SASL);
    command.arg("--config").arg(files.0.join("s.properties"));
    let broker = BrokerProcess::spawn(command);
    for (user, password, works) in [
        ("ann", "Grün", true),
        ("ann", "GrÃ¼n", true),
        ("jÃ¶rg", "a", true),
        ("kafka", "Grün", true),
        ("ann", "Grön", false),
    ] {
        let output = log_in(&broker, "PLAIN", user, password);
        assert_eq!(output.status.success(), works, "{user} {password}: {output:?}");
    }
    let (_, log) = broker.terminate();
    assert!(log.contains("is not ASCII") && !log.contains("Grün"), "{log}");
}

#[test]
fn a_deny_for_the_name_that_kafka_has_read_holds() {
    let (directory, files) = (Directory::new(), Directory::new());
    let text = format!(
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:admin\nsasl.enabled.mechanisms=PLAIN\n\
         listener.name.sasl_plaintext.plain.sasl.jaas.config=\
         {PLAIN} user_admin=\"a\" user_jörg=\"a\" user_jürg=\"a\";"
    );
    fs::write(files.0.join("s.properties"), text).expect("writable");
    let mut command = start_command(&directory, SASL);
    command.arg("--config").arg(files.0.join("s.properties"));
    let broker = BrokerProcess::spawn(command);
    for line in [
        "topic create payroll",
        "acl add --operation all --principal User:* --topic payroll",
        "acl add --deny --operation all --principal User:jÃ¶rg --topic payroll",
    ] {
        let output = ask_as(&broker, ["PLAIN", "admin", "a"], line);
        assert!(output.status.success(), "{output:?}");
    }
    for (user, is_allowed) in [("jörg", false), ("jÃ¶rg", false), ("jürg", true)] {
        let topics = printed(log_in(&broker, "PLAIN", user, "a"));
        assert_eq!(topics.contains("payroll"), is_allowed, "{user}");
    }
}

#[test]
fn bitnamis_users_log_in_by_every_mechanism() {
    let directory = Directory::new();
    let mut command = start_command(&directory, SASL);
    command.env("KAFKA_CFG_NODE_ID", "0").env("KAFKA_CLIENT_USERS", "app");
    command.env("KAFKA_CLIENT_PASSWORDS", "example");
    let broker = BrokerProcess::spawn(command);
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        printed(log_in(&broker, mechanism, "app", "example"));
    }
    assert!(!log_in(&broker, "PLAIN", "user", "bitnami").status.success());
}

#[test]
fn the_topics_of_a_variable_exist_when_the_node_is_ready() {
    let directory = Directory::new();
    for topics in ["a:1:1", "a:1:1, b:3:1:compact"] {
        let mut command = start_command(&directory, "127.0.0.1:0");
        command.env("KAFKA_ZOOKEEPER_CONNECT", "zk:2181").env("KAFKA_CREATE_TOPICS", topics);
        let broker = BrokerProcess::spawn(command);
        if topics.contains("b:") {
            assert_eq!(
                json(broker.ask(&["topic", "list", "-o", "json"]))["topics"][1]["partitions"],
                3
            );
            assert!(printed(broker.ask(&["topic", "describe", "b"])).contains("policy = compact"));
        }
        let (_, log) = broker.terminate();
        assert!(log.contains("runs alone") && !log.contains(" ERROR "), "{log}");
    }
}

#[test]
fn a_broker_joins_a_formatted_lone_voter() {
    let cluster = Cluster::new();
    for (node, roles) in [(1, "broker,controller"), (2, "broker")] {
        cluster.configure(node, roles, &cluster.voters(1));
        printed(cluster.format(node, &[]));
    }
    let nodes = cluster.start([1, 2]);
    create(&nodes[1], "t", 2);
}
