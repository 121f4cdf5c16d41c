//! CreateTopics without an envelope, so that the controller authorizes this broker's principal.

use corelog_core::io::peer::{Envelope, PeerError, PeerFailure, PeerResponse};
use corelog_wire::api::Message;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{RequestHeader, encode_response};
use corelog_wire::messages::create_topics::CreateTopicsRequest;
use corelog_wire::reader::Reader;

use crate::auto_creation::VERSION;
use crate::peers::call::{PeerCall, ResponseOf, Sender};
use crate::peers::errors::malformed;

/// An envelope without a principal, which holds the broker's request for an internal topic.
pub(super) struct OwnTopics(pub(super) Envelope);

impl PeerCall for OwnTopics {
    type Request = CreateTopicsRequest;

    fn request(&self, _: &Sender, _: i16) -> Self::Request {
        let mut frame = Reader::new(self.0.request.clone());
        RequestHeader::decode(&mut frame).expect("this broker has encoded the header");
        CreateTopicsRequest::decode(&mut frame, VERSION).expect("this broker has encoded the body")
    }

    fn response(self, response: ResponseOf<Self>) -> Result<PeerResponse, PeerFailure> {
        if response.topics.iter().any(|topic| topic.error_code == ErrorCode::NotController) {
            return Err(PeerFailure::Refused(PeerError::NotController));
        }
        let frame = encode_response(VERSION, 0, &response).map_err(malformed)?;
        Ok(PeerResponse::Envelope(frame.into_bytes().expect("it has no records").slice(4..)))
    }
}
