//! UpdateFeatures: changes the levels of the cluster's features (KIP-584).

use crate::error_code::ErrorCode;
use crate::text::Str;

messages! {
    /// All of these, or none.
    struct UpdateFeaturesRequest {
        timeout_ms: i32 = 60_000,
        feature_updates: Vec<FeatureUpdateKey>,
        validate_only: bool [1..; strict],
    }

    /// A feature with its new level.
    struct FeatureUpdateKey {
        feature: Str,
        max_version_level: i16,
        allow_downgrade: bool [..=0; strict],
        /// 1: an upgrade; 2: a downgrade that loses nothing; 3: any downgrade.
        upgrade_type: i8 [1..; strict] = 1,
    }

    /// What became of them.
    struct UpdateFeaturesResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        results: Vec<UpdatableFeatureResult> [..=1],
    }

    /// One feature.
    struct UpdatableFeatureResult {
        feature: Str,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
