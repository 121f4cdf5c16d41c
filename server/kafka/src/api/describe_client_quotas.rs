//! DescribeClientQuotas. Rules: Kafka's `ClientQuotasImage`.

use corelog_core::metadata::Image;
use corelog_core::metadata::image::Quotas;
use corelog_core::metadata::record::QuotaEntity;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData,
    EntryData, ValueData,
};
use corelog_wire::text::Str;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::cost::{Cost, ExtraMemory};
use crate::quotas::entity;
use crate::translate::{ApiError, invalid_request};

/// Kafka's match types.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

/// Memory for an entity with its quotas, before and after it is encoded.
const ENTRY: u64 = 1024 + 2 * entity::MAX_NAME as u64;

impl Handler for DescribeClientQuotasRequest {
    const DENIAL: Option<Denial<Self>> =
        Denial::of_cluster(|_, _, error| DescribeClientQuotasResponse {
            error_code: error.code,
            error_message: error.message,
            entries: None,
            throttle_time_ms: 0,
        });

    /// As if all entities matched.
    const COST: Cost<Self> = Cost {
        extra: |image, _| ExtraMemory { request: 0, state: image.quotas().count() as u64 * ENTRY },
        ..Cost::DEFAULT
    };

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let image = call.broker.image();
        call.respond_offloaded(move || {
            let error = check(&self.components).err();
            let entries = error.is_none().then(|| matching(&image, &self));
            let (error_code, error_message) = ApiError::fields(error);
            DescribeClientQuotasResponse { error_code, error_message, entries, throttle_time_ms: 0 }
        })
        .await
    }
}

fn check(components: &[ComponentData]) -> Result<(), ApiError> {
    let types = components.iter().map(|component| &*component.entity_type);
    entity::check_types(types, ErrorCode::UnsupportedVersion)?;
    components.iter().try_for_each(|one| match (one.match_type, &one.match_name) {
        (EXACT, Some(_)) | (DEFAULT | ANY, None) => Ok(()),
        _ => Err(invalid_request("Use match type 0 with a name, or 1 or 2 without one.")),
    })
}

fn matching(image: &Image, request: &DescribeClientQuotasRequest) -> Vec<EntryData> {
    let matches = |entity: &QuotaEntity| {
        let has = |wanted: &ComponentData| {
            entity.get(&*wanted.entity_type).is_some_and(|name| {
                wanted.match_type == ANY || name.as_deref() == wanted.match_name.as_deref()
            })
        };
        request.components.iter().all(has)
            && (!request.strict || entity.len() == request.components.len())
    };
    image.quotas().iter().filter(|(entity, _)| matches(entity)).map(entry).collect()
}

fn entry((entity, quotas): &(QuotaEntity, Quotas)) -> EntryData {
    let entity = entity.iter().map(|(entity_type, name)| EntityData {
        entity_type: Str::from(entity_type.clone()),
        entity_name: name.clone().map(Str::from),
    });
    let values =
        quotas.iter().map(|(key, value)| ValueData { key: Str::from(key.clone()), value: value.0 });
    EntryData { entity: entity.collect(), values: values.collect() }
}
