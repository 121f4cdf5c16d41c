//! Every API and version of a controller, with random, truncated and overwritten bodies.

use corelog_wire::api::{EachApi, each_api, each_sent_api};
use corelog_wire::header::correlation_id;
use corelog_wire::populate::{Seed, message};

use super::*;

const VALUES_PER_VERSION: u64 = 12;
const POSITIONS: usize = 12;

struct Attack {
    front: Front,
    apis: usize,
}

impl Attack {
    /// Sends a frame directly and in an envelope. A response must have its correlation id.
    fn send(&self, request: Bytes) -> Result<Bytes, String> {
        let forwarded = self.front.forward(request.clone()).response_data;
        let direct = self.front.respond(request);
        for response in forwarded.iter().chain(&direct) {
            assert_eq!(correlation_id(response), Some(7));
        }
        self.front.quorum.requests.lock().unwrap().clear();
        direct
    }

    fn version<R: WireRequest>(&self, version: i16, seed: &mut Seed) {
        let whole = frame(version, 7, &message::<R>(seed, version));
        let response = self.send(whole.clone()).unwrap();
        decode_response::<R::Response>(response, version).unwrap();
        for _ in 0..POSITIONS {
            let at = 8 + seed.below(whole.len() - 8);
            assert!(self.send(whole.slice(..at)).is_err(), "{} {version} at {at}", R::NAME);
            let mut overwritten = whole.to_vec();
            overwritten[at] = seed.next_u64() as u8;
            let _ = self.send(overwritten.into());
            let _ = self.send([&whole[..at], &seed.array::<64>()].concat().into());
        }
    }
}

impl EachApi for Attack {
    fn api<R: WireRequest>(&mut self) {
        let Some(versions) = R::API.served_by_controller() else { return };
        self.apis += 1;
        for version in versions.min..=versions.max {
            for number in 0..VALUES_PER_VERSION {
                self.version::<R>(version, &mut Seed(number));
            }
        }
    }
}

#[test]
fn any_body_gets_a_response_or_closes_the_connection() {
    let decide = |request: &Request| match request {
        Request::Image => Ok(Response::Image(image())),
        _ => Err(PeerError::RequestTimedOut.into()),
    };
    let mut attack = Attack { front: Front::new(Some("cluster"), Box::new(decide)), apis: 0 };
    each_api(&mut attack);
    each_sent_api(&mut attack);
    assert_eq!(attack.apis, 35);
}
