//! One controller whose test plays the driver.

mod autopilot;
mod brokers;
mod changes;
mod comparisons;
mod fitness;
mod foundations;
mod leading;
mod levels;
mod observers;
mod power_loss;
mod probes;
mod replica_defaults;
mod slowness;
mod spares;
mod voters;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::QuorumController;
use crate::file::SnapshotId;
use crate::id::{
    BrokerEpoch, CallId, Instant, LeaderEpoch, Now, Offset, PartitionIndex, Timestamp, TopicId,
    TopicPartition,
};
use crate::io::peer::{Heartbeat, HeartbeatReply, MetadataFetch, MetadataFetched, PeerError};
use crate::metadata::command::{
    AlterConfigs, Alteration, Assignment, Clamp, Configured, CreateTopics, Defaults, Limits, Mode,
    NewTopic,
};
use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::registration::{Endpoint, cluster_features};
use crate::metadata::{Command, Image, snapshot};
use crate::quorum::foundation::{Foundation, QuorumSnapshot};
use crate::quorum::io::{ConnectionId, Effect, Event};
use crate::quorum::request::{
    BrokerRegistration, ControllerError, ControllerStatus, Leader, Refused, Request, Response,
};
use crate::quorum::voters::{Voter, VoterId, VoterSet};
use crate::settings::controller::{CORELOG_VERSION, ControllerSettings};

/// The first partition of the first topic.
const PARTITION: TopicPartition =
    TopicPartition { topic: TopicId([1; 16]), index: PartitionIndex(0) };

const NOT_CONTROLLER: ControllerError = ControllerError::Peer(PeerError::NotController);

/// A step of a table's row.
type Action = fn(&mut Rig);

/// Voter 1 of three.
struct Rig {
    controller: QuorumController,
    ms: u64,
    epoch: LeaderEpoch,
    proposed: VecDeque<Bytes>,
    responses: BTreeMap<CallId, Result<Response, Refused>>,
    calls: u64,
    /// The effects other than proposals and responses.
    effects: Vec<Effect>,
}

fn address(port: u16) -> Address {
    Address { host: "host".into(), port }
}

fn directory(of: i32) -> DirectoryId {
    DirectoryId([of as u8 + 1; 16])
}

fn voter(node: i32) -> Voter {
    let id = VoterId { node: BrokerId(node), directory: directory(node) };
    Voter { id, endpoints: vec![("CONTROLLER".into(), address(100 + node as u16))] }
}

fn voter_set(nodes: &[i32]) -> VoterSet {
    nodes.iter().copied().map(voter).collect()
}

/// No NoOps, so that offsets stand still.
fn settings() -> ControllerSettings {
    ControllerSettings {
        idle_interval_ms: None,
        min_insync_replicas: Some(2),
        ..Default::default()
    }
}

/// That of a Corelog broker.
fn registration(id: i32, incarnation: u8) -> BrokerRegistration {
    let features = cluster_features().chain([(CORELOG_VERSION, 0..=1)]);
    let endpoint = Endpoint { name: "PLAINTEXT".into(), host: "host".into(), port: id as u16 };
    BrokerRegistration {
        id: BrokerId(id),
        incarnation: [incarnation; 16],
        endpoints: vec![(endpoint, 0)],
        rack: None,
        features: features.map(|(name, levels)| (name.to_owned(), levels)).collect(),
        directories: vec![directory(id)],
        previous_epoch: None,
        has_previous_ended: true,
    }
}

/// A topic whose id repeats `number`, with a partition for each list of replicas.
fn create_topic(number: u8, replicas: &[&[i32]]) -> Command {
    let assignments = replicas.iter().zip(0..).map(|(ids, partition)| Assignment {
        partition,
        brokers: ids.iter().copied().map(BrokerId).collect(),
    });
    let topic = NewTopic {
        name: format!("t{number}").into(),
        id: TopicId([number; 16]),
        partitions: -1,
        replication_factor: -1,
        assignments: assignments.collect(),
        configs: BTreeMap::new(),
    };
    Command::CreateTopics(CreateTopics {
        topics: vec![topic],
        mode: Mode::Apply,
        defaults: Defaults { partitions: 1, replication_factor: Some(1) },
        clamp: Clamp::Off,
        limits: Limits::of(100),
    })
}

fn set_broker_config(image: &Image, of: Option<BrokerId>, name: &str, value: &str) -> Command {
    let from = image.broker_configs(of);
    let mut to = BTreeMap::clone(&from);
    to.insert(name.to_owned(), value.to_owned());
    let alterations = vec![Alteration { of: Configured::Broker(of), from, to: Arc::new(to) }];
    Command::AlterConfigs(AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 })
}

fn error(result: Result<Response, Refused>) -> Option<ControllerError> {
    result.err().map(|refused| refused.error)
}

impl Rig {
    /// A follower that has the foundation.
    fn founded(foundation: Foundation, settings: ControllerSettings) -> Rig {
        let mut rig = Rig {
            controller: QuorumController::new(voter(1), [7; 16], settings),
            ms: 1_000,
            epoch: foundation.epoch,
            proposed: VecDeque::new(),
            responses: BTreeMap::new(),
            calls: 0,
            effects: Vec::new(),
        };
        let (id, voters) = (foundation.metadata.id, voter_set(&[1, 2, 3]));
        let bytes =
            QuorumSnapshot { metadata: foundation.metadata, voters: voters.clone() }.encode();
        rig.install(id, bytes.expect("a snapshot"));
        rig.step(Event::Voters(voters));
        rig
    }

    /// The active controller of a new cluster.
    fn active(settings: ControllerSettings) -> Rig {
        let foundation =
            Foundation::new_cluster(&settings, &[], Timestamp(1)).expect("a foundation");
        let mut rig = Rig::founded(foundation, settings);
        rig.lead();
        rig.commit();
        rig
    }

    /// The same with the unfenced brokers 1 to 3, and [`PARTITION`] on all of them.
    fn cluster(settings: ControllerSettings) -> Rig {
        let mut rig = Rig::active(settings);
        for id in 1..=3 {
            rig.join(registration(id, 1));
        }
        rig.admin(create_topic(1, &[&[1, 2, 3]]));
        rig
    }

    fn install(&mut self, id: SnapshotId, bytes: Bytes) {
        let image = snapshot::decode(Some(id), &bytes).expect("a snapshot");
        self.step(Event::Installed(id, bytes, Arc::new(image)));
    }

    fn step(&mut self, event: Event) {
        let now = Now { instant: Instant(self.ms * 1_000), wall: Timestamp(self.ms as i64) };
        let mut effects = Vec::new();
        self.controller.step(now, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Propose(epoch, bytes) => {
                    assert_eq!(epoch, self.epoch);
                    self.proposed.push_back(bytes);
                }
                Effect::Respond(call, response) => {
                    assert!(self.responses.insert(call, response).is_none(), "two responses");
                }
                other => self.effects.push(other),
            }
        }
    }

    fn lead(&mut self) {
        self.epoch = self.epoch.next();
        self.step(Event::Leading(self.epoch));
    }

    fn follow(&mut self, leader: Option<i32>) {
        self.epoch = self.epoch.next();
        self.step(Event::Following(Leader { epoch: self.epoch, voter: leader.map(voter) }));
    }

    /// Loses the uncommitted batches, and is elected again.
    fn fail_over(&mut self) {
        self.proposed.clear();
        self.follow(None);
        self.lead();
        self.commit();
    }

    fn commit_one(&mut self) {
        let batch = self.proposed.pop_front().expect("a batch is in flight");
        self.step(Event::Committed(batch));
    }

    fn commit(&mut self) {
        while !self.proposed.is_empty() {
            self.commit_one();
        }
    }

    /// Lets time pass, with every timer on time and every proposal committed.
    fn wait(&mut self, ms: u64) {
        let until = self.ms + ms;
        while let Some(at) = self.controller.next_deadline().filter(|at| at.0 <= until * 1_000) {
            self.ms = self.ms.max(at.0 / 1_000);
            self.step(Event::Timer);
            self.commit();
        }
        self.ms = until;
    }

    /// The same, while these brokers send heartbeats.
    fn run(&mut self, ms: u64, brokers: &[i32]) {
        for _ in 0..ms / 500 {
            for id in brokers {
                self.beat(*id, |_| {});
            }
            self.wait(500);
        }
    }

    /// Heartbeats come over the connection with the broker's id, all other requests over 0.
    fn send(&mut self, request: Request) -> CallId {
        let connection = if let Request::Heartbeat(id, _) = &request { id.0 as u64 } else { 0 };
        self.calls += 1;
        self.step(Event::Request(CallId(self.calls), ConnectionId(connection), request));
        CallId(self.calls)
    }

    fn response(&mut self, call: CallId) -> Result<Response, Refused> {
        self.responses.remove(&call).expect("the request has a response")
    }

    fn is_waiting(&self, call: CallId) -> bool {
        !self.responses.contains_key(&call)
    }

    fn call(&mut self, request: Request) -> Result<Response, Refused> {
        let call = self.send(request);
        self.commit();
        self.response(call)
    }

    fn admin(&mut self, command: Command) {
        let (end, response) = (self.end(), self.call(Request::Admin(command)));
        assert!(self.end() > end, "{response:?}");
    }

    fn configure(&mut self, name: &str, value: &str) {
        self.admin(set_broker_config(self.image(), None, name, value));
    }

    fn status(&mut self) -> ControllerStatus {
        let call = self.send(Request::Status);
        match self.response(call) {
            Ok(Response::Status(status)) => *status,
            other => panic!("{other:?}"),
        }
    }

    fn image(&self) -> &Image {
        self.controller.image()
    }

    fn end(&self) -> Offset {
        Offset(self.image().version().cast_signed())
    }

    fn broker_epoch(&self, id: i32) -> BrokerEpoch {
        BrokerEpoch(self.image().broker_epoch(BrokerId(id)))
    }

    fn fenced(&self) -> Vec<i32> {
        self.image().brokers().filter(|one| one.is_fenced).map(|one| one.id.0).collect()
    }

    /// The leader, the ISR and the ELR of [`PARTITION`].
    fn partition(&self) -> (i32, Vec<i32>, Vec<i32>) {
        let state = self.image().partition(PARTITION).expect("the partition exists");
        let ids = |all: &[BrokerId]| Vec::from_iter(all.iter().map(|id| id.0));
        (state.leader.0, ids(state.isr), ids(state.eligible_leaders))
    }

    fn register(&mut self, request: BrokerRegistration) -> Result<BrokerEpoch, ControllerError> {
        match self.call(Request::Register(Box::new(request))) {
            Ok(Response::Register(epoch)) => Ok(epoch),
            other => Err(error(other).expect("a refusal")),
        }
    }

    fn join(&mut self, request: BrokerRegistration) {
        let id = request.id.0;
        self.register(request).expect("it is accepted");
        assert!(!self.beat(id, |_| {}).is_fenced);
    }

    /// That of a broker that has caught up and wants to serve, unless `change` says otherwise.
    fn heartbeat(&self, id: i32, change: impl FnOnce(&mut Heartbeat)) -> Request {
        let mut heartbeat = Heartbeat {
            epoch: self.broker_epoch(id),
            metadata_offset: self.end().plus(-1),
            wants_fence: false,
            wants_shutdown: false,
            log_ends: Vec::new(),
            fitness: Default::default(),
            report: None,
            timings: Default::default(),
            offline_directories: Vec::new(),
            cordoned_directories: None,
        };
        change(&mut heartbeat);
        Request::Heartbeat(BrokerId(id), heartbeat)
    }

    fn beat(&mut self, id: i32, change: impl FnOnce(&mut Heartbeat)) -> HeartbeatReply {
        match self.call(self.heartbeat(id, change)) {
            Ok(Response::Heartbeat(reply)) => reply,
            other => panic!("{other:?}"),
        }
    }

    /// A request that writes one record.
    fn allocate(&mut self) -> CallId {
        self.send(Request::AllocateProducerIds(BrokerId(1), self.broker_epoch(1)))
    }

    /// A fetch that does not wait.
    fn fetch_at(&self, offset: Offset, last_epoch: LeaderEpoch) -> MetadataFetch {
        MetadataFetch {
            epoch: self.epoch,
            offset,
            last_epoch,
            high_watermark: Some(offset),
            directory: directory(9),
            max_wait_ms: 0,
            max_bytes: 1 << 20,
        }
    }

    fn fetched(&mut self, call: CallId) -> (Leader, Result<MetadataFetched, PeerError>) {
        match self.response(call) {
            Ok(Response::Fetch(leader, result)) => (leader, result),
            other => panic!("{other:?}"),
        }
    }

    fn fetch(&mut self, fetch: MetadataFetch) -> Result<MetadataFetched, PeerError> {
        let call = self.send(Request::Fetch(BrokerId(9), fetch));
        self.fetched(call).1
    }

    /// Takes the effects that `select` maps to something.
    fn take<T>(&mut self, select: impl Fn(&Effect) -> Option<T>) -> Vec<T> {
        let taken = self.effects.iter().filter_map(&select).collect();
        self.effects.retain(|effect| select(effect).is_none());
        taken
    }
}
