//! The audit log of the HTTP services, which have resources that no Kafka request names.

use std::net::IpAddr;

use corelog_core::acl::{Decision, Operation, ResourceType};

use super::audit::{Source, changed, denied};

/// Only the registry asks for rights and makes changes itself. The proxy sends Kafka requests.
const API: &str = "SchemaRegistry";

/// Counts and logs the denial of an operation on a named resource.
pub fn audit_service_denial(
    (principal, address): (&str, IpAddr),
    (operation, kind, name): (Operation, ResourceType, &str),
    why: &Decision<'_>,
) {
    denied(&Source { principal, address, api: API }, Some(((operation, kind), name)), why);
}

/// Logs a change.
pub fn audit_service_change((principal, address): (&str, IpAddr), change: &str) {
    changed(&Source { principal, address, api: API }, &change);
}
