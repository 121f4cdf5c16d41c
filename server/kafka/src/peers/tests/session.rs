//! The handshake, the choice of versions, and the checks of every response.

use corelog_core::id::{BrokerEpoch, ShardId};
use corelog_core::io::peer::{Channel, LaneClass, PeerError};
use corelog_core::metadata::record::BrokerId;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::allocate_producer_ids::AllocateProducerIdsResponse;

use super::*;
use crate::peers::client_id;
use crate::peers::errors::result_of;
use crate::peers::session::frame_bytes;

const ALLOCATE: PeerRequest = PeerRequest::AllocateProducerIds(BrokerEpoch(5));

fn block() -> AllocateProducerIdsResponse {
    AllocateProducerIdsResponse { producer_id_len: 1, ..Default::default() }
}

#[test]
fn a_peer_with_an_older_api_versions_is_asked_again_and_a_newer_one_gets_our_highest() {
    let row = |api_key, max_version| vec![ApiVersion { api_key, min_version: 0, max_version }];
    for (told, asked) in [(row(18, 2), 2), (Vec::new(), 0)] {
        let error_code = ErrorCode::UnsupportedVersion;
        let mut script = Script::default()
            .then(0, &ApiVersionsResponse { error_code, api_keys: told, ..Default::default() })
            .then(asked, &ApiVersionsResponse { api_keys: row(67, 9), ..Default::default() })
            .then(0, &block());
        assert!(script.run(ALLOCATE).is_ok());
        assert_eq!(script.headers(), [(18, 5, 0), (18, asked, 1), (67, 0, 2)]);
    }
}

#[test]
fn an_incompatible_peer_is_told_apart() {
    let responding = |frame: &'static [u8]| {
        let mut script = Script::serving(ApiKey::AllocateProducerIds, 0);
        script.responses.push_back(Bytes::from_static(frame));
        script
    };
    let refusal =
        ApiVersionsResponse { error_code: ErrorCode::InvalidRequest, ..Default::default() };
    for (mut script, request, why) in [
        (Script::serving(ApiKey::Fetch, 18), ALLOCATE, "does not serve AllocateProducerIds"),
        (
            Script::serving(ApiKey::AddPartitionsToTxn, 3),
            PeerRequest::AddPartitions(Vec::new()),
            "serves AddPartitionsToTxn 0 to 3, and this broker sends 4 to 5",
        ),
        (Script::default().then(4, &refusal), ALLOCATE, "refuses ApiVersions with INVALID_REQUEST"),
        (responding(&[0, 0, 0, 9]), ALLOCATE, "correlation id 9, not 1"),
        (responding(&[0]), ALLOCATE, "no correlation id"),
        (responding(&[0, 0, 0, 1, 0, 0]), ALLOCATE, "throttle_time_ms: needs 4 bytes"),
    ] {
        match script.run(request) {
            Err(PeerFailure::Incompatible(found)) => assert!(found.contains(why), "{found}"),
            other => panic!("{why}: {other:?}"),
        }
    }
}

#[test]
fn the_size_of_a_response_is_bounded() {
    assert_eq!(frame_bytes([0, 0, 0, 9], 9), Ok(9));
    for (prefix, max, why) in [
        ([0, 0, 0, 10], 9, "a frame of 10 bytes, 9 allowed"),
        ([0xff; 4], 9, "a frame of -1 bytes"),
        (*b"HTTP", 1 << 20, "a PLAINTEXT Kafka listener?"),
    ] {
        let failure = frame_bytes(prefix, max).unwrap_err().to_string();
        assert!(failure.ends_with(why), "{failure}");
    }
}

#[test]
fn errors_keep_their_names() {
    for code in ErrorCode::ALL {
        match result_of(*code) {
            Ok(()) => assert_eq!(*code, ErrorCode::None),
            Err(PeerError::Other(name)) => assert_eq!(name, code.name()),
            Err(error) => assert_eq!(format!("{error:?}"), format!("{code:?}")),
        }
    }
}

#[test]
fn client_ids_are_kafkas() {
    for (channel, shard, expected) in [
        (Channel::Observer, 0, "raft-client-7"),
        (Channel::Heartbeat, 0, "7"),
        (Channel::Lane(BrokerId(2), LaneClass::InSync), 0, "broker-7-fetcher-0"),
        (Channel::Lane(BrokerId(2), LaneClass::InSync), 3, "broker-7-fetcher-30"),
        (Channel::Markers(BrokerId(2)), 1, "broker-7-txn-marker-sender"),
    ] {
        assert_eq!(client_id(channel, 7, ShardId(shard)), expected);
    }
}
