//! The five APIs of a share coordinator (KIP-932), which only brokers call: Initialize, Read, Write
//! and Delete of ShareGroupState, and ReadShareGroupStateSummary.

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// Share-partitions to initialize.
    struct InitializeShareGroupStateRequest {
        group_id: Str,
        topics: Vec<InitializeStateTopic>,
    }

    /// The partitions of one topic.
    struct InitializeStateTopic {
        topic_id: Uuid,
        partitions: Vec<InitializeStatePartition>,
    }

    /// One share-partition.
    struct InitializeStatePartition {
        partition: i32,
        state_epoch: i32,
        /// -1 leaves the choice to the partition's leader.
        start_offset: i64,
    }

    /// The result of each share-partition.
    struct InitializeShareGroupStateResponse {
        results: Vec<StateTopicResult>,
    }

    /// One topic of the response to an Initialize, Write or Delete.
    struct StateTopicResult {
        topic_id: Uuid,
        partitions: Vec<StatePartitionResult>,
    }

    /// One share-partition.
    struct StatePartitionResult {
        partition: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }

    /// Share-partitions that a leader loads.
    struct ReadShareGroupStateRequest {
        group_id: Str,
        topics: Vec<ReadStateTopic>,
    }

    /// The partitions of one topic, for a Read or a summary.
    struct ReadStateTopic {
        topic_id: Uuid,
        partitions: Vec<ReadStatePartition>,
    }

    /// One share-partition.
    struct ReadStatePartition {
        partition: i32,
        leader_epoch: i32,
        // Corelog's own: the leader's log, to which the state falls back.
        32_060 => log_end_offset: i64 [0..] = -1,
        32_061 => log_epochs: Vec<LogEpochStart> [0..],
    }

    /// The first offset of a leader epoch.
    struct LogEpochStart {
        leader_epoch: i32,
        start_offset: i64,
    }

    /// The state of each share-partition.
    struct ReadShareGroupStateResponse {
        results: Vec<ReadStateTopicResult>,
    }

    /// The partitions of one topic.
    struct ReadStateTopicResult {
        topic_id: Uuid,
        partitions: Vec<ReadStatePartitionResult>,
    }

    /// One share-partition.
    struct ReadStatePartitionResult {
        partition: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        state_epoch: i32,
        start_offset: i64,
        state_batches: Vec<StateBatch>,
    }

    /// Consecutive records with one state and one delivery count.
    struct StateBatch {
        first_offset: i64,
        last_offset: i64,
        delivery_state: i8,
        delivery_count: i16,
    }

    /// Changes of share-partitions.
    struct WriteShareGroupStateRequest {
        group_id: Str,
        topics: Vec<WriteStateTopic>,
    }

    /// The partitions of one topic.
    struct WriteStateTopic {
        topic_id: Uuid,
        partitions: Vec<WriteStatePartition>,
    }

    /// One share-partition.
    struct WriteStatePartition {
        partition: i32,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count: i32 [1..] = -1,
        state_batches: Vec<StateBatch>,
    }

    /// The result of each share-partition.
    struct WriteShareGroupStateResponse {
        results: Vec<StateTopicResult>,
    }

    /// Share-partitions whose states are deleted.
    struct DeleteShareGroupStateRequest {
        group_id: Str,
        topics: Vec<DeleteStateTopic>,
    }

    /// The partitions of one topic.
    struct DeleteStateTopic {
        topic_id: Uuid,
        partitions: Vec<DeleteStatePartition>,
    }

    /// One share-partition.
    struct DeleteStatePartition {
        partition: i32,
    }

    /// The result of each share-partition.
    struct DeleteShareGroupStateResponse {
        results: Vec<StateTopicResult>,
    }

    /// Share-partitions whose start offsets are wanted.
    struct ReadShareGroupStateSummaryRequest {
        group_id: Str,
        topics: Vec<ReadStateTopic>,
    }

    /// The summary of each share-partition.
    struct ReadShareGroupStateSummaryResponse {
        results: Vec<SummaryTopicResult>,
    }

    /// The partitions of one topic.
    struct SummaryTopicResult {
        topic_id: Uuid,
        partitions: Vec<SummaryPartitionResult>,
    }

    /// One share-partition.
    struct SummaryPartitionResult {
        partition: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count: i32 [1..] = -1,
        // Corelog's own: whether a record waits for its dead letter.
        32_062 => has_due_letters: bool [0..],
        // Corelog's own: the records that wait for another delivery.
        32_063 => waiting_records: i64 [0..] = -1,
    }
}
