//! Structs that several messages have.

use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// Corelog's own: a condition that a node reports to `corelog cluster status`.
    struct NodeFinding {
        kind: Str,
        is_fault: bool,
        topic_id: Uuid,
        partition: i32 = -1,
        problem: Str,
        remedy: Str,
    }

    /// The partition's leader as the answering broker knows it.
    struct LeaderIdAndEpoch {
        leader_id: i32 = -1,
        leader_epoch: i32 = -1,
    }

    /// Where a broker named in the same response is reached.
    struct NodeEndpoint {
        node_id: i32,
        host: Str,
        port: i32,
        rack: Option<Str>,
    }
}
