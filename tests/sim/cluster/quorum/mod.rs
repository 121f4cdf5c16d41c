//! Corelog's controllers: one real `QuorumController` for each voter, with a model of its driver.
//!
//! - `consensus`: elections, commits and their delivery, by the contract of `quorum::io`
//! - `faults`: crashes, pauses, lapsed leases, changes of the voters, and recovery from a survivor
//! - `front`: requests and responses; `history`: the committed metadata, for the audit

mod consensus;
mod faults;
mod front;
mod history;

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_core::autopilot::history::Stance;
use corelog_core::file::SnapshotId;
use corelog_core::id::{self, Instant, LeaderEpoch, Now, Timestamp};
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::QuorumController;
use corelog_core::quorum::foundation::{Foundation, QuorumSnapshot};
use corelog_core::quorum::io::{Effect, Event, Reachability};
use corelog_core::quorum::notice::{BrokerNotice, ControllerNotice, PartitionNotice, Severity};
use corelog_core::quorum::partitions::ELR_VERSION;
use corelog_core::quorum::request::Leader;
use corelog_core::quorum::voters::{Voter, VoterId, VoterSet};
use corelog_core::settings::controller::ControllerSettings;

pub(super) use self::faults::QuorumFault;
use self::front::Open;
use self::history::History;
use super::Path;
use super::controller::Admin;
use super::network::{CallId, PeerResult, address};
use super::plan::Plan;
use crate::sim::rng::Rng;
use crate::sim::world::env::Env;
use crate::sim::world::node::WALL;

/// The choices of a seed about the quorum.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    /// The node id of each voter. One that equals a broker's runs in the process of that broker.
    pub(super) nodes: Vec<BrokerId>,
    pub(super) machine: ControllerSettings,
    /// The longest time to a commit.
    pub(super) commit_us: u64,
    /// The longest time until a follower learns of a commit or of a leader.
    pub(super) lag_us: u64,
    /// The time after which a silent leader is replaced.
    pub(super) election_us: u64,
    /// One proposal in so many is refused; 0 is none.
    pub(super) refusals: u64,
    /// One probe in so many has a random result; 0 is none.
    pub(super) lies: u64,
    /// The throttle of the operator's reassignments.
    pub(super) move_rate: Option<u64>,
}

/// Work for the rest of the cluster.
#[derive(Debug)]
pub(super) enum Output {
    Respond(CallId, PeerResult),
    Reset(CallId),
    Probe(Probe),
    Reached(Path),
    Broken(String),
}

/// A voter's attempt to connect to a broker.
#[derive(Debug)]
pub(super) struct Probe {
    /// The voter's host.
    pub(super) from: BrokerId,
    pub(super) broker: BrokerId,
    address: Address,
    start: u32,
}

/// An entry of the consensus log.
#[derive(Clone, Debug)]
enum Entry {
    Batch(Bytes),
    Voters(VoterSet),
}

/// A durable snapshot.
#[derive(Clone, Debug)]
struct Stored {
    /// The number of entries that it covers.
    entries: usize,
    id: SnapshotId,
    bytes: Bytes,
    voters: VoterSet,
}

/// Something that will happen. A number names a node by its position.
#[derive(Debug)]
enum Due {
    /// An election, with its winner if that is running.
    Elect(Option<usize>),
    /// The followers give up the leader of this epoch if it is paused.
    Timeout(LeaderEpoch),
    /// The leader of this epoch hands over.
    Transfer(LeaderEpoch, usize),
    Commit,
    /// The node learns of commits and of the leader.
    Sync(usize),
    Start(usize),
    Resume(usize),
    /// An event for this start of the node.
    Event(usize, u32, Event),
    /// A snapshot of this start of the node is written.
    Store(usize, u32, Stored),
}

/// A controller's machine.
#[derive(Debug)]
struct Node {
    voter: Voter,
    host: BrokerId,
    /// How far its monotonic clock is ahead.
    ahead_us: u64,
    start: u32,
    stored: Stored,
    process: Option<Process>,
}

/// A running controller.
#[derive(Debug)]
struct Process {
    machine: QuorumController,
    deadline: u64,
    /// The number of committed entries that it has.
    delivered: usize,
    /// The epoch of the last `Leading`, unless a `Following` has come since.
    leading: Option<LeaderEpoch>,
    following: Option<Leader>,
    was_refused: bool,
    has_sync_due: bool,
    /// Until then it hears nothing from other voters.
    cut_off_until: u64,
    /// The events that have arrived while it is paused.
    unread: Option<Vec<Event>>,
    open: BTreeMap<id::CallId, Open>,
    /// The last request that it has read.
    last_call: id::CallId,
    /// The voters after the change that it has asked for.
    change: Option<VoterSet>,
}

/// The voters, and the state of their consensus.
#[derive(Debug)]
pub(super) struct Quorum {
    settings: Settings,
    rng: Rng,
    nodes: Vec<Node>,
    agenda: BTreeMap<(u64, u64), Due>,
    /// The last number of an item on the agenda, or of a call.
    serial: u64,
    epoch: LeaderEpoch,
    leader: Option<usize>,
    lapsed_until: u64,
    committed: Vec<Entry>,
    /// The entries of the leader, or of the last one.
    uncommitted: Vec<Entry>,
    is_commit_due: bool,
    /// The committed voters.
    voters: VoterSet,
    sealed: Vec<Admin>,
    pub(super) history: History,
    pub(super) output: Vec<Output>,
}

impl Quorum {
    pub(super) fn new(plan: &Plan, settings: &Settings, mut rng: Rng) -> Quorum {
        let hosts = &plan.controller.voters;
        let voters =
            VoterSet::from_iter(settings.nodes.iter().zip(hosts).map(|(node, host)| Voter {
                id: VoterId { node: *node, directory: DirectoryId(rng.id()) },
                endpoints: vec![(plan.settings.controller_listener.clone(), address(*host))],
            }));
        let features = [(ELR_VERSION.to_owned(), plan.controller.has_elr.into())];
        let foundation = Foundation::new_cluster(&settings.machine, &features, Timestamp(WALL));
        let Foundation { metadata, epoch } = foundation.expect("the features are supported");
        let id = metadata.id;
        let bytes =
            QuorumSnapshot { metadata, voters: voters.clone() }.encode().expect("a foundation");
        let mut history = History::new(plan.topics.clone());
        history.begin_with(id, &bytes).expect("the foundation is readable");
        let stored = Stored { entries: 0, id, bytes, voters: voters.clone() };
        let nodes = voters.iter().zip(hosts).map(|(voter, host)| Node {
            voter: voter.clone(),
            host: *host,
            ahead_us: rng.below(1 << 30),
            start: 0,
            stored: stored.clone(),
            process: None,
        });
        let mut quorum = Quorum {
            settings: settings.clone(),
            nodes: nodes.collect(),
            rng,
            agenda: BTreeMap::new(),
            serial: 0,
            epoch,
            leader: None,
            lapsed_until: 0,
            committed: Vec::new(),
            uncommitted: Vec::new(),
            is_commit_due: false,
            voters,
            sealed: Vec::new(),
            history,
            output: Vec::new(),
        };
        (0..hosts.len()).for_each(|node| quorum.at(0, Due::Start(node)));
        quorum
    }

    fn at(&mut self, time: u64, due: Due) {
        self.serial += 1;
        self.agenda.insert((time, self.serial), due);
    }

    /// Schedules something within so many microseconds.
    fn soon(&mut self, env: &Env, most_us: u64, due: Due) {
        let delay = self.rng.spread(100..=most_us);
        self.at(env.now + delay, due);
    }

    fn on_host(&self, host: BrokerId) -> usize {
        self.nodes.iter().position(|node| node.host == host).expect("a voter is on the host")
    }

    pub(super) fn start_of(&self, host: BrokerId) -> Option<u32> {
        let node = &self.nodes[self.on_host(host)];
        node.process.as_ref().map(|_| node.start)
    }

    /// The process of a node that is known to have one.
    fn process(&mut self, node: usize) -> &mut Process {
        self.nodes[node].process.as_mut().expect("the controller runs")
    }

    /// Whether a node has a process that is not paused.
    fn is_running(&self, node: usize) -> bool {
        self.nodes[node].process.as_ref().is_some_and(|process| process.unread.is_none())
    }

    /// The first timer of a running controller, and its node.
    fn first_timer(&self) -> Option<(u64, usize)> {
        let running = (0..self.nodes.len()).filter(|node| self.is_running(*node));
        running.filter_map(|at| Some((self.nodes[at].process.as_ref()?.deadline, at))).min()
    }

    pub(super) fn deadline(&self) -> u64 {
        let due = self.agenda.first_key_value().map_or(u64::MAX, |((at, _), _)| *at);
        let timer = self.first_timer().map_or(u64::MAX, |(at, _)| at);
        if self.output.is_empty() { due.min(timer) } else { 0 }
    }

    /// Lets one thing happen that is due.
    pub(super) fn tick(&mut self, env: &mut Env) {
        if let Some(first) = self.agenda.first_entry().filter(|first| first.key().0 <= env.now) {
            let due = first.remove();
            self.act(env, due);
        } else if let Some((_, node)) = self.first_timer().filter(|(at, _)| *at <= env.now) {
            self.step(env, node, Event::Timer);
        }
    }

    fn act(&mut self, env: &mut Env, due: Due) {
        let leader_of = |epoch| self.leader.filter(|_| epoch == self.epoch);
        match due {
            Due::Elect(winner) => self.elect(env, winner),
            Due::Timeout(epoch) if leader_of(epoch).is_some_and(|it| !self.is_running(it)) => {
                self.depose(env, 1_000, None);
            }
            Due::Transfer(epoch, to) if leader_of(epoch).is_some() && self.is_running(to) => {
                self.output.push(Output::Reached(Path::HandOver));
                self.depose(env, 1_000, Some(to));
            }
            Due::Commit => self.commit(env),
            Due::Sync(node) => self.sync(env, node),
            Due::Start(node) => self.start(env, node),
            Due::Resume(node) => self.resume(env, node),
            Due::Event(node, start, event) if self.nodes[node].start == start => {
                self.step(env, node, event);
            }
            Due::Store(node, start, stored) if self.nodes[node].start == start => {
                let result = Ok(stored.bytes.clone());
                let id = stored.id;
                if stored.entries > self.nodes[node].stored.entries {
                    self.nodes[node].stored = stored;
                }
                self.step(env, node, Event::Snapshotted(id, result));
            }
            Due::Timeout(_) | Due::Transfer(..) | Due::Event(..) | Due::Store(..) => {}
        }
    }

    /// Gives a controller an event, if its process exists, and performs the effects.
    fn step(&mut self, env: &mut Env, node: usize, event: Event) {
        let Node { ahead_us, process: Some(process), .. } = &mut self.nodes[node] else { return };
        if let Some(unread) = &mut process.unread {
            return unread.push(event);
        }
        if let Event::Request(call, ..) = &event {
            process.last_call = *call;
        }
        let wall = Timestamp(WALL + (env.now / 1000) as i64);
        let (now, mut effects) = (Now { instant: Instant(env.now + *ahead_us), wall }, Vec::new());
        process.machine.step(now, event, &mut effects);
        let deadline = process.machine.next_deadline();
        process.deadline = deadline.map_or(u64::MAX, |at| at.0.saturating_sub(*ahead_us));
        for effect in effects {
            self.perform(env, node, effect);
        }
        let process = self.process(node);
        let mut read = process.open.range(..=process.last_call);
        if let Some((_, open)) = read.next().filter(|_| process.leading.is_none()) {
            let why = format!("K14: controller {node} does not lead, and keeps {open:?}");
            self.output.push(Output::Broken(why));
        }
    }

    fn perform(&mut self, env: &mut Env, node: usize, effect: Effect) {
        let Node { host, start, .. } = self.nodes[node];
        match effect {
            Effect::Propose(epoch, bytes) => {
                _ = self.propose(env, node, epoch, Entry::Batch(bytes))
            }
            Effect::Respond(call, response) => self.respond(node, call, response),
            Effect::Probe(broker, address) => {
                self.output.push(Output::Probe(Probe { from: host, broker, address, start }));
            }
            Effect::Snapshot(snapshot) => self.snapshot(env, node, &snapshot),
            Effect::ChangeVoters(change, _) => self.change_voters(env, node, change),
            Effect::Plan(round) => {
                let planned = Due::Event(node, start, round.run());
                self.at(env.now + self.serial % 50 * 2_000, planned);
            }
            // The quorum simulator has the driver that knows silent voters and spares.
            Effect::CallRoll => {}
            Effect::TransferLeadership(successors) => {
                let to = self.rng.pick(&successors);
                let to = self.nodes.iter().position(|other| other.voter.id == to);
                let epoch = self.process(node).leading.expect("only a leader hands over");
                self.soon(env, 5_000, Due::Transfer(epoch, to.expect("a voter is a node")));
            }
            Effect::Notice(notice) => {
                env.trace.note(env.now, "quorum", &[node as u64], &notice);
                self.output.push(match notice {
                    ControllerNotice::Contradiction(_) | ControllerNotice::BatchTooLarge(..) => {
                        Output::Broken(format!("K10: controller {node} has {notice}"))
                    }
                    ControllerNotice::Autopilot(line) if line.stance == Stance::Did => {
                        Output::Reached(Path::AutopilotMove)
                    }
                    ControllerNotice::Broker(_, BrokerNotice::Dead(_)) => {
                        Output::Reached(Path::FencedByEvidence)
                    }
                    ControllerNotice::Slowness(Severity::Info, _) => {
                        Output::Reached(Path::SidelinedReturn)
                    }
                    ControllerNotice::Partitions(PartitionNotice::Stale(..)) => {
                        Output::Reached(Path::StaleReplica)
                    }
                    ControllerNotice::Partitions(PartitionNotice::Unconfirmed { .. }) => {
                        Output::Reached(Path::UnconfirmedElection)
                    }
                    _ => return,
                });
            }
            Effect::Fail(why) => {
                self.output.push(Output::Broken(format!("K10: controller {node} fails: {why}")));
            }
        }
    }

    fn snapshot(&mut self, env: &Env, node: usize, snapshot: &QuorumSnapshot) {
        let (id, start) = (snapshot.metadata.id, self.nodes[node].start);
        let (entries, voters) = (self.process(node).delivered, snapshot.voters.clone());
        let due = match snapshot.encode() {
            Err(why) => return self.output.push(Output::Broken(format!("K10: {id}: {why}"))),
            Ok(_) if self.rng.one_in(30) => {
                Due::Event(node, start, Event::Snapshotted(id, Err("the disk is full".to_owned())))
            }
            Ok(bytes) => Due::Store(node, start, Stored { entries, id, bytes, voters }),
        };
        self.soon(env, 300_000, due);
    }

    /// Delivers the result of a probe after the time that it takes.
    pub(super) fn on_probed(&mut self, env: &mut Env, probe: Probe, result: Reachability) {
        let Probe { from, broker, address, start } = probe;
        env.trace.note(env.now, "probe", &[from.0 as u64, broker.0 as u64], &result);
        let most_us = if result == Reachability::Unknown { 1_000_000 } else { 20_000 };
        let event = Event::Probed(broker, address, result);
        self.soon(env, most_us, Due::Event(self.on_host(from), start, event));
    }
}
