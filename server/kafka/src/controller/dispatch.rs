//! Takes a request from its body to its handler, and encodes the response.

use std::fmt;
use std::pin::Pin;

use bytes::Bytes;
use corelog_wire::api::{ApiKey, Request, Response};
use corelog_wire::error::EncodeError;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::frame;
use corelog_wire::header::encode_response;
use corelog_wire::match_controller_api;
use corelog_wire::reader::Reader;

use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::controller::refusal_log::RefusalLog;
use crate::cost::ADMIN_ELEMENTS;
use crate::limits::{Limit, LogLimit};

/// Array elements of a request that lists partitions: 500,000 with three replicas each.
const PARTITION_ELEMENTS: usize = 1 << 21;

/// A refusal repeats its error for every element, so a longer request gets no response.
const REFUSED_ELEMENTS: usize = 2 * ADMIN_ELEMENTS;

/// A request whose header has been read.
pub(super) struct Exchange<'a> {
    pub(super) call: ControllerCall,
    pub(super) correlation_id: i32,
    pub(super) log: &'a RefusalLog,
}

/// An encoded response.
pub(super) struct Answer {
    /// With its header, and without its length.
    pub(super) frame: Bytes,
    /// Whether it tells the sender to ask the active controller.
    pub(super) is_redirect: bool,
}

/// Why a request has no response.
pub(super) enum Failure {
    Request(String),
    Response(EncodeError),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Request(why) => f.write_str(why),
            Failure::Response(error) => write!(f, "the response cannot be encoded: {error}"),
        }
    }
}

pub(super) type Answering<'a> = Pin<Box<dyn Future<Output = Result<Answer, Failure>> + Send + 'a>>;

/// Decodes and answers the requests of one API. All but Envelope have a [`ControllerHandler`].
pub(super) trait Dispatch: Request {
    fn dispatch(body: Reader, exchange: Exchange<'_>) -> Answering<'_>;
}

/// Does not compile if an API of controllers in the wire's table has no handler.
pub(super) fn dispatch(api: ApiKey, body: Reader, exchange: Exchange<'_>) -> Answering<'_> {
    match_controller_api!(api,
        Served => <Served as Dispatch>::dispatch(body, exchange),
        else => unreachable!("the header of {api} was accepted"))
}

impl<R: ControllerHandler + Sync> Dispatch for R {
    fn dispatch(mut body: Reader, exchange: Exchange<'_>) -> Answering<'_> {
        Box::pin(async move {
            let Exchange { call, correlation_id, log } = exchange;
            let request: R = decode(&mut body, call.version)?;
            let excess = check_elements(R::API, body.spent().elements)?;
            let sender = request.sender(call.version);
            let authorized = call.authorize().and_then(|()| call.authorize_node(sender));
            let result = match (authorized, excess) {
                (Err(denial), _) => Err(denial),
                (Ok(()), Some(why)) => {
                    Err(call.refuse(Limit::RequestElements, ErrorCode::PolicyViolation, why))
                }
                (Ok(()), None) => request.answer(&call).await,
            };
            let (is_redirect, response) = match result {
                Ok(response) => (R::is_redirect(&response), response),
                Err(error) => {
                    if needs_operator(R::API, error.code) {
                        log.note(call.quorum.now(), R::API, call.peer, &error);
                    }
                    (
                        error.code == ErrorCode::NotController,
                        request.refusal_in(call.version, error),
                    )
                }
            };
            Ok(Answer { frame: encode(call.version, correlation_id, &response)?, is_redirect })
        })
    }
}

pub(super) fn decode<R: Request>(body: &mut Reader, version: i16) -> Result<R, Failure> {
    R::decode(body, version)
        .map_err(|error| Failure::Request(format!("{} {version} is malformed: {error}", R::API)))
}

pub(super) fn encode<R: Response>(
    version: i16,
    correlation_id: i32,
    response: &R,
) -> Result<Bytes, Failure> {
    let encoded = encode_response(version, correlation_id, response).map_err(Failure::Response)?;
    Ok(encoded.into_bytes().expect("a controller's records are in memory").slice(frame::PREFIX..))
}

/// The reason to refuse a request with too many array elements.
fn check_elements(api: ApiKey, elements: usize) -> Result<Option<String>, Failure> {
    let max = match api {
        ApiKey::AlterPartition
        | ApiKey::AssignReplicasToDirs
        | ApiKey::ElectLeaders
        | ApiKey::AlterPartitionReassignments
        | ApiKey::ListPartitionReassignments => PARTITION_ELEMENTS,
        _ => ADMIN_ELEMENTS,
    };
    if elements <= max {
        return Ok(None);
    }
    let why = format!(
        "The {api} request has {elements} array elements, and {max} are allowed; send fewer."
    );
    match elements <= REFUSED_ELEMENTS {
        true => Ok(Some(why)),
        false => Err(Failure::Request(why)),
    }
}

/// Whether a refusal shows a broker's wrong settings. These responses have no message.
fn needs_operator(api: ApiKey, code: ErrorCode) -> bool {
    matches!(api, ApiKey::BrokerRegistration | ApiKey::Fetch | ApiKey::FetchSnapshot)
        && matches!(code, ErrorCode::InconsistentClusterId | ErrorCode::InvalidRegistration)
}
