//! The session and the translations against a scripted peer.

mod controller;
mod fetches;
mod own_controller;
mod session;
mod transactions;

use std::cell::Cell;
use std::collections::VecDeque;
use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use corelog_core::id::{PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::peer::{PeerFailure, PeerRequest, PeerResponse};
use corelog_security::protocol::SecurityProtocol;
use corelog_wire::api::{ApiKey, Request, Response};
use corelog_wire::header::encode_response;
use corelog_wire::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use corelog_wire::reader::Reader;

use crate::peers::call::Sender;
use crate::peers::session::{Link, Session};

type Outcome = Result<PeerResponse, PeerFailure>;

#[derive(Default)]
struct Script {
    responses: VecDeque<Bytes>,
    /// Without their size prefixes.
    requests: Vec<Bytes>,
    offloads: Cell<usize>,
}

impl Link for Script {
    async fn round_trip(&mut self, request: Vec<Bytes>, _: usize) -> Result<Bytes, PeerFailure> {
        self.requests.push(Bytes::from(request.concat()).slice(4..));
        Ok(self.responses.pop_front().expect("a scripted response"))
    }

    async fn offload<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        self.offloads.update(|count| count + 1);
        work()
    }
}

impl Script {
    /// A peer that serves one API up to a version.
    fn serving(api: ApiKey, max_version: i16) -> Script {
        let api_keys = vec![ApiVersion { api_key: api as i16, min_version: 0, max_version }];
        Script::default().then(4, &ApiVersionsResponse { api_keys, ..Default::default() })
    }

    fn then<R: Response>(mut self, version: i16, body: &R) -> Script {
        let frame = encode_response(version, self.responses.len() as i32, body).unwrap();
        self.responses.push_back(frame.into_bytes().unwrap().slice(4..));
        self
    }

    fn run(&mut self, request: PeerRequest) -> Outcome {
        let protocols = [("IN".to_owned(), SecurityProtocol::SaslSsl)].into();
        let sender = Sender { id: 7, cluster_id: "cluster".into(), protocols };
        ready(async { Session::open(sender, "c".into(), self).await?.send(request, self).await })
    }

    /// Key, version and correlation id of each request.
    fn headers(&self) -> Vec<(i16, i16, i32)> {
        let int16 = |frame: &Bytes, at: usize| i16::from_be_bytes([frame[at], frame[at + 1]]);
        let header = |one| (int16(one, 0), int16(one, 2), i32::from(int16(one, 6)));
        self.requests.iter().map(header).collect()
    }
}

fn ready<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("these links never wait"),
    }
}

/// What a peer of this version receives, and the engine's view of its response.
fn exchange<R: Request>(
    version: i16,
    request: PeerRequest,
    response: &R::Response,
) -> (R, Outcome) {
    let mut script = Script::serving(R::API, version).then(version, response);
    let outcome = script.run(request);
    assert_eq!(script.headers()[1], (R::API as i16, version, 1));
    let header = 11 + usize::from(version >= R::SERVED.first_flexible);
    (R::decode(&mut Reader::new(script.requests[1].slice(header..)), version).unwrap(), outcome)
}

#[track_caller]
fn assert_same(found: &Outcome, expected: &Outcome) {
    assert_eq!(format!("{found:?}"), format!("{expected:?}"));
}

fn malformed(why: &str) -> Outcome {
    Err(crate::peers::errors::malformed(why))
}

fn partition(topic: u8, index: u32) -> TopicPartition {
    TopicPartition { topic: TopicId([topic; 16]), index: PartitionIndex(index) }
}
