//! Checks a schema against the versions that its subject's level names.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use corelog_schema::{Incompatibility, Schema};

use super::draft::{Draft, Parsed};
use crate::catalog::Catalog;
use crate::config::{self, Config, Level};
use crate::contract::Contract;
use crate::error::{self, Code, Result};
use crate::limits::CHECK_TIME;
use crate::state::{Entry, Version};

/// Characters of the old schema in a refusal.
const QUOTED_CHARS: usize = 10_240;

/// `POST /compatibility/...`: why the draft would be refused, against `only` one version or as
/// the level demands.
pub(crate) fn test(
    catalog: &Catalog,
    subject: &str,
    draft: &Draft,
    only: Option<&Version>,
) -> Result<Vec<String>> {
    let config = catalog.read().effective_config(subject);
    let parsed = draft.parse_new(catalog, subject, &config)?;
    let latest = catalog.read().version(subject, None, false);
    let inherited = latest.as_ref().map_or(Contract::NONE, |at| at.version.definition.contract());
    let parsed = parsed.with_contract(draft.merged_contract(&config, inherited));
    check(catalog, subject, &config, &parsed, only)
}

/// The messages of a refusal, in the form of Confluent's. Empty if the schema is compatible.
pub(super) fn check(
    catalog: &Catalog,
    subject: &str,
    config: &Config,
    parsed: &Parsed,
    only: Option<&Version>,
) -> Result<Vec<String>> {
    let (level, started) = (config.level(), Instant::now());
    let group = config.compatibility_group.as_deref();
    let is_in_group = |version: &&Version| {
        let (old, new) = (version.definition.contract(), parsed.definition.contract());
        group.is_none_or(|group| old.property(group) == new.property(group))
    };
    let count = if level.is_transitive() { usize::MAX } else { usize::from(level != Level::None) };
    let (latest, earlier) = {
        let state = catalog.read();
        let all = state.subject(subject).filter(|_| only.is_none());
        let versions = || only.into_iter().chain(all.into_iter().flat_map(|all| all.live()));
        let earlier = Vec::from_iter(versions().filter(is_in_group).take(count).cloned());
        (versions().next().cloned(), earlier)
    };
    let validates_fields = config.validate_fields == Some(true);
    let mut messages = Vec::new();
    if validates_fields {
        messages = check_reserved(parsed, latest.as_ref());
    }
    let subject = Arc::<str>::from(subject);
    for (checked, version) in earlier.into_iter().enumerate() {
        if started.elapsed() > CHECK_TIME {
            return Code::TooLarge.refuse(format!(
                "The check against {checked} versions of '{subject}' reached the limit of \
                 {CHECK_TIME:?}. Delete old versions, or use a level that is not transitive."
            ));
        }
        let entry = Entry { subject: Arc::clone(&subject), version };
        let faults = check_pair(catalog, level, &*parsed.schema, &entry)?;
        if !faults.is_empty() {
            messages.extend(faults);
            messages.push(format!("{{oldSchemaVersion: {}}}", entry.version.number));
            let old = &entry.version.definition.text;
            messages.push(format!("{{oldSchema: '{old:.QUOTED_CHARS$}'}}"));
            break;
        }
    }
    if !messages.is_empty() {
        let level = config::name(level);
        messages
            .push(format!("{{validateFields: '{validates_fields}', compatibility: '{level}'}}"));
    }
    Ok(messages)
}

fn check_pair(
    catalog: &Catalog,
    level: Level,
    new: &dyn Schema,
    entry: &Entry,
) -> Result<Vec<String>> {
    let format = entry.version.definition.format;
    if format != new.format() {
        let (old, new) = (format.name(), new.format().name());
        let why = format!("The new schema has the type {new}, and the old schema has {old}");
        return Ok(vec![message("SCHEMA_TYPE_CHANGED", &why, "schemaType")]);
    }
    let old = catalog.stored(entry)?;
    let mut messages = Vec::new();
    for (is_demanded, reader, writer, sides) in [
        (level.is_forward(), &*old, new, ("old", "new")),
        (level.is_backward(), new, &*old, ("new", "old")),
    ] {
        if is_demanded {
            let faults = reader.check_reads(writer);
            let faults = faults.map_err(|why| error::of_schema("Cannot check the schema", &why))?;
            messages.extend(faults.iter().map(|fault| explain(fault, sides)));
        }
    }
    Ok(messages)
}

fn explain(fault: &Incompatibility, (reads, wrote): (&str, &str)) -> String {
    let Incompatibility { kind, path, reader, writer } = fault;
    let place = if path.is_empty() { "the top level".to_owned() } else { format!("'{path}'") };
    let why = format!(
        "The {reads} schema cannot read data of the {wrote} schema: at {place} the {reads} schema \
         has {reader}, and the {wrote} schema has {writer}"
    );
    message(kind, &why, path)
}

fn message(kind: &str, description: &str, field: &str) -> String {
    format!("{{errorType:'{kind}', description:'{description}', additionalInfo:'{field}'}}")
}

/// The property `confluent:reserved` lists names that no field may have, now or later.
fn check_reserved(parsed: &Parsed, latest: Option<&Version>) -> Vec<String> {
    fn reserved(contract: &Contract) -> BTreeSet<&str> {
        let names = contract.property("confluent:reserved").unwrap_or_default().split(',');
        names.map(str::trim).filter(|name| !name.is_empty()).collect()
    }
    let now = reserved(parsed.definition.contract());
    let before = latest.map(|latest| reserved(latest.definition.contract())).unwrap_or_default();
    let freed = before.difference(&now).map(|name| {
        let why = format!("The old schema reserves '{name}', and the new schema does not");
        message("RESERVED_FIELD_REMOVED", &why, name)
    });
    let fields = parsed.schema.columns().unwrap_or_default();
    let taken = fields.iter().filter(|field| now.contains(field.name.as_str())).map(|field| {
        let why = format!("The new schema has the field '{}', which is reserved", field.name);
        message("FIELD_CONFLICTS_WITH_RESERVED_FIELD", &why, &field.name)
    });
    freed.chain(taken).collect()
}
