//! Finds what the registry would do with each schema, and changes nothing.

use std::collections::BTreeMap;

use corelog_schema::Format;

use super::graph::{Import, Node};
use super::predict::Predictor;
use super::report::{Entry, Report, State};
use crate::failure::Failure;
use crate::registry::{Reference, Registry, Version, found, within};
use crate::schema::file::latest_reference;
use crate::schema::meaning;
use crate::schema::submit::{look_up, test};

/// The number of a version that is still to be registered.
pub(super) const PENDING: i32 = i32::MAX;

pub(super) struct Trial<'a> {
    registry: &'a mut Registry,
    query: &'static str,
    predictor: Predictor,
    /// The version of each subject that was not refused.
    numbers: BTreeMap<String, i32>,
    entries: Vec<Entry>,
}

impl<'a> Trial<'a> {
    pub(super) fn new(registry: &'a mut Registry, query: &'static str) -> Trial<'a> {
        let (predictor, numbers, entries) = Default::default();
        Trial { registry, query, predictor, numbers, entries }
    }

    pub(super) fn report(self) -> Report {
        Report { is_compatible: self.numbers.len() == self.entries.len(), schemas: self.entries }
    }

    /// Tests a node by its subject's level, or against `only` one version.
    pub(super) fn add(&mut self, node: &Node, only: Option<i32>) -> Result<(), Failure> {
        let draft = Version {
            subject: node.subject.clone(),
            schema_type: node.source.format.name().to_owned(),
            schema: node.source.text.to_string(),
            ..Version::default()
        };
        let (subject, file) = (node.subject.clone(), node.source.path.display().to_string());
        let (version, id, reasons) = Default::default();
        let mut entry = Entry { subject, file, state: State::Refused, version, id, reasons, draft };
        self.link(node, &mut entry)?;
        if entry.reasons.is_empty() {
            self.judge(&mut entry, only)?;
        }
        if !matches!(entry.state, State::Refused | State::Blocked) {
            let number = entry.version.unwrap_or(PENDING);
            self.numbers.insert(entry.subject.clone(), number);
            self.predictor.assume(Version { version: number, ..entry.draft.clone() });
        }
        self.entries.push(entry);
        Ok(())
    }

    /// Gives the entry its references, or the reasons why some are missing.
    fn link(&mut self, node: &Node, entry: &mut Entry) -> Result<(), Failure> {
        let (mut missing, references) = (Vec::new(), &mut entry.draft.references);
        for import in &node.imports {
            match import {
                Import::Stated(reference) => references.push(reference.clone()),
                Import::File(name) => match self.numbers.get(&within(&node.subject, name)) {
                    Some(&version) => {
                        let (name, subject) = (name.clone(), name.clone());
                        references.push(Reference { name, subject, version });
                    }
                    None => {
                        entry.state = State::Blocked;
                        entry.reasons.push(format!("The import `{name}` cannot be registered"));
                    }
                },
                Import::Subject(name) => {
                    match latest_reference(self.registry, &node.subject, name)? {
                        Some(reference) => references.push(reference),
                        None => missing.push(format!(
                            "`{name}` is not in the include path, and is no subject; add its \
                             directory with --include, or its subject with --reference"
                        )),
                    }
                }
            }
        }
        // A registered schema may define an Avro type within another.
        if !missing.is_empty()
            && node.source.format == Format::Avro
            && self.predictor.parse(self.registry, &entry.draft).is_ok()
        {
            missing.clear();
        }
        missing.extend(node.cycle.iter().map(|files| {
            format!("The imports form a cycle: {files}; move those types into one file")
        }));
        if !missing.is_empty() {
            (entry.state, entry.reasons) = (State::Refused, missing);
        }
        Ok(())
    }

    fn judge(&mut self, entry: &mut Entry, only: Option<i32>) -> Result<(), Failure> {
        let draft = &entry.draft;
        let live = found(self.registry.numbers(&draft.subject, false))?.unwrap_or_default();
        let is_pending = draft.references.iter().any(|it| it.version == PENDING);
        let may_exist = !is_pending && !live.is_empty() && only.is_none();
        if may_exist && let Some(known) = look_up(self.registry, draft, self.query)? {
            entry.state = State::Unchanged;
            (entry.version, entry.id) = (Some(known.version), Some(known.id));
            return Ok(());
        }
        let verdict = if is_pending {
            let numbers = only.map_or_else(|| live.iter().rev().copied().collect(), |it| vec![it]);
            self.predictor.verdict(self.registry, draft, &numbers)
        } else {
            test(self.registry, draft, only, self.query).map(|it| (it.is_compatible, it.reasons))
        };
        let is_compatible;
        (is_compatible, entry.reasons) = match verdict {
            Err(Failure::BadSchema(why)) => (false, vec![why]),
            Err(Failure::RegistryRefused(it)) if it.status == 422 => (false, vec![it.message]),
            other => other?,
        };
        if is_compatible {
            entry.state = if live.is_empty() { State::New } else { State::Changed };
        }
        if entry.state == State::Changed
            && draft.schema_type == Format::Avro.name()
            && let Ok(reader) = self.predictor.parse(self.registry, draft)
        {
            meaning::warn_of_parsed(self.registry, &*reader, &draft.subject, only);
        }
        Ok(())
    }
}
