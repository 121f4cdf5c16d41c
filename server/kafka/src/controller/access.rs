//! The rights of a controller's peers, which depend on whether it has loaded its ACLs.
//!
//! A controller gets the ACLs from the quorum's leader. Until then it serves only super users, so
//! voters must be super users: no other could form the quorum, or be its leader after a restart.

use std::net::IpAddr;
use std::sync::Arc;

use corelog_core::acl::{Operation, Policy};
use corelog_core::metadata::Image;
use corelog_security::principal::Principal;
use corelog_security::session::printable;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use crate::authorization::{Access, NOT_LOADED, audit_denial};
use crate::translate::ApiError;

/// A controller's metadata, without a request to its machine.
#[derive(Clone, Debug, Default)]
pub struct Committed {
    /// The latest image. It may be empty if there is neither an authorizer nor an ACL.
    pub image: Arc<Image>,
    /// Whether the controller has caught up with a leader since its start.
    pub is_loaded: bool,
}

impl Committed {
    /// Before the ACLs are loaded, it allows nothing but to super users.
    pub(super) fn access(
        self,
        policy: Option<&Arc<Policy>>,
        (principal, address): (&Principal, IpAddr),
        api: ApiKey,
    ) -> Access {
        let (policy, image) = match policy {
            Some(policy) if !self.is_loaded => {
                let super_users = policy.super_users.clone();
                (Some(Arc::new(Policy { super_users, allows_without_acl: false })), Arc::default())
            }
            policy => (policy.cloned(), self.image),
        };
        Access::new(policy, image, principal.clone(), address, api)
    }

    /// Sends a peer whose rights are not known yet to another controller. A denial would be final.
    pub(super) fn check_loaded(
        &self,
        policy: &Policy,
        who: (&Principal, IpAddr),
        api: ApiKey,
    ) -> Result<(), ApiError> {
        if self.is_loaded || policy.is_super_user(who.0.as_str(), who.0.groups.principals()) {
            return Ok(());
        }
        audit_denial(who, api, NOT_LOADED);
        let why = "This controller has not loaded its ACLs, and serves only super.users until its \
                   quorum has a leader.";
        Err(ApiError::new(ErrorCode::NotController, why))
    }

    /// Checks the sender of a request of the quorum. The error has the cause and the remedy.
    pub(super) fn check_voter(
        self,
        policy: &Arc<Policy>,
        (principal, address): (&Principal, IpAddr),
    ) -> Result<(), String> {
        let is_loaded = self.check_loaded(policy, (principal, address), ApiKey::Vote).is_ok();
        let access = self.access(Some(policy), (principal, address), ApiKey::Vote);
        if is_loaded && access.allows_cluster(Operation::ClusterAction) {
            return Ok(());
        }
        let (name, remedy) =
            (printable(principal.as_str()), "add it to super.users on every controller");
        Err(match is_loaded {
            true => {
                format!("{name} lacks ClusterAction on the cluster; if it is a voter, {remedy}")
            }
            false => format!(
                "{name} is not a super user, and no ACL counts before a controller has heard from \
                 a leader; if it is a voter, the quorum cannot form until you {remedy}"
            ),
        })
    }
}
