//! Authorization. The `table` has the rights of every API. Those that cover a whole request are
//! checked before its handler runs; a handler asks an [`Access`] for the others.

mod access;
mod admin;
mod audit;
mod connection;
mod recording;
mod reserved;
mod services;
mod table;
#[cfg(test)]
mod tests;

use corelog_core::acl::{CLUSTER, Operation, ResourceType};
use corelog_wire::api::Request;

use crate::call::Call;
use crate::translate::ApiError;
pub(crate) use access::Access;
pub use audit::audit_http_denial;
pub(crate) use audit::{NOT_LOADED, audit_denial};
pub(crate) use connection::is_broker;
pub use recording::record_service_changes;
pub use reserved::RESTORE_CLIENT_ID;
pub use services::{audit_service_check, audit_service_denial};

/// The parts of the check of a whole request that depend on its API.
pub(crate) struct Denial<R: Request> {
    /// The name of the request's resource of a type.
    pub(crate) resource: fn(&R, ResourceType) -> &str,
    /// Makes the response to a denied request of this version. May run on the work thread.
    pub(crate) refuse: fn(R, i16, ApiError) -> R::Response,
}

impl<R: Request> Denial<R> {
    /// For an API that needs a right on the cluster.
    pub(crate) const fn of_cluster(refuse: fn(R, i16, ApiError) -> R::Response) -> Option<Self> {
        Some(Denial { resource: |_, _| CLUSTER, refuse })
    }

    /// Checks the rights for the whole request, and that it names no reserved id.
    pub(crate) fn check(&self, call: &Call, request: &R) -> Result<(), ApiError> {
        let name_of = |kind| (self.resource)(request, kind);
        if table::row(R::API).request.iter().any(|(_, kind)| *kind == ResourceType::Group) {
            call.check_group(name_of(ResourceType::Group))?;
        }
        if table::row(R::API).request.contains(&(Operation::Write, ResourceType::TransactionalId)) {
            call.check_transactional_id(name_of(ResourceType::TransactionalId))?;
        }
        if call.has_authorizer() {
            call.access().check_request(name_of)?;
        }
        if table::row(R::API).request.contains(&(Operation::Read, ResourceType::Group)) {
            call.meter.used_group(name_of(ResourceType::Group));
        }
        Ok(())
    }

    /// Whether the table has rights for a whole request of the API.
    pub(crate) const IS_NEEDED: bool = !table::row(R::API).request.is_empty();
}
