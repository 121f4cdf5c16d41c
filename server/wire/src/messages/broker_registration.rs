//! BrokerRegistration: a broker asks the active controller for a broker epoch (KIP-631).

use crate::error_code::ErrorCode;
use crate::text::Str;
use crate::uuid::Uuid;

messages! {
    /// Describes one incarnation of a broker.
    struct BrokerRegistrationRequest {
        broker_id: i32,
        cluster_id: Str,
        incarnation_id: Uuid,
        listeners: Vec<Listener>,
        features: Vec<Feature>,
        rack: Option<Str>,
        is_migrating_zk_broker: bool [1..; strict],
        log_dirs: Vec<Uuid> [2..],
        /// The epoch before a clean shutdown (KIP-966).
        previous_broker_epoch: i64 [3..] = -1,
        // Corelog's own: the directory's lock proves that the process of that epoch has ended.
        32_010 => has_previous_ended: bool [3..],
    }

    /// An advertised listener.
    struct Listener {
        name: Str,
        host: Str,
        port: u16,
        security_protocol: i16,
    }

    /// A feature with the levels that the broker supports.
    struct Feature {
        name: Str,
        min_supported_version: i16,
        max_supported_version: i16,
    }

    /// The broker's epoch.
    struct BrokerRegistrationResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        broker_epoch: i64 = -1,
    }
}
