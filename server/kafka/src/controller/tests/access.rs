//! The rights of brokers, of voters, and of the clients in envelopes.

use corelog_core::acl::{Acl, CLUSTER, Operation, PatternType, Permission, ResourceType};
use corelog_core::metadata::image::acl_record;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::allocate_producer_ids::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse,
};
use corelog_wire::messages::alter_partition::AlterPartitionRequest;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::assign_replicas_to_dirs::AssignReplicasToDirsRequest;
use corelog_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use corelog_wire::messages::broker_registration::BrokerRegistrationRequest;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use corelog_wire::messages::fetch_snapshot::FetchSnapshotRequest;
use corelog_wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};

use super::*;
use crate::forwarding::principal::encode_principal;

use ErrorCode::{ClusterAuthorizationFailed as Denied, NotController};

const AUTHORIZER: &str = "\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    super.users=User:root\nallow.everyone.if.no.acl.found=true";

/// `broker` has CLUSTER_ACTION, and `alice` has ALTER from 10.0.0.1. The controller refuses
/// everything that reaches it with BROKER_ID_NOT_REGISTERED.
fn front(user: &str, is_loaded: bool) -> Front {
    let decide = Box::new(|_: &Request| Err(PeerError::BrokerIdNotRegistered.into()));
    let mut front = Front::configured(AUTHORIZER, Some("cluster"), decide);
    let mut image = Image::default();
    let rights =
        [("broker", "*", Operation::ClusterAction), ("alice", "10.0.0.1", Operation::Alter)];
    for (id, (user, host, operation)) in (1..).zip(rights) {
        let acl = Acl {
            resource_type: ResourceType::Cluster,
            resource_name: CLUSTER.to_owned(),
            pattern_type: PatternType::Literal,
            principal: format!("User:{user}"),
            host: host.to_owned(),
            operation,
            permission: Permission::Allow,
        };
        image.replay(&acl_record([id; 16], &acl)).unwrap();
    }
    *front.quorum.committed.lock().unwrap() = Committed { image: image.into(), is_loaded };
    front.principal = Principal::user(user);
    front
}

const SERVED: ErrorCode = ErrorCode::BrokerIdNotRegistered;

#[test]
fn brokers_and_voters_need_cluster_action_and_before_the_acls_are_loaded_a_super_user() {
    let rows = [
        ("root", false, SERVED, None),
        ("broker", true, SERVED, None),
        ("broker", false, NotController, Some("the quorum cannot form")),
        ("alice", true, Denied, Some("lacks ClusterAction")),
    ];
    for (user, is_loaded, code, words) in rows {
        let front = front(user, is_loaded);
        assert_eq!(front.call(1, &BrokerHeartbeatRequest::default()).error_code, code, "{user}");
        assert_eq!(front.received().len(), usize::from(code == SERVED), "{user}");
        assert_eq!(front.call(0, &ApiVersionsRequest::default()).error_code, ErrorCode::None);
        let vote = front.service.authorize_voter(([10, 0, 0, 9], 1).into(), &front.principal);
        assert_eq!(vote.is_err(), words.is_some(), "{user}");
        assert!(vote.err().zip(words).is_none_or(|(why, words)| why.contains(words)), "{user}");
    }
    let fetched = front("broker", false).call(17, &FetchRequest::default());
    assert_eq!(fetched.error_code, ErrorCode::BrokerNotAvailable);
}

#[test]
fn a_denied_fetch_has_its_error_in_every_version() {
    let partitions = vec![FetchPartition { partition: 3, ..Default::default() }];
    let topic = FetchTopic { topic: "t".into(), partitions, ..Default::default() };
    let request = FetchRequest { topics: vec![topic], ..Default::default() };
    // The version, the top-level error, and whether the partition has it.
    let rows = [
        (4, ErrorCode::None, true),
        (6, ErrorCode::None, true),
        (7, Denied, true),
        (12, Denied, true),
        (13, Denied, false),
    ];
    for (version, top_level, is_repeated) in rows {
        let response = front("alice", true).call(version, &request);
        let parts = response.responses.iter().flat_map(|topic| &topic.partitions);
        let errors = Vec::from_iter(parts.map(|part| (part.partition_index, part.error_code)));
        assert_eq!(response.error_code, top_level, "{version}");
        assert_eq!(errors, Vec::from_iter(is_repeated.then_some((3, Denied))), "{version}");
    }
}

#[test]
fn an_envelope_needs_cluster_action_and_has_only_the_rights_of_its_client() {
    let encoded = |user| Some(encode_principal(&Principal::user(user)));
    let malformed = ErrorCode::PrincipalDeserializationFailure;
    // The sender, the client and its host; the error of the envelope, or of the request in it.
    let rows = [
        ("broker", encoded("alice"), 1, Ok(SERVED)),
        ("broker", encoded("alice"), 2, Ok(Denied)),
        ("root", encoded("bob"), 1, Ok(Denied)),
        ("alice", encoded("root"), 1, Err(Denied)),
        ("root", None, 1, Err(malformed)),
        ("root", Some(Bytes::from_static(b"User:root")), 1, Err(malformed)),
    ];
    for (row, (sender, request_principal, host, expected)) in rows.into_iter().enumerate() {
        let envelope = EnvelopeRequest {
            request_data: frame(0, 8, &UnregisterBrokerRequest::default()),
            request_principal,
            client_host_address: vec![10, 0, 0, host].into(),
        };
        let EnvelopeResponse { response_data, error_code } = front(sender, true).call(0, &envelope);
        let inner =
            |data| decode_response::<UnregisterBrokerResponse>(data, 0).unwrap().1.error_code;
        assert_eq!(response_data.map(inner).ok_or(error_code), expected, "row {row}");
    }
}

#[test]
fn a_controller_without_an_authorizer_serves_no_client_once_there_is_an_acl() {
    let with_acls = front("broker", true).quorum.committed.lock().unwrap().clone();
    for (committed, expected) in [(Committed::default(), SERVED), (with_acls, Denied)] {
        let open = Front::giving(Err(PeerError::BrokerIdNotRegistered.into()));
        *open.quorum.committed.lock().unwrap() = committed;
        let envelope = EnvelopeRequest {
            request_data: frame(0, 8, &UnregisterBrokerRequest::default()),
            request_principal: Some(encode_principal(&Principal::user("bob"))),
            client_host_address: vec![10, 0, 0, 1].into(),
        };
        let data = open.call(0, &envelope).response_data.expect("a response");
        let (_, inner) = decode_response::<UnregisterBrokerResponse>(data, 0).unwrap();
        assert_eq!(inner.error_code, expected);
        assert_eq!(open.call(1, &BrokerHeartbeatRequest::default()).error_code, SERVED);
    }
}

#[test]
fn only_an_audited_change_outlasts_its_connection() {
    let (change, heartbeat) = (
        frame(0, 7, &UnregisterBrokerRequest::default()),
        frame(1, 7, &BrokerHeartbeatRequest::default()),
    );
    let open = || Front::giving(Err(PeerError::BrokerIdNotRegistered.into()));
    for (front, request, finishes) in [
        (front("root", true), change.clone(), true),
        (front("root", true), heartbeat, false),
        (open(), change, false),
    ] {
        let is_submitted = || !front.quorum.requests.lock().unwrap().is_empty();
        let closed =
            std::future::poll_fn(|_| if is_submitted() { Poll::Ready(()) } else { Poll::Pending });
        let peer = (([127, 0, 0, 1], 1).into(), front.principal.clone());
        let responding = front.service.respond(ConnectionId(1), peer, 0, request, closed);
        let response = futures_lite::future::block_on(responding);
        // The controller then drops the change if it is still waiting.
        let told = front.quorum.disconnected.lock().unwrap().len();
        assert_eq!((response.is_ok(), told), (finishes, usize::from(finishes)));
    }
}

#[test]
fn every_request_under_a_node_id_needs_the_principal_of_that_node() {
    let settings = format!("{AUTHORIZER}\nnode.principals=0-6=User:other;7=User:root");
    let decide = Box::new(|_: &Request| Err(PeerError::BrokerIdNotRegistered.into()));
    let mut front = Front::configured(&settings, Some("cluster"), decide);
    front.quorum.committed.lock().unwrap().is_loaded = true;
    front.principal = Principal::user("root");
    macro_rules! code {
        ($version:literal, $request:ident, $field:ident: $value:expr) => {
            front.call($version, &$request { $field: $value, ..Default::default() }).error_code
        };
    }
    for (id, is_denied) in [(6, true), (8, true), (7, false)] {
        let forwarded = AllocateProducerIdsRequest { broker_id: id, ..Default::default() };
        let envelope = EnvelopeRequest {
            request_data: frame(0, 8, &forwarded),
            request_principal: Some(encode_principal(&Principal::user("other"))),
            client_host_address: vec![10, 0, 0, 1].into(),
        };
        let inner = front.call(0, &envelope).response_data.unwrap();
        let state = ReplicaState { replica_id: id, replica_epoch: 1 };
        let codes = [
            code!(3, BrokerRegistrationRequest, broker_id: id),
            code!(1, BrokerHeartbeatRequest, broker_id: id),
            code!(0, AllocateProducerIdsRequest, broker_id: id),
            code!(3, AlterPartitionRequest, broker_id: id),
            code!(0, AssignReplicasToDirsRequest, broker_id: id),
            code!(13, FetchRequest, replica_id: id),
            code!(17, FetchRequest, replica_state: state),
            code!(0, FetchSnapshotRequest, replica_id: id),
            decode_response::<AllocateProducerIdsResponse>(inner, 0).unwrap().1.error_code,
        ];
        assert!(codes.iter().all(|code| (*code == Denied) == is_denied), "{id}: {codes:?}");
        assert_eq!(front.received().is_empty(), is_denied);
    }
}
