//! Requests through [`ControllerService::respond`], to a stand-in for the controller.

mod access;
mod describe;
mod dispatch;
mod hostile;
mod members;

use std::future::ready;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use corelog_config::load::{ConfigFile, Flags, Mode, Sources, UnknownNames, load};
use corelog_core::id::{Instant, LeaderEpoch};
use corelog_core::io::peer::PeerError;
use corelog_core::metadata::Image;
use corelog_core::metadata::image::{Address, METADATA_VERSION};
use corelog_core::metadata::record::{BrokerId, DirectoryId, Record};
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::{ControllerStatus, Leader, Refused, Request, Response};
use corelog_core::quorum::voters::{Voter, VoterId};
use corelog_security::principal::Principal;
use corelog_wire::api::Request as WireRequest;
use corelog_wire::header::{decode_response, encode_request};
use corelog_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};

use crate::controller::{Committed, ControllerService, Pending, Quorum};

type Decide = Box<dyn Fn(&Request) -> Result<Response, Refused> + Send + Sync>;

/// Node 1 of a quorum that node 2 leads. It answers [`Request::Status`] itself.
struct FakeQuorum {
    cluster_id: Option<&'static str>,
    decide: Decide,
    requests: Mutex<Vec<Request>>,
    /// Only sleeps advance it.
    now: Mutex<Instant>,
    /// It knows no leader until then.
    election_end: Mutex<Instant>,
    committed: Mutex<Committed>,
    disconnected: Mutex<Vec<ConnectionId>>,
}

impl Quorum for FakeQuorum {
    fn call(&self, _: ConnectionId, request: Request) -> Pending {
        if matches!(request, Request::Status) {
            let mut status = status();
            status.leader.voter.take_if(|_| self.now() < *self.election_end.lock().unwrap());
            return Box::pin(ready(Ok(Response::Status(Box::new(status)))));
        }
        let (request, _) = request.split();
        let response = (self.decide)(&request);
        self.requests.lock().unwrap().push(request);
        Box::pin(async {
            futures_lite::future::yield_now().await;
            response
        })
    }

    fn disconnected(&self, connection: ConnectionId) {
        self.disconnected.lock().unwrap().push(connection);
    }

    fn cluster_id(&self) -> Option<Arc<str>> {
        self.cluster_id.map(Arc::from)
    }

    fn committed(&self) -> Committed {
        self.committed.lock().unwrap().clone()
    }

    fn wall(&self) -> corelog_core::id::Timestamp {
        corelog_core::id::Timestamp(1)
    }

    fn random(&self) -> [u8; 16] {
        [9; 16]
    }

    fn now(&self) -> Instant {
        *self.now.lock().unwrap()
    }

    fn sleep(&self, ms: u64) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let mut now = self.now.lock().unwrap();
        *now = now.plus_ms(ms);
        Box::pin(ready(()))
    }
}

/// A voter with the listeners CONTROLLER and OTHER.
pub(crate) fn voter(node: u8) -> Voter {
    let address = |port| Address { host: format!("host{node}").into(), port };
    Voter {
        id: VoterId { node: BrokerId(node.into()), directory: DirectoryId([node; 16]) },
        endpoints: vec![("CONTROLLER".into(), address(9093)), ("OTHER".into(), address(9094))],
    }
}

pub(crate) fn leader() -> Leader {
    Leader { epoch: LeaderEpoch(5), voter: Some(voter(2)) }
}

fn image() -> Arc<Image> {
    let mut image = Image::default();
    image.replay(&Record::FeatureLevel { name: METADATA_VERSION.into(), level: 30 }).unwrap();
    Arc::new(image)
}

fn status() -> ControllerStatus {
    ControllerStatus {
        id: voter(1).id,
        is_active: false,
        leaderless_ms: 0,
        slow_brokers: 0,
        leader: leader(),
        voters: [voter(1), voter(2)].into(),
        image: image(),
        tolerated_failures: None,
        counters: Default::default(),
    }
}

/// A service with its stand-in.
pub(crate) struct Front {
    service: ControllerService,
    quorum: Arc<FakeQuorum>,
    /// The position of the listener that gets the requests.
    pub(crate) listener: usize,
    principal: Principal,
}

impl Front {
    fn new(cluster_id: Option<&'static str>, decide: Decide) -> Front {
        Front::configured("", cluster_id, decide)
    }

    fn configured(settings: &str, cluster_id: Option<&'static str>, decide: Decide) -> Front {
        let sources = Sources {
            mode: Mode::Production,
            file: Some(ConfigFile::new("server.properties", format!("log.dirs=/d\n{settings}"))),
            environment: Vec::new(),
            flags: Flags::default(),
            host_name: "host".to_owned(),
            machine: Default::default(),
            unknown: UnknownNames::Refused,
        };
        let config = Arc::new(load(&sources).expect("a valid configuration").config);
        let quorum = Arc::new(FakeQuorum {
            cluster_id,
            decide,
            requests: Mutex::default(),
            now: Mutex::default(),
            election_end: Mutex::default(),
            committed: Mutex::default(),
            disconnected: Mutex::default(),
        });
        let listeners = vec!["CONTROLLER".into(), "OTHER".into(), "THIRD".into()];
        let service = ControllerService::new(config, listeners, quorum.clone());
        Front { service, quorum, listener: 0, principal: Principal::anonymous() }
    }

    /// Of the cluster `cluster`, whose controller always gives this result.
    pub(crate) fn giving(result: Result<Response, Refused>) -> Front {
        Front::new(Some("cluster"), Box::new(move |_| result.clone()))
    }

    /// Of a controller that is not active.
    pub(crate) fn standby() -> Front {
        Front::giving(Err(PeerError::NotController.into()))
    }

    /// Of a controller that knows no cluster id.
    pub(crate) fn unformed() -> Front {
        Front::new(None, Box::new(|_| Err(PeerError::NotController.into())))
    }

    pub(crate) fn respond(&self, frame: Bytes) -> Result<Bytes, String> {
        let peer = (([127, 0, 0, 1], 1).into(), self.principal.clone());
        let (connection, closed) = (ConnectionId(1), std::future::pending());
        let mut response =
            pin!(self.service.respond(connection, peer, self.listener, frame, closed));
        // The stand-in never waits, but handlers yield.
        loop {
            if let Poll::Ready(result) =
                response.as_mut().poll(&mut Context::from_waker(Waker::noop()))
            {
                return result;
            }
        }
    }

    /// Takes the requests that the controller has got, printed: they have no equality.
    pub(crate) fn received(&self) -> Vec<String> {
        self.quorum.requests.lock().unwrap().drain(..).map(|one| format!("{one:?}")).collect()
    }

    #[track_caller]
    fn call<R: WireRequest>(&self, version: i16, request: &R) -> R::Response {
        let response = self.respond(frame(version, 7, request)).unwrap();
        let (correlation_id, response) = decode_response(response, version).unwrap();
        assert_eq!(correlation_id, 7);
        response
    }

    #[track_caller]
    fn forward(&self, request_data: Bytes) -> EnvelopeResponse {
        self.call(0, &envelope(request_data))
    }
}

fn frame<R: WireRequest>(version: i16, correlation_id: i32, request: &R) -> Bytes {
    let frame = encode_request(version, correlation_id, Some("c"), request).unwrap();
    frame.into_bytes().unwrap().slice(4..)
}

fn envelope(request_data: Bytes) -> EnvelopeRequest {
    let client_host_address = Bytes::from_static(&[127, 0, 0, 1]);
    EnvelopeRequest { request_data, request_principal: None, client_host_address }
}
