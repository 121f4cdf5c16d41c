//! Checks the schema ids of a batch against the subjects of its topic
//! (`confluent.{key,value}.schema.validation`).

use std::collections::BTreeMap;

use corelog_core::record::schema_ids::{MAX_SCHEMA_IDS, Part, Run, SchemaId, SchemaIds};
use corelog_core::record::validate::MAX_REJECTIONS;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::BatchIndexAndErrorMessage;
use corelog_wire::text::Str;

use crate::broker::Broker;
use crate::call::Call;
use crate::limits::Limit;
use crate::produce::refusal::RefusedBatch;
use crate::schema_index::{SchemaLookup, Subjects};
use crate::topics::KnownTopic;
use crate::translate::ApiError;

/// Lookups, a millisecond apart, while the index applies a record.
const TRIES: usize = 1_000;

/// What a request knows of the index. A request waits for the index once, whatever its batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Freshness {
    #[default]
    Unknown,
    /// The index has every schema that was registered before the request was sent.
    Current,
    /// The index has not caught up in time.
    Behind,
}

/// The reason for each id that a batch must not name.
type Faults = BTreeMap<(Part, Option<SchemaId>), Str>;

/// Refuses a batch that names other schemas than its topic's. Returns whether the batch could be
/// checked. If not, the batch goes on to its log, to be refused in the order of its producer.
pub(crate) async fn check(
    call: &Call,
    topic: &KnownTopic,
    ids: &SchemaIds,
    freshness: &mut Freshness,
) -> Result<bool, RefusedBatch> {
    if ids.has_too_many() {
        let why = format!(
            "A batch for the topic {} names more than {MAX_SCHEMA_IDS} schemas; check the \
             serializer, or lower batch.size.",
            topic.topic.name
        );
        call.meter.invalid_schema();
        return Err(call.refuse(Limit::BatchSchemas, ErrorCode::InvalidRecord, why).into());
    }
    let mut found = faults(&call.broker, topic, ids).await;
    // No registration can excuse a record that names no schema.
    let is_final = |faults: &Faults| faults.keys().all(|(_, id)| id.is_none());
    if *freshness == Freshness::Unknown && !found.as_ref().is_some_and(is_final) {
        *freshness = catch_up(&call.broker).await;
        found = faults(&call.broker, topic, ids).await;
    }
    match found {
        Some(faults) if faults.is_empty() => Ok(true),
        Some(faults) if *freshness == Freshness::Current || is_final(&faults) => {
            call.meter.invalid_schema();
            Err(refusal(ids.runs(), &faults))
        }
        _ => {
            call.meter.unchecked_schema();
            Ok(false)
        }
    }
}

async fn catch_up(broker: &Broker) -> Freshness {
    let wait = broker.schemas.catch_up();
    let deadline = broker.shard.instant().plus_ms(wait.patience_ms);
    broker.shard.until(deadline, wait.done).await.map_or(Freshness::Behind, |()| Freshness::Current)
}

/// `None` if the index cannot be read.
async fn faults(broker: &Broker, topic: &KnownTopic, ids: &SchemaIds) -> Option<Faults> {
    let mut faults = Faults::new();
    for (part, id) in ids.distinct() {
        broker.shard.yield_if_needed().await;
        let subjects = topic.subjects[part as usize].as_ref().expect("the part is validated");
        let is_registered = match id {
            Some(id) => is_registered(broker, id, subjects).await?,
            None => false,
        };
        if !is_registered {
            faults.insert((part, id), fault(part, id, subjects));
        }
    }
    Some(faults)
}

async fn is_registered(broker: &Broker, id: SchemaId, subjects: &Subjects) -> Option<bool> {
    for _ in 0..TRIES {
        match broker.schemas.find(id, subjects) {
            SchemaLookup::Found => return Some(true),
            SchemaLookup::Missing => return Some(false),
            SchemaLookup::Unloaded => return None,
            SchemaLookup::Updating => {}
        }
        broker.shard.sleep_until(broker.shard.instant().plus_ms(1)).await;
    }
    None
}

fn fault(part: Part, id: Option<SchemaId>, subjects: &Subjects) -> Str {
    Str::from(match id {
        Some(id) => format!(
            "the {part} has {id}, which is not registered under {subjects}; register the schema \
             there"
        ),
        None => format!(
            "the {part} has no schema id, and the topic demands a schema of {subjects}; use a \
             serializer of the schema registry"
        ),
    })
}

/// Lists each record once, in order, as clients expect.
fn refusal(runs: &[Run], faults: &Faults) -> RefusedBatch {
    let mut records = BTreeMap::new();
    for run in runs {
        let Some(why) = faults.get(&(run.part, run.id)) else { continue };
        for index in run.records.clone().take(MAX_REJECTIONS - records.len()) {
            records.entry(index).or_insert(why);
        }
    }
    let (first, why) = records.first_key_value().expect("each id has a run");
    let message = format!("Record {first} of the batch fails schema validation: {why}.");
    let records = records.into_iter().map(|(index, why)| BatchIndexAndErrorMessage {
        batch_index: index.cast_signed(),
        batch_index_error_message: Some(why.clone()),
    });
    let error = ApiError::new(ErrorCode::InvalidRecord, message);
    RefusedBatch { error, records: records.collect(), tells_start: true }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::refusal::REJECTION;

    #[test]
    fn each_invalid_record_is_listed_once_up_to_a_limit() {
        let run = |part, id, records| Run { part, id: Some(SchemaId::Id(id)), records };
        let runs = [
            run(Part::Value, 1, 0..2),
            run(Part::Key, 7, 1..3),
            run(Part::Value, 7, 2..4),
            run(Part::Value, 1, 4..5),
            run(Part::Value, 7, 5..1_000_000),
        ];
        let faults = [(Part::Key, "key"), (Part::Value, "value")]
            .map(|(part, why)| ((part, Some(SchemaId::Id(7))), Str::from(why)));
        let refused = refusal(&runs, &faults.into());
        let listed = refused.records.iter().take(4);
        let listed = listed.map(|one| (one.batch_index, one.batch_index_error_message.as_deref()));
        let expected = [(1, Some("key")), (2, Some("key")), (3, Some("value")), (5, Some("value"))];
        assert_eq!(Vec::from_iter(listed), expected);
        assert_eq!(refused.records.len(), MAX_REJECTIONS);
        assert!(refused.error.message.is_some_and(|text| text.starts_with("Record 1 of")));
    }

    #[test]
    fn the_longest_message_is_charged_for() {
        let subjects = Subjects::RecordNames("t".repeat(250));
        for id in [None, Some(SchemaId::Guid([0; 16]))] {
            let text = fault(Part::Value, id, &subjects);
            assert!(size_of::<BatchIndexAndErrorMessage>() + 2 * text.len() <= REJECTION);
        }
    }
}
