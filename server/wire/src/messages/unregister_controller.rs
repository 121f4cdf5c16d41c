//! UnregisterController: removes a controller's registration (KIP-1312).

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// Names the controller.
    struct UnregisterControllerRequest {
        controller_id: i32,
    }

    /// The result.
    struct UnregisterControllerResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
