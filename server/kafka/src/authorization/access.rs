//! The rights of the client of one request.

use std::net::IpAddr;
use std::sync::Arc;

use corelog_core::acl::{
    Acls, CLUSTER, Decision, Operation, Policy, ResourceType, Subject, host_text,
};
use corelog_core::group::lookup::Viewer;
use corelog_core::metadata::Image;
use corelog_core::schedule::TARGET;
use corelog_security::principal::Principal;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use super::{audit, table};
use crate::translate::ApiError;

/// The authorized operations of a response to a request that does not ask for them.
const OMITTED: i32 = i32::MIN;

/// Decides for one request, by the ACLs at its start. Without an authorizer everything is allowed.
#[derive(Clone)]
pub(crate) struct Access {
    pub(super) authorizer: Option<Authorizer>,
    pub(super) principal: Principal,
    pub(super) address: IpAddr,
    pub(super) api: ApiKey,
}

/// The inputs of a decision, apart from the principal.
#[derive(Clone)]
pub(super) struct Authorizer {
    pub(super) policy: Arc<Policy>,
    pub(super) acls: Acls,
    /// The client's address as ACLs have it.
    pub(super) host: Arc<str>,
}

impl Access {
    pub(crate) fn new(
        policy: Option<Arc<Policy>>,
        image: Arc<Image>,
        principal: Principal,
        address: IpAddr,
        api: ApiKey,
    ) -> Access {
        let authorizer = policy.map(|policy| Authorizer {
            policy,
            acls: image.acls().clone(),
            host: host_text(address.to_canonical()).into(),
        });
        Access { authorizer, principal, address, api }
    }

    /// For tests of handlers: an anonymous client without an authorizer.
    #[cfg(test)]
    pub(crate) fn open(api: ApiKey) -> Access {
        let (principal, address) = (Principal::anonymous(), [127, 0, 0, 1].into());
        Access { authorizer: None, principal, address, api }
    }

    pub(crate) fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Whether there is an authorizer.
    pub(crate) fn is_enforced(&self) -> bool {
        self.authorizer.is_some()
    }

    /// Whether the client has a right. A denial goes to the audit log.
    pub(crate) fn allows(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.check_row(operation, kind);
        self.decide_audited(operation, kind, name)
    }

    /// Checks the rights for a change of `mirror.*` configs, which are the same in every API.
    pub(crate) fn check_mirror_rights(&self) -> Result<(), ApiError> {
        let allows = |operation| self.decide_audited(operation, ResourceType::Cluster, CLUSTER);
        if allows(Operation::Alter) && allows(Operation::AlterConfigs) {
            return Ok(());
        }
        let why = "Changing a mirror.* config needs ALTER and ALTER_CONFIGS on the cluster.";
        Err(ApiError::new(ErrorCode::ClusterAuthorizationFailed, why))
    }

    /// Checks the rights for a topic's new target, which are the same in every API.
    pub(crate) fn check_target_rights(&self, topic: &str, target: &str) -> Result<(), ApiError> {
        let rights = [(Operation::Read, "READ", topic), (Operation::Write, "WRITE", target)];
        for (operation, word, name) in rights {
            if !self.decide_audited(operation, ResourceType::Topic, name) {
                let why = format!("Setting {TARGET} needs {word} on {name}.");
                return Err(ApiError::new(ErrorCode::TopicAuthorizationFailed, why));
            }
        }
        Ok(())
    }

    /// Whether the client may act as a broker, in any API. A denial is not logged.
    pub(crate) fn is_broker(&self) -> bool {
        let decision = self.decide(Operation::ClusterAction, ResourceType::Cluster, CLUSTER);
        decision.is_none_or(|decision| decision.is_allowed())
    }

    fn decide_audited(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        let decision = self.decide(operation, kind, name);
        let Some(denial) = decision.filter(|decision| !decision.is_allowed()) else { return true };
        audit::denied(&self.source(), Some(((operation, kind), name)), &denial);
        false
    }

    /// The same without the audit log: for filtering a list, or if another right may suffice.
    pub(crate) fn allows_quietly(
        &self,
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> bool {
        self.check_row(operation, kind);
        self.decide(operation, kind, name).is_none_or(|decision| decision.is_allowed())
    }

    /// Whether the client has a right on the cluster. A denial goes to the audit log.
    pub(crate) fn allows_cluster(&self, operation: Operation) -> bool {
        self.allows(operation, ResourceType::Cluster, CLUSTER)
    }

    /// The same without the audit log.
    pub(crate) fn allows_cluster_quietly(&self, operation: Operation) -> bool {
        self.allows_quietly(operation, ResourceType::Cluster, CLUSTER)
    }

    /// Whether the client has a right on some resource of a type.
    pub(crate) fn allows_any(&self, operation: Operation, kind: ResourceType) -> bool {
        self.check_row(operation, kind);
        self.authorizer.as_ref().is_none_or(|Authorizer { policy, acls, host }| {
            acls.authorize_any(policy, self.subject(host), operation, kind)
        })
    }

    /// As [`allows`](Self::allows), with the error of the resource's type.
    pub(crate) fn require(
        &self,
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> Result<(), ApiError> {
        if self.allows(operation, kind, name) { Ok(()) } else { Err(denial_code(kind).into()) }
    }

    /// Checks the rights that cover a whole request. `name_of` names its resource of a type.
    pub(crate) fn check_request<'a>(
        &self,
        name_of: impl Fn(ResourceType) -> &'a str,
    ) -> Result<(), ApiError> {
        let row = table::row(self.api);
        if row.alternative.is_some_and(|operation| self.allows_cluster_quietly(operation)) {
            return Ok(());
        }
        let mut rights = row.request.iter();
        rights.try_for_each(|&(operation, kind)| self.require(operation, kind, name_of(kind)))
    }

    /// The same on a controller listener, where all of them are rights on the cluster.
    pub(crate) fn check_controller_request(&self) -> Result<(), ApiError> {
        if let Some(operation) = table::row(self.api).controller {
            self.require(operation, ResourceType::Cluster, CLUSTER)?;
        }
        self.check_request(|kind| {
            assert_eq!(kind, ResourceType::Cluster, "a right of {} on a controller", self.api);
            CLUSTER
        })
    }

    /// The client's operations on a resource, with one bit for the code of each.
    pub(crate) fn operations(&self, kind: ResourceType, name: &str) -> i32 {
        let is_allowed = |operation: &Operation| {
            self.decide(*operation, kind, name).is_none_or(|decision| decision.is_allowed())
        };
        let allowed = kind.operations().iter().copied().filter(is_allowed);
        allowed.fold(0, |bits, operation| bits | (1 << operation as i32))
    }

    /// The same if the request includes them.
    pub(crate) fn operations_if(&self, include: bool, kind: ResourceType, name: &str) -> i32 {
        if include { self.operations(kind, name) } else { OMITTED }
    }

    /// The same for the cluster: none for a client that may not describe it.
    pub(crate) fn cluster_operations(&self, include: bool) -> i32 {
        match include && !self.allows_cluster(Operation::Describe) {
            true => 0,
            false => self.operations_if(include, ResourceType::Cluster, CLUSTER),
        }
    }

    /// The client, for a coordinator that resolves its topic pattern. `None` without an authorizer.
    pub(crate) fn viewer(&self) -> Option<Arc<Viewer>> {
        let Authorizer { policy, host, .. } = self.authorizer.as_ref()?;
        let (principal, groups) = (self.principal.as_str().into(), self.principal.groups.shared());
        Some(Arc::new(Viewer { policy: policy.clone(), principal, groups, host: host.clone() }))
    }

    fn source(&self) -> audit::Source<'_> {
        let (principal, api) = (self.principal.as_str(), self.api.name());
        audit::Source { principal, address: self.address, api }
    }

    /// Whether the client's changes are logged: not if the node neither knows nor restricts it.
    pub(crate) fn is_audited(&self) -> bool {
        self.is_enforced() || !self.principal.is_anonymous()
    }

    /// Logs an act that needs the rights of a change, but makes none.
    pub(crate) fn audit_check(&self, what: &str) {
        if self.is_audited() {
            audit::checked(&self.source(), what);
        }
    }

    /// `None` without an authorizer.
    fn decide(&self, operation: Operation, kind: ResourceType, name: &str) -> Option<Decision<'_>> {
        let Authorizer { policy, acls, host } = self.authorizer.as_ref()?;
        Some(acls.authorize(policy, self.subject(host), operation, kind, name))
    }

    fn subject<'a>(&'a self, host: &'a str) -> Subject<'a> {
        let principal = &self.principal;
        Subject { principal: principal.as_str(), groups: principal.groups.principals(), host }
    }

    fn check_row(&self, operation: Operation, kind: ResourceType) {
        let api = self.api;
        debug_assert!(
            table::row(api).has((operation, kind)),
            "{api} has no {operation:?} {kind:?}"
        );
    }
}

fn denial_code(kind: ResourceType) -> ErrorCode {
    match kind {
        ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
        ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
        ResourceType::Cluster => ErrorCode::ClusterAuthorizationFailed,
        ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        ResourceType::DelegationToken | ResourceType::User => {
            ErrorCode::DelegationTokenAuthorizationFailed
        }
    }
}
