//! DescribeClientQuotas: the quotas of users, client ids and addresses (KIP-546).

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// Of the entities that match all components.
    struct DescribeClientQuotasRequest {
        components: Vec<ComponentData>,
        /// Only of those that have no other types.
        strict: bool,
    }

    /// What an entity has to have of one type.
    struct ComponentData {
        entity_type: Str,
        /// 0: this name; 1: the default; 2: any.
        match_type: i8,
        /// Kafka's `Match`.
        match_name: Option<Str>,
    }

    /// The entities.
    struct DescribeClientQuotasResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        entries: Option<Vec<EntryData>>,
    }

    /// An entity with its quotas.
    struct EntryData {
        entity: Vec<EntityData>,
        values: Vec<ValueData>,
    }

    /// A part of an entity.
    struct EntityData {
        entity_type: Str,
        /// Null is the default of the type.
        entity_name: Option<Str>,
    }

    /// One quota.
    struct ValueData {
        key: Str,
        value: f64,
    }
}
