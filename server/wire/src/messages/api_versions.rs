//! ApiVersions: what the broker serves, asked first on every connection.
//!
//! Its response header is always version 0, and a request in a version that is not served is
//! answered with a version 0 body and `UNSUPPORTED_VERSION`, so that any client can read it.

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// Asks for the served APIs.
    struct ApiVersionsRequest {
        client_software_name: Str [3..],
        client_software_version: Str [3..],
        cluster_id: Option<Str> [5..],
        node_id: i32 [5..] = -1,
        // Ours: a broker asks its peer for its identity.
        32_030 => sender_cluster_id: Option<Str> [3..],
        // Ours: the connection is to act for a caller of this node's services from now on, or
        // without a principal for the services themselves.
        32_031 => acting_node_id: i32 [3..] = -1,
        32_032 => caller_principal: Option<Str> [3..],
        32_033 => caller_address: Option<Str> [3..],
        32_257 => caller_groups: Vec<Str> [3..],
    }

    /// The served APIs and the features that are switched on.
    struct ApiVersionsResponse {
        error_code: ErrorCode,
        api_keys: Vec<ApiVersion>,
        throttle_time_ms: i32 [1..],
        0 => supported_features: Vec<SupportedFeatureKey> [3..],
        1 => finalized_features_epoch: i64 [3..] = -1,
        2 => finalized_features: Vec<FinalizedFeatureKey> [3..],
        3 => zk_migration_ready: bool [3..],
        // Ours. Only a sender that knows the cluster's id gets the node's.
        32_030 => own_node_id: i32 [3..] = -1,
        32_031 => is_other_cluster: bool [3..],
        // Ours. A broker that lacks the request's fields sets neither.
        32_032 => is_acting: bool [3..],
        32_033 => refuses_acting: bool [3..],
        // Ours. An earlier release acts for a caller without its groups.
        32_257 => applies_groups: bool [3..],
    }

    /// An API with its versions.
    struct ApiVersion {
        api_key: i16,
        min_version: i16,
        max_version: i16,
    }

    /// A feature this broker could run at these levels.
    struct SupportedFeatureKey {
        name: Str,
        min_version: i16,
        max_version: i16,
    }

    /// A feature the cluster runs at this level.
    struct FinalizedFeatureKey {
        name: Str,
        max_version_level: i16,
        min_version_level: i16,
    }
}
