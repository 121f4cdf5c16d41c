//! Finds or registers the schema that a produce request names.

use std::sync::Arc;

use axum::http::StatusCode;
use corelog_http_listener::{ApiError, compute};
use corelog_schema::framing::SchemaId;
use corelog_schema::{Format, Schema};
use serde::Deserialize;

use crate::context::Context;
use crate::error::{self, Result, bad_request, brief};

/// The half of a record that is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Side {
    Key,
    Value,
}

impl Side {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Side::Key => "key",
            Side::Value => "value",
        }
    }
}

/// How the subject follows from the topic and the schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize)]
pub(crate) enum Strategy {
    #[serde(rename = "TOPIC_NAME")]
    Topic,
    #[serde(rename = "RECORD_NAME")]
    Record,
    #[serde(rename = "TOPIC_RECORD_NAME")]
    TopicRecord,
}

/// How a request names its schema.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Source {
    Id(i32),
    /// `None` is the latest version.
    Version(Option<i32>),
    Text(Format, Arc<str>),
}

/// Everything that a request says about a schema.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Choice {
    pub(crate) side: Side,
    pub(crate) source: Source,
    pub(crate) subject: Option<String>,
    pub(crate) strategy: Strategy,
    /// A Protobuf message other than the first.
    pub(crate) message: Option<String>,
}

/// A schema as a version of a subject.
#[derive(Debug)]
pub(crate) struct Chosen {
    pub(crate) subject: String,
    pub(crate) id: i32,
    pub(crate) version: i32,
    pub(crate) schema: Arc<dyn Schema>,
    pub(crate) message: Option<String>,
}

/// Asks the registry, and registers a schema that is given as text if it is new.
pub(crate) async fn resolve(context: &Context, topic: &str, choice: &Choice) -> Result<Chosen> {
    let Context { caller, registry, .. } = context;
    let subject = match &choice.subject {
        Some(subject) => subject.clone(),
        None => subject(context, topic, choice).await?,
    };
    let found = match &choice.source {
        Source::Id(id) => registry.version_of(caller, &subject, *id).await,
        Source::Version(version) => registry.version(caller, &subject, *version).await,
        // A lookup needs fewer rights, and works while the registry is read-only.
        Source::Text(format, text) => {
            match Box::pin(registry.look_up(caller, &subject, *format, text)).await {
                Err(error) if error.status == StatusCode::NOT_FOUND => {
                    Box::pin(registry.register(caller, &subject, *format, text)).await
                }
                found => found,
            }
        }
    };
    let found = found.map_err(|error| refusal(choice, error))?;
    if let Some(rule) = &found.writers_rule {
        let message = format!(
            "the {}'s schema has the rule `{}`, which may encrypt or check fields, and the proxy \
             runs no rules; use Confluent's serializer",
            choice.side.name(),
            brief(rule)
        );
        return Err(ApiError::new(error::SCHEMA_UNUSABLE, message));
    }
    let message = message(choice, &*found.schema)?;
    Ok(Chosen { subject, id: found.id, version: found.version, schema: found.schema, message })
}

/// The full name of the message that the request names.
fn message(choice: &Choice, schema: &dyn Schema) -> Result<Option<String>> {
    let found = choice.message.as_deref().map(|name| schema.find_message(name)).transpose();
    found
        .map_err(|why| bad_request(format!("the {}'s message: {}", choice.side.name(), brief(why))))
}

async fn subject(context: &Context, topic: &str, choice: &Choice) -> Result<String> {
    if choice.strategy == Strategy::Topic {
        return Ok(format!("{topic}-{}", choice.side.name()));
    }
    let schema = match choice.source.clone() {
        Source::Id(id) => {
            let found = context.registry.schema_by_id(&context.caller, SchemaId::Id(id), None);
            found.await.map_err(|error| refusal(choice, error))?
        }
        Source::Text(format, text) => {
            let parsed = compute(move || corelog_schema::parse(format, &text, &[])).await?;
            parsed.map_err(|why| refusal(choice, ApiError::new(INVALID, why.to_string())))?
        }
        Source::Version(_) => {
            return Err(bad_request("this subject_name_strategy needs `schema` or `schema_id`"));
        }
    };
    let unnamed = || bad_request("this subject_name_strategy needs a schema with a name or title");
    let name = message(choice, &*schema)?.or_else(|| schema.record_name()).ok_or_else(unnamed)?;
    Ok(if choice.strategy == Strategy::Record { name } else { format!("{topic}-{name}") })
}

/// The registry's code for an invalid schema.
const INVALID: u32 = 42201;

/// The registry's codes mean other things in the proxy.
fn refusal(choice: &Choice, error: ApiError) -> ApiError {
    let code = match (&choice.source, error.status) {
        (_, StatusCode::FORBIDDEN) => error::NOT_AUTHORIZED,
        (_, status) if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => {
            return error;
        }
        (Source::Version(Some(_)), _) => error::BAD_REQUEST,
        _ if error.code == INVALID => error::INVALID_SCHEMA,
        _ => error::SCHEMA_UNUSABLE,
    };
    let side = choice.side.name();
    ApiError::new(code, format!("the {side}'s schema cannot be used: {}", brief(error.message)))
}
