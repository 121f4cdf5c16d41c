//! A leader whose producers hold all the memory of clients.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use corelog_core::record::{BatchBuilder, Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::fetch::FetchRequest;
use corelog_wire::messages::list_offsets::ListOffsetsRequest;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use corelog_wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use corelog_wire::messages::sasl_handshake::SaslHandshakeRequest;
use corelog_wire::messages::write_txn_markers::WriteTxnMarkersRequest;

use super::links::{assign, configure, is_replicated, pause};
use super::nodes::{Cluster, PORTS};
use crate::waits::wait_until;
use crate::wire::RawConnection;

/// Producers whose batches together are nine times the memory for requests.
const MAX_PRODUCERS: usize = 200;
const VALUE_BYTES: usize = 60_000;

fn peers_address(cluster: &Cluster, node: u16) -> String {
    format!("{}:{}", cluster.host, PORTS + 10 + node)
}

fn settings(cluster: &Cluster, node: u16, protocol: &str) -> String {
    let (port, peers) = (PORTS + node, peers_address(cluster, node));
    let mut text = format!("listeners=PLAINTEXT://{}:{port},PEERS://{peers}", cluster.host);
    if node == 1 {
        text += &format!(",CONTROLLER://{}", cluster.controller(1));
    }
    if protocol != "PLAINTEXT" {
        text += "\nsasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
                 listener.name.peers.plain.sasl.jaas.config=\
                 org.apache.kafka.common.security.plain.PlainLoginModule required \
                 username=\"node\" password=\"secret\" user_node=\"secret\";";
    }
    format!(
        "{text}\ninter.broker.listener.name=PEERS\nmemory.share.requests=1\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PEERS:{protocol},CONTROLLER:PLAINTEXT"
    )
}

/// A request that waits for followers. It takes memory for `unknown` further partitions.
fn request(unknown: i32) -> ProduceRequest {
    let next = |state: &u32| Some(state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223));
    let noise = std::iter::successors(Some(1), next).map(|state| state.to_be_bytes()[0]);
    let (mut batch, value) =
        (BatchBuilder::new(Codec::None), Vec::from_iter(noise.take(VALUE_BYTES)));
    batch.append(NewRecord { value: Some(&value), ..Default::default() });
    let mut partition_data = vec![PartitionProduceData { index: 0, records: batch.build().ok() }];
    partition_data.extend((-unknown..0).map(|index| PartitionProduceData { index, records: None }));
    let topic = TopicProduceData { name: "t".into(), partition_data, ..Default::default() };
    ProduceRequest { acks: -1, timeout_ms: 600_000, topic_data: vec![topic], ..Default::default() }
}

fn greet(address: &str, client_id: &str) -> Option<RawConnection> {
    let mut connection = RawConnection::open(address);
    connection.send(client_id, 0, &ApiVersionsRequest::default());
    connection.receive::<ApiVersionsRequest>(0).map(|_| connection)
}

/// Sends the first requests of each kind of connection from broker 2.
fn act_as_broker(address: &str, has_login: bool) -> Option<()> {
    let open = |client_id| {
        let mut connection = greet(address, client_id)?;
        if has_login {
            connection.call(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() });
            let login = SaslAuthenticateRequest { auth_bytes: Bytes::from("\0node\0secret") };
            assert_eq!(connection.call(1, &login).error_code, ErrorCode::None);
        }
        Some((client_id, connection))
    };
    let (id, mut probe) = open("broker-2-link-probe")?;
    probe.send(id, 12, &FetchRequest { replica_id: 2, ..Default::default() });
    probe.receive::<FetchRequest>(12)?;
    let (id, mut lane) = open("broker-2-fetcher-0")?;
    lane.send(id, 7, &ListOffsetsRequest { replica_id: 2, ..Default::default() });
    lane.receive::<ListOffsetsRequest>(7)?;
    let (id, mut markers) = open("broker-2-txn-marker-sender")?;
    markers.send(id, 1, &WriteTxnMarkersRequest::default());
    markers.receive::<WriteTxnMarkersRequest>(1).map(drop)
}

fn is_served_within(ms: u64, calls: impl FnOnce() -> Option<()> + Send + 'static) -> bool {
    let (sender, result) = mpsc::channel();
    thread::spawn(move || sender.send(calls()));
    result.recv_timeout(Duration::from_millis(ms)) == Ok(Some(()))
}

#[test]
fn new_connections_of_brokers_are_served_while_clients_wait_for_memory() {
    // Either the responses or the recompressed batches use up the memory.
    for (protocol, unknown, codec) in [("SASL_PLAINTEXT", 80, "producer"), ("PLAINTEXT", 0, "lz4")]
    {
        let cluster = Cluster::new();
        for node in 1..=2 {
            let more = format!("{}\ncompression.type={codec}", settings(&cluster, node, protocol));
            configure(&cluster, node, &more);
        }
        let [leader, follower] = cluster.start([1, 2]);
        assign(&leader, "t", &[1, 2]);
        wait_until("replicated", || is_replicated(&leader, "t"));
        pause(&follower);
        let request = request(unknown);
        let mut producers = Vec::new();
        // A frame that waits is charged only its first bytes, so many are needed to leave no room.
        loop {
            assert!(producers.len() < MAX_PRODUCERS, "{codec}: the memory has no limit");
            let mut producer = RawConnection::open(leader.address());
            producer.send("test", 9, &request);
            producers.push(producer);
            let address = leader.address().to_owned();
            if !is_served_within(1_000, move || greet(&address, "test").map(drop)) {
                break;
            }
        }
        let address = peers_address(&cluster, 1);
        let calls = move || act_as_broker(&address, protocol != "PLAINTEXT");
        assert!(is_served_within(30_000, calls), "{protocol}");
    }
}
