//! Corelog's own: when topics were last used and how fast a group reads, in tagged fields of
//! DescribeLogDirs.
//!
//! Spans are milliseconds in which the broker ran, by its monotonic clock. -1 stands for none.

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// The topics whose use a broker is to report.
    struct UsageQuery {
        topics: Vec<Uuid>,
    }

    /// What one broker has seen. Topics that the client may not describe are left out.
    struct UsageReport {
        /// The span since a start before which uses may have been lost.
        unbroken_ms: i64 = -1,
        topics: Vec<TopicUsage>,
    }

    /// The use of a topic on one broker.
    struct TopicUsage {
        id: Uuid,
        /// By the broker's clock, in milliseconds since 1970.
        last_write_ms: i64 = -1,
        last_read_ms: i64 = -1,
        /// The span since the later of those.
        idle_ms: i64 = -1,
        /// The span for which the broker has kept this record.
        watched_ms: i64,
        /// Whether brokers write the topic themselves, which is not recorded.
        is_unmetered: bool,
        former_hosts: Vec<FormerHost>,
    }

    /// A broker that had replicas of a topic, and has none now.
    struct FormerHost {
        broker_id: i32,
        /// The span since it had the last one.
        left_ms: i64,
    }

    /// The group whose pace its coordinator is to report.
    struct PaceQuery {
        group_id: Str,
    }

    /// Topics that are not measured yet, or that the client may not describe, are left out.
    struct PaceReport {
        error_code: ErrorCode,
        topics: Vec<TopicPace>,
    }

    /// By how many offsets a group and a topic have advanced lately.
    struct TopicPace {
        topic: Str,
        duration_ms: i64,
        read: i64,
        written: i64,
    }
}
