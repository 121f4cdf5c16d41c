//! Envelope: a client's request that a broker has forwarded (KIP-590). The broker needs
//! CLUSTER_ACTION, and the request then has the rights of the client's principal and address.

use std::net::IpAddr;

use bytes::Bytes;
use corelog_security::principal::Principal;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{HeaderError, RequestHeader};
use corelog_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};
use corelog_wire::reader::Reader;

use crate::controller::dispatch::{
    Answer, Answering, Dispatch, Exchange, Failure, decode, dispatch, encode,
};
use crate::forwarding::principal::decode_principal;
use crate::translate::ApiError;

/// The APIs that Kafka's brokers forward.
const FORWARDABLE: &[ApiKey] = &[
    ApiKey::CreateTopics,
    ApiKey::DeleteTopics,
    ApiKey::CreateAcls,
    ApiKey::DeleteAcls,
    ApiKey::AlterConfigs,
    ApiKey::CreatePartitions,
    ApiKey::CreateDelegationToken,
    ApiKey::RenewDelegationToken,
    ApiKey::ExpireDelegationToken,
    ApiKey::ElectLeaders,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::AlterPartitionReassignments,
    ApiKey::ListPartitionReassignments,
    ApiKey::AlterClientQuotas,
    ApiKey::AlterUserScramCredentials,
    ApiKey::DescribeQuorum,
    ApiKey::UpdateFeatures,
    ApiKey::UnregisterBroker,
    ApiKey::AllocateProducerIds,
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
    ApiKey::UnregisterController,
];

impl Dispatch for EnvelopeRequest {
    fn dispatch(mut body: Reader, exchange: Exchange<'_>) -> Answering<'_> {
        Box::pin(async move {
            let (version, correlation_id) = (exchange.call.version, exchange.correlation_id);
            let (peer, log, now) = (exchange.call.peer, exchange.log, exchange.call.quorum.now());
            let envelope: EnvelopeRequest = decode(&mut body, version)?;
            let (response_data, error_code) = match answer_inner(envelope, exchange).await {
                Ok(frame) => (Some(frame), ErrorCode::None),
                Err(error) if error.code == ErrorCode::NotController => (None, error.code),
                Err(error) => {
                    log.note(now, ApiKey::Envelope, peer, &error);
                    (None, error.code)
                }
            };
            let response = EnvelopeResponse { response_data, error_code };
            Ok(Answer { frame: encode(version, correlation_id, &response)?, is_redirect: false })
        })
    }
}

/// The client's principal and address. Only without an authorizer may the principal be missing.
fn client_of(
    envelope: &EnvelopeRequest,
    has_authorizer: bool,
) -> Result<(Principal, IpAddr), ApiError> {
    let principal = match &envelope.request_principal {
        None => (!has_authorizer).then(Principal::anonymous),
        Some(encoded) => decode_principal(encoded.clone()),
    };
    let principal = principal.ok_or_else(|| {
        let why = "The client's principal is not in Kafka's default format; remove the broker's \
                   principal.builder.class.";
        ApiError::new(ErrorCode::PrincipalDeserializationFailure, why)
    })?;
    let address = &envelope.client_host_address[..];
    let v4 = <[u8; 4]>::try_from(address).map(IpAddr::from);
    let parsed = v4.or_else(|_| <[u8; 16]>::try_from(address).map(IpAddr::from)).map_err(|_| {
        let why = format!("The client's address has {} bytes.", address.len());
        ApiError::new(ErrorCode::InvalidRequest, why)
    })?;
    Ok((principal, parsed.to_canonical()))
}

/// The response for the client, or the envelope's own error. On NOT_CONTROLLER the broker retries,
/// and on UNSUPPORTED_VERSION it closes the client's connection.
async fn answer_inner(
    envelope: EnvelopeRequest,
    mut exchange: Exchange<'_>,
) -> Result<Bytes, ApiError> {
    exchange.call.authorize()?;
    let client = client_of(&envelope, exchange.call.config.security.authorizer.is_some())?;
    let mut body = Reader::new(envelope.request_data);
    let header = match RequestHeader::decode_for_controller(&mut body) {
        Ok(RequestHeader { api, .. }) | Err(HeaderError::NotServed { api, .. })
            if !FORWARDABLE.contains(&api) =>
        {
            let why = format!("{api} cannot be forwarded.");
            return Err(ApiError::new(ErrorCode::InvalidRequest, why));
        }
        Ok(header) => header,
        Err(error) => return Err(ApiError::new(ErrorCode::UnsupportedVersion, error.to_string())),
    };
    exchange.correlation_id = header.correlation_id;
    (exchange.call.api, exchange.call.version) = (header.api, header.version);
    exchange.call.client_id = header.client_id;
    (exchange.call.principal, exchange.call.address) = client;
    exchange.call.is_forwarded = true;
    match dispatch(header.api, body, exchange).await {
        Ok(Answer { is_redirect: true, .. }) => Err(ErrorCode::NotController.into()),
        Ok(Answer { frame, .. }) => Ok(frame),
        Err(Failure::Request(why)) => Err(ApiError::new(ErrorCode::UnsupportedVersion, why)),
        Err(failure) => Err(ApiError::new(ErrorCode::UnknownServerError, failure.to_string())),
    }
}
