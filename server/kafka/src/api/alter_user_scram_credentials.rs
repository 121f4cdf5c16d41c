//! AlterUserScramCredentials (KIP-554). The metadata get the keys that are derived from a salted
//! password, never that itself.

use std::collections::BTreeSet;

use corelog_core::metadata::image::StoredCredential;
use corelog_core::metadata::security::{CredentialChange, SecurityCommand, SecurityOutcome};
use corelog_drive::{Answer, Close};
use corelog_security::sasl::scram::{ScramCredential, ScramMechanism};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult, ScramCredentialUpsertion,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{Cost, ElementLimit};
use crate::forwarding::refusals::Refuse;
use crate::security_changes::{Change, Context, apply};
use crate::translate::{self, ApiError};

/// Changes in one request: Kafka's limit of records in a batch.
pub(crate) const CHANGES: usize = 10_000;

/// With an unknown mechanism it has no keys, and the controller refuses it.
fn credential(sent: &ScramCredentialUpsertion) -> StoredCredential {
    let keys = ScramMechanism::from_id(sent.mechanism).map(|mechanism| {
        let keys = ScramCredential::from_salted_password(mechanism, &sent.salted_password, &[], 0);
        (keys.stored_key, keys.server_key)
    });
    let (stored_key, server_key) = keys.unwrap_or_default();
    let (user, salt) = (sent.name.to_string(), sent.salt.to_vec());
    let (mechanism, iterations) = (sent.mechanism, sent.iterations);
    StoredCredential { user, mechanism, salt, stored_key, server_key, iterations }
}

fn result(user: Str, error: Option<ApiError>) -> AlterUserScramCredentialsResult {
    let (error_code, error_message) = ApiError::fields(error);
    AlterUserScramCredentialsResult { user, error_code, error_message }
}

impl Refuse for AlterUserScramCredentialsRequest {
    fn refuse(self, error: ApiError) -> AlterUserScramCredentialsResponse {
        let deleted = self.deletions.into_iter().map(|one| one.name);
        let users: BTreeSet<_> =
            deleted.chain(self.upsertions.into_iter().map(|one| one.name)).collect();
        let results = users.into_iter().map(|user| result(user, Some(error.clone()))).collect();
        AlterUserScramCredentialsResponse { results, throttle_time_ms: 0 }
    }
}

impl Change for AlterUserScramCredentialsRequest {
    fn command(&self, _: &Context) -> Result<SecurityCommand, ApiError> {
        let deletions = self.deletions.iter();
        let deletions =
            deletions.map(|one| CredentialChange::Delete(one.name.to_string(), one.mechanism));
        let upsertions = self.upsertions.iter().map(credential).map(CredentialChange::Set);
        Ok(SecurityCommand::AlterCredentials(deletions.chain(upsertions).collect()))
    }

    fn response(&self, _: &Context, outcome: SecurityOutcome) -> Self::Response {
        let SecurityOutcome::Credentials(users) = outcome else { unreachable!("{outcome:?}") };
        let results = users.into_iter().map(|(user, decided)| {
            result(user.into(), decided.err().as_ref().map(translate::security::refused))
        });
        AlterUserScramCredentialsResponse { results: results.collect(), throttle_time_ms: 0 }
    }
}

impl Handler for AlterUserScramCredentialsRequest {
    const COST: Cost<Self> = Cost { per_element: 2048, ..Cost::DEFAULT };
    const DENIAL: Option<Denial<Self>> = Denial::of_cluster(|request, _, why| request.refuse(why));
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| CHANGES,
        code: ErrorCode::PolicyViolation,
        refuse: |request, _, error| request.refuse(error),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        apply(self, call).await
    }
}
