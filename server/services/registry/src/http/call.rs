//! A request to a route: its parameters and its body.

use std::sync::{Arc, OnceLock};

use corelog_client::nonblocking::Caller;
use corelog_http_listener::Charged;
use corelog_schema::Format;
use corelog_schema::limits::REFERENCES;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::routes::{Path, Route};
use crate::access::{Access, Page};
use crate::contract::{Contract, Metadata, RuleSet};
use crate::decide::draft::Draft;
use crate::definition::Reference;
use crate::error::{Code, Result};
use crate::lenient::{ObjectOnly, integer, or_default};
use crate::limits::STRUCTURE_BYTES;
use crate::registry::Registry;
use crate::state::ledger::structure_bytes;
use crate::subject::{self, DEFAULT_CONTEXT};

pub(super) struct Call {
    pub(super) registry: Arc<Registry>,
    pub(super) caller: Caller,
    pub(super) route: &'static Route,
    pub(super) path: Path,
    pub(super) query: Vec<(String, String)>,
    /// Keeps its share of the memory budget for what is parsed from it.
    pub(super) body: Charged,
    /// Where the list continues, if the response has only a part of it.
    pub(super) next_offset: OnceLock<usize>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SchemaRequest {
    #[serde(deserialize_with = "or_default")]
    schema: String,
    #[serde(deserialize_with = "or_default")]
    schema_type: String,
    #[serde(deserialize_with = "or_default")]
    references: Vec<ReferenceRequest>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
    #[serde(deserialize_with = "integer")]
    id: Option<i32>,
    #[serde(deserialize_with = "integer")]
    version: Option<i32>,
    #[serde(deserialize_with = "or_default")]
    schema_tags_to_add: Vec<IgnoredAny>,
    #[serde(deserialize_with = "or_default")]
    schema_tags_to_remove: Vec<IgnoredAny>,
    #[serde(deserialize_with = "or_default")]
    propagate_schema_tags: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReferenceRequest {
    name: Option<String>,
    subject: Option<String>,
    #[serde(deserialize_with = "integer")]
    version: Option<i32>,
    #[serde(flatten)]
    _object: ObjectOnly,
}

impl Call {
    pub(super) fn access(&self) -> Access<'_> {
        self.registry.access(&self.caller)
    }

    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.path.parameter(self.route, name)
    }

    /// A subject, a scope or a prefix, in the context of the path.
    pub(super) fn qualify(&self, name: &str) -> String {
        subject::within(self.path.context.as_deref().unwrap_or(DEFAULT_CONTEXT), name)
    }

    /// The path's subject. Without one, the scope of the path's context or of the registry.
    pub(super) fn subject(&self) -> String {
        self.qualify(self.parameter("{subject}").unwrap_or_default())
    }

    /// `None` is the latest.
    pub(super) fn version(&self) -> Result<Option<i32>> {
        let text = self.parameter("{version}").expect("the route has a version");
        match text.trim().parse() {
            Ok(number @ 1..) => Ok(Some(number)),
            Ok(-1) => Ok(None),
            _ if text.trim().eq_ignore_ascii_case("latest") => Ok(None),
            // Clients match the start of this message.
            _ => Code::InvalidVersion.refuse(format!(
                "The specified version '{text}' is not a valid version id. Use 'latest' or a \
                 number from 1 to {}.",
                i32::MAX
            )),
        }
    }

    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// A parameter that the route does not document is absent.
    pub(super) fn text(&self, name: &'static str) -> Option<&str> {
        self.all(name).next().filter(|_| self.route.query.split(' ').any(|known| known == name))
    }

    pub(super) fn flag(&self, name: &'static str) -> Result<bool> {
        match self.text(name).unwrap_or_default() {
            text if text.eq_ignore_ascii_case("true") => Ok(true),
            text if text.eq_ignore_ascii_case("false") || text.is_empty() => Ok(false),
            text => Code::BadRequest.refuse(format!("'{name}' is true or false, not '{text}'.")),
        }
    }

    /// A `limit` that is absent, 0 or negative is `default_limit`.
    pub(super) fn page(&self, default_limit: usize) -> Result<Page> {
        let number = |name: &'static str| match self.text(name).unwrap_or_default() {
            "" => Ok(0),
            text => text.parse::<i32>().map_err(|_| {
                Code::BadRequest.error(format!("'{name}' must be an int32, not '{text}'."))
            }),
        };
        let offset = usize::try_from(number("offset")?);
        let offset = offset.map_err(|_| Code::BadRequest.error("'offset' cannot be negative."))?;
        let limit = usize::try_from(number("limit")?).ok().filter(|limit| *limit > 0);
        Ok(Page { offset, limit: limit.unwrap_or(default_limit) })
    }

    /// Cuts the entries of [`Page::and_next`] to the page, and notes if the list continues.
    pub(super) fn cut<T>(&self, page: Page, mut entries: Vec<T>) -> Vec<T> {
        if entries.len() > page.limit {
            entries.truncate(page.limit);
            self.next_offset.get_or_init(|| page.offset + page.limit);
        }
        entries
    }

    pub(super) fn json<T: DeserializeOwned>(&self) -> Result<T> {
        let invalid = |error| Code::BadRequest.error(format!("Invalid request body: {error}."));
        match self.body.trim_ascii() {
            b"" | b"null" => Code::NoBody.refuse("The request needs a JSON object as its body."),
            body @ [b'{', ..] if structure_bytes(body) > STRUCTURE_BYTES => {
                serde_json::from_slice::<IgnoredAny>(body).map_err(invalid)?;
                Code::TooLarge.refuse(format!(
                    "The body's entries take more than {STRUCTURE_BYTES} bytes of memory. Use \
                     fewer properties, tags or rules."
                ))
            }
            body @ [b'{', ..] => serde_json::from_slice(body).map_err(invalid),
            _ => Code::BadRequest.refuse("Invalid request body: expected a JSON object."),
        }
    }

    pub(super) fn draft(&self) -> Result<Draft> {
        let request: SchemaRequest = self.json()?;
        let changes_tags = request.schema_tags_to_add.len() + request.schema_tags_to_remove.len();
        if changes_tags > 0 || request.propagate_schema_tags {
            return Code::NotPermitted.refuse(
                "Corelog does not support schemaTagsToAdd, schemaTagsToRemove and \
                 propagateSchemaTags. Write the tags into the schema, or into metadata.tags.",
            );
        }
        let name = if request.schema_type.is_empty() { "AVRO" } else { &request.schema_type };
        let format = Format::from_name(name).ok_or_else(|| {
            let why = format!("Invalid schema type '{name:.40}'. Use AVRO, PROTOBUF or JSON.");
            Code::InvalidSchema.error(why)
        })?;
        if request.references.len() > REFERENCES {
            let count = request.references.len();
            let why = format!("The schema has {count} references, and the limit is {REFERENCES}.");
            return Code::TooLarge.refuse(why);
        }
        let version = request.version.unwrap_or(0);
        if version < -1 {
            return Code::InvalidVersion.refuse(format!("The version {version} is not valid."));
        }
        request.rule_set.as_ref().map(RuleSet::check).transpose()?;
        let references = request.references.into_iter().map(ReferenceRequest::complete);
        Ok(Draft {
            format,
            text: request.schema,
            references: references.collect::<Result<_>>()?,
            contract: Contract { metadata: request.metadata, rule_set: request.rule_set },
            id: request.id.filter(|id| *id >= 0),
            version,
            normalize: self.flag("normalize")?,
            force: self.flag("force")?,
            passed: Arc::default(),
        })
    }
}

impl ReferenceRequest {
    fn complete(self) -> Result<Reference> {
        let (Some(name), Some(subject), Some(version)) = (self.name, self.subject, self.version)
        else {
            let why = "Invalid schema: each reference needs a name, a subject and a version.";
            return Code::InvalidSchema.refuse(why);
        };
        subject::check(&subject).map_err(|error| {
            Code::InvalidSchema.error(format!("Invalid reference '{name:.200}': {}", error.message))
        })?;
        Ok(Reference { name, subject, version })
    }
}
