//! Who may change a mirrored topic.

use corelog_core::mirror::CLIENT_ID;

use crate::authorization::is_broker;
use crate::call::Call;

/// Whether a node's copier has sent the request.
pub(crate) fn is_copier(call: &Call) -> bool {
    *call.client_id == *CLIENT_ID && is_broker(&call.broker, &call.client)
}
