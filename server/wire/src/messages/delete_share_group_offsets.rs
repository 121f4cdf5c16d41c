//! DeleteShareGroupOffsets (KIP-932): deletes an empty share group's state in some topics.

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// A group and the topics whose state is to be deleted.
    struct DeleteShareGroupOffsetsRequest {
        group_id: Str,
        topics: Vec<DeleteShareTopic>,
    }

    /// A topic.
    struct DeleteShareTopic {
        topic_name: Str,
    }

    /// The group's error, or one result for each topic.
    struct DeleteShareGroupOffsetsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        responses: Vec<DeletedShareTopic>,
    }

    /// A topic's result.
    struct DeletedShareTopic {
        topic_name: Str,
        topic_id: Uuid,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
