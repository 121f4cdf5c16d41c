//! A schema as a request brings it, and parsed.

use std::sync::Arc;

use corelog_schema::json::Json;
use corelog_schema::{Format, Schema};

use crate::catalog::{Catalog, Closure};
use crate::config::Config;
use crate::contract::Contract;
use crate::definition::{Definition, Reference};
use crate::error::{self, Code, Result};
use crate::subject;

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
}

/// A draft that is valid in its subject's context.
#[derive(Clone, Debug)]
pub(crate) struct Parsed {
    pub(crate) schema: Arc<dyn Schema>,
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
        self.parse(catalog, subject, self.normalize || config.normalize == Some(true), false)
    }

    /// Parses by the strict rules for a new schema, unless the config turns them off.
    pub(crate) fn parse_new(
        &self,
        catalog: &Catalog,
        subject: &str,
        config: &Config,
    ) -> Result<Parsed> {
        let normalize = self.normalize || config.normalize == Some(true);
        self.parse(catalog, subject, normalize, config.validate_new_schemas != Some(false))
    }

    /// Without `is_strict`, references may be soft-deleted.
    pub(crate) fn parse(
        &self,
        catalog: &Catalog,
        subject: &str,
        normalize: bool,
        is_strict: bool,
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
        let given = Definition::new(self.format, &self.text, &references, Contract::default());
        let closure = Closure::of(&catalog.read(), subject, Arc::new(given), !is_strict)?;
        let invalid = format!("Invalid schema of type {}", self.format.name());
        let schema = catalog.parse(&closure).map_err(|error| error::of_schema(&invalid, &error))?;
        if is_strict {
            schema.validate_new().map_err(|error| error::of_schema(&invalid, &error))?;
        }
        let text = if normalize { schema.normalized() } else { schema.canonical() };
        if normalize {
            references.sort_by(|a, b| (&a.subject, a.version).cmp(&(&b.subject, b.version)));
            references.dedup();
        }
        let definition = Definition::new(self.format, &text, &references, self.contract.clone());
        let sorted = sorted(self.format, &self.text).map(Arc::from);
        Ok(Parsed { schema, definition: Arc::new(definition), sorted })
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

impl Parsed {
    pub(crate) fn with_contract(&self, contract: Contract) -> Parsed {
        let Definition { format, text, references, .. } = &*self.definition;
        let definition = Arc::new(Definition::new(*format, text, references, contract));
        Parsed { definition, ..self.clone() }
    }
}

/// A JSON text with sorted keys and without white space.
pub(super) fn sorted(format: Format, text: &str) -> Option<String> {
    if format == Format::Protobuf {
        return None;
    }
    let mut json = Json::parse(text).ok()?;
    json.sort_keys();
    Some(json.to_string())
}
