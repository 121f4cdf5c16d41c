//! Applies one record of `_schemas`.

use std::sync::Arc;

use super::ledger::record_bytes;
use super::{Context, Entry, Place, State, Version};
use crate::definition::Definition;
use crate::record::{self, Key, Record};
use crate::subject;

impl State {
    /// A state that knows which subjects have which ids and GUIDs, but no schema's text.
    pub(crate) fn index() -> State {
        State { is_index: true, is_hollow: true, ..State::default() }
    }

    /// The error says why the record was skipped.
    pub(crate) fn apply(
        &mut self,
        offset: i64,
        timestamp: i64,
        user: &str,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<(), String> {
        let spelling = key.ok_or("no key")?;
        let Some((key, expected_offset)) = Key::parse(spelling)? else { return Ok(()) };
        // Karapace deletes with an empty value.
        let value = value.filter(|value| !value.is_empty());
        if !self.is_index && key.to_bytes() != spelling {
            let entry = (key.clone(), spelling.to_vec());
            match value {
                Some(_) => self.spellings.insert(entry),
                None => self.spellings.remove(&entry),
            };
        }
        // A tombstone repeats the key, and so the `seq`, of the record that it deletes.
        let Some(value) = value else {
            self.delete(&key);
            return Ok(());
        };
        if expected_offset.is_some_and(|expected| expected != offset) {
            return Ok(());
        }
        match Record::parse(key.clone(), value) {
            Ok(Record::Schema { subject: name, id, .. }) if self.is_superseded => {
                self.reserve(subject::context(&name), id);
            }
            Ok(record) => {
                let bytes = (!self.is_index).then(|| kept_bytes(&record, spelling, value));
                self.set(offset, timestamp, record);
                if let Some(bytes) = bytes.flatten() {
                    self.ledger.charge(key, offset, user, bytes);
                }
            }
            Err(error) => {
                // Records with this id may exist, so no other schema may get the id.
                if let (Key::Schema(name, _), Ok(id)) = (&key, record::field(value, "id")) {
                    self.reserve(subject::context(name), id);
                }
                return Err(record::fault("value", &error));
            }
        }
        Ok(())
    }

    fn set(&mut self, offset: i64, timestamp: i64, record: Record) {
        match record {
            Record::Schema { subject, version: number, id, is_deleted, mut definition } => {
                if self.is_index {
                    definition = Arc::new(definition.hollow(&subject));
                } else if self.is_hollow {
                    definition = Arc::new(definition.digested());
                }
                let version = Version { number, id, is_deleted, timestamp, offset, definition };
                self.insert(&subject, version);
            }
            Record::Config(scope, config) if self.is_hollow => {
                drop(self.configs.insert(scope, config.hollow()))
            }
            Record::Config(scope, config) => drop(self.configs.insert(scope, *config)),
            Record::Mode(scope, mode) => _ = self.modes.insert(scope, mode),
            Record::DeleteSubject(name, last) => {
                let subject = self.subjects.get_mut(name.as_str());
                for version in subject.into_iter().flat_map(|subject| &mut subject.versions) {
                    version.is_deleted |= version.number <= last;
                }
            }
            Record::ClearSubject(scope) => {
                let deleted = self.entries_in(&scope).filter(|entry| entry.version.is_deleted);
                for entry in Vec::from_iter(deleted).iter().rev() {
                    self.remove(&entry.subject, entry.version.number);
                }
            }
            Record::Context(name) => self.context_mut(&name).is_declared = true,
            Record::HighestIds(ids) => ids.iter().for_each(|(name, id)| self.reserve(name, *id)),
            Record::Leap(leap) => {
                self.highest_lost_id = self.highest_lost_id.max(leap.highest_lost_id);
                self.last_leap = leap;
            }
        }
    }

    fn delete(&mut self, key: &Key) {
        self.ledger.release(key);
        match key {
            Key::Schema(subject, number) => self.remove(subject, *number),
            Key::Config(scope) => drop(self.configs.remove(scope)),
            Key::Mode(scope) => _ = self.modes.remove(scope),
            Key::Context(name) => {
                if let Some(context) = self.contexts.get_mut(name) {
                    context.is_declared = false;
                }
            }
            Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::HighestIds | Key::Leap => {}
        }
    }

    fn context_mut(&mut self, name: &str) -> &mut Context {
        self.contexts.entry(name.to_owned()).or_default()
    }

    pub(super) fn reserve(&mut self, context: &str, id: i32) {
        let context = self.context_mut(context);
        context.highest_id = context.highest_id.max(id);
    }

    fn insert(&mut self, name: &str, mut version: Version) {
        if let Some(subject) = self.subjects.get_mut(name)
            && let Ok(at) = subject.position(version.number)
        {
            let old = &mut subject.versions[at];
            if old.id == version.id && old.definition == version.definition {
                (old.is_deleted, old.timestamp) = (version.is_deleted, version.timestamp);
                return;
            }
            self.remove(name, version.number);
        }
        let twin = self.uses(subject::context(name), version.id).next();
        if let Some(twin) = twin.filter(|twin| twin.version.definition == version.definition) {
            version.definition = twin.version.definition;
            self.ledger.shared += version.definition.text_bytes;
        }
        let known = self.subjects.get_key_value(name).map(|(name, _)| Arc::clone(name));
        let place = (known.unwrap_or_else(|| name.into()), version.number);
        self.references.extend(links(&place, &version.definition));
        let context = self.context_mut(subject::context(name));
        context.highest_id = context.highest_id.max(version.id);
        context.uses.insert((version.id, place.clone()));
        *context.guids.entry((version.definition.guid, version.id)).or_default() += 1;

        let subject = self.subjects.entry(place.0).or_default();
        let at = subject.position(version.number).expect_err("the old version is removed");
        if at < subject.versions.len() {
            subject.reordered_at = version.offset;
        }
        if subject.versions.is_empty() {
            // Many subjects never get a second version.
            subject.versions.reserve_exact(1);
        }
        subject.versions.insert(at, version);
    }

    fn remove(&mut self, name: &str, number: i32) {
        let Some(subject) = self.subjects.get_mut(name) else { return };
        let Ok(at) = subject.position(number) else { return };
        let version = subject.versions.remove(at);
        if subject.versions.is_empty() {
            self.subjects.remove(name);
        }
        let place = (Arc::from(name), number);
        for link in links(&place, &version.definition) {
            self.references.remove(&link);
        }
        let context = self.context_mut(subject::context(name));
        assert!(context.uses.remove(&(version.id, place)), "each version is a use of its id");
        let guid = (version.definition.guid, version.id);
        let count = context.guids.get_mut(&guid).expect("each version's GUID is counted");
        *count -= 1;
        if *count == 0 {
            context.guids.remove(&guid);
        }
        self.ledger.release(&Key::Schema(name.to_owned(), number));
        let is_twin = |other: Entry| Arc::ptr_eq(&other.version.definition, &version.definition);
        if self.uses(subject::context(name), version.id).any(is_twin) {
            self.ledger.shared -= version.definition.text_bytes;
        }
    }
}

/// `None` for a record of which next to nothing stays.
fn kept_bytes(record: &Record, key: &[u8], value: &[u8]) -> Option<usize> {
    match record {
        // All but the text is held a second time, as the other registry has written it.
        Record::Schema { definition, .. } if definition.foreign.is_some() => {
            Some(2 * record_bytes(key, value) - definition.text_bytes)
        }
        Record::Schema { .. } | Record::Config(..) | Record::Mode(..) => {
            Some(record_bytes(key, value))
        }
        _ => None,
    }
}

fn links(place: &Place, definition: &Definition) -> impl Iterator<Item = (Place, Place)> {
    definition.references.iter().map(move |reference| {
        let target = subject::within(subject::context(&place.0), &reference.subject);
        ((target.into(), reference.version), place.clone())
    })
}
