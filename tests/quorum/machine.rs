//! The machine of a controller, and the process on it: the part of `host` that is simulated.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::id::Timestamp;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::foundation::Foundation;
use corelog_core::quorum::io::{Effect, Event};
use corelog_core::quorum::voters::VoterId;
use corelog_quorum::error::QuorumError;
use corelog_quorum::inspect::{self, Kind, Shown};
use corelog_quorum::node::Node;
use corelog_quorum::options::{Format, Founding, Options};
use corelog_quorum::platform::{Boxed, Connection, Exchange, NetworkError, Platform, Thread};
use corelog_quorum::store::{self, Contents, LoadError, Replayed, Summary};
use corelog_tests::sim::excuse::Excuse;
use openraft::AsyncRuntime;
use openraft::async_runtime::Select2;

use crate::broker::single_node;
use crate::counters::Path;
use crate::disk::{Directory, Health, SimDisk};
use crate::network::{self, Packet, Socket, address};
use crate::plan::{Plan, Start};
use crate::runtime::{HARNESS, ProcessId, Runtime, now, sleep, spawn, spawn_on, within};
use crate::world::{Host, World, check, fail, world};

const FIRST_PORT: u16 = 9093;

const CLUSTER_ID: &str = "simulated";

/// The way in which a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Crash {
    Kill,
    PowerCut,
    /// A power cut of every machine.
    Blackout,
}

/// A kind of step at which a process can crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Point {
    /// A write, a sync or a removal.
    Disk,
    /// A write of several sectors to a segment.
    LongWrite,
    /// A frame that it sends, or an effect of its machine.
    Output,
}

pub(crate) struct Machine {
    pub(crate) port: u16,
    /// Whether its settings list all nodes as bootstrap servers, even beside static voters.
    pub(crate) lists_all: bool,
    /// The addresses in its settings at its last start.
    pub(crate) listed: Vec<Address>,
    /// Its quorum directory, with the identity in it.
    pub(crate) directory: Option<(usize, VoterId)>,
    /// The cluster id and the directory id of its `meta.properties`.
    pub(crate) meta: Option<(Arc<str>, DirectoryId)>,
    /// Whether it is formatted before its next start, and whether it has a single node's data.
    pub(crate) needs_format: bool,
    pub(crate) has_foundation: bool,
    /// Its quorum is recovered before its next start, if it is still this one.
    pub(crate) recovers: Option<QuorumId>,
    pub(crate) process: Option<ProcessId>,
    /// Set once the process has started.
    pub(crate) node: Option<Node<Simulated>>,
    /// A crash after so many more steps of a kind.
    pub(crate) trigger: Option<(Crash, Point, u64)>,
    /// Whether its next proposal meets a lapsed lease.
    pub(crate) lapses: bool,
    pub(crate) health: Health,
    pub(crate) is_damaged: bool,
    /// The reasons for which the current process may exit.
    pub(crate) has_met_io_error: bool,
    pub(crate) has_met_full_disk: bool,
}

impl Machine {
    pub(crate) fn new(host: Host, plan: &Plan) -> Machine {
        Machine {
            port: FIRST_PORT,
            lists_all: false,
            listed: Vec::new(),
            directory: None,
            meta: None,
            needs_format: plan.start != Start::Unformatted,
            has_foundation: plan.grown == Some(host),
            recovers: None,
            process: None,
            node: None,
            trigger: None,
            lapses: false,
            health: Health::default(),
            is_damaged: false,
            has_met_io_error: false,
            has_met_full_disk: false,
        }
    }
}

pub(crate) fn node_id(host: Host) -> BrokerId {
    BrokerId(host.into())
}

impl World {
    pub(crate) fn machine(&mut self, host: Host) -> &mut Machine {
        self.machines.get_mut(&host).expect("the host is a controller's")
    }

    pub(crate) fn address(&self, host: Host) -> Address {
        address(host, self.machines[&host].port)
    }

    /// The identity of a host, unless its directory is missing or damaged.
    pub(crate) fn identity(&self, host: Host) -> Option<VoterId> {
        let machine = &self.machines[&host];
        machine.directory.filter(|_| !machine.is_damaged).map(|(_, id)| id)
    }

    pub(crate) fn is_intact(&self, id: VoterId) -> bool {
        self.identity(id.node.0 as Host) == Some(id)
    }

    /// The durable contents of an intact directory.
    pub(crate) fn stored(&mut self, host: Host) -> Option<Arc<Summary>> {
        self.identity(host)?;
        let (directory, _) = self.machine(host).directory?;
        let stored = self.directories[directory].durable();
        if std::mem::take(&mut self.directories[directory].was_truncated) {
            self.count(Path::Truncation);
        }
        stored
            .inspect_err(|why| fail(format!("a power cut now would leave node {host} {why:?}")))
            .ok()
    }

    fn addresses(&self, hosts: impl Iterator<Item = Host>) -> Vec<(BrokerId, Address)> {
        hosts.map(|host| (node_id(host), self.address(host))).collect()
    }

    /// Gives a node another port. Once all voters have moved, the operator lists their addresses.
    pub(crate) fn move_port(&mut self, host: Host) {
        self.machine(host).port += 1;
        // A quorum has no history before its first commit.
        let Some(voters) = self.audit.history().map(|history| &history.voters) else { return };
        let is_voter = |host: Host| voters.iter().any(|voter| voter.id.node == node_id(host));
        let mut unmoved = self.machines.iter().filter(|(_, it)| it.port == FIRST_PORT);
        if !unmoved.any(|(host, _)| is_voter(*host)) {
            self.machine(host).lists_all = true;
        }
    }

    fn options(&self, host: Host) -> Options {
        let is_static = matches!(self.plan.start, Start::Unformatted | Start::Formatted);
        let lists_all = !is_static || self.machines[&host].lists_all;
        let others = self.plan.hosts().filter(|other| *other != host && lists_all);
        let (cluster_id, data_directory) = self.machines[&host].meta.clone().unzip();
        Options {
            node: node_id(host),
            endpoints: vec![("CONTROLLER".into(), self.address(host))],
            cluster_id,
            data_directory,
            voters: self.addresses(self.plan.founders().filter(|_| is_static)),
            bootstrap: others.map(|other| self.address(other)).collect(),
            election_timeout_ms: self.plan.unit / 1_000,
            restart_wait_ms: self.plan.restart_wait_ms(),
            auto_join: self.plan.auto_join,
            controller: self.plan.settings.clone(),
        }
    }

    fn founding(&self, host: Host) -> Founding {
        match self.plan.start {
            Start::Unformatted | Start::Formatted => Founding::Together,
            _ if !self.plan.founders().contains(&host) => Founding::Never,
            Start::Listed => Founding::Listed(self.addresses(self.plan.founders())),
            Start::Alone if self.audit.quorum.is_none() => Founding::Alone,
            Start::Alone => Founding::Never,
        }
    }

    /// Starts the process, unless it is running.
    pub(crate) fn start(&mut self, host: Host) {
        if self.machine(host).process.is_some() {
            return;
        }
        self.note("start", &[host.into()], &());
        let process = self.new_process(host);
        let (Options { voters, bootstrap, .. }, machine) = (self.options(host), self.machine(host));
        machine.listed = voters.into_iter().map(|(_, at)| at).chain(bootstrap).collect();
        machine.process = Some(process);
        (machine.has_met_io_error, machine.has_met_full_disk) = (false, false);
        self.network.power_on(host);
        spawn(process, async move {
            match boot(host, process).await {
                Ok(node) => {
                    world(|w| w.machine(host).node = w.processes[process].is_alive.then_some(node))
                }
                Err(error) => world(|w| w.exit(process, &error)),
            }
        });
    }

    pub(crate) fn start_after(&mut self, host: Host, us: u64) {
        self.disturb_for(us);
        spawn(HARNESS, async move {
            sleep(us).await;
            world(|w| w.start(host));
        });
    }

    /// Ends the process of a host, if it has one.
    pub(crate) fn kill(&mut self, host: Host) {
        let Some(process) = self.machine(host).process.take() else { return };
        self.note("kill", &[host.into()], &());
        let (linger_us, machine) = (self.rng.pick(&[0, 0, 500, 5_000]), self.machine(host));
        match (machine.node.take(), machine.directory) {
            // The broker formats its directories once the controller knows the cluster id.
            (Some(node), Some((_, id))) if machine.meta.is_none() => {
                machine.meta = node.client().cluster_id().map(|cluster| (cluster, id.directory));
            }
            (Some(_), _) => {}
            (None, _) => self.count(Path::CrashAtStart),
        }
        self.processes[process].is_alive = false;
        self.network.close_all(process, linger_us);
    }

    pub(crate) fn cut_power(&mut self, host: Host) {
        self.note("power cut", &[host.into()], &());
        self.network.power_off(host);
        self.kill(host);
        if let Some((directory, _)) = self.machine(host).directory
            && self.directories[directory].cut_power(&mut self.rng)
        {
            self.count(Path::TornWrite);
        }
    }

    /// The machines start again later, and some crash again while they do.
    pub(crate) fn crash(&mut self, host: Host, crash: Crash) {
        if self.audit.quorum.is_none() {
            self.count(Path::CrashWhileForming);
        }
        for host in if crash == Crash::Blackout { self.plan.hosts() } else { host..=host } {
            if crash == Crash::Kill {
                self.kill(host)
            } else {
                self.cut_power(host)
            }
            let directory = self.machine(host).directory;
            if directory.is_some_and(|(it, _)| self.directories[it].has_unsynced_data()) {
                self.count(Path::UnsyncedAtKill);
            }
            let next = self.rng.pick(&[Crash::Kill, Crash::PowerCut]);
            let steps = self.rng.spread(1..=30) - 1;
            let (point, steps) = self.rng.pick(&[(Point::Disk, steps), (Point::LongWrite, 0)]);
            let again = self.rng.one_in(3).then_some((next, point, steps));
            self.machine(host).trigger = again;
            let down_us = self.some_units(4);
            self.start_after(host, down_us);
        }
    }

    pub(crate) fn is_about_to_crash(&self, host: Host) -> bool {
        matches!(self.machines[&host].trigger, Some((_, Point::Disk, 0)))
    }

    /// A process has made a step at which it may crash.
    pub(crate) fn reach(&mut self, process: ProcessId, point: Point) {
        let (host, is_alive) = (self.processes[process].host, self.processes[process].is_alive);
        match &mut self.machine(host).trigger {
            Some((crash, at, 0)) if *at == point && is_alive => {
                let crash = *crash;
                self.crash(host, crash);
            }
            Some((_, at, steps)) if *at == point && is_alive => *steps -= 1,
            _ => {}
        }
    }

    /// A controller has failed. A full disk excuses that only during its start.
    fn exit(&mut self, process: ProcessId, error: &QuorumError) {
        let host = self.processes[process].host;
        if !self.processes[process].is_alive {
            return;
        }
        self.note("exit", &[host.into()], error);
        let machine = self.machine(host);
        let is_excused =
            machine.has_met_io_error || machine.has_met_full_disk && machine.node.is_none();
        let is_excused = Excuse::ExitOnDiskFault.covers(is_excused && error.fault.contains("I/O"));
        check!(is_excused, "node {host} exits: {error}");
        self.kill(host);
        let down_us = self.plan.unit / 2 + self.some_units(2);
        self.start_after(host, down_us);
    }

    /// Stops the process gracefully, and starts it again so many microseconds later.
    pub(crate) fn stop(&mut self, host: Host, down_us: Option<u64>) {
        let Machine { process: Some(process), node: Some(node), .. } = &self.machines[&host] else {
            return;
        };
        let (process, node) = (*process, node.clone());
        self.note("stop", &[host.into()], &());
        spawn(process, async move {
            node.stop().await;
            world(|w| {
                w.kill(host);
                down_us.into_iter().for_each(|us| w.start_after(host, us));
            });
        });
    }
}

/// Makes a directory, which replaces the host's own only when it is complete.
async fn create(host: Host, process: ProcessId, is_format: bool) -> Result<(), QuorumError> {
    let (disk, options, format) = world(|w| {
        w.directories.push(Directory::default());
        let (mut options, directory) = (w.options(host), DirectoryId(w.rng.id()));
        let mut format =
            Format { directory, founding: Founding::Together, features: vec![], foundation: None };
        if is_format {
            (options.cluster_id, format.founding) = (Some(CLUSTER_ID.into()), w.founding(host));
            format.foundation = w.machine(host).has_foundation.then(single_node);
        }
        (SimDisk { process, directory: w.directories.len() - 1 }, options, format)
    });
    let id = VoterId { node: options.node, directory: format.directory };
    let (is_damaged, sectors) = world(|w| (w.machine(host).is_damaged, w.plan.segment_sectors));
    let is_lost = is_damaged || options.data_directory.is_some();
    store::create(&disk, &options, format, is_lost, sectors).await?;
    world(|w| {
        let machine = w.machine(host);
        (machine.directory, machine.is_damaged) = (Some((disk.directory, id)), false);
        if is_format {
            (machine.needs_format, machine.has_foundation) = (false, false);
            machine.meta = Some((CLUSTER_ID.into(), id.directory));
        }
    });
    Ok(())
}

/// Reads the directory, after replacing it if it is missing or damaged.
async fn open(host: Host, process: ProcessId) -> Result<(Arc<SimDisk>, Contents), QuorumError> {
    loop {
        if let Some((directory, _)) = world(|w| w.machine(host).directory) {
            let disk = Arc::new(SimDisk { process, directory });
            match store::load(&*disk).await {
                Ok(contents) => return Ok((disk, contents)),
                Err(LoadError::Failed(error)) => return Err(error),
                Err(LoadError::Damaged(why)) => world(|w| {
                    check!(w.machine(host).is_damaged, "crashes have damaged node {host}: {why}");
                    w.count(Path::DamageFound);
                }),
            }
        }
        create(host, process, world(|w| w.machine(host).needs_format)).await?;
    }
}

fn wall() -> Timestamp {
    Timestamp(1_800_000_000_000 + (now() / 1_000) as i64)
}

async fn boot(host: Host, process: ProcessId) -> Result<Node<Simulated>, QuorumError> {
    let (mut disk, mut contents) = open(host, process).await?;
    let (options, recovers) = world(|w| (w.options(host), w.machine(host).recovers));
    if recovers.is_some() && recovers == contents.summary().quorum {
        let Replayed { image, epoch, .. } = store::replay(&contents)?;
        let foundation = Foundation::of_survivor(&image, epoch, wall());
        let quorum = QuorumId(world(|w| w.rng.id()));
        store::recover::<Runtime>(disk, contents, &options, foundation, quorum).await?;
        (disk, contents) = open(host, process).await?;
    }
    let summary = contents.summary();
    world(|w| {
        w.audit_start(process, &summary);
        w.network.listen(w.address(host), process);
    });
    let directory = disk.directory;
    let node = Node::start(Arc::new(Simulated(process)), disk, contents, options).await?;
    // After a shorter commit and a power cut, the rest of the torn commit would count as damage.
    let is_torn = world(|w| w.directories[directory].has_unsynced_blank());
    check!(!is_torn, "node {host} has started with a torn commit on its disk");
    Ok(node)
}

/// Serves an accepted connection, one request at a time. A broker only accepts it.
pub(crate) async fn serve(process: ProcessId, socket: Socket) {
    let host = world(|w| w.processes[process].host);
    let node = loop {
        match world(|w| w.machines.get(&host).map(|machine| machine.node.clone())) {
            None => return,
            Some(Some(node)) => break node,
            Some(None) => sleep(world(|w| w.weather.sync_us)).await,
        }
    };
    loop {
        let packet = socket.receive().await;
        if matches!(packet, Packet::Close) {
            break;
        }
        let responding = respond(&node, process, &socket, packet);
        match Runtime::select2(pin!(responding), pin!(socket.receive())).await {
            Select2::First(Some(response)) => socket.send(response),
            Select2::First(None) | Select2::Second(_) => break,
        }
    }
    node.disconnected(socket.id);
}

async fn respond(
    node: &Node<Simulated>,
    process: ProcessId,
    socket: &Socket,
    packet: Packet,
) -> Option<Packet> {
    let frame = match packet {
        Packet::Request(request) => {
            return Some(Packet::Response(Box::new(node.client().call(socket.id, *request).await)));
        }
        Packet::Frame(frame) => frame,
        Packet::Response(_) | Packet::Close => unreachable!("a client sends requests"),
    };
    let response = node.receive(socket.id, frame.clone()).await?;
    world(|w| {
        let facts = [node.id().node.0 as u64, socket.id.0, checksum(&response)];
        w.note("response", &facts, &Shown(&response));
        if let Some(request) = inspect::raft_request(frame) {
            w.audit_response(node.id(), &request, inspect::outcome(&response));
        }
        w.reach(process, Point::Output);
    });
    Some(Packet::Frame(response))
}

fn checksum(frame: &Bytes) -> u64 {
    frame.last_chunk().map_or(0, |last| u32::from_be_bytes(*last).into())
}

/// A connection to another controller.
struct Outbound {
    process: ProcessId,
    to: Address,
    socket: Socket,
}

impl Outbound {
    /// Delivers a request once more, later and on another connection.
    fn duplicate(&self, w: &mut World, frame: Bytes) {
        let (process, to, us, unit) = (self.process, self.to.clone(), w.some_units(3), w.plan.unit);
        w.disturb_for(us + unit);
        let host = w.processes[process].host;
        let sender = w.new_process(host);
        spawn(sender, async move {
            sleep(us).await;
            if let Some(Ok(socket)) = within(unit, network::connect(sender, to)).await {
                socket.send(Packet::Frame(frame));
                within(unit, socket.receive()).await;
            }
        });
    }
}

impl Connection for Outbound {
    fn exchange(&mut self, frame: Bytes) -> Exchange<'_> {
        Box::pin(async move {
            self.socket.send(Packet::Frame(frame.clone()));
            world(|w| {
                let facts =
                    [w.processes[self.process].host.into(), self.socket.id.0, checksum(&frame)];
                w.note("request", &facts, &format_args!("to {} {:?}", self.to, Shown(&frame)));
                if !w.processes[self.process].is_alive {
                    return;
                }
                if let Some(request) = inspect::raft_request(frame.clone()) {
                    w.audit_request(&request);
                    if matches!(request.kind, Kind::Vote | Kind::Transfer | Kind::Piece(Some(_))) {
                        w.ambush(&[request.from, request.to].map(|id| id.node.0 as Host));
                    }
                }
                if w.rng.one_in(w.weather.duplicate) {
                    self.duplicate(w, frame);
                }
                w.reach(self.process, Point::Output);
            });
            match self.socket.receive().await {
                Packet::Frame(response) => Ok(response),
                _ => Err(NetworkError::Other("the connection has ended".to_owned())),
            }
        })
    }
}

/// The platform of one process.
pub(crate) struct Simulated(ProcessId);

impl Platform for Simulated {
    type Runtime = Runtime;

    fn spawn(&self, thread: Thread, task: Boxed<()>) {
        spawn_on((self.0, thread), task);
    }

    fn offload<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> Boxed<T> {
        Box::pin(async {
            sleep(world(|w| w.rng.spread(10..=w.weather.sync_us))).await;
            job()
        })
    }

    fn connect(&self, address: &Address) -> Boxed<Result<Box<dyn Connection>, NetworkError>> {
        let (process, to) = (self.0, address.clone());
        Box::pin(async move {
            let socket = network::connect(process, to.clone()).await?;
            Ok(Box::new(Outbound { process, to, socket }) as Box<dyn Connection>)
        })
    }

    /// The clocks of the machines differ.
    fn wall(&self) -> Timestamp {
        Timestamp(wall().0 + self.0 as i64 % 5 * 700)
    }

    fn random(&self) -> [u8; 16] {
        world(|w| w.rng.id())
    }

    fn fail(&self, error: QuorumError) {
        world(|w| w.exit(self.0, &error));
    }

    fn observe_event(&self, event: &Event) {
        world(|w| w.audit_event(self.0, event));
    }

    fn observe_effect(&self, effect: &Effect) {
        world(|w| {
            w.audit_effect(self.0, effect);
            match effect {
                Effect::Propose(..) => w.lapse(self.0),
                Effect::ChangeVoters(change, _) => {
                    w.favour_removed_voter(change);
                    w.ambush(&[w.processes[self.0].host]);
                }
                _ => {}
            }
            w.reach(self.0, Point::Output);
        });
    }
}
