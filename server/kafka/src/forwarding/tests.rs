//! The pure parts of forwarding, as tables.

use corelog_core::io::peer::PeerError;
use corelog_wire::api::Message;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{RequestHeader, encode_response};
use corelog_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use corelog_wire::messages::unregister_broker::UnregisterBrokerResponse;
use corelog_wire::reader::Reader;

use super::*;
use crate::config_changes::{LocalResult, response};
use crate::config_resource::TOPIC;

#[test]
fn a_forwarded_request_has_the_clients_header_and_a_refusal_names_its_topics() {
    let by_name = DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() };
    let topics = vec![DeleteTopicState { name: Some("t".into()), ..Default::default() }];
    for (version, request) in
        [(1, by_name), (6, DeleteTopicsRequest { topics, ..Default::default() })]
    {
        let frame = encode(ResponseHeader { version, correlation_id: 9 }, "c", &request).unwrap();
        let mut reader = Reader::new(frame);
        let (api, client_id) = (ApiKey::DeleteTopics, "c".into());
        let header = RequestHeader { api, version, correlation_id: 9, client_id };
        assert_eq!(RequestHeader::decode(&mut reader), Ok(header));
        assert_eq!(DeleteTopicsRequest::decode(&mut reader, version).as_ref(), Ok(&request));
        let refusal = request.refuse(ErrorCode::RequestTimedOut.into());
        let frame = encode_response(version, 9, &refusal).unwrap().into_bytes().unwrap();
        let results = decode::<DeleteTopicsRequest>(frame.slice(4..), version).unwrap().responses;
        let found: Vec<_> =
            results.iter().map(|one| (one.name.as_deref(), one.error_code)).collect();
        assert_eq!(found, [(Some("t"), ErrorCode::RequestTimedOut)]);
        assert!(decode::<DeleteTopicsRequest>(frame.slice(4..10), version).is_err());
    }
}

#[test]
fn failures_have_kafkas_errors() {
    let (late, unknown) = (Some(ErrorCode::RequestTimedOut), Some(ErrorCode::UnknownServerError));
    for (failure, code) in [
        (PeerFailure::TimedOut, late),
        (PeerFailure::Unreachable("refused".into()), late),
        (PeerFailure::Disconnected("reset".into()), late),
        (PeerFailure::Refused(PeerError::NotController), late),
        (PeerFailure::Refused(PeerError::ClusterAuthorizationFailed), unknown),
        (PeerFailure::Incompatible("malformed".into()), unknown),
        (PeerFailure::Refused(PeerError::UnsupportedVersion), None),
    ] {
        assert_eq!(translate::forwarding(&failure).map(|error| error.code), code, "{failure}");
    }
}

#[test]
fn a_voter_refusal_is_a_response_of_throttle_time_error_and_message() {
    // UnregisterBroker's response has the same fields.
    let error_code = ErrorCode::RequestTimedOut;
    let same = UnregisterBrokerResponse { error_code, error_message: None, throttle_time_ms: 0 };
    let expected = encode_response(0, 9, &same).unwrap().into_bytes().unwrap();
    assert_eq!(opaque::voter_refusal(9, error_code), expected.slice(4..));
}

#[test]
fn local_and_remote_config_results_are_in_the_order_of_the_request() {
    use ErrorCode::{InvalidConfig, InvalidRequest, RequestTimedOut, UnknownServerError};
    let remote = |name: &str, code: ErrorCode| response(TOPIC, name.into(), Some(code.into()));
    let ok = ErrorCode::None;
    for (remote, expected) in [
        (Ok(vec![remote("d", ok), remote("b", InvalidConfig)]), [InvalidConfig, ok]),
        (Ok(vec![remote("a", ok), remote("d", ok)]), [UnknownServerError, ok]),
        (Err(RequestTimedOut.into()), [RequestTimedOut; 2]),
    ] {
        let local = [
            ("a", Some(Err(InvalidRequest.into()))),
            ("b", None),
            ("c", Some(Ok(()))),
            ("d", None),
        ]
        .map(|(name, result)| LocalResult {
            resource_type: TOPIC,
            resource_name: name.into(),
            result,
        });
        let mut forwarded = vec!["a", "b", "c", "d"];
        configs::retain_undecided(&mut forwarded, &local);
        assert_eq!(forwarded, ["b", "d"]);
        let merged = configs::merge(local.into(), remote);
        let found: Vec<_> =
            merged.iter().map(|one| (&*one.resource_name, one.error_code)).collect();
        assert_eq!(
            found,
            [("a", InvalidRequest), ("b", expected[0]), ("c", ok), ("d", expected[1])]
        );
    }
}

#[test]
fn only_the_refusal_of_a_config_that_corelog_has_is_explained() {
    for (code, sent, is_explained) in [
        (ErrorCode::InvalidConfig, "Unknown topic config name: write.caching", true),
        (ErrorCode::InvalidConfig, "Unknown topic config name: write.cashing", false),
        (ErrorCode::InvalidConfig, "Invalid value x for configuration retention.ms", false),
        (ErrorCode::InvalidRequest, "Unknown topic config name: write.caching", false),
    ] {
        let mut message = Some(sent.into());
        configs::explain(code, &mut message);
        let message = message.unwrap();
        assert!(message.starts_with(sent));
        assert_eq!(message.contains("default log.write.caching"), is_explained, "{sent}");
    }
}

#[test]
fn a_config_that_an_earlier_controller_lacks_asks_for_the_upgrade() {
    for (name, is_explained) in [("delivery.target.topic", true), ("delivery.target", false)] {
        let sent = format!("Unknown topic config: {name}");
        let mut message = Some(sent.as_str().into());
        configs::explain(ErrorCode::InvalidConfig, &mut message);
        let message = message.unwrap();
        assert!(message.starts_with(&sent));
        assert_eq!(message.contains("upgrade all nodes first"), is_explained, "{sent}");
    }
}
