//! ShareFetch: a member of a share group acquires records, and acknowledges earlier ones (KIP-932).

use super::share_acknowledge::{AcknowledgeTopic, ShareLeader};
use super::shared::NodeEndpoint;
use crate::error_code::ErrorCode;
use crate::records::Records;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// Asks for records of the partitions in a share session.
    struct ShareFetchRequest {
        group_id: Option<Str>,
        member_id: Option<Str> = Some(Str::default()),
        /// 0 opens the session, and -1 closes it.
        share_session_epoch: i32,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32 = i32::MAX,
        max_records: i32,
        batch_size: i32,
        /// 0 rounds `max_records` up to a batch's end; 1 does not.
        share_acquire_mode: i8 [2..],
        is_renew_ack: bool [2..; strict],
        /// Partitions to add to the session, and acknowledgements.
        topics: Vec<AcknowledgeTopic>,
        forgotten_topics_data: Vec<ForgottenShareTopic>,
    }

    /// Partitions to drop from the session.
    struct ForgottenShareTopic {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }

    /// The acquired records, and the results of the acknowledgements.
    struct ShareFetchResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        acquisition_lock_timeout_ms: i32,
        responses: Vec<ShareFetchTopicResponse>,
        node_endpoints: Vec<NodeEndpoint>,
    }

    /// One topic's partitions.
    struct ShareFetchTopicResponse {
        topic_id: Uuid,
        partitions: Vec<ShareFetchPartitionResponse>,
    }

    /// Whole batches of one partition, and which of their offsets the member has acquired.
    struct ShareFetchPartitionResponse {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        acknowledge_error_code: ErrorCode,
        acknowledge_error_message: Option<Str>,
        current_leader: ShareLeader,
        records: Records,
        acquired_records: Vec<AcquiredRecords>,
    }

    /// Consecutive acquired offsets; the last one is inclusive.
    struct AcquiredRecords {
        first_offset: i64,
        last_offset: i64,
        delivery_count: i16,
    }
}
