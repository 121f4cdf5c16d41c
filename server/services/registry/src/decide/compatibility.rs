//! Checks a schema against the versions that its subject's level names.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use corelog_schema::{Incompatibility, Schema};

use super::draft::{Draft, Parsed, Passed};
use crate::catalog::Catalog;
use crate::config::{self, Config, Level};
use crate::contract::Contract;
use crate::error::{self, Code, Result};
use crate::limits::CHECKED_BYTES;
use crate::state::{Entry, Version};

/// Characters of the old schema in a refusal.
const QUOTED_CHARS: usize = 10_240;

/// After this time a check lets other jobs run.
const SLICE: Duration = Duration::from_millis(250);

/// Messages in the form of Confluent's.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// Empty if the schema is accepted.
    pub(crate) faults: Vec<String>,
}

/// `POST /compatibility/...`: why the draft would be refused, against `only` one version or as
/// the level demands.
pub(crate) fn test(
    catalog: &Catalog,
    subject: &str,
    draft: &Draft,
    only: Option<&Version>,
) -> Result<Verdict> {
    let config = catalog.read().effective_config(subject);
    let parsed = draft.parse_new(catalog, subject, &config)?;
    let latest = catalog.read().version(subject, None, false);
    let inherited = latest.as_ref().map_or(Contract::NONE, |at| at.version.definition.contract());
    let parsed = parsed.with_contract(draft.merged_contract(&config, inherited));
    check(catalog, subject, &config, &parsed, only, &draft.passed)
}

/// Fails with [`Code::Again`] after one slice of the versions.
pub(super) fn check(
    catalog: &Catalog,
    subject: &str,
    config: &Config,
    parsed: &Parsed,
    only: Option<&Version>,
    passed: &Passed,
) -> Result<Verdict> {
    let level = config.level();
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
    let mut verdict = check_versions(catalog, subject, level, parsed, earlier, passed)?;
    let validates_fields =
        config.validate_fields.unwrap_or(catalog.read().defaults.validates_fields);
    if validates_fields {
        verdict.faults.splice(..0, check_reserved(parsed, latest.as_ref()));
    }
    if !verdict.faults.is_empty() {
        let level = config::name(level);
        let settings =
            format!("{{validateFields: '{validates_fields}', compatibility: '{level}'}}");
        verdict.faults.push(settings);
    }
    Ok(verdict)
}

fn check_versions(
    catalog: &Catalog,
    subject: &str,
    level: Level,
    parsed: &Parsed,
    versions: Vec<Version>,
    passed: &Passed,
) -> Result<Verdict> {
    let mut passed = passed.lock().expect("a panic ends the process");
    let subject = Arc::<str>::from(subject);
    let (mut started, mut bytes) = (None::<Instant>, 0);
    for (checked, version) in versions.into_iter().enumerate() {
        bytes += parsed.definition.text.len() + version.definition.text.len();
        if bytes > CHECKED_BYTES {
            return Code::TooLarge.refuse(format!(
                "The check against {checked} versions of '{subject}' reached the limit of \
                 {CHECKED_BYTES} compared bytes. Delete old versions, or use a level that is not \
                 transitive."
            ));
        }
        let pair = (parsed.definition.guid, version.definition.guid, level);
        // A GUID leaves out the format.
        if version.definition.format != parsed.definition.format || !passed.contains(&pair) {
            if started.is_some_and(|at| at.elapsed() > SLICE) {
                return Code::Again.refuse("The subject's versions are still being compared.");
            }
            started.get_or_insert_with(Instant::now);
            let entry = Entry { subject: Arc::clone(&subject), version };
            let mut verdict = check_pair(catalog, level, parsed, &entry)?;
            if !verdict.faults.is_empty() {
                let old = &entry.version.definition.text;
                verdict.faults.push(format!("{{oldSchemaVersion: {}}}", entry.version.number));
                verdict.faults.push(format!("{{oldSchema: '{old:.QUOTED_CHARS$}'}}"));
                return Ok(verdict);
            }
            passed.insert(pair);
        }
    }
    Ok(Verdict::default())
}

fn check_pair(catalog: &Catalog, level: Level, new: &Parsed, entry: &Entry) -> Result<Verdict> {
    let format = entry.version.definition.format;
    if format != new.definition.format {
        let (old, new) = (format.name(), new.definition.format.name());
        let why = format!("The new schema has the type {new}, and the old schema has {old}");
        let faults = vec![message("SCHEMA_TYPE_CHANGED", &why, "schemaType")];
        return Ok(Verdict { faults });
    }
    match (&catalog.stored(entry), &new.schema) {
        (Ok(old), Ok(new)) => Ok(Verdict { faults: compare(level, &**old, &**new)? }),
        // Another registry has accepted that text. Its records may become unreadable.
        (Err(error), _) | (_, Err(error)) => {
            let why = format!(
                "Version {} cannot be compared with the new schema, since one of them does not \
                 parse. To register without a check, add force=true, or set the level of the \
                 subject to NONE. {:.500}",
                entry.version.number, error.message
            );
            Ok(Verdict { faults: vec![message("NOT_CHECKED", &why, "")] })
        }
    }
}

fn compare(level: Level, old: &dyn Schema, new: &dyn Schema) -> Result<Vec<String>> {
    let mut messages = Vec::new();
    for (is_demanded, reader, writer, sides) in [
        (level.is_forward(), old, new, ("old", "new")),
        (level.is_backward(), new, old, ("new", "old")),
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
    let fields = parsed.schema.as_ref().ok().and_then(|it| it.columns().ok()).unwrap_or_default();
    let taken = fields.iter().filter(|field| now.contains(field.name.as_str())).map(|field| {
        let why = format!("The new schema has the field '{}', which is reserved", field.name);
        message("FIELD_CONFLICTS_WITH_RESERVED_FIELD", &why, &field.name)
    });
    freed.chain(taken).collect()
}
