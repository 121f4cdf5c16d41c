//! Headers, ApiVersions, envelopes and the element limit.

use corelog_core::id::ProducerId;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_raft_voter::{AddRaftVoterRequest, Listener};
use corelog_wire::messages::allocate_producer_ids::*;
use corelog_wire::messages::api_versions::*;
use corelog_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use corelog_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use corelog_wire::messages::metadata::MetadataRequest;
use corelog_wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use corelog_wire::uuid::Uuid;

use super::*;
use crate::cost::ADMIN_ELEMENTS;

fn named(name: &str) -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: name.into(),
        client_software_version: "1".into(),
        ..Default::default()
    }
}

#[test]
fn api_versions_lists_a_controllers_apis_and_features() {
    let front = Front::standby();
    let response = front.call(4, &named("java"));
    let keys: Vec<_> = response.api_keys.iter().map(|row| row.api_key).collect();
    let expected = [
        1, 17, 18, 19, 20, 29, 30, 31, 32, 33, 36, 37, 38, 39, 40, 43, 44, 45, 46, 49, 51, 55, 56,
        57, 58, 59, 60, 62, 63, 64, 67, 73, 80, 81, 94, 32_000,
    ];
    assert_eq!(keys, expected);
    let finalized = response.finalized_features.iter();
    let finalized: Vec<_> = finalized.map(|one| (&*one.name, one.max_version_level)).collect();
    assert_eq!(finalized, [("kraft.version", 1), ("metadata.version", 30)]);
    assert_eq!(response.finalized_features_epoch, 0);
    for (version, has_level_zero) in [(3, false), (4, true)] {
        let supported = front.call(version, &named("java")).supported_features;
        assert!(supported.iter().any(|one| one.name == METADATA_VERSION && one.max_version == 33));
        assert_eq!(supported.iter().any(|one| one.min_version == 0), has_level_zero);
    }
    assert_eq!(front.call(3, &named("a b")).error_code, ErrorCode::InvalidRequest);
    assert_eq!(front.call(0, &named("")).error_code, ErrorCode::None);
}

#[test]
fn an_unknown_version_of_api_versions_is_answered_in_version_0() {
    let response = Front::standby().respond(Bytes::from_static(b"\0\x12\0\x63\0\0\0\x07")).unwrap();
    let expected = ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion,
        api_keys: vec![ApiVersion { api_key: 18, min_version: 0, max_version: 5 }],
        ..Default::default()
    };
    assert_eq!(decode_response(response, 0), Ok((7, expected)));
}

/// A header without a body.
fn header(api: i16, version: i16) -> Bytes {
    [&api.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 3, 0xff, 0xff, 0]].concat().into()
}

#[test]
fn other_requests_close_the_connection_with_a_reason() {
    for (request, reason) in [
        (frame(12, 7, &MetadataRequest::default()), "give the client a broker's address"),
        (header(ApiKey::Vote as i16, 0), "Vote 0 is not served"),
        (header(ApiKey::Fetch as i16, 99), "Fetch 99 is not served"),
        (header(1_000, 0), "there is no API 1000"),
        (header(ApiKey::BrokerHeartbeat as i16, 0), "BrokerHeartbeat 0 is malformed"),
    ] {
        let found = Front::standby().respond(request).unwrap_err();
        assert!(found.contains(reason), "{found}");
    }
}

#[test]
fn an_envelope_has_the_response_under_the_clients_header() {
    let front = Front::giving(Ok(Response::AllocateProducerIds(ProducerId(20), 10)));
    let response = front.forward(frame(0, 42, &AllocateProducerIdsRequest::default()));
    let (correlation_id, inner): (_, AllocateProducerIdsResponse) =
        decode_response(response.response_data.unwrap(), 0).unwrap();
    assert_eq!((response.error_code, correlation_id), (ErrorCode::None, 42));
    assert_eq!((inner.producer_id_start, inner.producer_id_len), (20, 10));

    let front = Front::giving(Err(PeerError::BrokerIdNotRegistered.into()));
    let response = front.forward(frame(0, 42, &UnregisterBrokerRequest::default()));
    let (_, inner): (_, UnregisterBrokerResponse) =
        decode_response(response.response_data.unwrap(), 0).unwrap();
    let codes = (response.error_code, inner.error_code);
    assert_eq!(codes, (ErrorCode::None, ErrorCode::BrokerIdNotRegistered));
}

#[test]
fn an_envelope_has_kafkas_errors() {
    use ErrorCode::{InvalidRequest, NotController, UnsupportedVersion};
    let topic = CreatableTopic { name: "t".into(), num_partitions: 1, ..Default::default() };
    let topics = vec![CreatableTopic { replication_factor: 1, ..topic }];
    let listeners = vec![Listener { name: "CONTROLLER".into(), host: "h".into(), port: 1 }];
    for (request, expected) in [
        (frame(7, 3, &CreateTopicsRequest { topics, ..Default::default() }), NotController),
        (frame(0, 3, &UnregisterBrokerRequest::default()), NotController),
        (frame(2, 3, &describe::of_metadata()), NotController),
        (frame(1, 3, &AddRaftVoterRequest { listeners, ..Default::default() }), NotController),
        (frame(0, 3, &BrokerHeartbeatRequest::default()), InvalidRequest),
        (frame(12, 3, &MetadataRequest::default()), InvalidRequest),
        (frame(0, 3, &envelope(Bytes::new())), InvalidRequest),
        (header(ApiKey::CreateTopics as i16, 99), UnsupportedVersion),
        (header(ApiKey::CreateTopics as i16, 7), UnsupportedVersion),
        (header(ApiKey::AlterUserScramCredentials as i16, 0), UnsupportedVersion),
        (header(1_000, 0), UnsupportedVersion),
        (Bytes::new(), UnsupportedVersion),
    ] {
        let response = Front::standby().forward(request.clone());
        assert_eq!((response.error_code, response.response_data), (expected, None), "{request:?}");
    }
    let request = envelope(frame(0, 3, &UnregisterBrokerRequest::default()));
    let request = EnvelopeRequest { client_host_address: Bytes::new(), ..request };
    assert_eq!(Front::standby().call(0, &request).error_code, InvalidRequest);
}

#[test]
fn a_request_with_too_many_elements_does_not_reach_the_controller() {
    let front = Front::standby();
    for (elements, expected, asked) in [
        (ADMIN_ELEMENTS, ErrorCode::NotController, 1),
        (ADMIN_ELEMENTS + 1, ErrorCode::PolicyViolation, 0),
    ] {
        let offline_log_dirs = vec![Uuid::ZERO; elements];
        let request = BrokerHeartbeatRequest { offline_log_dirs, ..Default::default() };
        assert_eq!((front.call(2, &request).error_code, front.received().len()), (expected, asked));
    }
}
