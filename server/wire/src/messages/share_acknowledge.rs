//! ShareAcknowledge: a member of a share group reports what it did with its records (KIP-932).

use super::shared::NodeEndpoint;
use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// Acknowledges records within a share session.
    struct ShareAcknowledgeRequest {
        group_id: Option<Str>,
        member_id: Option<Str> = Some(Str::default()),
        /// -1 closes the session.
        share_session_epoch: i32,
        is_renew_ack: bool [2..; strict],
        topics: Vec<AcknowledgeTopic>,
    }

    /// The partitions of one topic, here and in ShareFetch.
    struct AcknowledgeTopic {
        topic_id: Uuid,
        partitions: Vec<AcknowledgePartition>,
    }

    /// The acknowledgements of one partition, in the order of their offsets.
    struct AcknowledgePartition {
        partition_index: i32,
        acknowledgement_batches: Vec<AcknowledgementBatch>,
    }

    /// Consecutive offsets; the last one is inclusive.
    struct AcknowledgementBatch {
        first_offset: i64,
        last_offset: i64,
        /// One for all offsets, or one for each: 0 gap, 1 accept, 2 release, 3 reject, 4 renew.
        acknowledge_types: Vec<i8>,
    }

    /// A result for each partition.
    struct ShareAcknowledgeResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        acquisition_lock_timeout_ms: i32 [2..],
        responses: Vec<ShareAcknowledgeTopicResponse>,
        node_endpoints: Vec<NodeEndpoint>,
    }

    /// One topic's partitions.
    struct ShareAcknowledgeTopicResponse {
        topic_id: Uuid,
        partitions: Vec<ShareAcknowledgePartitionResponse>,
    }

    /// The result of one partition's acknowledgements.
    struct ShareAcknowledgePartitionResponse {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        current_leader: ShareLeader,
    }

    /// The partition's leader, after an error that says it is another. Both default to 0, not -1.
    struct ShareLeader {
        leader_id: i32,
        leader_epoch: i32,
    }
}
