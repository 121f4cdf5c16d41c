//! Who may change a mirrored topic.

use corelog_core::mirror::CLIENT_ID;

use crate::authorization::is_broker;
use crate::call::Call;
use crate::mirror_rules::Sender;
use crate::translate::ApiError;

/// Whether a node's copier has sent the request.
pub(crate) fn is_copier(call: &Call) -> bool {
    *call.client_id == *CLIENT_ID && is_broker(&call.broker, &call.client)
}

impl Sender for Call {
    fn is_copier(&self) -> bool {
        is_copier(self)
    }

    fn check_mirror_rights(&self) -> Result<(), ApiError> {
        self.access().check_mirror_rights()
    }

    fn check_target_rights(&self, topic: &str, target: &str) -> Result<(), ApiError> {
        self.access().check_target_rights(topic, target)
    }
}
