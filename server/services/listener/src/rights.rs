//! The broker's authorizer and audit log, for resources that no Kafka request names.

use corelog_client::nonblocking::Caller;
use corelog_metadata::acl::Operation;
use corelog_metadata::metadata::changes::Change;
use futures_util::future::BoxFuture;

use crate::error::ApiError;

/// An operation on a topic or on the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Right {
    /// The operation.
    pub operation: Operation,
    /// The name of the topic resource; `None` for the cluster.
    pub topic: Option<String>,
}

/// Decides by the ACLs. Without an authorizer everything is allowed at once. Grants are cached
/// briefly.
pub trait Rights: Send + Sync + 'static {
    /// Whether the caller has a right. A denial goes to the audit log.
    fn check<'a>(
        &'a self,
        caller: &'a Caller,
        right: Right,
    ) -> BoxFuture<'a, Result<bool, ApiError>>;

    /// The same for each of several rights, without the audit log: for filtering a list.
    fn filter<'a>(
        &'a self,
        caller: &'a Caller,
        rights: Vec<Right>,
    ) -> BoxFuture<'a, Result<Vec<bool>, ApiError>>;

    /// Adds a change to the cluster's list of changes, and to the audit log.
    fn record_change(&self, caller: &Caller, change: Change);

    /// Writes only to the audit log, for an act that needs the rights of a change but makes none.
    fn audit_check(&self, caller: &Caller, what: &str);
}
