//! The audit log of the HTTP services, which have resources that no Kafka request names.

use std::net::IpAddr;

use corelog_core::acl::{Decision, Operation, ResourceType};

use super::audit::{Source, checked, denied};

/// Counts and logs the denial of an operation on a named resource. `api` names the service.
pub fn audit_service_denial(
    api: &'static str,
    (principal, address): (&str, IpAddr),
    (operation, kind, name): (Operation, ResourceType, &str),
    why: &Decision<'_>,
) {
    denied(&Source { principal, address, api }, Some(((operation, kind), name)), why);
}

/// Logs an act that needs the rights of a change, but makes none.
pub fn audit_service_check(api: &'static str, (principal, address): (&str, IpAddr), what: &str) {
    checked(&Source { principal, address, api }, what);
}
