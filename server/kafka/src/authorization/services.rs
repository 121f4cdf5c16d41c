//! The audit log of the HTTP services, which have resources that no Kafka request names.

use std::net::IpAddr;

use corelog_core::acl::{Decision, Operation, ResourceType};

use super::audit::{Source, changed, denied};

/// Counts and logs the denial of an operation on a named resource. `api` names the service.
pub fn audit_service_denial(
    api: &'static str,
    (principal, address): (&str, IpAddr),
    (operation, kind, name): (Operation, ResourceType, &str),
    why: &Decision<'_>,
) {
    denied(&Source { principal, address, api }, Some(((operation, kind), name)), why);
}

/// Logs a change.
pub fn audit_service_change(api: &'static str, (principal, address): (&str, IpAddr), change: &str) {
    changed(&Source { principal, address, api }, &change);
}
