//! Stale and missing names, and requests that meet a cluster in the middle of a change.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::record::{BatchBuilder, Codec, NewRecord, Sequence};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest,
};
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};

use super::nodes::{Cluster, PORTS, eventually};
use crate::broker::BrokerProcess;
use crate::large_hosts::wrapped;
use crate::waits::wait_until;
use crate::wire::RawConnection;
use crate::{pinning, printed, refused};

/// The only names that the nodes can resolve: a file in their mount namespaces.
struct Names(PathBuf);

impl Names {
    fn new(cluster: &Cluster) -> Option<Names> {
        let names = Names(cluster.root.0.clone());
        fs::write(names.0.join("nsswitch.conf"), "hosts: files\n").expect("writable");
        names.set("");
        if !names.apply(Command::new("true")).status().is_ok_and(|status| status.success()) {
            eprintln!("skipped: needs root and unshare(1)");
            return None;
        }
        Some(names)
    }

    fn set(&self, hosts: &str) {
        fs::write(self.0.join("hosts"), format!("{hosts}\n")).expect("writable");
    }

    fn apply(&self, command: Command) -> Command {
        let script = r#"for f in hosts nsswitch.conf; do mount --bind "$0/$f" /etc/$f || exit; done
                        exec "$@""#;
        wrapped(
            &["unshare", "--mount", "sh", "-c", script, self.0.to_str().expect("UTF-8")],
            command,
        )
    }
}

/// Node 1 is the only voter.
pub(super) fn configure(cluster: &Cluster, node: u16, more: &str) {
    let roles = if node == 1 { "broker,controller" } else { "broker" };
    let patient = "broker.session.timeout.ms=60000\nreplica.lag.time.max.ms=600000\n\
                   min.insync.replicas=2";
    cluster.configure(node, roles, &format!("{}\n{patient}\n{more}", cluster.servers(1)));
    if !cluster.data(node).exists() {
        printed(cluster.format(node, if node == 1 { &["--standalone"] } else { &[] }));
    }
}

/// Creates a topic whose partitions the first replica leads.
pub(super) fn assign(broker: &BrokerProcess, topic: &'static str, replicas: &[i32]) {
    let assignment = |partition_index| CreatableReplicaAssignment {
        partition_index,
        broker_ids: replicas.to_vec(),
    };
    let assignments = (0..pinning::PARTITIONS).map(assignment).collect();
    let topic = CreatableTopic {
        name: topic.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments,
        ..Default::default()
    };
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 60_000, ..Default::default() };
    let response = RawConnection::open(broker.address()).call(7, &request);
    assert_eq!(response.topics[0].error_code, ErrorCode::None);
}

/// One request with `acks=all`, of an idempotent batch with a sequence for each topic.
fn produce(
    broker: &BrokerProcess,
    timeout_ms: i32,
    batches: &[(&'static str, i32)],
) -> Vec<ErrorCode> {
    let data = |&(topic, sequence): &(&'static str, i32)| {
        let mut batch = BatchBuilder::new(Codec::None).producer(
            ProducerId(5),
            ProducerEpoch(0),
            Sequence(sequence),
        );
        batch.append(NewRecord::default());
        let partition_data = vec![PartitionProduceData { index: 0, records: batch.build().ok() }];
        TopicProduceData { name: topic.into(), partition_data, ..Default::default() }
    };
    let topic_data = batches.iter().map(data).collect();
    let request = ProduceRequest { acks: -1, timeout_ms, topic_data, ..Default::default() };
    let response = RawConnection::open(broker.address()).call(9, &request);
    response.responses.iter().map(|topic| topic.partition_responses[0].error_code).collect()
}

/// Whether the topic's first batch is committed.
pub(super) fn is_replicated(broker: &BrokerProcess, topic: &'static str) -> bool {
    produce(broker, 20_000, &[(topic, 0)]) == [ErrorCode::None]
}

pub(super) fn pause(node: &BrokerProcess) {
    let pid = Pid::from_raw(node.pid().cast_signed()).expect("a process");
    kill_process(pid, Signal::STOP).expect("it runs");
    // The node's threads run on for a moment after the signal.
    waitpid(Some(pid), WaitOptions::UNTRACED).expect("the node stops");
}

/// Three nodes that replicate on one port of these addresses, which they advertise as n1 to n3.
fn start_named(cluster: &Cluster, names: &Names, ips: &[String; 3]) -> [BrokerProcess; 3] {
    [1, 2, 3].map(|node| {
        let clients = format!("PLAINTEXT://{}:{}", cluster.host, PORTS + node);
        let mut listeners = format!("{clients},PEERS://{}:{PORTS}", ips[usize::from(node) - 1]);
        if node == 1 {
            listeners += &format!(",CONTROLLER://{}", cluster.controller(1));
        }
        let more = format!(
            "listeners={listeners}\ninter.broker.listener.name=PEERS\n\
             advertised.listeners={clients},PEERS://n{node}:{PORTS}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PEERS:PLAINTEXT,\
             CONTROLLER:PLAINTEXT"
        );
        configure(cluster, node, &more);
        BrokerProcess::spawn(names.apply(cluster.command(node, &["start"])))
    })
}

#[test]
fn a_follower_leaves_the_wrong_node_when_a_stale_name_is_corrected() {
    let cluster = Cluster::new();
    let Some(names) = Names::new(&cluster) else { return };
    let ips @ [one, two, three] = &[(); 3].map(|()| Cluster::new().host);
    names.set(&format!("{one} n1\n{three} n2\n{two} n3"));
    let [first, second, _third] = start_named(&cluster, &names, ips);
    assign(&first, "t", &[2, 1]);
    first.logs("leads to node 3, not 2");
    names.set(&format!("{one} n1\n{two} n2\n{three} n3"));
    wait_until("replicated", || [&first, &second].iter().any(|node| is_replicated(node, "t")));
}

#[test]
fn a_follower_reaches_a_new_leader_while_no_name_resolves() {
    let cluster = Cluster::new();
    let Some(names) = Names::new(&cluster) else { return };
    let ips = [(); 3].map(|()| Cluster::new().host);
    names.set(&format!("{} n1", ips[0]));
    let [first, _second, _third] = start_named(&cluster, &names, &ips);
    names.set("");
    assign(&first, "t", &[1, 2]);
    wait_until("replicated", || is_replicated(&first, "t"));
}

#[test]
fn a_start_waits_for_its_names() {
    const SERVERS: &str = "controller.quorum.bootstrap.servers";
    for setting in [SERVERS, "listeners", "max.connections.per.ip.overrides"] {
        let cluster = Cluster::new();
        let Some(names) = Names::new(&cluster) else { return };
        let own =
            format!("listeners=PLAINTEXT://late:{PORTS},CONTROLLER://{}", cluster.controller(1));
        match setting {
            "listeners" => configure(&cluster, 1, &own),
            SERVERS => {
                cluster.configure(1, "broker,controller", &format!("{setting}=late:{PORTS}"))
            }
            _ => configure(&cluster, 1, ""),
        }
        let mut command = names.apply(cluster.command(1, &["start"]));
        if setting.ends_with("overrides") {
            command.args(["--set", &format!("{setting}=late:9")]);
        }
        let node = BrokerProcess::launch(command);
        // Every line has the empty text.
        let (warning, is_formatted) = (node.logs(""), cluster.data(1).exists());
        assert!(warning.contains(&format!("`{setting}` does not resolve")), "{warning}");
        names.set(&format!("{} late", cluster.host));
        node.ready();
        assert_eq!(is_formatted, setting != SERVERS);
    }
}

#[test]
fn the_first_acl_is_refused_until_every_broker_has_an_authorizer() {
    let cluster = Cluster::new();
    let secured = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                   super.users=User:ANONYMOUS";
    configure(&cluster, 1, secured);
    configure(&cluster, 2, "");
    let [first, second] = cluster.start([1, 2]);
    let add = || first.ask(&["acl", "add", "--principal", "ann", "--producer", "--topic", "t"]);
    refused(&add(), 1, &["broker 2 has no authorizer"]);
    let (status, log) = second.terminate();
    assert!(status.success(), "{log}");
    configure(&cluster, 2, secured);
    let _second = cluster.start([2]);
    eventually(add);
}

#[test]
fn a_timeout_spares_the_batches_that_are_committed() {
    let cluster = Cluster::new();
    (1..=2).for_each(|node| configure(&cluster, node, ""));
    let [leader, follower] = cluster.start([1, 2]);
    for (topic, replicas) in [("done", &[1, 2][..]), ("sole", &[1]), ("late", &[1, 2])] {
        assign(&leader, topic, replicas);
        wait_until("replicated", || is_replicated(&leader, topic));
    }
    pause(&follower);
    // The first batch is a retry of one that is committed, so no result depends on the timeout.
    // But a shard that the machine stalls may miss the collection of the results.
    wait_until("the committed batch is spared", || {
        let errors = produce(&leader, 1, &[("done", 0), ("sole", 1), ("late", 1)]);
        assert_eq!(errors[1..], [ErrorCode::None, ErrorCode::RequestTimedOut]);
        errors[0] == ErrorCode::None
    });
}

#[test]
fn batches_without_acks_survive_a_leaders_handovers() {
    with_two_cores_and_a_follower(pinning::repin_without_acks);
}

#[test]
fn clients_see_no_error_during_a_leaders_handovers() {
    with_two_cores_and_a_follower(|leader| {
        pinning::assert_records(leader, pinning::repin_under_load(leader));
    });
}

fn with_two_cores_and_a_follower(test: impl FnOnce(&BrokerProcess)) {
    let (cluster, [first, second]) = (Cluster::new(), pinning::cores());
    let cores = if first == second { first.to_string() } else { format!("{first},{second}") };
    configure(&cluster, 1, &format!("cores={cores}"));
    configure(&cluster, 2, "");
    let [leader, _follower] = cluster.start([1, 2]);
    pinning::TOPICS.iter().for_each(|topic| assign(&leader, topic, &[1, 2]));
    test(&leader);
}
