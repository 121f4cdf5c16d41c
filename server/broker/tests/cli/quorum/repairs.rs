//! Damaged segment files: replicas repair each other, and a single node skips on request.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use corelog_core::id::TopicId;
use corelog_core::record::split;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::messages::init_producer_id::InitProducerIdRequest;
use corelog_wire::messages::metadata::MetadataRequest;
use corelog_wire::records::Records;

use super::nodes::{Cluster, create, eventually, stop};
use crate::broker::{BrokerProcess, Directory};
use crate::printed;
use crate::waits::wait_for;
use crate::wire::RawConnection;

/// Batches of a topic, with one record each.
const BATCHES: usize = 4;
const INTERNAL: [&str; 2] = ["__consumer_offsets", "__transaction_state"];
/// Between brokers, the principal is anonymous and no super user.
const AUTHORIZER: &str = "\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    super.users=User:node\nallow.everyone.if.no.acl.found=true\n\
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT\n\
    sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.controller.protocol=PLAIN\n\
    listener.name.controller.plain.sasl.jaas.config=\
    org.apache.kafka.common.security.plain.PlainLoginModule required \
    username=\"node\" password=\"sesame\" user_node=\"sesame\";";

#[derive(Clone, Copy, Debug)]
enum Harm {
    /// One bit of this byte of a batch.
    Flip(usize),
    Truncate,
    Remove,
}

/// The directory of a topic's partition below a data directory, and its leader.
fn locate(node: &BrokerProcess, topic: &str) -> (PathBuf, u16) {
    wait_for(topic, || {
        let request = MetadataRequest { topics: None, ..Default::default() };
        let response = RawConnection::open(node.address()).call(12, &request);
        let found = response.topics.iter().find(|one| one.name.as_deref() == Some(topic))?;
        let leader = u16::try_from(found.partitions.first()?.leader_id).ok()?;
        Some((format!("topics/{}/0", TopicId(found.topic_id.0)).into(), leader))
    })
}

/// Each stored batch, with its file and position.
fn stored(directory: &Path) -> Vec<(PathBuf, usize, Vec<u8>)> {
    let files =
        fs::read_dir(directory).expect("a partition").map(|one| one.expect("a name").path());
    let mut files = Vec::from_iter(files.filter(|path| path.extension() == Some("log".as_ref())));
    files.sort();
    let mut batches = Vec::new();
    for path in files {
        let (bytes, mut at) = (fs::read(&path).expect("a segment").into(), 0);
        for (_, batch) in split(&bytes).map_while(Result::ok) {
            batches.push((path.clone(), at, batch.to_vec()));
            at += batch.len();
        }
    }
    batches
}

/// Damages the batch with this number. Returns the batch as it was.
fn damage(directory: &Path, number: usize, harm: Harm) -> Vec<u8> {
    let (path, at, batch) = stored(directory).swap_remove(number);
    let mut bytes = fs::read(&path).expect("a segment");
    match harm {
        Harm::Flip(byte) => bytes[at + byte] ^= 1,
        Harm::Truncate => bytes.truncate(at + 30),
        Harm::Remove => return fs::remove_file(path).map(|()| batch).expect("removable"),
    }
    fs::write(path, bytes).expect("writable");
    batch
}

/// Waits until a replica serves a batch again. It must never serve other bytes.
fn await_batch(node: &BrokerProcess, topic: &str, batch: &[u8]) {
    let fetch_offset = i64::from_be_bytes(*batch.first_chunk().expect("a header"));
    let part = FetchPartition { fetch_offset, partition_max_bytes: 1, ..Default::default() };
    let topics =
        vec![FetchTopic { topic: topic.into(), partitions: vec![part], ..Default::default() }];
    let request = FetchRequest { topics, ..Default::default() };
    let mut connection = RawConnection::open(node.address());
    let served = wait_for(topic, || {
        match connection.call(12, &request).responses.pop()?.partitions.pop()?.records? {
            Records::Bytes(bytes) if !bytes.is_empty() => Some(bytes),
            _ => None,
        }
    });
    assert_eq!(served, batch, "{topic}");
}

fn fill(node: &BrokerProcess, topic: &str, replicas: u16, is_closed: bool) {
    create(node, topic, replicas);
    if is_closed {
        eventually(|| node.ask(&["topic", "alter", topic, "--config", "segment.ms=1"]));
    }
    for number in 1..BATCHES {
        printed(node.feed(&["produce", topic], number.to_string().as_bytes()));
    }
}

/// The next producer id and epoch of one transactional id.
fn init_producer(nodes: &[BrokerProcess]) -> (i64, i16) {
    let find = FindCoordinatorRequest { key: "x".into(), key_type: 1, ..Default::default() };
    let (transactional_id, transaction_timeout_ms) = (Some("x".into()), 60_000);
    let init =
        InitProducerIdRequest { transactional_id, transaction_timeout_ms, ..Default::default() };
    wait_for("no transaction coordinator", || {
        let id = RawConnection::open(nodes[0].address()).call(3, &find).node_id;
        let response = RawConnection::open(nodes.get((id - 1) as usize)?.address()).call(4, &init);
        let identity = (response.producer_id, response.producer_epoch);
        (response.error_code == ErrorCode::None).then_some(identity)
    })
}

fn three_nodes(security: &str) -> (Cluster, [BrokerProcess; 3]) {
    let cluster = Cluster::new();
    let more = "min.insync.replicas=2\noffsets.topic.num.partitions=1\n\
                transaction.state.log.num.partitions=1";
    cluster.configure_three(&format!("{}\n{more}\n{security}", cluster.voters(3)));
    (1..=3).for_each(|node| assert!(cluster.format(node, &[]).status.success()));
    let nodes = cluster.start([1, 2, 3]);
    (cluster, nodes)
}

fn await_health(node: &BrokerProcess) {
    eventually(|| node.ask(&["cluster", "status"]));
}

#[test]
fn a_running_leader_is_repaired_from_its_followers() {
    let rows = [
        ("value", true, Harm::Flip(67)),
        ("base-offset", true, Harm::Flip(7)),
        ("length", false, Harm::Flip(10)),
        ("epoch", false, Harm::Flip(15)),
        ("closed-truncated", true, Harm::Truncate),
        ("closed-removed", true, Harm::Remove),
        ("active-truncated", false, Harm::Truncate),
        ("active-removed", false, Harm::Remove),
    ];
    let (cluster, nodes) = three_nodes("");
    rows.iter().for_each(|(topic, is_closed, _)| fill(&nodes[0], topic, 3, *is_closed));
    // The ISR cannot reach its minimum without the offline replica.
    let alter = ["topic", "alter", "active-removed", "--config", "min.insync.replicas=3"];
    eventually(|| nodes[0].ask(&alter));
    await_health(&nodes[0]);
    // The restart empties the memory.
    stop(nodes);
    let nodes = cluster.start([1, 2, 3]);
    await_health(&nodes[0]);
    thread::scope(|scope| {
        for (topic, _, harm) in rows {
            let (cluster, nodes) = (&cluster, &nodes);
            scope.spawn(move || {
                let (directory, leader) = locate(&nodes[0], topic);
                let batch = damage(&cluster.data(leader).join(directory), 1, harm);
                if topic == "active-removed" {
                    // Here a write finds the damage.
                    eventually(|| nodes[0].feed(&["produce", topic], b"4"));
                }
                let read = eventually(|| nodes[0].ask(&["consume", topic, "-n", "4", "--follow"]));
                assert_eq!(read, format!("{topic}\n1\n2\n3\n"));
                await_batch(&nodes[usize::from(leader) - 1], topic, &batch);
            });
        }
    });
    await_health(&nodes[0]);
    let kept = |node| fs::read_dir(cluster.data(node).join("damaged")).map_or(0, Iterator::count);
    wait_for("old files stay", || (1..=3).all(|node| kept(node) == 0).then_some(()));
    let logs = nodes.map(|node| node.terminate().1).concat();
    for (topic, ..) in rows {
        assert!(logs.contains(&format!("{topic}-0 is repaired")), "{topic}: {logs}");
    }
}

#[test]
fn replicas_and_coordinators_that_are_all_damaged_repair_each_other() {
    let (cluster, nodes) = three_nodes(AUTHORIZER);
    fill(&nodes[0], "t", 3, false);
    fill(&nodes[0], "removed", 3, true);
    let mut producer = (0, 0);
    for offset in ["0", "1", "2", "3"] {
        eventually(|| nodes[0].ask(&["group", "reset", "g", "--topic", "t", "--to", offset]));
        producer = init_producer(&nodes);
    }
    let allow = |node: &BrokerProcess, operation| {
        let acl = ["--principal", "ANONYMOUS", "--topic", INTERNAL[1], "--operation", operation];
        eventually(|| node.ask(&[&["acl", "add"][..], &acl].concat()))
    };
    // With these ACLs, the transaction coordinator loads only if a repair needs no READ.
    allow(&nodes[0], "describe");
    allow(&nodes[0], "describe-configs");
    let topics = ["t", "removed", INTERNAL[0], INTERNAL[1]];
    let topics = topics.map(|topic| (topic, locate(&nodes[0], topic).0));
    await_health(&nodes[0]);
    stop(nodes);
    let mut lost = Vec::new();
    for (topic, directory) in topics {
        let harm = if topic == "removed" { Harm::Remove } else { Harm::Flip(66) };
        for at in 0..3 {
            lost.push((at, topic, damage(&cluster.data(at as u16 + 1).join(&directory), at, harm)));
        }
    }
    let nodes = cluster.start([1, 2, 3]);
    let (id, epoch) = init_producer(&nodes);
    assert!(id == producer.0 && epoch > producer.1, "{id}, {epoch} after {producer:?}");
    let group = eventually(|| nodes[0].ask(&["group", "describe", "g", "-o", "json"]));
    assert!(group.replace(' ', "").contains(r#""committed":3,"#), "{group}");
    assert!(!nodes[0].ask(&["consume", INTERNAL[1]]).status.success());
    allow(&nodes[0], "read");
    lost.iter().for_each(|(at, topic, batch)| await_batch(&nodes[*at], topic, batch));
    await_health(&nodes[0]);
}

#[test]
fn a_single_node_drops_only_the_damaged_offsets_and_keeps_the_file() {
    let rows = [
        ("middle", false, 1, Harm::Flip(67), "2\n3\n"),
        ("last", false, 3, Harm::Flip(67), "1\n2\n"),
        ("truncated", true, 2, Harm::Truncate, "1\n3\n"),
    ];
    let data = Directory::new();
    let node = BrokerProcess::start(&data);
    rows.iter().for_each(|(topic, is_closed, ..)| fill(&node, topic, 1, *is_closed));
    stop([node]);
    let node = BrokerProcess::start(&data);
    for (topic, _, number, harm, _) in rows {
        let skip = || printed(node.ask(&["topic", "skip-damage", topic, "--partition", "0"]));
        assert!(skip().contains("no known damage"), "{topic}");
        damage(&data.0.join(locate(&node, topic).0), number, harm);
        assert!(!node.ask(&["consume", topic]).status.success(), "{topic}");
        wait_for(topic, || skip().contains("dropped offsets: 1;").then_some(()));
    }
    drop(node);
    let node = BrokerProcess::start(&data);
    for (topic, .., rest) in rows {
        assert_eq!(printed(node.ask(&["consume", topic])), format!("{topic}\n{rest}"));
    }
    let kept = fs::read_dir(data.0.join("damaged")).expect("kept files");
    let files =
        kept.flat_map(|one| fs::read_dir(one.expect("a name").path()).expect("a directory"));
    assert_eq!(files.count(), rows.len());
}
