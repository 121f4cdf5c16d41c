//! Changes of the whole cluster: quotas, features, and the removal of registrations.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::metadata::command::AlterQuotas;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Command, Outcome};
use corelog_core::quorum::request::Request;
use corelog_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntryResult,
};
use corelog_wire::messages::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use corelog_wire::messages::unregister_controller::{
    UnregisterControllerRequest, UnregisterControllerResponse,
};
use corelog_wire::messages::update_features::{
    UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};

use crate::api::alter_client_quotas::{self, ENTITIES};
use crate::api::update_features::feature_update;
use crate::controller::admin::{decide, mode, yield_now};
use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::forwarding::refusals::Refuse;
use crate::translate::{self, ApiError};

impl ControllerHandler for AlterClientQuotasRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<AlterClientQuotasResponse, ApiError> {
        let (mut seen, mut alterations, mut errors) = (BTreeSet::new(), Vec::new(), Vec::new());
        for entry in &self.entries {
            yield_now().await;
            let checked = alter_client_quotas::check(call, entry, &mut seen);
            errors.push(checked.map(|valid| alterations.push(valid)).err());
        }
        let mode = mode(self.validate_only);
        let command = AlterQuotas { alterations, mode, max_entities: ENTITIES };
        let mut decided = match decide(call, Command::AlterQuotas(command)).await? {
            Outcome::Altered(results) => results.into_iter(),
            other => unreachable!("AlterQuotas has the outcome {other:?}"),
        };
        let entries = self.entries.iter().zip(errors).map(|(entry, error)| {
            let error = error.or_else(|| decided.next()?.err().as_ref().map(translate::alter));
            let (error_code, error_message) = ApiError::fields(error);
            EntryResult { error_code, error_message, entity: entry.entity.clone() }
        });
        Ok(AlterClientQuotasResponse { entries: entries.collect(), throttle_time_ms: 0 })
    }

    fn refusal(self, error: ApiError) -> AlterClientQuotasResponse {
        self.refuse(error)
    }
}

impl ControllerHandler for UpdateFeaturesRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<UpdateFeaturesResponse, ApiError> {
        // The last update of a feature counts, as in Kafka.
        let mut updates = BTreeMap::new();
        for key in &self.feature_updates {
            updates.insert(key.feature.clone(), feature_update(key)?);
        }
        let updates = updates.into_values().collect();
        match decide(call, Command::UpdateFeatures(updates, mode(self.validate_only))).await? {
            Outcome::Features(result) => result.map_err(|refusal| translate::feature(&refusal))?,
            other => unreachable!("UpdateFeatures has the outcome {other:?}"),
        }
        let results = self.feature_updates.iter().map(|key| UpdatableFeatureResult {
            feature: key.feature.clone(),
            ..Default::default()
        });
        Ok(UpdateFeaturesResponse { results: results.collect(), ..Default::default() })
    }

    fn refusal(self, error: ApiError) -> UpdateFeaturesResponse {
        self.refuse(error)
    }
}

impl ControllerHandler for UnregisterBrokerRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<UnregisterBrokerResponse, ApiError> {
        call.ask(Request::Unregister(BrokerId(self.broker_id))).await?;
        Ok(UnregisterBrokerResponse::default())
    }

    fn refusal(self, error: ApiError) -> UnregisterBrokerResponse {
        self.refuse(error)
    }
}

impl ControllerHandler for UnregisterControllerRequest {
    async fn answer(
        &self,
        call: &ControllerCall,
    ) -> Result<UnregisterControllerResponse, ApiError> {
        call.ask(Request::UnregisterController(BrokerId(self.controller_id))).await?;
        Ok(UnregisterControllerResponse::default())
    }

    fn refusal(self, error: ApiError) -> UnregisterControllerResponse {
        self.refuse(error)
    }
}
