//! Corelog's own: the clients that a broker has served, in a tagged field of DescribeLogDirs.

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// Which clients a broker is to report. A client has to match every field that is not null.
    struct ClientQuery {
        /// The most clients to list, the busiest first.
        max_clients: i32,
        include_nodes: bool,
        principal: Option<Str>,
        client_id: Option<Str>,
        address: Option<Str>,
        /// With a topic, each row lists no other.
        topic: Option<Str>,
    }

    /// The clients of the last 15 minutes.
    struct ClientReport {
        clients: Vec<ClientRow>,
        /// Clients that match, and are beyond `max_clients`.
        unlisted: i64,
        /// How often the broker has lately forgotten a client early, for lack of room.
        forgotten: i64,
        /// Clients, whether they match or not, with topics or groups for which there was no room.
        incomplete: i64,
    }

    /// One client.
    struct ClientRow {
        principal: Str,
        client_id: Str,
        address: Str,
        /// The library's name, a space and its version; empty if the client has not told.
        software: Str,
        /// 0 for an application, 1 for a service that acts for a caller, 2 for a node.
        kind: i8,
        open_connections: i64,
        /// Since its last request.
        idle_ms: i64,
        /// The time that `current` and the topics' counts cover: up to a minute.
        current_ms: i64,
        current: ClientCounts,
        /// Of the last five to ten minutes.
        recent: ClientCounts,
        last_error: ErrorCode,
        last_error_ms_ago: i64 = -1,
        /// The busiest first.
        topics: Vec<ClientTopic>,
        unlisted_topics: i64,
        groups: Vec<Str>,
    }

    /// What a client has done in some time.
    struct ClientCounts {
        requests: i64,
        /// Those that it has opened.
        connections: i64,
        bytes_in: i64,
        bytes_out: i64,
        records_in: i64,
        batches_in: i64,
        commits: i64,
        errors: i64,
        /// For which its connections were muted.
        throttled_ms: i64,
        /// The signs of harmful habits.
        brief_connections: i64,
        tiny_batches: i64,
        small_commits: i64,
    }

    /// A client's use of a topic. -1 stands for never; with both, it has only committed offsets.
    struct ClientTopic {
        name: Str,
        bytes_in: i64,
        bytes_out: i64,
        records_in: i64,
        /// Attempts count, and so do fetches that find nothing new.
        write_ms_ago: i64 = -1,
        read_ms_ago: i64 = -1,
    }
}
