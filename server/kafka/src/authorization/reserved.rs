//! The groups and transactional ids that belong to a node's own clients. No ACL opens them to
//! others, since a change would have records copied or sent twice, or never.

use corelog_core::{mirror, schedule};
use corelog_wire::error_code::ErrorCode;

use super::connection::is_broker;
use crate::call::Call;
use crate::mirror_rules::{self, Sender};
use crate::translate::ApiError;

/// The client id under which a restore sets the positions of groups in a running cluster. Under a
/// copier's, offsets change only in mirrored topics.
pub const RESTORE_CLIENT_ID: &str = "corelog-restore";

impl Call {
    /// Whether a node's scheduler has sent the request.
    pub(crate) fn is_scheduler(&self) -> bool {
        *self.client_id == *schedule::CLIENT_ID && is_broker(&self.broker, &self.client)
    }

    /// Whether a restore has sent the request. It acts with its node's rights, and records its
    /// changes itself under the name of its operator.
    pub(crate) fn is_restore(&self) -> bool {
        self.client.is_node() && *self.client_id == *RESTORE_CLIENT_ID
    }

    /// Whether a list of groups has the scheduler's, which mirrors and restores copy. A mirror is
    /// an ordinary client of its source, so only its client id tells.
    pub(crate) fn sees_scheduler_group(&self) -> bool {
        self.client_id.starts_with(mirror::CLIENT_ID) || self.is_restore()
    }

    /// Refuses to join or change a reserved group.
    pub(crate) fn check_group(&self, group: &str) -> Result<(), ApiError> {
        let is_own = || self.is_scheduler() || self.is_copier() || self.is_restore();
        if group == schedule::GROUP && !is_own() {
            let why = format!(
                "The group {group} records what holding topics have sent, and only the brokers \
                 change it; use another group id."
            );
            return Err(ApiError::new(ErrorCode::GroupAuthorizationFailed, why));
        }
        mirror_rules::check_group(self, group)
    }

    /// Refuses a transactional id of the scheduler's to all others.
    pub(crate) fn check_transactional_id(&self, id: &str) -> Result<(), ApiError> {
        match id.starts_with(schedule::TRANSACTION_PREFIX) && !self.is_scheduler() {
            true => Err(ErrorCode::TransactionalIdAuthorizationFailed.into()),
            false => Ok(()),
        }
    }
}
