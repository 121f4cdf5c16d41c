//! The observer's requests over a blocking connection, for a start whose shards do not run yet.

use corelog_core::io::peer::{PeerFailure, PeerRequest, PeerResponse};
use corelog_core::metadata::record::BrokerId;
use corelog_wire::api::Request;

use crate::peers::call::{PeerCall, Sender};

/// A connection to a controller.
pub trait BlockingLink {
    /// Sends the request that `build` makes for the negotiated version, and waits for its response.
    ///
    /// # Errors
    /// No response has come.
    fn call<R: Request>(
        &mut self,
        build: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, PeerFailure>;
}

/// Fetches from the metadata log or a snapshot.
///
/// # Errors
/// The request has failed, or its response is malformed.
///
/// # Panics
/// If the request is of another kind.
pub fn fetch_metadata(
    link: &mut impl BlockingLink,
    broker: BrokerId,
    cluster_id: &str,
    request: PeerRequest,
) -> Result<PeerResponse, PeerFailure> {
    let sender =
        Sender { id: broker.0, cluster_id: cluster_id.to_owned().into(), protocols: [].into() };
    match request {
        PeerRequest::FetchMetadata(fetch) => call(link, &sender, fetch),
        PeerRequest::FetchSnapshot(fetch) => call(link, &sender, fetch),
        other => panic!("an observer sends {other:?}"),
    }
}

fn call(
    link: &mut impl BlockingLink,
    sender: &Sender,
    call: impl PeerCall,
) -> Result<PeerResponse, PeerFailure> {
    let response = link.call(|version| call.request(sender, version))?;
    call.response(response)
}
