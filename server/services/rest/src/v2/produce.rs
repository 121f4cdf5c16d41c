//! Produce in v2: many records of one format in a request.

use std::ops::Range;
use std::sync::Arc;

use axum::http::StatusCode;
use bytes::Bytes;
use corelog_client::nonblocking::{Produced, ProducerRecord};
use corelog_http_listener::{ApiError, compute, reserve};
use corelog_schema::Format;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::admin::topics;
use crate::call::{Call, Reply, unsupported};
use crate::error::{self, Result, bad_request};
use crate::json::{self, Bounded, Loose};
use crate::media::{Embedded, V2_FORMATS};
use crate::produce::encode::{Encoder, Output};
use crate::produce::schema::{self, Choice, Side, Source, Strategy};
use crate::produce::{check_topic, send};
use crate::{limits, upload};

/// The memory of a record beside its bytes, from the parser to the response.
const RECORD_OVERHEAD: usize = 512;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request<'a> {
    #[serde(borrow)]
    records: Option<Bounded<Entry<'a>>>,
    key_schema: Option<String>,
    key_schema_id: Option<Loose<i32>>,
    value_schema: Option<String>,
    value_schema_id: Option<Loose<i32>>,
    key_message: Option<String>,
    value_message: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    partition: Option<Loose<i32>>,
}

/// A record's partition, and the places of its key and value in a text.
type Placed = (Option<i32>, [Option<Range<usize>>; 2]);

/// A request whose keys and values are still JSON in its body.
struct Parsed {
    body: Bytes,
    records: Vec<Placed>,
    /// The id and the text of the keys' schema and of the values' schema.
    schemas: [(Option<i32>, Option<String>); 2],
    messages: [Option<String>; 2],
}

pub(crate) async fn records(call: Call) -> Reply {
    let format = match call.content_type() {
        None => Embedded::Binary,
        Some(given) => Embedded::from_media_type(given).ok_or_else(|| {
            unsupported(given, &format!("one of {}", V2_FORMATS.map(|row| row.2).join(", ")))
        })?,
    };
    let topic = call.path("topic_name");
    let partition = call.has("partition_id").then(|| call.id("partition_id")).transpose()?;
    let body = upload::read(&call).await?.into_bytes();
    check_topic(topic)?;
    if let Some(index) = partition {
        Box::pin(check_partition(&call, topic, index)).await?;
    }
    let (bytes, is_small) = (body.len(), body.len() <= limits::INLINE);
    let mut parsed = if is_small { parse(body)? } else { compute(|| parse(body)).await?? };
    if format != Embedded::Protobuf && parsed.messages.iter().any(Option::is_some) {
        return Err(bad_request("key_message and value_message need the format protobuf"));
    }
    // The encoded records, and their batches.
    let _share = reserve(2 * bytes + RECORD_OVERHEAD * parsed.records.len()).await?;
    let encoders = match format.language() {
        Some(language) => Box::pin(encoders(&call, language, &mut parsed)).await?,
        None => [Encoder::plain(format), Encoder::plain(format)],
    };
    let ids = encoders.each_ref().map(|encoder| Some(encoder.as_ref()?.chosen()?.id));
    let records = match is_small && ids == [None, None] {
        true => encode(parsed, &encoders, partition)?,
        false => compute(move || encode(parsed, &encoders, partition)).await??,
    };

    let count = records.len();
    let results = match send(call.client(), topic, records, bytes).await {
        Ok(results) => results,
        Err(error) if error.code == error::UNKNOWN_TOPIC_OR_PARTITION => {
            return Err(ApiError::new(error::TOPIC_NOT_FOUND, error.message));
        }
        // Confluent reports a denial for each record.
        Err(error) if error.code == error::NOT_AUTHORIZED => vec![Err(error); count],
        Err(error) => return Err(error),
    };
    let is_denial =
        |result: &Result<_>| matches!(result, Err(it) if it.code == error::NOT_AUTHORIZED);
    let status = if results.iter().any(is_denial) { StatusCode::FORBIDDEN } else { StatusCode::OK };
    call.reply(status, response(&results, ids))
}

fn parse(body: Bytes) -> Result<Parsed> {
    let request = json::parse::<Request<'_>>(&body)?;
    let entries = request.records.unwrap_or_default().0;
    if entries.is_empty() {
        return Err(ApiError::new(error::UNPROCESSABLE, "`records` must have at least one record"));
    }
    let place = |raw: &RawValue| {
        let start = raw.get().as_ptr().addr() - body.as_ptr().addr();
        start..start + raw.get().len()
    };
    let number = |loose: Option<Loose<i32>>| loose.map(|loose| loose.0);
    let records =
        Vec::from_iter(entries.iter().map(|entry| {
            (number(entry.partition), [entry.key.map(place), entry.value.map(place)])
        }));
    let schemas = [
        (number(request.key_schema_id), request.key_schema),
        (number(request.value_schema_id), request.value_schema),
    ];
    let messages = [request.key_message, request.value_message];
    Ok(Parsed { body, records, schemas, messages })
}

async fn encoders(
    call: &Call,
    language: Format,
    parsed: &mut Parsed,
) -> Result<[Option<Encoder>; 2]> {
    let sides =
        [(Side::Key, error::KEY_SCHEMA_MISSING), (Side::Value, error::VALUE_SCHEMA_MISSING)];
    // Nothing is registered for a request that lacks a schema.
    let mut choices = [None, None];
    for (index, (side, missing)) in sides.into_iter().enumerate() {
        let name = side.name();
        let source = match std::mem::take(&mut parsed.schemas[index]) {
            (Some(_), Some(_)) => {
                return Err(bad_request(format!(
                    "give {name}_schema or {name}_schema_id, not both"
                )));
            }
            (Some(id), None) => Source::Id(id),
            (None, Some(text)) => Source::Text(language, text.into()),
            (None, None) if parsed.records.iter().all(|record| record.1[index].is_none()) => {
                continue;
            }
            (None, None) => {
                let message =
                    format!("a record has a {name}; give {name}_schema or {name}_schema_id");
                return Err(ApiError::new(missing, message));
            }
        };
        let (strategy, message) = (Strategy::Topic, parsed.messages[index].take());
        choices[index] = Some(Choice { side, source, subject: None, strategy, message });
    }
    let mut encoders = [None, None];
    for (encoder, choice) in encoders.iter_mut().zip(choices) {
        let Some(choice) = choice else { continue };
        let chosen = schema::resolve(&call.context, call.path("topic_name"), &choice).await?;
        let (id, own) = (chosen.id, chosen.schema.format());
        if own != language {
            let message = format!("schema {id} is {}, unlike the Content-Type", own.name());
            return Err(ApiError::new(error::SCHEMA_UNUSABLE, message));
        }
        *encoder = Some(Encoder::Schema(Arc::new(chosen)));
    }
    Ok(encoders)
}

/// All records or none. `partition` is that of records which name none.
fn encode(
    mut parsed: Parsed,
    encoders: &[Option<Encoder>; 2],
    partition: Option<i32>,
) -> Result<Vec<ProducerRecord>> {
    let text = str::from_utf8(&parsed.body).map_err(|_| bad_request("the body is not UTF-8"))?;
    let mut out = Output::new(text.len());
    for (index, (_, places)) in parsed.records.iter_mut().enumerate() {
        for ((place, encoder), name) in places.iter_mut().zip(encoders).zip(["key", "value"]) {
            let (Some(place), Some(encoder)) = (place, encoder) else { continue };
            let what = format_args!("records[{index}].{name}");
            *place = encoder.encode(&text[place.clone()], &mut out, what)?;
        }
    }
    let out = Bytes::from(out.bytes);
    let records = parsed.records.into_iter().map(|(own, places)| {
        let [key, value] = places.map(|place| place.map(|place| out.slice(place)));
        let partition = own.or(partition);
        ProducerRecord { partition, timestamp: None, key, value, headers: Vec::new() }
    });
    Ok(records.collect())
}

/// A topic that does not exist may still be created by the produce.
async fn check_partition(call: &Call, topic: &str, index: i32) -> Result<()> {
    if topics::has_partition(call.client(), topic, index).await.unwrap_or(true) {
        return Ok(());
    }
    match topics::partition(call.client(), topic, index, error::PARTITION_NOT_FOUND).await {
        Err(error) if error.code == error::PARTITION_NOT_FOUND => Err(error),
        _ => Ok(()),
    }
}

fn response(results: &[Result<Produced>], ids: [Option<i32>; 2]) -> Vec<u8> {
    let mut out = Vec::with_capacity(80 * (results.len() + 1));
    out.extend_from_slice(br#"{"offsets":["#);
    for result in results {
        out.extend_from_slice(br#"{"partition":"#);
        match result {
            Ok(produced) => {
                json::write(&mut out, &produced.partition);
                out.extend_from_slice(br#","offset":"#);
                json::write(&mut out, &produced.offset);
                out.extend_from_slice(br#","error_code":null,"error":null},"#);
            }
            Err(error) => {
                out.extend_from_slice(br#"null,"offset":null,"error_code":"#);
                json::write(&mut out, &record_code(error));
                out.extend_from_slice(br#","error":"#);
                json::write(&mut out, &error.message);
                out.extend_from_slice(b"},");
            }
        }
    }
    assert_eq!(out.pop(), Some(b','), "a request has records");
    out.extend_from_slice(br#"],"key_schema_id":"#);
    json::write(&mut out, &ids[0]);
    out.extend_from_slice(br#","value_schema_id":"#);
    json::write(&mut out, &ids[1]);
    out.push(b'}');
    out
}

/// A record's code says only whether to try again.
fn record_code(error: &ApiError) -> u32 {
    match error.code {
        error::NOT_AUTHORIZED => error::NOT_AUTHORIZED,
        error::RETRIABLE | error::UNAVAILABLE | error::TOO_MANY => error::RETRIABLE,
        _ => error::KAFKA_FAILED,
    }
}
