//! AlterClientQuotas: sets and removes quotas (KIP-546).

use crate::error_code::ErrorCode;
use crate::messages::describe_client_quotas::EntityData;
use crate::text::Str;

messages! {
    /// Of these entities.
    struct AlterClientQuotasRequest {
        entries: Vec<EntryData>,
        validate_only: bool,
    }

    /// An entity with its changes.
    struct EntryData {
        entity: Vec<EntityData>,
        ops: Vec<OpData>,
    }

    /// A change of one quota.
    struct OpData {
        key: Str,
        value: f64,
        remove: bool,
    }

    /// What became of them.
    struct AlterClientQuotasResponse {
        throttle_time_ms: i32,
        entries: Vec<EntryResult>,
    }

    /// One entity.
    struct EntryResult {
        error_code: ErrorCode,
        error_message: Option<Str>,
        entity: Vec<EntityData>,
    }
}
