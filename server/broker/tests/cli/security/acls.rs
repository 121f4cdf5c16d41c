//! CreateAcls, DescribeAcls and DeleteAcls on a single node.

use bytes::Bytes;
use corelog_client::Connection;
use corelog_security::protocol::SecurityProtocol::SaslPlaintext;
use corelog_wire::error_code::ErrorCode as Code;
use corelog_wire::messages::acls::{
    AclCreation, CreateAclsRequest, DeleteAclsFilter, DeleteAclsRequest, DescribeAclsRequest,
};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use super::{ADMIN, Secured, Site};
use crate::broker::{BrokerProcess, run, start_command};
use crate::{printed, refused};

/// Lets a user describe the cluster, and so list ACLs.
pub(super) fn may_list(user: &str) -> AclCreation {
    let principal = format!("User:{user}").into();
    AclCreation { resource_type: 4, operation: 8, principal, ..may_read("kafka-cluster", 3) }
}

fn may_read(topic: &str, resource_pattern_type: i8) -> AclCreation {
    AclCreation {
        resource_type: 2,
        resource_name: topic.into(),
        resource_pattern_type,
        principal: "User:bob".into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    }
}

pub(super) fn create(client: &mut Connection, creations: Vec<AclCreation>) -> Vec<Code> {
    let response = client.call(&CreateAclsRequest { creations }).expect("a response");
    response.results.iter().map(|result| result.error_code).collect()
}

/// The names of the patterns that apply to a resource, or of all.
pub(super) fn list(client: &mut Connection, name: Option<&str>) -> Result<Vec<String>, Code> {
    let request = DescribeAclsRequest {
        resource_type_filter: 1,
        resource_name_filter: name.map(Into::into),
        pattern_type_filter: 2,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    let response = client.call(&request).expect("a response");
    match response.error_code {
        Code::None => {
            Ok(response.resources.iter().map(|one| one.resource_name.to_string()).collect())
        }
        code => Err(code),
    }
}

/// Deletes the ACLs of a resource type. Returns their number.
pub(super) fn delete(client: &mut Connection, resource_type_filter: i8) -> Result<usize, Code> {
    let filter = DeleteAclsFilter {
        resource_type_filter,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    let response = client.call(&DeleteAclsRequest { filters: vec![filter] }).expect("a response");
    let result = &response.filter_results[0];
    if result.error_code == Code::None {
        Ok(result.matching_acls.len())
    } else {
        Err(result.error_code)
    }
}

/// Kills the broker, and starts it again with a SASL_PLAINTEXT listener.
pub(super) fn crash(secured: Secured, settings: &[&str]) -> Secured {
    let Secured { broker, site, .. } = secured;
    drop(broker);
    site.start(&[SaslPlaintext], settings)
}

#[test]
fn acls_take_effect_at_once_and_survive_a_crash() {
    let secured = Site::new().start(&[SaslPlaintext], &[]);
    let (mut admin, mut alice) = (secured.connect(ADMIN), secured.connect("alice"));
    let denied = Code::ClusterAuthorizationFailed;
    assert_eq!(create(&mut alice, vec![may_list("alice")]), [denied]);
    assert_eq!((list(&mut alice, None), delete(&mut alice, 1)), (Err(denied), Err(denied)));
    let invalid =
        [may_read("", 3), may_read("t", 2), AclCreation { operation: 1, ..may_list("a") }];
    for invalid in invalid {
        let codes = create(&mut admin, vec![invalid, may_list("alice")]);
        assert_eq!(codes, [Code::InvalidRequest, Code::None]);
    }
    create(&mut admin, vec![may_read("*", 3), may_read("or", 4), may_read("other", 3)]);
    assert_eq!(list(&mut alice, Some("orders")).expect("allowed"), ["*", "or"]);
    secured.logged("created the ACL");

    let secured = crash(secured, &[]);
    let (mut admin, mut alice) = (secured.connect(ADMIN), secured.connect("alice"));
    assert_eq!(list(&mut alice, None).expect("allowed"), ["*", "or", "other", "kafka-cluster"]);
    assert_eq!((delete(&mut admin, 99), delete(&mut admin, 4)), (Err(Code::InvalidRequest), Ok(1)));
    assert_eq!(list(&mut alice, None), Err(denied));

    let (_, _, site) = secured.stop();
    let open = run(start_command(&site.data, "127.0.0.1:0"), b"");
    refused(&open, 1, &["has ACLs (3) but no authorizer", "`corelog acl remove`"]);
    let secured = site.start(&[SaslPlaintext], &[]);
    printed(secured.ask(ADMIN, &["acl", "remove", "--yes"]));
    let (_, _, site) = secured.stop();
    printed(BrokerProcess::start(&site.data).ask(&["topic", "create", "t"]));
}

#[test]
fn a_tiering_command_is_decoded_only_for_a_client_that_may_send_one() {
    let secured = Site::new().start(&[SaslPlaintext], &[]);
    let (mut admin, mut alice) = (secured.connect(ADMIN), secured.connect("alice"));
    // No command is of this kind, which a response says only after decoding.
    let tiering = Some(Bytes::from_static(&[255]));
    let request =
        DescribeLogDirsRequest { topics: Some(Vec::new()), tiering, ..Default::default() };
    let (denied, decoded) = ((Code::ClusterAuthorizationFailed, false), (Code::None, true));
    // DESCRIBE, ALTER and CLUSTER_ACTION.
    for (operation, expected) in [(8, denied), (7, decoded), (9, decoded)] {
        let right = AclCreation { operation, ..may_list("alice") };
        assert_eq!(create(&mut admin, vec![right]), [Code::None]);
        let response = alice.call(&request).expect("a response");
        let has_reason = response.tiering.is_some_and(|reason| !reason.is_empty());
        assert_eq!((response.error_code, has_reason), expected, "{operation}");
        assert_eq!(delete(&mut admin, 4), Ok(1));
    }
}

#[test]
fn ten_thousand_acls_fit_into_a_request() {
    let secured = Site::new().start(&[SaslPlaintext], &[]);
    let mut admin = secured.connect(ADMIN);
    let all = Vec::from_iter((0..=10_000).map(|number| may_read(&format!("topic-{number}"), 3)));
    assert_eq!(create(&mut admin, all.clone())[0], Code::PolicyViolation);
    secured.logged("security-metadata");
    assert!(create(&mut admin, all[1..].to_vec()).iter().all(|code| *code == Code::None));
    assert_eq!(list(&mut admin, None).map(|names| names.len()), Ok(10_000));
    assert_eq!(delete(&mut admin, 2), Ok(10_000));
}
