//! Tests a schema in this process. The API can test only a schema whose imports are registered.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use corelog_schema::{Incompatibility, Schema, SchemaError};
use serde_json::Value;

use crate::failure::Failure;
use crate::registry::{Registry, Version};
use crate::schema::settings::effective;
use crate::schema::submit::test;

/// The versions that were read or assumed, by subject and number.
#[derive(Default)]
pub(super) struct Predictor(BTreeMap<(String, i32), Version>);

impl Predictor {
    /// Lets later schemas refer to this version.
    pub(super) fn assume(&mut self, version: Version) {
        self.0.insert((version.subject.clone(), version.version), version);
    }

    pub(super) fn parse(
        &mut self,
        registry: &mut Registry,
        version: &Version,
    ) -> Result<Arc<dyn Schema>, Failure> {
        version.parse(|subject, number| match self.0.entry((subject.to_owned(), number)) {
            Entry::Occupied(known) => Ok(known.get().clone()),
            Entry::Vacant(free) => {
                Ok(free.insert(registry.version(subject, Some(number))?).clone())
            }
        })
    }

    /// Whether the subject would take the draft, and why not. `numbers` has the newest first.
    pub(super) fn verdict(
        &mut self,
        registry: &mut Registry,
        draft: &Version,
        numbers: &[i32],
    ) -> Result<(bool, Vec<String>), Failure> {
        let invalid = |why: SchemaError| Failure::BadSchema(why.to_string());
        let new = self.parse(registry, draft)?;
        let latest = numbers.first().map(|_| registry.version(&draft.subject, None)).transpose()?;
        // An alias has the config of its subject.
        let config = effective(registry, "config", &latest.as_ref().unwrap_or(draft).subject)?;
        if let Err(fault) = new.validate_new() {
            // A node's setting may allow the fault, so the registry judges what can stand alone.
            if let Some(schema) = new.formatted("resolved") {
                let alone = Version { schema, references: Vec::new(), ..draft.clone() };
                let only = numbers.first().copied().filter(|_| numbers.len() == 1);
                return test(registry, &alone, only, "").map(|it| (it.is_compatible, it.reasons));
            }
            let old = latest.as_ref().and_then(|latest| self.parse(registry, latest).ok());
            let is_inherited = old.is_some_and(|old| old.validate_new().is_err());
            if config["validateNewSchemas"].as_bool().unwrap_or(!is_inherited) {
                return Err(invalid(fault));
            }
        }
        let inherited = latest.and_then(|latest| latest.metadata).unwrap_or_default();
        let layers = [&config["overrideMetadata"], &inherited, &config["defaultMetadata"]];
        let own = |name: &str| layers.into_iter().find_map(|metadata| property(metadata, name));
        let mut reasons = match own("confluent:reserved") {
            Some(names) if config["validateFields"] == true => reserved(&*new, names),
            _ => Vec::new(),
        };
        let level = config["compatibilityLevel"].as_str().unwrap_or("BACKWARD");
        let group = config["compatibilityGroup"].as_str();
        for &number in numbers.iter().filter(|_| level != "NONE") {
            let old = registry.version(&draft.subject, Some(number))?;
            let metadata = old.metadata.as_ref().unwrap_or(&Value::Null);
            if group.is_some_and(|name| property(metadata, name) != own(name)) {
                continue;
            }
            let faults = match self.parse(registry, &old) {
                Err(Failure::BadSchema(why)) => {
                    vec![format!("No comparison is possible with {why} (NOT_CHECKED)")]
                }
                old => faults(level, &*new, &*old?).map_err(invalid)?,
            };
            if !faults.is_empty() {
                reasons.extend(faults);
                reasons.push(format!("The old schema is version {number}"));
                reasons.push(format!("The level is {level}"));
            }
            if !reasons.is_empty() || !level.ends_with("_TRANSITIVE") {
                break;
            }
        }
        Ok((reasons.is_empty(), reasons))
    }
}

fn property<'a>(metadata: &'a Value, name: &str) -> Option<&'a str> {
    metadata["properties"][name].as_str()
}

fn reserved(new: &dyn Schema, names: &str) -> Vec<String> {
    let fields = new.columns().unwrap_or_default().into_iter();
    let taken = fields.filter(|field| names.split(',').any(|name| name.trim() == field.name));
    taken
        .map(|it| format!("The new schema has the field '{}', which is reserved", it.name))
        .collect()
}

fn faults(level: &str, new: &dyn Schema, old: &dyn Schema) -> Result<Vec<String>, SchemaError> {
    if new.format() != old.format() {
        let (new, old) = (new.format().name(), old.format().name());
        return Ok(vec![format!(
            "The new schema has the type {new}, and the old schema has {old}"
        )]);
    }
    let mut faults = Vec::new();
    for (exempt, (reads, reading), (wrote, written)) in
        [("BACKWARD", ("old", old), ("new", new)), ("FORWARD", ("new", new), ("old", old))]
    {
        if level.starts_with(exempt) {
            continue;
        }
        for Incompatibility { kind, path, reader, writer } in reading.check_reads(written)? {
            let at = if path.is_empty() { "the top level".to_owned() } else { format!("'{path}'") };
            faults.push(format!(
                "The {reads} schema cannot read data of the {wrote} schema: at {at} the {reads} \
                 schema has {reader}, and the {wrote} schema has {writer} ({kind})"
            ));
        }
    }
    Ok(faults)
}
