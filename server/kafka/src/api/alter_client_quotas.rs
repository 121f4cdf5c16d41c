//! AlterClientQuotas. Rules: Kafka's `ClientQuotaControlManager`.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::command::{AlterQuotas, Mode, QuotaAlteration};
use corelog_core::metadata::record::QuotaValue;
use corelog_core::metadata::{Command, Outcome};
use corelog_drive::{Answer, Close, ShardHandle};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntryData, EntryResult,
};

use crate::api::Handler;
use crate::call::Call;
use crate::cost::{Cost, ONE_STEP};
use crate::quotas::entity;
use crate::quotas::kind::QuotaKind;
use crate::translate::{self, ApiError, invalid_request};

/// Entities that may have quotas. They need not exist, so nothing else limits them.
const ENTITIES: usize = 10_000;

impl Handler for AlterClientQuotasRequest {
    const COST: Cost<Self> = Cost { max_elements: ONE_STEP, per_element: 1024, ..Cost::DEFAULT };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let shard = &call.broker.shard;
        let (mut seen, mut alterations) = (BTreeSet::new(), Vec::new());
        let check = |entry: EntryData| {
            let error = match alteration(&entry) {
                Ok(valid) if seen.insert(valid.entity.clone()) => {
                    alterations.push(valid);
                    None
                }
                Ok(_) => Some(invalid_request("This entity was named before; name each once.")),
                Err(error) => Some(error),
            };
            (entry.entity, error)
        };
        let checked = shard.map(self.entries, check).await;
        shard.free(Vec::from_iter(seen)).await;
        let mode = if self.validate_only { Mode::ValidateOnly } else { Mode::Apply };
        let command = AlterQuotas { alterations, mode, max_entities: ENTITIES };
        let mut decided = alter(shard, command).await.into_iter();
        let entries = shard.map(checked, |(entity, error)| {
            let (error_code, error_message) = ApiError::fields(error.or_else(|| decided.next()?));
            EntryResult { error_code, error_message, entity }
        });
        let entries = entries.await;
        call.respond(AlterClientQuotasResponse { entries, ..Default::default() }).await
    }
}

/// Has the controller change quotas; for each entity, why it did not.
async fn alter(shard: &ShardHandle, command: AlterQuotas) -> Vec<Option<ApiError>> {
    let count = command.alterations.len();
    match shard.submit(Request::Metadata(Command::AlterQuotas(command))).await {
        Reply::Metadata(Ok(Outcome::Altered(results))) => {
            shard.map(results, |result| result.err().as_ref().map(translate::alter)).await
        }
        Reply::Metadata(Err(error)) => vec![Some(translate::metadata(&error)); count],
        _ => vec![Some(ApiError::from(ErrorCode::UnknownServerError)); count],
    }
}

fn alteration(entry: &EntryData) -> Result<QuotaAlteration, ApiError> {
    let entity = entity::parse(&entry.entity)?;
    let kinds = match entity.contains_key(entity::IP) {
        true => &[QuotaKind::Connections][..],
        false => &QuotaKind::OF_CLIENTS,
    };
    let mut changes = BTreeMap::new();
    for op in &entry.ops {
        let key = &*op.key;
        let value = match kinds.iter().find(|kind| kind.key() == key) {
            Some(_) if op.remove => None,
            Some(kind) => {
                kind.check(op.value).map_err(invalid_request)?;
                Some(QuotaValue(op.value))
            }
            None if op.remove => continue,
            None => {
                let known = kinds.iter().map(|kind| kind.key()).collect::<Vec<_>>().join(", ");
                return Err(invalid_request(format!(
                    "This entity can have {known}, but not '{key}'."
                )));
            }
        };
        if changes.insert(key.to_owned(), value).is_some() {
            return Err(invalid_request(format!("{key} is named twice; name each quota once.")));
        }
    }
    Ok(QuotaAlteration { entity, changes })
}
