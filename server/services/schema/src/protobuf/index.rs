//! Message indexes: the path from a file to a record's message, which precedes the record.
//!
//! As in Confluent's Java client, an index counts the `message` statements of the stored text.

use std::collections::HashSet;

use prost::encoding::{decode_varint, encode_varint};
use prost_reflect::{FileDescriptor, MessageDescriptor};

use super::limits::{NESTING, invalid};
use crate::schema::SchemaError;

/// The messages of a file in the order of their indexes.
#[derive(Debug)]
pub(super) struct Messages(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    message: MessageDescriptor,
    is_declared: bool,
    nested: Messages,
}

/// How the map entries that are written as messages move the indexes of other messages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shift {
    None,
    /// Each moved index would lead to a map entry, from which [`Messages::read`] recovers.
    Evident,
    /// An index would lead to another message.
    Misleading,
}

impl Messages {
    /// `undeclared` has the full names of the groups and of the entries of `map<K, V>` fields.
    pub(super) fn of(file: &FileDescriptor, undeclared: &HashSet<String>) -> Messages {
        Messages::ordered(file.messages().collect(), undeclared)
    }

    fn ordered(messages: Vec<MessageDescriptor>, undeclared: &HashSet<String>) -> Messages {
        let mut entries = Vec::from_iter(messages.into_iter().map(|message| Entry {
            is_declared: !undeclared.contains(message.full_name()),
            nested: Messages::ordered(message.child_messages().collect(), undeclared),
            message,
        }));
        entries.sort_by_key(|entry| !entry.is_declared);
        Messages(entries)
    }

    /// What becomes of these indexes under a text that has `map<K, V>` for each map.
    pub(super) fn shift(&self) -> Shift {
        let others = || self.0.iter().enumerate().filter(|(_, one)| !one.message.is_map_entry());
        let count = others().count();
        let shifts = others().enumerate().map(|(rank, (index, one))| {
            let own = match index - rank {
                moved if moved == 0 || !one.is_declared => Shift::None,
                moved if index >= count && moved == self.0.len() - count => Shift::Evident,
                _ => Shift::Misleading,
            };
            own.max(one.nested.shift())
        });
        shifts.max().unwrap_or(Shift::None)
    }

    pub(super) fn first(&self) -> Result<&MessageDescriptor, SchemaError> {
        let first = self.0.first().ok_or_else(|| invalid("the schema has no message"))?;
        Ok(&first.message)
    }

    /// Finds the first message or a named one, and appends its indexes.
    pub(super) fn write(
        &self,
        name: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<&MessageDescriptor, SchemaError> {
        let (message, indexes) = match name {
            Some(name) => self.find(name)?,
            None => (self.first()?, vec![0]),
        };
        let indexes = if indexes == [0] { &[] } else { &indexes[..] };
        for number in [indexes.len()].iter().chain(indexes) {
            encode_varint(*number as u64 * 2, out);
        }
        Ok(message)
    }

    /// A full name, a name within the package, or a last part that only one message has.
    fn find(&self, name: &str) -> Result<(&MessageDescriptor, Vec<usize>), SchemaError> {
        let name = name.strip_prefix('.').unwrap_or(name);
        let mut found = Vec::new();
        self.search(&format!(".{name}"), &mut Vec::new(), &mut found);
        let local = format!("{}.{name}", self.first()?.package_name());
        let exact = |name: &str| found.iter().position(|(one, _)| one.full_name() == name);
        let only = (found.len() == 1).then_some(0);
        if let Some(at) = exact(name).or_else(|| exact(&local)).or(only) {
            return Ok(found.swap_remove(at));
        }
        let (why, choices): (_, Vec<_>) = match found.is_empty() {
            true => ("no message", self.0.iter().map(|one| one.message.full_name()).collect()),
            false => ("several messages", found.iter().map(|one| one.0.full_name()).collect()),
        };
        Err(invalid(format!("the schema has {why} named '{name}': choose {}", choices.join(", "))))
    }

    fn search<'a>(
        &'a self,
        suffix: &str,
        path: &mut Vec<usize>,
        found: &mut Vec<(&'a MessageDescriptor, Vec<usize>)>,
    ) {
        for (index, Entry { message, nested, .. }) in self.0.iter().enumerate() {
            path.push(index);
            let name = message.full_name();
            if !message.is_map_entry() && (name.ends_with(suffix) || name == &suffix[1..]) {
                found.push((message, path.clone()));
            }
            nested.search(suffix, path, found);
            path.pop();
        }
    }

    /// Takes the indexes from the start of a payload.
    pub(super) fn read(&self, payload: &mut &[u8]) -> Result<&MessageDescriptor, SchemaError> {
        let malformed = || invalid("the record does not start with Protobuf message indexes");
        let mut take = || {
            let zigzag = decode_varint(payload).ok().filter(|zigzag| zigzag % 2 == 0);
            zigzag.and_then(|zigzag| usize::try_from(zigzag / 2).ok()).ok_or_else(malformed)
        };
        let count = Some(take()?).filter(|count| *count <= NESTING).ok_or_else(malformed)?;
        let indexes = (0..count).map(|_| take()).collect::<Result<Vec<_>, _>>()?;
        let (mut message, mut level) = (self.first()?, self);
        for index in &indexes {
            let missing = || invalid(format!("the schema has no message at indexes {indexes:?}"));
            let entry = level.get(*index).ok_or_else(missing)?;
            (message, level) = (&entry.message, &entry.nested);
        }
        Ok(message)
    }

    /// No record is a map entry. An index that leads to one comes from a client that counts the
    /// entries of `map<K, V>` fields first (Go), or counts no entries (JavaScript).
    fn get(&self, index: usize) -> Option<&Entry> {
        let entry = self.0.get(index)?;
        if !entry.message.is_map_entry() {
            return Some(entry);
        }
        let first = self.0.iter().filter(|one| !one.is_declared && one.message.is_map_entry());
        let index = index.checked_sub(first.count())?;
        self.0.iter().filter(|one| !one.message.is_map_entry()).nth(index)
    }
}
