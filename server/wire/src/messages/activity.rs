//! Corelog's own: a broker's recent activity, in a tagged field of DescribeLogDirs.

use crate::text::Str;

messages! {
    /// Which part of its activity a broker is to report.
    struct ActivityQuery {
        /// Only samples that end after this time, in milliseconds since 1970.
        since_ms: i64,
        /// Whether to report the current rates. A large broker measures them only while asked.
        include_rates: bool,
        /// Whether the response waits for the first measurement of the rates.
        awaits_rates: bool,
        /// The most topics to list, the busiest first.
        max_topics: i32,
        /// Lists only this topic and its partitions.
        topic: Option<Str>,
    }

    /// What a broker has done lately.
    struct BrokerActivity {
        uptime_ms: i64,
        /// Since the start.
        damaged_batches: i64,
        repairs: i64,
        skipped_ranges: i64,
        /// The oldest first.
        samples: Vec<ActivitySample>,
        /// Of the groups that it coordinates, the furthest behind first.
        groups: Vec<LaggingGroup>,
        /// Whether the lag of every group was found.
        is_lag_complete: bool,
        rates: Option<ActivityRates>,
    }

    /// A few seconds of a broker. -1 stands for unknown.
    struct ActivitySample {
        /// The end, in milliseconds since 1970.
        time_ms: i64,
        duration_ms: i64,
        bytes_in: i64,
        bytes_out: i64,
        records_in: i64,
        produce_p50_us: i64 = -1,
        produce_p99_us: i64 = -1,
        /// The sum over the groups that the broker coordinates.
        lag_records: i64 = -1,
        /// The most of those groups.
        lag_ms: i64 = -1,
        log_bytes: i64 = -1,
        /// Of the file systems of its directories.
        disk_free_bytes: i64 = -1,
        disk_total_bytes: i64 = -1,
        // Whether `lag_records` and `lag_ms` are lower bounds.
        0 => is_lag_partial: bool [2..],
        1 => is_age_partial: bool [2..],
    }

    /// A group that is behind.
    struct LaggingGroup {
        name: Str,
        members: i32,
        records: i64,
        lag_ms: i64 = -1,
        // Whether `records` and `lag_ms` are lower bounds.
        0 => is_lag_partial: bool [2..],
        1 => is_age_partial: bool [2..],
    }

    /// The traffic of the last few seconds, by shard and by topic.
    struct ActivityRates {
        duration_us: i64,
        shards: Vec<ShardActivity>,
        topics: Vec<TopicActivity>,
    }

    /// The requests of clients.
    struct ActivityCounts {
        requests: i64,
        bytes_in: i64,
        bytes_out: i64,
        records_in: i64,
        batches_in: i64,
        refused_batches: i64,
        failed_reads: i64,
    }

    /// A topic with traffic.
    struct TopicActivity {
        name: Str,
        counts: ActivityCounts,
    }

    /// The work of a shard.
    struct ShardActivity {
        core: i32,
        directory: i32,
        /// Processor time without polling.
        load_us: i64,
        connections: i64,
        partitions: i64,
        counts: ActivityCounts,
        /// Some of the topics that are pinned to its core; empty names for hidden ones.
        pinned_topics: Vec<Str>,
        /// The busiest first.
        hottest: Vec<PartitionActivity>,
        /// The sum of its other partitions.
        unlisted: PartitionActivity,
    }

    /// The work of a partition's owner. The name is empty if the client may not describe the topic.
    struct PartitionActivity {
        topic: Str,
        partition: i32 = -1,
        operations: i64,
        bytes_in: i64,
        bytes_out: i64,
    }
}
