//! A schema as a request brings it, and parsed.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use corelog_http_listener::ApiError;
use corelog_schema::limits::SCHEMA_BYTES;
use corelog_schema::skim::without_layout;
use corelog_schema::{Format, Schema, SchemaError};

use crate::catalog::{Catalog, Closure};
use crate::config::{Config, Level};
use crate::contract::Contract;
use crate::definition::{Definition, Guid, Reference};
use crate::error::{self, Code, Result};
use crate::subject;

/// The pairs of a new and an old schema in which a request has found no fault at a level.
pub(crate) type Passed = Mutex<HashSet<(Guid, Guid, Level)>>;

/// The body of a registration, a lookup or a compatibility check.
#[derive(Clone, Debug, Default)]
pub(crate) struct Draft {
    pub(crate) format: Format,
    /// Empty in a registration that changes only the metadata or the rules.
    pub(crate) text: String,
    pub(crate) references: Vec<Reference>,
    pub(crate) contract: Contract,
    /// The id of an imported schema.
    pub(crate) id: Option<i32>,
    /// 0 accepts any version that has the schema, and -1 only the latest.
    pub(crate) version: i32,
    pub(crate) normalize: bool,
    /// Skips the compatibility check.
    pub(crate) force: bool,
    /// How far the request's compatibility check has come.
    pub(crate) passed: Arc<Passed>,
}

/// A draft in its subject's context.
#[derive(Clone, Debug)]
pub(crate) struct Parsed {
    /// Another registry may have stored a text that our parsers refuse.
    pub(crate) schema: Result<Arc<dyn Schema>>,
    pub(crate) is_normalized: bool,
    /// What would be stored.
    pub(crate) definition: Arc<Definition>,
    /// The text that Karapace would have stored, if the text is JSON.
    pub(crate) sorted: Option<Arc<str>>,
}

impl Draft {
    pub(crate) fn is_empty(&self) -> bool {
        self.text.trim().is_empty()
    }

    /// Parses by the lenient rules for a schema that may be stored already.
    pub(crate) fn parse_known(
        &self,
        catalog: &Catalog,
        subject: &str,
        config: &Config,
    ) -> Result<Parsed> {
        self.parse(catalog, subject, self.normalize || config.normalize == Some(true))
    }

    /// Parses by the strict rules for a new schema, unless the config turns them off. A schema may
    /// keep the fault of its subject's latest version.
    pub(crate) fn parse_new(
        &self,
        catalog: &Catalog,
        subject: &str,
        config: &Config,
    ) -> Result<Parsed> {
        let default = catalog.read().defaults.validates_new_schemas;
        let is_strict = config.validate_new_schemas.unwrap_or(default);
        let parsed = self.parse_known(catalog, subject, config)?;
        let parsed = self.with_winners_first(catalog, subject, parsed, !is_strict)?;
        let fault = |schema: &Result<Arc<dyn Schema>>| match schema {
            Ok(schema) if is_strict => check_strictly(&**schema).err(),
            schema => schema.as_ref().err().cloned(),
        };
        let Some(own) = fault(&parsed.schema) else { return Ok(parsed) };
        let latest = catalog.read().version(subject, None, false);
        let inherited =
            latest.and_then(|latest| fault(&parse(catalog, &catalog.closure(&latest).ok()?)));
        let may_inherit = match parsed.schema {
            Ok(_) => config.validate_new_schemas.is_none(),
            Err(_) => config.validate_new_schemas != Some(true) && parsed.is_well_formed(),
        };
        match inherited {
            Some(inherited) if may_inherit && is_same_fault(&own, &inherited) => Ok(parsed),
            _ => Err(own),
        }
    }

    /// Where references disagree on a version, orders them so that every client takes the same.
    fn with_winners_first(
        &self,
        catalog: &Catalog,
        subject: &str,
        parsed: Parsed,
        with_deleted: bool,
    ) -> Result<Parsed> {
        let definition = Arc::clone(&parsed.definition);
        let closure = Closure::of(&catalog.read(), subject, definition, with_deleted)?;
        let mut references = parsed.definition.references.to_vec();
        references.sort_by_cached_key(|one| closure.dependencies.rank(&one.name));
        if references.iter().all(|one| closure.dependencies.rank(&one.name).is_none()) {
            return Ok(parsed);
        }
        let ordered = self.parse_with(catalog, subject, &references, parsed.is_normalized);
        Ok(if ordered.schema.is_ok() { ordered } else { parsed })
    }

    /// References may be soft-deleted.
    pub(crate) fn parse(
        &self,
        catalog: &Catalog,
        subject: &str,
        normalize: bool,
    ) -> Result<Parsed> {
        if self.is_empty() {
            return Code::InvalidSchema.refuse("Empty schema: the field 'schema' needs a text.");
        }
        let mut references = self.references.clone();
        for reference in references.iter_mut().filter(|reference| reference.version == -1) {
            let target = subject::within(subject::context(subject), &reference.subject);
            let latest = catalog.read().version(&target, None, false);
            reference.version = latest.map_or(-1, |latest| latest.version.number);
        }
        let mut parsed = self.parse_with(catalog, subject, &references, normalize);
        if normalize {
            references.sort_by(|a, b| (&a.subject, a.version).cmp(&(&b.subject, b.version)));
            references.dedup();
            parsed.definition = self.definition(&parsed.definition.text, &references);
        }
        Ok(parsed)
    }

    fn parse_with(
        &self,
        catalog: &Catalog,
        subject: &str,
        references: &[Reference],
        is_normalized: bool,
    ) -> Parsed {
        let given = Definition::new(self.format, &self.text, references, Contract::default());
        let closure = Closure::of(&catalog.read(), subject, Arc::new(given), true);
        let schema = closure.and_then(|closure| parse(catalog, &closure));
        let text = match &schema {
            Ok(schema) if is_normalized => schema.normalized(),
            Ok(schema) => schema.canonical(),
            Err(_) => self.text.clone(),
        };
        let sorted = schema.as_ref().ok().and_then(|_| sorted(self.format, &self.text));
        let (definition, sorted) = (self.definition(&text, references), sorted.map(Arc::from));
        Parsed { schema, is_normalized, definition, sorted }
    }

    fn definition(&self, text: &str, references: &[Reference]) -> Arc<Definition> {
        Arc::new(Definition::new(self.format, text, references, self.contract.clone()))
    }

    /// The draft's metadata and rules, or else those of the latest version, between the config's
    /// defaults and overrides.
    pub(crate) fn merged_contract(&self, config: &Config, latest: &Contract) -> Contract {
        let own = Contract {
            metadata: self.contract.metadata.as_ref().or(latest.metadata.as_ref()).cloned(),
            rule_set: self.contract.rule_set.as_ref().or(latest.rule_set.as_ref()).cloned(),
        };
        config.defaults().below(own).below(config.overrides())
    }
}

fn parse(catalog: &Catalog, closure: &Closure) -> Result<Arc<dyn Schema>> {
    catalog.parse(closure).map_err(|error| invalid(closure.definition.format, &error))
}

fn invalid(format: Format, error: &SchemaError) -> ApiError {
    error::of_schema(&format!("Invalid schema of type {}", format.name()), error)
}

fn check_strictly(schema: &dyn Schema) -> Result<()> {
    schema.validate_new().map_err(|error| {
        let mut error = invalid(schema.format(), &error);
        error.message += ". If a connector generates the schema, set validateNewSchemas to false \
                          in the config of the subject or the registry.";
        error
    })
}

/// Lines and columns may have moved.
fn is_same_fault(one: &ApiError, other: &ApiError) -> bool {
    let words = |error: &ApiError| error.message.replace(|c: char| c.is_ascii_digit(), "");
    words(one) == words(other)
}

impl Parsed {
    /// Whether the text is at least JSON, or Protobuf's blocks.
    pub(super) fn is_well_formed(&self) -> bool {
        let Definition { format, text, .. } = &*self.definition;
        text.len() <= SCHEMA_BYTES && without_layout(*format, text).is_some()
    }

    pub(crate) fn with_contract(&self, contract: Contract) -> Parsed {
        let Definition { format, text, references, .. } = &*self.definition;
        let definition = Arc::new(Definition::new(*format, text, references, contract));
        Parsed { definition, ..self.clone() }
    }
}

/// A JSON text with sorted keys and without white space.
pub(super) fn sorted(format: Format, text: &str) -> Option<String> {
    (format != Format::Protobuf).then(|| without_layout(format, text)).flatten()
}
