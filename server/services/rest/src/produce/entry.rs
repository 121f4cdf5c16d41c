//! The records of v3, each of which names its own formats and schemas.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use corelog_client::nonblocking::{Produced, ProducerRecord};
use corelog_http_listener::{ApiError, compute};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::encode::{Encoder, Output};
use super::schema::{self, Choice, Side, Source, Strategy};
use crate::context::Context;
use crate::error::{self, Result, bad_request};
use crate::json::{Bounded, Loose, Object};
use crate::media::Embedded;
use crate::time::{self, Time};

/// A record as a request has it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry {
    /// Only in a batch.
    pub(crate) id: Option<Box<RawValue>>,
    partition_id: Option<Loose<i32>>,
    headers: Option<Bounded<Header>>,
    key: Option<Data>,
    value: Option<Data>,
    timestamp: Option<Loose<Time>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    name: String,
    value: Option<Box<RawValue>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Data {
    #[serde(rename = "type")]
    format: Option<Embedded>,
    subject: Option<String>,
    subject_name_strategy: Option<Strategy>,
    schema_id: Option<Loose<i32>>,
    schema_version: Option<Loose<i32>>,
    schema: Option<String>,
    message: Option<String>,
    data: Option<Box<RawValue>>,
}

/// The encoder that a key or value asks for.
#[derive(Debug)]
enum Wish {
    Plain(Encoder),
    Schema(Choice),
}

impl Data {
    fn wish(&self, side: Side) -> Result<Wish> {
        let refuse = |why: &str| Err(bad_request(format!("the {}: {why}", side.name())));
        if self.subject.is_some() && self.subject_name_strategy.is_some() {
            return refuse("give `subject` or `subject_name_strategy`, not both");
        }
        let language = self.format.and_then(Embedded::language);
        let source = match (self.schema_id, self.schema_version, &self.schema, language) {
            (None, None, None, None) => Source::Version(None),
            (Some(Loose(id)), None, None, None) => Source::Id(id),
            (None, Some(Loose(version)), None, None) => Source::Version(Some(version)),
            (None, None, Some(text), Some(language)) => Source::Text(language, text[..].into()),
            (None, None, Some(_), None) => {
                return refuse("`schema` needs the `type` AVRO, JSONSCHEMA or PROTOBUF");
            }
            (_, _, None, Some(_)) => {
                return refuse("this `type` needs `schema`; leave it out for a registered schema");
            }
            _ => return refuse("give only one of `schema`, `schema_id` and `schema_version`"),
        };
        let names_subject = self.subject.is_some() || self.subject_name_strategy.is_some();
        match self.format.and_then(Encoder::plain) {
            Some(_) if names_subject || source != Source::Version(None) => {
                refuse("BINARY, JSON and STRING have no schema and no subject")
            }
            Some(_) if self.message.is_some() => refuse("only PROTOBUF has a `message`"),
            Some(encoder) => Ok(Wish::Plain(encoder)),
            None => Ok(Wish::Schema(Choice {
                side,
                source,
                subject: self.subject.clone(),
                strategy: self.subject_name_strategy.unwrap_or(Strategy::Topic),
                message: self.message.clone(),
            })),
        }
    }
}

/// A record that is in the topic.
#[derive(Debug)]
pub(crate) struct Receipt {
    produced: Produced,
    /// The encoder and the size of the key and of the value, if the entry has them.
    sides: [Option<(Encoder, usize)>; 2],
}

impl Receipt {
    /// Adds the fields of a success to a response.
    pub(crate) fn describe(&self, cluster_id: &str, topic: &str, object: Object) -> Object {
        let mut object = object
            .with("cluster_id", cluster_id)
            .with("topic_name", topic)
            .with("partition_id", self.produced.partition)
            .with("offset", self.produced.offset)
            .with_some("timestamp", time::format(self.produced.timestamp));
        for (name, side) in ["key", "value"].into_iter().zip(&self.sides) {
            let Some((encoder, size)) = side else { continue };
            let chosen = encoder.chosen();
            let side = Object::new()
                .with("type", encoder.format())
                .with_some("subject", chosen.map(|chosen| &chosen.subject))
                .with_some("schema_id", chosen.map(|chosen| chosen.id))
                .with_some("schema_version", chosen.map(|chosen| chosen.version))
                .with("size", size);
            object = object.with_object(name, side);
        }
        object
    }
}

type Encoders = [Option<Encoder>; 2];

/// Produces entries together and in order. One entry's error does not affect the others.
/// `bytes` is the length of their JSON.
pub(crate) async fn produce(
    context: &Context,
    topic: &str,
    entries: Vec<Result<Entry>>,
    bytes: usize,
) -> Vec<Result<Receipt>> {
    let (count, mut known) = (entries.len(), HashMap::new());
    let mut ready = Vec::with_capacity(count);
    for entry in entries {
        ready.push(match entry {
            Ok(entry) => encoders(context, topic, &entry, &mut known).await.map(|two| (entry, two)),
            Err(error) => Err(error),
        });
    }
    let encoded = match known.is_empty() && bytes <= crate::limits::INLINE {
        true => Ok(encode_all(ready)),
        false => compute(move || encode_all(ready)).await,
    };
    let (records, outcomes) = match encoded {
        Ok(encoded) => encoded,
        Err(error) => return (0..count).map(|_| Err(error.clone())).collect(),
    };
    let mut sent = match records.is_empty() {
        true => Ok(Vec::new().into_iter()),
        false => super::send(&context.client, topic, records, bytes).await.map(Vec::into_iter),
    };
    let receipt = |outcome: Result<Sizes>| {
        let sides = outcome?;
        let results = sent.as_mut().map_err(|error| error.clone())?;
        Ok(Receipt { produced: results.next().expect("each record has a result")?, sides })
    };
    outcomes.into_iter().map(receipt).collect()
}

async fn encoders(
    context: &Context,
    topic: &str,
    entry: &Entry,
    known: &mut HashMap<Choice, Result<Encoder>>,
) -> Result<Encoders> {
    if let Some(Loose(partition @ ..0)) = entry.partition_id {
        let message = format!("there is no partition {partition}");
        return Err(ApiError::new(error::PARTITION_NOT_FOUND, message));
    }
    let wish = |data: &Option<Data>, side| data.as_ref().map(|data| data.wish(side)).transpose();
    let wishes = [wish(&entry.key, Side::Key)?, wish(&entry.value, Side::Value)?];
    let mut encoders = [None, None];
    for (encoder, wish) in encoders.iter_mut().zip(wishes) {
        *encoder = match wish {
            None => None,
            Some(Wish::Plain(encoder)) => Some(encoder),
            Some(Wish::Schema(choice)) if known.contains_key(&choice) => {
                Some(known[&choice].clone()?)
            }
            Some(Wish::Schema(choice)) => {
                let chosen = Box::pin(schema::resolve(context, topic, &choice)).await;
                let found = chosen.map(|chosen| Encoder::Schema(Arc::new(chosen)));
                Some(known.entry(choice).or_insert(found).clone()?)
            }
        };
    }
    Ok(encoders)
}

type Sizes = [Option<(Encoder, usize)>; 2];

/// The records of the valid entries, and an outcome for every entry.
fn encode_all(ready: Vec<Result<(Entry, Encoders)>>) -> (Vec<ProducerRecord>, Vec<Result<Sizes>>) {
    let mut out = Output::new(0);
    let place = |ready: Result<(Entry, Encoders)>| {
        let (entry, encoders) = ready?;
        let places = Places::encode(&entry, &encoders, &mut out)?;
        Ok((entry, encoders, places))
    };
    let placed: Vec<Result<_>> = ready.into_iter().map(place).collect();
    let (out, mut records) = (Bytes::from(out.bytes), Vec::with_capacity(placed.len()));
    let slice = |place: Option<Range<usize>>| place.map(|place| out.slice(place));
    let finish = |placed: Result<(Entry, Encoders, Places)>| {
        let (entry, [key_encoder, value_encoder], places) = placed?;
        let names = entry.headers.unwrap_or_default().0.into_iter().map(|header| header.name);
        let [key, value] = places.sides.map(slice);
        let size = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let sizes = [key_encoder.zip(Some(size(&key))), value_encoder.zip(Some(size(&value)))];
        records.push(ProducerRecord {
            partition: entry.partition_id.map(|partition| partition.0),
            timestamp: entry.timestamp.map(|Loose(time)| time.0),
            key,
            value,
            headers: names.zip(places.headers.into_iter().map(slice)).collect(),
        });
        Ok(sizes)
    };
    let outcomes = placed.into_iter().map(finish).collect();
    (records, outcomes)
}

/// Where the bytes of an entry are.
struct Places {
    sides: [Option<Range<usize>>; 2],
    headers: Vec<Option<Range<usize>>>,
}

impl Places {
    fn encode(entry: &Entry, encoders: &Encoders, out: &mut Output) -> Result<Places> {
        let mut encode = |encoder: Option<&Encoder>, data: Option<&RawValue>, what: &str| {
            encoder
                .zip(data)
                .map(|(encoder, data)| encoder.encode(data.get(), out, what))
                .transpose()
        };
        let [key, value] = [&entry.key, &entry.value].map(|side| side.as_ref()?.data.as_deref());
        let sides = [
            encode(encoders[0].as_ref(), key, "the key")?,
            encode(encoders[1].as_ref(), value, "the value")?,
        ];
        let headers = entry.headers.iter().flat_map(|headers| &headers.0).map(|header| {
            encode(Some(&Encoder::Binary), header.value.as_deref(), "the value of a header")
        });
        Ok(Places { sides, headers: headers.collect::<Result<_>>()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json;

    #[test]
    fn only_some_fields_about_the_schema_go_together() {
        for (data, expected) in [
            (r#"{"type":"STRING"}"#, "Plain(String)"),
            ("{}", "Version(None)"),
            (r#"{"schema_id":3,"subject":"s"}"#, "Id(3)"),
            (r#"{"schema_version":2}"#, "Version(Some(2))"),
            (r#"{"type":"JSONSCHEMA","schema":"{}"}"#, "Text(Json"),
            (r#"{"type":"AVRO","schema_id":3}"#, "leave it out"),
            (r#"{"schema":"{}"}"#, "needs the `type`"),
            (r#"{"schema_id":3,"schema_version":2}"#, "only one of"),
            (r#"{"type":"JSON","schema_id":3}"#, "have no schema"),
            (r#"{"subject":"s","subject_name_strategy":"TOPIC_NAME"}"#, "not both"),
        ] {
            let wish = json::parse::<Data>(data.as_bytes()).expect(data).wish(Side::Value);
            assert!(format!("{wish:?}").contains(expected), "{data}: {wish:?}");
        }
    }
}
