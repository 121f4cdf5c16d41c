//! In a cluster, forwards admin requests to the active controller in envelopes (KIP-590).

pub(crate) mod configs;
pub(crate) mod opaque;
pub(crate) mod principal;
pub(crate) mod refusals;

use std::net::{IpAddr, Ipv4Addr};

use bytes::{BufMut, Bytes, BytesMut};
use corelog_core::io::peer::{Envelope, PeerFailure};
use corelog_core::io::request::{Reply, Request as EngineRequest};
use corelog_core::log::Piece;
use corelog_core::metadata::Image;
use corelog_drive::{Answer, Close, Response};
use corelog_security::principal::Principal;
use corelog_wire::api::{ApiKey, Request};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{decode_response, encode_request};
use corelog_wire::messages::alter_user_scram_credentials::AlterUserScramCredentialsRequest;
use corelog_wire::messages::create_topics::{CreatableTopicResult, CreateTopicsRequest};
use corelog_wire::messages::delete_topics::DeleteTopicsRequest;
use corelog_wire::messages::{
    acls, alter_client_quotas, alter_partition_reassignments, create_partitions, describe_quorum,
    elect_leaders, list_partition_reassignments, unregister_broker, unregister_controller,
    update_features,
};

use crate::acting::forwarded_copier;
use crate::admission::UndecodedRequest;
use crate::broker::Broker;
use crate::call::Call;
use crate::client::Client;
use crate::cost::Cost;
use crate::limits::Limit;
use crate::mirror_rules::Sender;
use crate::protection::deletion::without_schemas;
use crate::response::ResponseHeader;
use crate::tiering_rules;
use crate::translate::{self, ApiError};
use principal::encode_principal;
use refusals::Refuse;

/// The version of the CreateTopics that a broker sends for itself.
pub(crate) const CREATION_VERSION: i16 = 7;

/// Memory of a decoded response, for each of its encoded bytes.
const DECODED: u64 = 6;

/// Bytes of an envelope apart from the request and the principal, at most.
const ENVELOPE_BYTES: usize = 64;

/// The client of a forwarded request.
pub(crate) struct Origin {
    /// Serialized; empty for a request of the broker itself, which needs no envelope.
    principal: Bytes,
    address: IpAddr,
}

impl Origin {
    pub(crate) fn of(client: &Client) -> Origin {
        let (principal, address) = (client.principal(), client.peer.ip());
        // The controllers know no principal of a node's services, but this broker's own.
        let is_own = client.is_node() && !principal.is_anonymous();
        Origin {
            principal: if is_own { Bytes::new() } else { encode_principal(&principal) },
            address,
        }
    }

    /// For the creation of an internal topic. An authorizer must see the broker's own principal.
    pub(crate) fn own(broker: &Broker) -> Origin {
        let principal = match broker.config.security.authorizer {
            Some(_) => Bytes::new(),
            None => encode_principal(&Principal::anonymous()),
        };
        Origin { principal, address: Ipv4Addr::LOCALHOST.into() }
    }
}

/// The function that forwards the requests of an API whole, if the controller answers them.
pub(crate) fn route_of(broker: &Broker, api: ApiKey) -> Option<fn(UndecodedRequest) -> Response> {
    // A broker without an authorizer would not enforce a new ACL, so it refuses the request.
    let is_refused = api == ApiKey::CreateAcls && broker.config.security.authorizer.is_none();
    route(api).filter(|_| !is_refused)
}

fn route(api: ApiKey) -> Option<fn(UndecodedRequest) -> Response> {
    use alter_partition_reassignments::AlterPartitionReassignmentsRequest;
    use list_partition_reassignments::ListPartitionReassignmentsRequest;
    Some(match api {
        ApiKey::CreateTopics => |undecoded| Box::pin(create_topics(undecoded)),
        ApiKey::DeleteTopics => |undecoded| Box::pin(delete_topics(undecoded)),
        ApiKey::CreatePartitions => whole::<create_partitions::CreatePartitionsRequest>,
        ApiKey::CreateAcls => whole::<acls::CreateAclsRequest>,
        ApiKey::DeleteAcls => whole::<acls::DeleteAclsRequest>,
        ApiKey::AlterUserScramCredentials => whole::<AlterUserScramCredentialsRequest>,
        ApiKey::ElectLeaders => whole::<elect_leaders::ElectLeadersRequest>,
        ApiKey::AlterPartitionReassignments => whole::<AlterPartitionReassignmentsRequest>,
        ApiKey::ListPartitionReassignments => whole::<ListPartitionReassignmentsRequest>,
        ApiKey::AlterClientQuotas => whole::<alter_client_quotas::AlterClientQuotasRequest>,
        ApiKey::UpdateFeatures => whole::<update_features::UpdateFeaturesRequest>,
        ApiKey::UnregisterBroker => whole::<unregister_broker::UnregisterBrokerRequest>,
        ApiKey::UnregisterController => whole::<unregister_controller::UnregisterControllerRequest>,
        ApiKey::DescribeQuorum => whole::<describe_quorum::DescribeQuorumRequest>,
        _ => return None,
    })
}

/// Whether the controller must know the version of this API that a client uses.
pub(crate) fn needs_controller(api: ApiKey) -> bool {
    route(api).is_some()
        || matches!(api, ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs)
        || matches!(
            api,
            ApiKey::CreateDelegationToken
                | ApiKey::RenewDelegationToken
                | ApiKey::ExpireDelegationToken
        )
        || opaque::APIS.iter().any(|(opaque, _)| *opaque == api)
}

fn whole<R: Refuse>(undecoded: UndecodedRequest) -> Response {
    Box::pin(async move {
        let (request, call) = undecoded.admit(Cost::<R>::DEFAULT).await?;
        forward_whole(call, request).await
    })
}

/// Forwards a request, and responds with the controller's response.
pub(crate) async fn forward_whole<R: Refuse>(call: Call, request: R) -> Result<Answer, Close> {
    match forward(call, request).await? {
        (call, _, Ok(response)) => Ok(relay(call, response)),
        (call, request, Err(error)) => call.respond_offloaded(|| request.refuse(error)).await,
    }
}

/// The response is decoded, since some of its errors get an explanation.
async fn create_topics(undecoded: UndecodedRequest) -> Result<Answer, Close> {
    let (request, call) = undecoded.admit(Cost::<CreateTopicsRequest>::DEFAULT).await?;
    let image = call.broker.image();
    let (call, (request, mut refused)) =
        call.offload(move || without_tiered(&image, request)).await;
    let (call, request, response) = forward_decoded(call, request).await?;
    let mut response = match response {
        Ok(response) => response,
        Err(error) => {
            let refuse = move || {
                let mut response = request.refuse(error);
                response.topics.append(&mut refused);
                response
            };
            return call.respond_offloaded(refuse).await;
        }
    };
    response.topics.append(&mut refused);
    for topic in &mut response.topics {
        call.broker.shard.yield_if_needed().await;
        configs::explain(topic.error_code, &mut topic.error_message);
    }
    // The controller enforces the mutation quota.
    response.throttle_time_ms = response.throttle_time_ms.max(call.throttle_time_ms());
    let Call { broker, header, charge, .. } = call;
    let answer = move || {
        drop(request);
        header.answer(&response, charge)
    };
    broker.shard.offload(answer).await
}

/// Only a broker can find out whether `_schemas` is protected.
async fn delete_topics(undecoded: UndecodedRequest) -> Result<Answer, Close> {
    let (request, call) = undecoded.admit(Cost::<DeleteTopicsRequest>::DEFAULT).await?;
    let (call, request, mut refused) = without_schemas(call, request).await;
    if refused.is_empty() {
        return forward_whole(call, request).await;
    }
    let (call, request, response) = forward_decoded(call, request).await?;
    call.respond_offloaded(move || {
        let mut response = response.unwrap_or_else(|error| request.refuse(error));
        response.responses.append(&mut refused);
        response
    })
    .await
}

/// Splits off the topics that ask for tiering, if the controllers lack it.
fn without_tiered(
    image: &Image,
    mut request: CreateTopicsRequest,
) -> (CreateTopicsRequest, Vec<CreatableTopicResult>) {
    let mut refused = Vec::new();
    request.topics.retain(|topic| {
        let set = topic.configs.iter().filter_map(|it| Some((&*it.name, it.value.as_deref()?)));
        let Err(error) = tiering_rules::check_forwarded(image, &topic.name, set) else {
            return true;
        };
        let (name, error_code, error_message) = (topic.name.clone(), error.code, error.message);
        refused.push(CreatableTopicResult {
            name,
            error_code,
            error_message,
            ..Default::default()
        });
        false
    });
    (request, refused)
}

/// Forwards a request under the client's header, and returns the encoded response.
async fn forward<R: Request>(
    call: Call,
    request: R,
) -> Result<(Call, R, Result<Bytes, ApiError>), Close> {
    let (header, client_id) = (call.header, call.client_id.clone());
    let (call, (frame, request)) =
        call.offload(move || (encode(header, &client_id, &request), request)).await;
    let mut origin = Origin::of(&call.client);
    if origin.principal.is_empty() && call.is_copier() {
        origin.principal = encode_principal(&forwarded_copier(&call.client.principal()));
    }
    let response = match envelope(&call.broker, frame?, origin) {
        Ok(envelope) => outcome(&call.broker, R::API, send(&call.broker, envelope).await)?,
        Err(error) => Err(error),
    };
    let response = response.map_err(|error| with_hint_on_groups(error, &call.client));
    Ok((call, request, response))
}

/// The log of a controller that does not know groups cannot say why it refuses their members.
fn with_hint_on_groups(error: ApiError, client: &Client) -> ApiError {
    if error.code != ErrorCode::UnknownServerError || client.principal().groups.is_empty() {
        return error;
    }
    let why = format!(
        "{} Your login has groups, which a controller of Apache Kafka or of an earlier Corelog \
         refuses; upgrade it, or log in without groups.",
        error.message.as_deref().unwrap_or_default()
    );
    ApiError::new(error.code, why)
}

/// The same with a decoded response.
async fn forward_decoded<R: Request>(
    call: Call,
    request: R,
) -> Result<(Call, R, Result<R::Response, ApiError>), Close> {
    let (mut call, request, response) = forward(call, request).await?;
    let frame = match response {
        Ok(frame) => frame,
        Err(error) => return Ok((call, request, Err(error))),
    };
    call.grow(frame.len() as u64 * DECODED).await;
    let version = call.header.version;
    let (call, response) = call.offload(move || decode::<R>(frame, version)).await;
    let response = outcome(&call.broker, R::API, response)?;
    Ok((call, request, response))
}

/// A request with its header, without the frame's length.
pub(crate) fn encode<R: Request>(
    header: ResponseHeader,
    client_id: &str,
    request: &R,
) -> Result<Bytes, Close> {
    let frame = encode_request(header.version, header.correlation_id, Some(client_id), request)
        .map_err(|error| Close::because(format!("a request cannot be forwarded: {error}")))?;
    Ok(frame.into_bytes().expect("an admin request has no records").slice(4..))
}

/// Decodes the controller's response.
pub(crate) fn decode<R: Request>(frame: Bytes, version: i16) -> Result<R::Response, PeerFailure> {
    let decoded = decode_response(frame, version).map(|(_, response)| response);
    decoded.map_err(|error| PeerFailure::Incompatible(error.to_string().into()))
}

/// Wraps a client's encoded request. An envelope above the controller's limit would close the
/// connection at every retry, and so hold up all other forwarded requests.
pub(crate) fn envelope(
    broker: &Broker,
    request: Bytes,
    Origin { principal, address }: Origin,
) -> Result<Envelope, ApiError> {
    // Without a principal the request travels as the broker's own CreateTopics.
    let own = [ApiKey::CreateTopics as i16, CREATION_VERSION].map(i16::to_be_bytes);
    if principal.is_empty() && !request.starts_with(own.as_flattened()) {
        let why = format!(
            "For a node's services a broker forwards only CreateTopics v{CREATION_VERSION}; act \
             for a caller."
        );
        return Err(ApiError::new(ErrorCode::ClusterAuthorizationFailed, why));
    }
    let bytes = request.len() + principal.len() + ENVELOPE_BYTES;
    let max = broker.config.connections.request_max_bytes;
    if bytes > max as usize {
        let why = format!(
            "The request has {bytes} bytes with its envelope, and socket.request.max.bytes is \
             {max}; split it."
        );
        let logged = format_args!("a client at {address}: {why}");
        broker.limits.log(broker.shard.instant(), Limit::ForwardedSize, None, logged);
        return Err(ApiError::new(ErrorCode::PolicyViolation, why));
    }
    Ok(Envelope { request, principal, client: address.to_canonical() })
}

/// Sends an envelope to the controller.
pub(crate) async fn send(broker: &Broker, envelope: Envelope) -> Result<Bytes, PeerFailure> {
    match broker.shard.submit(EngineRequest::Forward(Box::new(envelope))).await {
        Reply::Forward(result) => result,
        other => unreachable!("a forwarded request has the reply {other:?}"),
    }
}

/// Logs a failure, and turns it into the client's error or the end of its connection.
fn outcome<T>(
    broker: &Broker,
    api: ApiKey,
    result: Result<T, PeerFailure>,
) -> Result<Result<T, ApiError>, Close> {
    let failure = match result {
        Ok(response) => return Ok(Ok(response)),
        Err(failure) => failure,
    };
    if let Some(suppressed) = broker.forwarding_log.admit(broker.shard.instant()) {
        let why = failure.to_string();
        tracing::warn!(%api, why, suppressed, "cannot forward a request; check the controllers");
    }
    let close = || Close::because(format!("the controller does not serve this version of {api}"));
    translate::forwarding(&failure).map(Err).ok_or_else(close)
}

/// Sends the controller's response on. It has the client's correlation id.
fn relay(call: Call, response: Bytes) -> Answer {
    let (pieces, mut charge) = (framed(response), call.charge);
    charge.settle_answer(&pieces);
    Answer { pieces, charge: Some(charge) }
}

fn framed(response: Bytes) -> Vec<Piece> {
    let mut size = BytesMut::with_capacity(4);
    size.put_u32(response.len() as u32);
    vec![Piece::Memory(size.freeze()), Piece::Memory(response)]
}

#[cfg(test)]
mod tests;
