//! An ACL in the broker's response, in flags and in the output.

use std::fmt;

use corelog_core::acl::{ANY, Acl, Operation, PatternType, Permission, ResourceType, host_text};
use corelog_wire::messages::acls::{AclDescription, DescribeAclsRequest, DescribeAclsResource};
use serde::Serialize;

use super::suspect;
use crate::client::Connection;
use crate::failure::{Failure, check};
use crate::names;
use crate::output::{Table, counted};

/// All ACLs, in the order of the output.
pub(crate) fn describe(broker: &mut Connection) -> Result<Vec<Acl>, Failure> {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let response = broker.call(&request)?;
    check(response.error_code, response.error_message, || "ACLs cannot be listed".to_owned())?;
    let all = response.resources.iter().flat_map(|on| on.acls.iter().map(move |one| acl(on, one)));
    let mut acls = all.collect::<Option<Vec<Acl>>>().ok_or_else(|| {
        Failure::Declined("the cluster has ACLs of a newer kind; use kafka-acls".to_owned())
    })?;
    acls.sort_by_cached_key(Row::new);
    Ok(acls)
}

fn acl(resource: &DescribeAclsResource, entry: &AclDescription) -> Option<Acl> {
    Some(Acl {
        resource_type: ResourceType::from_code(resource.resource_type)?,
        resource_name: resource.resource_name.to_string(),
        pattern_type: PatternType::from_code(resource.pattern_type)?,
        principal: entry.principal.to_string(),
        host: entry.host.to_string(),
        operation: Operation::from_code(entry.operation)?,
        permission: Permission::from_code(entry.permission_type)?,
    })
}

/// A name without a type is a user's.
pub(crate) fn principal(text: &str) -> Result<String, &'static str> {
    match text.split_once(':') {
        None if !text.is_empty() => Ok(format!("User:{text}")),
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => Ok(text.to_owned()),
        _ => Err("expected a user's name, or TYPE:NAME"),
    }
}

/// Brokers compare hosts as text, so an address gets their notation.
pub(crate) fn host(text: &str) -> String {
    text.parse().map_or_else(|_| text.to_owned(), host_text)
}

pub(crate) fn operation(text: &str) -> Result<Operation, String> {
    by_name(text, Operation::ALL, Operation::name)
}

pub(super) fn resource_type(text: &str) -> Result<ResourceType, String> {
    by_name(text, ResourceType::ALL, ResourceType::name)
}

/// Accepts `describe-configs`, `DescribeConfigs` and `DESCRIBE_CONFIGS`.
fn by_name<T: Copy>(text: &str, values: &[T], name: fn(T) -> &'static str) -> Result<T, String> {
    let plain = |text: &str| names::trim(text).replace(['-', '_'], "").to_ascii_lowercase();
    let all = || values.iter().copied();
    all()
        .find(|one| plain(name(*one)) == plain(text))
        .ok_or_else(|| format!("expected one of {}", Vec::from_iter(all().map(name)).join(", ")))
}

/// Refuses an operation that no request on this type of resource needs.
pub(crate) fn check_operation(kind: ResourceType, operation: Operation) -> Result<(), Failure> {
    if operation == Operation::All || kind.operations().contains(&operation) {
        return Ok(());
    }
    let known = Vec::from_iter(kind.operations().iter().map(|one| one.name())).join(", ");
    Err(Failure::Usage(format!("{operation} is no operation on a {kind}, which has {known}")))
}

/// An ACL in the output.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Row {
    resource_type: &'static str,
    resource_name: String,
    pattern_type: &'static str,
    principal: String,
    host: String,
    operation: &'static str,
    permission: &'static str,
    /// Why the ACL may never match.
    #[serde(skip_serializing_if = "Option::is_none")]
    suspect: Option<String>,
}

impl Row {
    pub(super) fn new(acl: &Acl) -> Row {
        Row {
            resource_type: acl.resource_type.name(),
            resource_name: acl.resource_name.clone(),
            pattern_type: acl.pattern_type.name(),
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.name(),
            permission: acl.permission.name(),
            suspect: suspect::reason(acl),
        }
    }
}

pub(super) fn table(rows: &[Row]) -> Table {
    let head = ["resource", "name", "pattern", "principal", "host", "operation", "permission"];
    let mut head = head.map(str::to_owned).to_vec();
    head.extend(rows.iter().any(|row| row.suspect.is_some()).then(|| "suspect".to_owned()));
    let cells = rows.iter().map(|row| {
        let Row { resource_type, resource_name, pattern_type, principal, host, .. } = row;
        let (name, principal, host) = (resource_name.as_str(), principal.as_str(), host.as_str());
        let cells =
            [*resource_type, name, *pattern_type, principal, host, row.operation, row.permission];
        Vec::from_iter(cells.into_iter().map(names::shown).chain(row.suspect.clone()))
    });
    Table([head].into_iter().chain(cells).collect())
}

/// The output of `list`, `add` and `remove`.
#[derive(Debug, Serialize)]
pub(super) struct Listing {
    #[serde(skip)]
    verb: Option<&'static str>,
    acls: Vec<Row>,
}

impl Listing {
    pub(super) fn new(verb: Option<&'static str>, acls: &[Acl]) -> Listing {
        Listing { verb, acls: acls.iter().map(Row::new).collect() }
    }
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.verb, self.acls.len()) {
            (None, 0) => f.write_str("no ACLs"),
            (Some(_), 0) => f.write_str("no ACL matches"),
            (None, _) => table(&self.acls).fmt(f),
            (Some(verb), n) => write!(f, "{verb} {}\n{}", counted(n, "ACL"), table(&self.acls)),
        }
    }
}
