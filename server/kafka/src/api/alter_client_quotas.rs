//! AlterClientQuotas. Rules: Kafka's `ClientQuotaControlManager`.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::io::request::Reply;
use corelog_core::metadata::command::{AlterQuotas, Mode, QuotaAlteration};
use corelog_core::metadata::record::{QuotaEntity, QuotaValue};
use corelog_core::metadata::{Command, Outcome};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntryData, EntryResult,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{ADMIN_ELEMENTS, Cost, ElementLimit};
use crate::forwarding::refusals::Refuse;
use crate::limits::{Limit, LogLimit};
use crate::quotas::entity;
use crate::quotas::kind::QuotaKind;
use crate::translate::{self, ApiError, invalid_request};

/// Entities that may have quotas. They need not exist, so nothing else limits them.
pub(crate) const ENTITIES: usize = 100_000;

impl Handler for AlterClientQuotasRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|request, _, error| request.refuse(error));

    const COST: Cost<Self> = Cost { per_element: 1024, ..Cost::DEFAULT };
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ADMIN_ELEMENTS,
        code: ErrorCode::PolicyViolation,
        refuse: |request, _, error| {
            let refuse = |entry: EntryData| EntryResult {
                error_code: error.code,
                error_message: error.message.clone(),
                entity: entry.entity,
            };
            let entries = request.entries.into_iter().map(refuse).collect();
            AlterClientQuotasResponse { entries, ..Default::default() }
        },
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let shard = &call.broker.shard;
        let (mut seen, mut alterations) = (BTreeSet::new(), Vec::new());
        let check_entry = |entry: EntryData| {
            let error = check(&call, &entry, &mut seen).map(|valid| alterations.push(valid)).err();
            (entry.entity, error)
        };
        let checked = shard.map(self.entries, check_entry).await;
        shard.free(Vec::from_iter(seen)).await;
        let mode = if self.validate_only { Mode::ValidateOnly } else { Mode::Apply };
        let command = AlterQuotas { alterations, mode, max_entities: ENTITIES };
        let mut decided = alter(&call, command).await.into_iter();
        let entries = shard.map(checked, |(entity, error)| {
            let (error_code, error_message) = ApiError::fields(error.or_else(|| decided.next()?));
            EntryResult { error_code, error_message, entity }
        });
        let entries = entries.await;
        call.respond(AlterClientQuotasResponse { entries, ..Default::default() }).await
    }
}

/// Has the controller change quotas; for each entity, why it did not.
async fn alter(call: &Call, command: AlterQuotas) -> Vec<Option<ApiError>> {
    let (shard, count) = (&call.broker.shard, command.alterations.len());
    match call.change_metadata(Command::AlterQuotas(command)).await {
        Reply::Metadata(Ok(Outcome::Altered(results))) => {
            shard.map(results, |result| result.err().as_ref().map(translate::alter)).await
        }
        Reply::Metadata(Err(error)) => vec![Some(translate::metadata(&error)); count],
        _ => vec![Some(ApiError::from(ErrorCode::UnknownServerError)); count],
    }
}

/// The changes of an entry, if they are valid and its entity is not among those `seen` before.
pub(crate) fn check(
    call: &impl LogLimit,
    entry: &EntryData,
    seen: &mut BTreeSet<QuotaEntity>,
) -> Result<QuotaAlteration, ApiError> {
    let valid = alteration(call, entry)?;
    match seen.insert(valid.entity.clone()) {
        true => Ok(valid),
        false => Err(invalid_request("This entity was named before; name each once.")),
    }
}

fn alteration(call: &impl LogLimit, entry: &EntryData) -> Result<QuotaAlteration, ApiError> {
    let mut names = entry.entity.iter().filter_map(|part| part.entity_name.as_ref());
    if names.any(|name| name.len() > entity::MAX_NAME) {
        let why = format_args!("a quota entity's name exceeds {} bytes", entity::MAX_NAME);
        call.log_limit(Limit::QuotaName, why);
    }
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
