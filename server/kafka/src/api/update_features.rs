//! UpdateFeatures: the controller changes all levels, or none.

use std::collections::BTreeMap;

use corelog_core::io::request::Reply;
use corelog_core::metadata::command::{FeatureUpdate, Mode};
use corelog_core::metadata::{Command, Outcome};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::update_features::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{ElementLimit, ONE_STEP};
use crate::forwarding::refusals::Refuse;
use crate::translate::{self, ApiError};

/// Kafka's `FeatureUpdate.UpgradeType`.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

impl Handler for UpdateFeaturesRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| request.refuse(error));

    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ONE_STEP,
        code: ErrorCode::PolicyViolation,
        refuse: |_, _, error| UpdateFeaturesResponse {
            error_code: error.code,
            error_message: error.message,
            ..Default::default()
        },
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let error = update(&call, &self).await.err();
        let done = |FeatureUpdateKey { feature, .. }| UpdatableFeatureResult {
            feature,
            ..Default::default()
        };
        let results = match error {
            None => call.broker.shard.map(self.feature_updates, done).await,
            Some(_) => Vec::new(),
        };
        let (error_code, error_message) = ApiError::fields(error);
        let response =
            UpdateFeaturesResponse { error_code, error_message, results, ..Default::default() };
        call.respond(response).await
    }
}

async fn update(call: &Call, request: &UpdateFeaturesRequest) -> Result<(), ApiError> {
    let shard = &call.broker.shard;
    // Of a feature that is named twice the last counts, as in Kafka.
    let mut updates = BTreeMap::new();
    for key in &request.feature_updates {
        shard.yield_if_needed().await;
        updates.insert(&key.feature, feature_update(key)?);
    }
    let mode = if request.validate_only { Mode::ValidateOnly } else { Mode::Apply };
    let command = Command::UpdateFeatures(updates.into_values().collect(), mode);
    match call.change_metadata(command).await {
        Reply::Metadata(Ok(Outcome::Features(result))) => {
            result.map_err(|refusal| translate::feature(&refusal))
        }
        Reply::Metadata(Err(error)) => Err(translate::metadata(&error)),
        _ => Err(ApiError::from(ErrorCode::UnknownServerError)),
    }
}

pub(crate) fn feature_update(key: &FeatureUpdateKey) -> Result<FeatureUpdate, ApiError> {
    let is_downgrade = match key.upgrade_type {
        UPGRADE => key.allow_downgrade,
        SAFE_DOWNGRADE | UNSAFE_DOWNGRADE => true,
        other => {
            let why = format!("Upgrade type {other} is unknown; 1 upgrades, 2 and 3 downgrade.");
            return Err(ApiError::new(ErrorCode::InvalidUpdateVersion, why));
        }
    };
    Ok(FeatureUpdate { name: key.feature.to_string(), level: key.max_version_level, is_downgrade })
}
