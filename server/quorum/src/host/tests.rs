//! Real nodes on loopback, with real files.

mod challenges;
mod security;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::mpsc;
use std::time::Instant;

use bytes::Bytes;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::request::{ControllerStatus, VoterChange};
use corelog_core::quorum::voters::Voter;
use corelog_security::sasl::Credentials;

use super::*;
use crate::message::{Message, Reply};
use crate::tests::{empty_format, options, register};

const PATIENCE: Duration = Duration::from_secs(60);
const MAX_FRAME_BYTES: usize = 100_000;

fn eventually<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = check() {
            println!("{what}: {:?}", start.elapsed());
            return found;
        }
        assert!(start.elapsed() < PATIENCE, "waiting for {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Reports that the future of a request was dropped.
struct Abandoned(mpsc::Sender<()>);

impl Drop for Abandoned {
    fn drop(&mut self) {
        self.0.send(()).unwrap_or(());
    }
}

/// Echoes a frame, except that it fails at "fail", never answers "wait", and answers "who" with the
/// principal. Every principal but `User:stranger` may vote, under any node id but 66.
struct Echo(mpsc::Sender<()>);

impl Front for Echo {
    fn respond(
        self: Arc<Self>,
        peer: Peer,
        frame: Bytes,
        closed: Boxed<()>,
    ) -> Boxed<Result<Bytes, String>> {
        Box::pin(async move {
            assert_eq!(std::thread::current().name(), Some("controller"));
            if frame == "wait" {
                self.0.send(()).unwrap();
                let _abandoned = Abandoned(self.0.clone());
                closed.await;
            }
            match &frame[..] {
                b"fail" => Err("it is malformed".to_owned()),
                b"who" => Ok(peer.principal.to_string().into()),
                _ => Ok(frame),
            }
        })
    }

    fn authorize_voter(&self, peer: &Peer) -> Result<(), String> {
        let is_stranger = peer.principal.name().ends_with("stranger");
        if is_stranger { Err("it is a stranger".to_owned()) } else { Ok(()) }
    }

    fn authorize_node(&self, _: &Peer, node: BrokerId) -> Result<(), String> {
        if node.0 == 66 { Err("it is not node 66".to_owned()) } else { Ok(()) }
    }

    fn credentials(&self) -> Box<dyn Credentials> {
        Box::new(security::Carol)
    }
}

struct Cluster {
    root: PathBuf,
    addresses: Vec<SocketAddr>,
    nodes: Vec<Option<Running>>,
    /// Gets a message when a request that never ends begins, and when it is dropped.
    waits: (mpsc::Sender<()>, mpsc::Receiver<()>),
    caller: Worker,
    /// For the nodes that start next.
    security: Security,
}

impl Cluster {
    fn new(name: &str, nodes: usize) -> Cluster {
        let root =
            std::env::temp_dir().join(format!("corelog-quorum-{}-{name}", std::process::id()));
        // A port is unbound while its node is down, so no other test has this address.
        static NEXT: AtomicU8 = AtomicU8::new(1);
        let [low, high, ..] = std::process::id().to_le_bytes();
        let host = Ipv4Addr::new(127, high | 0x80, low, NEXT.fetch_add(1, Ordering::Relaxed));
        let sockets: Vec<_> = (0..nodes).map(|_| TcpListener::bind((host, 0)).unwrap()).collect();
        let addresses = sockets.iter().map(|socket| socket.local_addr().unwrap()).collect();
        let (nodes, caller) = ((0..nodes).map(|_| None).collect(), Worker::quorum().unwrap());
        Cluster {
            root,
            addresses,
            nodes,
            waits: mpsc::channel(),
            caller,
            security: Security::default(),
        }
    }

    fn path(&self, node: usize) -> PathBuf {
        self.root.join(format!("{node}/quorum"))
    }

    fn options(&self, node: usize) -> Options {
        let at = |node: usize| {
            let address = self.addresses[node];
            Address { host: address.ip().to_string().into(), port: address.port() }
        };
        Options {
            endpoints: vec![("CONTROLLER".into(), at(node))],
            voters: (0..self.nodes.len()).map(|node| (BrokerId(node as i32), at(node))).collect(),
            // Far above the pauses of a busy machine, and no test waits for it.
            election_timeout_ms: 20_000,
            ..options(node as i32)
        }
    }

    fn try_start(&self, node: usize, options: Options) -> Result<Running, QuorumError> {
        let service: Service = Arc::new(Echo(self.waits.0.clone()));
        let (addresses, security) = (vec![self.addresses[node]], self.security.clone());
        let listeners = Listeners { addresses, max_frame_bytes: MAX_FRAME_BYTES, security };
        start(
            &self.path(node),
            options,
            listeners,
            Box::new(|_| service),
            Box::new(|error| panic!("{error}")),
        )
    }

    fn start(&mut self, node: usize) {
        self.nodes[node] = Some(self.try_start(node, self.options(node)).unwrap());
    }

    fn call(&self, node: usize, request: Request) -> Result<Response, Refused> {
        let handle = self.nodes[node].as_ref().unwrap().handle();
        self.caller.run(handle.call(ConnectionId(u64::MAX), request))
    }

    fn status(&self, node: usize) -> ControllerStatus {
        match self.call(node, Request::Status) {
            Ok(Response::Status(status)) => *status,
            other => panic!("{other:?}"),
        }
    }

    fn active(&self) -> usize {
        let running = (0..self.nodes.len()).filter(|node| self.nodes[*node].is_some());
        eventually("a leader", || running.clone().find(|node| self.status(*node).is_active))
    }

    fn expect(&self, node: usize, broker: i32) {
        eventually("a record", || self.status(node).image.broker(BrokerId(broker)).map(drop));
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.addresses[0]).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.nodes.clear();
        drop(std::fs::remove_dir_all(&self.root));
    }
}

fn framed(frame: &[u8]) -> Vec<u8> {
    [&(frame.len() as u32).to_be_bytes(), frame].concat()
}

/// The next response; `None` if the connection is closed.
fn response(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut length = [0; 4];
    if let Err(error) = stream.read_exact(&mut length) {
        assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "the connection is still open");
        return None;
    }
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame).unwrap();
    Some(frame)
}

fn exchange(stream: &mut TcpStream, frame: &[u8]) -> Option<Vec<u8>> {
    stream.write_all(&framed(frame)).ok()?;
    response(stream)
}

#[test]
fn three_nodes_form_fail_over_hand_over_and_restart() {
    let mut cluster = Cluster::new("three", 3);
    (0..3).for_each(|node| cluster.start(node));
    for round in 0..3 {
        let leader = cluster.active();
        (0..20).for_each(|at| drop(cluster.call(leader, register(round * 20 + at)).unwrap()));
        (0..3).for_each(|node| cluster.expect(node, round * 20 + 19));
        match round {
            0 => cluster.nodes[leader] = None,
            1 => cluster.nodes[leader].take().unwrap().stop(),
            _ => {
                cluster.nodes.fill_with(|| None);
                (0..3).filter(|node| *node != leader).for_each(|node| cluster.start(node));
            }
        }
        cluster.active();
        cluster.start(leader);
        cluster.expect(leader, round * 20 + 19);
    }
}

#[test]
fn a_damaged_voter_is_set_aside_and_replaced_and_a_survivor_recovers_alone() {
    let mut cluster = Cluster::new("damaged", 3);
    (0..3).for_each(|node| cluster.start(node));
    let leader = cluster.active();
    cluster.call(leader, register(7)).unwrap();
    let node = (leader + 1) % 3;
    (0..3).for_each(|node| cluster.expect(node, 7));
    let former = cluster.nodes[node].take().unwrap().id();
    let segment = cluster.path(node).join(format!("{:020}.segment", 0));
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[20] ^= 1;
    std::fs::write(&segment, bytes).unwrap();
    assert!(Survivor::read(&cluster.path(node)).unwrap_err().fault.contains("damaged"));
    cluster.start(node);
    let id = cluster.status(node).id;
    assert_ne!(id, former);
    assert_eq!(std::fs::read_dir(cluster.path(node).parent().unwrap()).unwrap().count(), 2);
    eventually("its voters", || {
        cluster.status(node).voters.iter().find(|it| it.id == id).map(drop)
    });

    assert!(Survivor::read(&cluster.path(node)).unwrap_err().fault.contains("in use"));
    let (cluster_id, epoch) = (
        cluster.nodes[node].as_ref().unwrap().handle().cluster_id(),
        cluster.status(node).leader.epoch,
    );
    // The survivor stops first: it would otherwise see the leader die, and vote in a later epoch.
    cluster.nodes[node] = None;
    cluster.nodes.fill_with(|| None);
    let survivor = Survivor::read(&cluster.path(node)).unwrap();
    assert_eq!((survivor.id, survivor.epoch), (id, epoch));
    survivor.recover(&cluster.options(node), system::wall()).unwrap();
    cluster.start(node);
    assert_eq!((cluster.active(), cluster.status(node).voters.len()), (node, 1));
    assert_eq!(cluster.nodes[node].as_ref().unwrap().handle().cluster_id(), cluster_id);
    cluster.expect(node, 7);
}

#[test]
fn a_formatted_foundation_founds_the_quorum_and_a_directory_has_one_owner() {
    let mut cluster = Cluster::new("seed", 2);
    let options = Options { cluster_id: Some("cluster".into()), ..cluster.options(1) };
    let features = [("group.version".to_owned(), 0)];
    let foundation =
        Foundation::new_cluster(&options.controller, &features, system::wall()).unwrap();
    let (path, expected) = (cluster.path(1), foundation.metadata.image.features().clone());
    let unknown = Format { features: vec![("unknown".to_owned(), 1)], ..empty_format(1) };
    assert!(format(&path, &options, unknown).is_err() && !is_formatted(&path));
    format(&path, &options, Format { foundation: Some(foundation), ..empty_format(1) }).unwrap();
    assert!(is_formatted(&path) && format(&path, &options, empty_format(1)).is_err());
    assert!(Survivor::read(&path).unwrap_err().fault.contains("never"));
    assert!(cluster.try_start(1, cluster.options(0)).unwrap_err().fault.contains("node 1"));
    (0..2).for_each(|node| cluster.start(node));
    assert!(cluster.try_start(1, options).unwrap_err().fault.contains("in use"));
    assert_eq!(cluster.active(), 1);
    eventually("the foundation", || {
        (*cluster.status(0).image.features() == expected).then_some(())
    });
    assert_eq!(cluster.nodes[0].as_ref().unwrap().handle().cluster_id(), Some("cluster".into()));
}

#[test]
fn the_listener_serves_frames_in_order_and_closes_at_bad_ones() {
    let mut cluster = Cluster::new("frames", 1);
    cluster.start(0);
    let frames = [vec![1; 3], vec![2; MAX_FRAME_BYTES], vec![], vec![3; 9_000]];
    let mut stream = cluster.connect();
    stream.write_all(&frames.iter().flat_map(|frame| framed(frame)).collect::<Vec<_>>()).unwrap();
    frames.iter().for_each(|frame| assert_eq!(response(&mut stream).as_ref(), Some(frame)));
    let refusal = exchange(&mut stream, &[0x7d, 0, 0, 0, 0, 0, 0, 9, 0xff, 0xff]).unwrap();
    assert!(matches!(Reply::of_frame(refusal.into(), 9), Ok(Reply::Refused(_))));
    for bad in [framed(b"fail"), framed(&[0; MAX_FRAME_BYTES + 1]), vec![0xff; 4], vec![0x7f; 4]] {
        let mut stream = cluster.connect();
        drop(stream.write_all(&bad));
        assert_eq!(response(&mut stream), None);
    }
}

#[test]
fn a_pending_request_is_dropped_when_its_connection_closes() {
    let mut cluster = Cluster::new("pending", 1);
    cluster.start(0);
    for ahead in [0, 20_000] {
        let mut stream = cluster.connect();
        stream.write_all(&[framed(b"wait"), vec![0; ahead]].concat()).unwrap();
        cluster.waits.1.recv_timeout(PATIENCE).unwrap();
        drop(stream);
        cluster.waits.1.recv_timeout(PATIENCE).unwrap();
    }
}

#[test]
fn a_quorum_forms_while_clients_hold_every_connection() {
    [false, true].into_iter().for_each(form_while_crowded);
}

fn form_while_crowded(has_authorizer: bool) {
    let mut cluster = Cluster::new("crowded", 2);
    cluster.security.has_authorizer = has_authorizer;
    cluster.start(0);
    let mut clients = Vec::new();
    loop {
        let mut stream = cluster.connect();
        if exchange(&mut stream, b"echo").is_none() {
            break;
        }
        clients.push(stream);
    }
    let idle: Vec<TcpStream> = (0..300).map(|_| cluster.connect()).collect();
    let status = exchange(&mut cluster.connect(), &Message::Status(None).frame(1)).unwrap();
    assert!(matches!(Reply::of_frame(status.into(), 1), Ok(Reply::Status(_))));
    cluster.start(1);
    let leader = cluster.active();
    cluster.nodes[leader].as_ref().unwrap().handle().cluster_id().unwrap();
    // Node 0 has founded the quorum. It must also take the requests of another leader.
    let removal = Request::ChangeVoters(VoterChange::Remove(cluster.status(0).id), 60_000);
    assert!(cluster.call(leader, removal).is_err());
    assert_eq!(cluster.active(), 1);
    cluster.call(1, register(7)).unwrap();
    cluster.expect(0, 7);
    drop((clients, idle));
}
