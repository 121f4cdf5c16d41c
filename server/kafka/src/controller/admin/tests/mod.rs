//! Tests of the handlers against a controller that commits each decision at once.

mod access;
mod cluster;
mod configs;
mod partitions;
mod topics;

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use corelog_config::broker::Config;
use corelog_config::load::{self, ConfigFile, Flags, Sources, UnknownNames};
use corelog_core::id::{Instant, LeaderEpoch, TopicPartition};
use corelog_core::io::peer::PeerError;
use corelog_core::metadata::record::{Broker, BrokerId, DirectoryId};
use corelog_core::metadata::registration::{RegisterBroker, Registration};
use corelog_core::metadata::{Command, Controller, Image};
use corelog_core::quorum::admin;
use corelog_core::quorum::draft::Draft;
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::{
    ControllerError, ControllerStatus, Leader, Refused, Request, Response,
};
use corelog_core::quorum::voters::{Voter, VoterId};
use corelog_core::settings::controller::ControllerSettings;
use corelog_security::principal::Principal;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};

use crate::controller::Committed;
use crate::controller::call::{ControllerCall, ControllerHandler, Pending, Quorum};

/// This controller. Brokers 1 to 3 are active.
const NODE: VoterId = VoterId { node: BrokerId(9), directory: DirectoryId([9; 16]) };

#[derive(Default)]
struct State {
    image: Image,
    now: Instant,
    draws: u32,
    /// The requests after which this controller is no longer active.
    active_for: Option<usize>,
    /// Another client's command, which is committed just before the next one.
    overtaking: Option<Command>,
    last: Option<Request>,
}

impl State {
    fn commit<T>(&mut self, decide: impl FnOnce(&mut Draft<'_>) -> T) -> T {
        let settings = ControllerSettings::default();
        let mut draft = Draft::new(&settings, self.image.clone());
        let result = decide(&mut draft);
        self.image = draft.finish().unwrap().image;
        result
    }

    fn status(&self) -> ControllerStatus {
        ControllerStatus {
            id: NODE,
            is_active: self.active_for != Some(0),
            leaderless_ms: 0,
            slow_brokers: 0,
            leader: Leader { epoch: LeaderEpoch(1), voter: None },
            voters: Arc::new([Voter { id: NODE, endpoints: Vec::new() }]),
            image: Arc::new(self.image.clone()),
            tolerated_failures: None,
            counters: Default::default(),
        }
    }

    /// Elections and reassignments succeed for partition 0 only.
    fn respond(&mut self, request: Request) -> Result<Response, Refused> {
        match (&request, &mut self.active_for) {
            (Request::Status, _) | (_, None) => {}
            (_, Some(0)) => return Err(PeerError::NotController.into()),
            (_, Some(left)) => *left -= 1,
        }
        self.last = Some(request.clone());
        let result = |partition: TopicPartition, error| match partition.index.0 {
            0 => Ok(()),
            _ => Err(Refused::new(error, "")),
        };
        Ok(match request {
            Request::Status => Response::Status(Box::new(self.status())),
            Request::Image => Response::Image(Arc::new(self.image.clone())),
            Request::Admin(command) => {
                if let Some(other) = self.overtaking.take() {
                    self.commit(|draft| admin::decide(draft, &other)).unwrap();
                }
                Response::Admin(self.commit(|draft| admin::decide(draft, &command)))
            }
            Request::ElectLeaders(_, named) => {
                let last = || self.image.topics().last().unwrap().partitions_from(0).collect();
                let elect = |one| (one, result(one, ControllerError::PreferredLeaderNotAvailable));
                Response::ElectLeaders(named.unwrap_or_else(last).into_iter().map(elect).collect())
            }
            Request::Reassign(request) => {
                let error = ControllerError::InvalidReplicaAssignment;
                Response::Reassign(request.targets.iter().map(|one| result(one.0, error)).collect())
            }
            Request::ThrottleMoves(_) => Response::ThrottleMoves,
            Request::Unregister(id) if self.image.broker(id).is_some() => Response::Unregister,
            Request::Unregister(_) => return Err(PeerError::BrokerIdNotRegistered.into()),
            other => panic!("{other:?}"),
        })
    }
}

struct FakeQuorum(Mutex<State>);

impl Quorum for FakeQuorum {
    fn call(&self, _: ConnectionId, request: Request) -> Pending {
        Box::pin(std::future::ready(self.0.lock().unwrap().respond(request.split().0)))
    }

    fn disconnected(&self, _: ConnectionId) {
        unreachable!("no connection ends")
    }

    fn cluster_id(&self) -> Option<Arc<str>> {
        None
    }

    fn committed(&self) -> Committed {
        Committed { image: Arc::new(self.0.lock().unwrap().image.clone()), is_loaded: true }
    }

    fn wall(&self) -> corelog_core::id::Timestamp {
        corelog_core::id::Timestamp(1)
    }

    fn random(&self) -> [u8; 16] {
        let mut state = self.0.lock().unwrap();
        state.draws += 1;
        (u128::from(state.draws) << 16).to_be_bytes()
    }

    fn now(&self) -> Instant {
        self.0.lock().unwrap().now
    }

    fn sleep(&self, _: u64) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        unreachable!("no admin request sleeps")
    }
}

struct Cluster {
    quorum: Arc<FakeQuorum>,
    call: ControllerCall,
}

impl Cluster {
    /// A controller with these lines in its file, and the topic `t` of two partitions.
    fn with(settings: &str) -> Cluster {
        let state = State { image: three_brokers(), ..State::default() };
        let quorum = Arc::new(FakeQuorum(Mutex::new(state)));
        let call = ControllerCall {
            peer_principal: Principal::anonymous(),
            config: Arc::new(config(settings)),
            quorum: quorum.clone(),
            connection: ConnectionId(1),
            listener: "CONTROLLER".into(),
            api: ApiKey::CreateTopics,
            version: 7,
            client_id: "tool".into(),
            peer: ([127, 0, 0, 1], 1).into(),
            principal: Principal::anonymous(),
            address: [127, 0, 0, 1].into(),
            is_forwarded: true,
            limits: Arc::default(),
            hang_up: Arc::default(),
        };
        let cluster = Cluster { quorum, call };
        cluster.state().commit(admin::enable_elr);
        assert_eq!(cluster.send(create("t", 2, 3)).topics[0].error_code, ErrorCode::None);
        cluster
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.quorum.0.lock().unwrap()
    }

    fn image(&self) -> Image {
        self.state().image.clone()
    }

    fn send<R: ControllerHandler>(&self, request: R) -> R::Response {
        let call = ControllerCall { api: R::API, ..self.call.clone() };
        let result = block_on(request.answer(&call));
        result.unwrap_or_else(|error| request.refusal(error))
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return output;
        }
    }
}

fn config(settings: &str) -> Config {
    let text = format!(
        "process.roles=controller\nnode.id=9\nlisteners=CONTROLLER://:9093\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters=9@localhost:9093\n\
         {settings}"
    );
    let sources = Sources {
        mode: load::Mode::Production,
        file: Some(ConfigFile::new("controller.properties", text)),
        environment: Vec::new(),
        flags: Flags::default(),
        unknown: UnknownNames::Refused,
        host_name: "localhost".to_owned(),
        machine: Default::default(),
    };
    load::load(&sources).unwrap().config
}

fn three_brokers() -> Image {
    let mut image = Image::default();
    for number in 1..=3u8 {
        let directory = DirectoryId([number; 16]);
        let command = Command::RegisterBroker(Box::new(RegisterBroker {
            registration: Registration::default(),
            incarnation: [number; 16],
            directories: Arc::new([directory]),
            features: Vec::new(),
            bootstrap: Vec::new(),
        }));
        let broker = Broker { id: BrokerId(number.into()), directory };
        let decision = Controller::new(broker, image.clone()).decide(&command);
        decision.records.iter().for_each(|record| image.replay(record).unwrap());
    }
    image
}

fn create(name: &str, num_partitions: i32, replication_factor: i16) -> CreateTopicsRequest {
    let name = name.into();
    let topic = CreatableTopic { name, num_partitions, replication_factor, ..Default::default() };
    CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}
