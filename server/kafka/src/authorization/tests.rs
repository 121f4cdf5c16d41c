//! The table against the manual, the checks of whole requests, and the audit log's limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use std::{env, fs};

use corelog_core::acl::{Acl, Operation, PatternType, Permission};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::acl_record;
use corelog_security::principal::Principal;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use super::audit::{INTERVAL, RateLimit};
use super::table::{Right, row};
use super::*;

const HEAD: &str = "| APIs | Whole request | By element or version | Also on a controller |\n\
                    |---|---|---|---|\n";

fn listed(rights: impl IntoIterator<Item = Right>, separator: &str) -> String {
    let texts = rights.into_iter().map(|(operation, kind)| format!("{operation:?} on {kind:?}"));
    texts.collect::<Vec<_>>().join(separator)
}

/// One line for all served APIs with the same row.
fn markdown() -> String {
    let on_cluster = |operation| (operation, ResourceType::Cluster);
    let mut rows = BTreeMap::<String, Vec<ApiKey>>::new();
    for &api in
        ApiKey::ALL.iter().filter(|api| api.served().or(api.served_by_controller()).is_some())
    {
        let row = row(api);
        let mut request = listed(row.request.iter().copied(), " and ");
        if let Some(operation) = row.alternative {
            request = format!("{request}, or {}", listed([on_cluster(operation)], ""));
        }
        let elements = listed(row.elements.iter().copied(), ", ");
        let controller = listed(row.controller.map(on_cluster), "");
        rows.entry(format!("{request} | {elements} | {controller}")).or_default().push(api);
    }
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|(_, apis)| apis[0]);
    let line = |(columns, apis): (String, Vec<ApiKey>)| {
        let names = Vec::from_iter(apis.iter().map(|api| format!("`{api}`")));
        format!("| {} | {columns} |\n", names.join(", "))
    };
    rows.into_iter().map(line).collect()
}

/// `UPDATE=1` writes the table instead. The matrix reads it from there.
#[test]
fn the_manual_has_the_table() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/acls.md");
    let committed = fs::read_to_string(path).expect("the page");
    let (before, rest) = committed.split_once(HEAD).expect("the table's head");
    let after = &rest[rest.find("\n\n").expect("text after the table") + 1..];
    let page = format!("{before}{HEAD}{}{after}", markdown());
    if env::var_os("UPDATE").is_some() {
        return fs::write(path, page).expect("writable");
    }
    assert!(committed == page, "docs/reference/acls.md differs from the table: run with UPDATE=1");
}

/// A client with these rights on all resources.
fn access(api: ApiKey, rights: &[Right]) -> Access {
    let mut image = Image::default();
    for (id, &(operation, resource_type)) in (1..).zip(rights) {
        let acl = Acl {
            resource_type,
            resource_name: "*".to_owned(),
            pattern_type: PatternType::Literal,
            principal: "User:a".to_owned(),
            host: "10.0.0.1".to_owned(),
            operation,
            permission: Permission::Allow,
        };
        image.replay(&acl_record([id; 16], &acl)).expect("an ACL");
    }
    let address = "::ffff:10.0.0.1".parse().expect("an address");
    Access::new(Some(Arc::default()), image.into(), Principal::user("a"), address, api)
}

#[test]
fn a_whole_request_needs_each_right_in_order_or_the_alternative() {
    use ErrorCode::{GroupAuthorizationFailed, TransactionalIdAuthorizationFailed};
    let (write, read) =
        ((Operation::Write, ResourceType::TransactionalId), (Operation::Read, ResourceType::Group));
    let cluster = |operation| (operation, ResourceType::Cluster);
    let denied = Some(ErrorCode::ClusterAuthorizationFailed);
    for (api, rights, expected) in [
        (ApiKey::TxnOffsetCommit, vec![], Some(TransactionalIdAuthorizationFailed)),
        (ApiKey::TxnOffsetCommit, vec![write], Some(GroupAuthorizationFailed)),
        (ApiKey::TxnOffsetCommit, vec![write, read], None),
        (ApiKey::WriteTxnMarkers, vec![cluster(Operation::Describe)], denied),
        (ApiKey::WriteTxnMarkers, vec![cluster(Operation::Alter)], None),
        (ApiKey::WriteTxnMarkers, vec![cluster(Operation::ClusterAction)], None),
        (ApiKey::ShareFetch, vec![read], None),
        (ApiKey::LeaderAndIsr, vec![read], denied),
        (ApiKey::ApiVersions, vec![], None),
    ] {
        let found = access(api, &rights).check_request(|_| CLUSTER).err().map(|error| error.code);
        assert_eq!(found, expected, "{api} {rights:?}");
    }
}

#[test]
fn a_controller_serves_only_logins_and_per_element_apis_to_a_client_without_rights() {
    let served = ApiKey::ALL.iter().filter(|api| api.served_by_controller().is_some());
    let open = served.filter(|api| access(**api, &[]).check_controller_request().is_ok());
    assert_eq!(
        open.map(|api| api.name()).collect::<Vec<_>>().join(" "),
        "SaslHandshake ApiVersions CreateTopics DeleteTopics DescribeConfigs AlterConfigs \
         SaslAuthenticate CreatePartitions CreateDelegationToken RenewDelegationToken \
         ExpireDelegationToken IncrementalAlterConfigs"
    );
}

#[test]
fn a_flood_is_counted_and_leaves_other_principals_their_lines() {
    let (limit, now) = (RateLimit::new(2), Instant::now());
    let admitted = [(); 5].map(|()| limit.admit("User:a", now));
    assert_eq!(admitted, [Some(0), Some(0), None, None, None]);
    assert_eq!(limit.admit("User:a", now + INTERVAL), Some(3));
    assert_eq!(limit.admit("User:a", now + INTERVAL), Some(0));
    assert!((0..20).any(|other| limit.admit(&format!("User:{other}"), now + INTERVAL).is_some()));
}
