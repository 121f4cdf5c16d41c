//! Nodes on a simulated network. Times are virtual, so a test may assert them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use corelog_core::id::Timestamp;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::io::{ConnectionId, Event};
use corelog_core::quorum::request::{ControllerStatus, Refused, Request, Response};
use corelog_sim_runtime::{SimInstant, SimRuntime};
use openraft::{AsyncRuntime, Instant};

use super::disk::MemoryDisk;
use super::{empty_format, options, register};
use crate::error::QuorumError;
use crate::node::Node;
use crate::options::Options;
use crate::platform::{Boxed, Connection, Exchange, NetworkError, Platform, Thread, lock};
use crate::store::{create, load};

/// Each test runs under so many seeds of openraft's timeouts.
const SEEDS: u64 = 3;

pub(super) fn now_ms() -> u64 {
    SimInstant::now().elapsed_since_start().as_millis() as u64
}

pub(super) async fn sleep(ms: u64) {
    SimRuntime::sleep(Duration::from_millis(ms)).await;
}

pub(super) fn simulate(test: impl AsyncFn(Cluster)) {
    for seed in 0..SEEDS {
        SimRuntime::with_seed(seed).block_on(test(Cluster::default()));
    }
}

#[derive(Default)]
pub(super) struct World {
    nodes: BTreeMap<i32, (Address, Node<Machine>)>,
    disks: BTreeMap<i32, MemoryDisk>,
    /// Nodes that neither send nor receive.
    pub(super) silent: BTreeSet<i32>,
    /// Nodes that neither send nor receive a request of more than 1,000 bytes.
    pub(super) small_mtu: BTreeSet<i32>,
    /// Nodes to which every other node seems to refuse new connections.
    pub(super) firewalled: BTreeSet<i32>,
    pub(super) failures: Vec<(i32, QuorumError)>,
    /// The time and the node of each [`Event::Leading`].
    pub(super) leaderships: Vec<(u64, i32)>,
    counter: u64,
}

#[derive(Clone, Default)]
pub(super) struct Cluster(Arc<Mutex<World>>);

pub(super) struct Machine(Cluster, i32);

struct Link {
    cluster: Cluster,
    ends: [i32; 2],
    peer: Node<Machine>,
    id: ConnectionId,
}

impl Connection for Link {
    fn exchange(&mut self, frame: Bytes) -> Exchange<'_> {
        Box::pin(async move {
            self.cluster.travel(self.ends).await;
            let is_limited = self.ends.iter().any(|it| self.cluster.world().small_mtu.contains(it));
            if is_limited && frame.len() > 1_000 {
                std::future::pending::<()>().await;
            }
            let response = self.peer.receive(self.id, frame).await;
            self.cluster.travel(self.ends).await;
            response.ok_or_else(|| NetworkError::Other("connection reset".into()))
        })
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        if !self.cluster.is_cut(self.ends) {
            self.peer.disconnected(self.id);
        }
    }
}

impl Platform for Machine {
    type Runtime = SimRuntime;

    fn spawn(&self, _: Thread, task: Boxed<()>) {
        drop(SimRuntime::spawn(task));
    }

    fn offload<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> Boxed<T> {
        Box::pin(async { job() })
    }

    fn connect(&self, address: &Address) -> Boxed<Result<Box<dyn Connection>, NetworkError>> {
        let (cluster, from, address) = (self.0.clone(), self.1, address.clone());
        Box::pin(async move {
            let to = address.host[1..].parse().unwrap();
            cluster.travel([from, to]).await;
            let id = ConnectionId(cluster.count());
            let world = cluster.world();
            let peer = world.nodes.get(&to).filter(|(at, _)| *at == address);
            let peer = peer.filter(|_| !world.firewalled.contains(&from));
            let peer = peer.ok_or(NetworkError::Refused)?.1.clone();
            Ok(Box::new(Link { cluster: cluster.clone(), ends: [from, to], peer, id }) as Box<_>)
        })
    }

    fn wall(&self) -> Timestamp {
        Timestamp(1_000_000 + now_ms() as i64)
    }

    fn random(&self) -> [u8; 16] {
        (u128::from(self.0.count()) << 64).to_be_bytes()
    }

    fn fail(&self, error: QuorumError) {
        let mut world = self.0.world();
        world.failures.push((self.1, error));
        let stopped = world.nodes.remove(&self.1);
        drop((world, stopped));
    }

    fn observe_event(&self, event: &Event) {
        if let Event::Leading(_) = event {
            self.0.world().leaderships.push((now_ms(), self.1));
        }
    }
}

impl Cluster {
    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        lock(&self.0)
    }

    fn count(&self) -> u64 {
        let mut world = self.world();
        world.counter += 1;
        world.counter
    }

    fn is_cut(&self, ends: [i32; 2]) -> bool {
        ends.iter().any(|node| self.world().silent.contains(node))
    }

    async fn travel(&self, ends: [i32; 2]) {
        sleep(1).await;
        if self.is_cut(ends) {
            std::future::pending::<()>().await;
        }
    }

    pub(super) fn disk(&self, node: i32) -> MemoryDisk {
        self.world().disks.entry(node).or_default().clone()
    }

    pub(super) fn node(&self, node: i32) -> Node<Machine> {
        self.world().nodes[&node].1.clone()
    }

    pub(super) async fn start(&self, node: i32) {
        self.start_with(options(node)).await;
    }

    /// An empty disk gets a new identity.
    pub(super) async fn start_with(&self, options: Options) {
        self.try_start(options).await.unwrap();
    }

    pub(super) async fn try_start(&self, options: Options) -> Result<(), QuorumError> {
        let address = options.endpoints[0].1.clone();
        let node = address.host[1..].parse().unwrap();
        let disk = self.disk(node);
        if disk.state().files.is_empty() {
            disk.state().latency_ms = 2;
            let format = empty_format(self.count() as u8 | 1);
            create(&disk, &options, format, false, 16).await.unwrap();
        }
        let contents = load(&disk).await.unwrap();
        let platform = Arc::new(Machine(self.clone(), node));
        let started = Node::start(platform, Arc::new(disk), contents, options).await?;
        self.world().nodes.insert(node, (address, started));
        Ok(())
    }

    /// Starts the nodes 1 to 3, and returns the leader and the followers once all have caught up.
    pub(super) async fn formed(&self) -> (i32, [i32; 2]) {
        for node in 1..=3 {
            self.start(node).await;
        }
        let leader = self.active_within(200).await;
        sleep(1_000).await;
        (leader, [leader % 3 + 1, (leader + 1) % 3 + 1])
    }

    pub(super) fn kill(&self, node: i32) {
        let (_, killed) = self.world().nodes.remove(&node).unwrap();
        killed.kill();
    }

    pub(super) async fn call(&self, node: i32, request: Request) -> Result<Response, Refused> {
        self.node(node).client().call(ConnectionId(0), request).await
    }

    pub(super) async fn status(&self, node: i32) -> ControllerStatus {
        match self.call(node, Request::Status).await {
            Ok(Response::Status(status)) => *status,
            other => panic!("node {node}: {other:?}"),
        }
    }

    /// The active controller among the nodes that are not silent.
    pub(super) async fn active(&self) -> Option<i32> {
        let nodes: Vec<i32> = self.world().nodes.keys().copied().collect();
        for node in nodes {
            if !self.is_cut([node; 2]) && self.status(node).await.is_active {
                return Some(node);
            }
        }
        None
    }

    pub(super) async fn active_within(&self, ms: u64) -> i32 {
        let start = now_ms();
        loop {
            if let Some(node) = self.active().await {
                return node;
            }
            assert!(now_ms() < start + ms, "no active controller from {start} ms on for {ms} ms");
            sleep(5).await;
        }
    }

    /// Commits one registration for each of these brokers.
    pub(super) async fn write(&self, leader: i32, brokers: std::ops::Range<i32>) {
        for broker in brokers {
            self.call(leader, register(broker)).await.unwrap();
        }
    }

    /// Checks that a node has all these registrations.
    pub(super) async fn expect(&self, node: i32, brokers: std::ops::Range<i32>) {
        let image = self.status(node).await.image;
        for broker in brokers {
            assert!(image.broker(BrokerId(broker)).is_some(), "node {node} lacks broker {broker}");
        }
    }
}
