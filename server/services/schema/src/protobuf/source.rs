//! One file as it was written: its descriptor, and what that descriptor does not hold.

use std::collections::HashMap;

use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto, MessageOptions};

use super::limits::{self, NAME_BYTES, NESTING};
use super::option::{Assignment, Literal};
use crate::schema::SchemaError;

/// The highest field number.
pub(super) const MAX_FIELD: i32 = (1 << 29) - 1;

/// What may precede `message` and `enum`. A descriptor numbers these words from 1.
pub(super) const VISIBILITIES: [&str; 2] = ["local", "export"];

/// The field numbers of descriptor.proto, by which a path leads to an element of a file.
pub(super) mod tag {
    pub(crate) const FILE_MESSAGE: i32 = 4;
    pub(crate) const FILE_ENUM: i32 = 5;
    pub(crate) const FILE_SERVICE: i32 = 6;
    pub(crate) const FILE_EXTENSION: i32 = 7;
    pub(crate) const MESSAGE_FIELD: i32 = 2;
    pub(crate) const MESSAGE_NESTED: i32 = 3;
    pub(crate) const MESSAGE_ENUM: i32 = 4;
    pub(crate) const MESSAGE_EXTENSION_RANGE: i32 = 5;
    pub(crate) const MESSAGE_EXTENSION: i32 = 6;
    pub(crate) const MESSAGE_ONEOF: i32 = 8;
    pub(crate) const MESSAGE_RESERVED_RANGE: i32 = 9;
    pub(crate) const MESSAGE_RESERVED_NAME: i32 = 10;
    /// The extendee, the number, the type and the default.
    pub(crate) const FIELD_PARTS: [i32; 4] = [2, 3, 6, 7];
    pub(crate) const ENUM_VALUE: i32 = 2;
    pub(crate) const ENUM_RESERVED_RANGE: i32 = 4;
    pub(crate) const ENUM_RESERVED_NAME: i32 = 5;
    pub(crate) const SERVICE_METHOD: i32 = 2;
    pub(crate) const METHOD_TYPES: [i32; 2] = [2, 3];
    pub(crate) const VALUE_NUMBER: i32 = 2;
    pub(crate) const NAME: i32 = 1;
    pub(crate) const UNINTERPRETED_OPTION: i32 = 999;
}

/// The path of an element in a list of its parent.
pub(super) fn child(parent: &[i32], list: i32, index: usize) -> Vec<i32> {
    [parent, &[list, index as i32]].concat()
}

/// A name within a package or a message.
pub(super) fn full_name(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// A message with its full name and its path.
pub(super) type Visit<'a> =
    dyn FnMut(&mut DescriptorProto, &str, &[i32]) -> Result<(), SchemaError> + 'a;

/// Visits each message of a file before the messages in it.
pub(super) fn each_message(
    file: &mut FileDescriptorProto,
    visit: &mut Visit<'_>,
) -> Result<(), SchemaError> {
    fn walk(
        messages: &mut [DescriptorProto],
        (scope, parent, list): (&str, &[i32], i32),
        visit: &mut Visit<'_>,
    ) -> Result<(), SchemaError> {
        for (index, message) in messages.iter_mut().enumerate() {
            let (name, path) = (full_name(scope, message.name()), child(parent, list, index));
            limits::check(name.len(), NAME_BYTES, "bytes in a full name")?;
            let is_entry = usize::from(is_map_entry(message));
            limits::check(path.len() / 2 - is_entry, NESTING, "levels of messages")?;
            visit(message, &name, &path)?;
            walk(&mut message.nested_type, (&name, &path, tag::MESSAGE_NESTED), visit)?;
        }
        Ok(())
    }
    let package = file.package().to_owned();
    walk(&mut file.message_type, (&package, &[], tag::FILE_MESSAGE), visit)
}

pub(super) fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(MessageOptions::map_entry)
}

/// The name of the message for the entries of a map field.
pub(super) fn entry_name(field: &str) -> String {
    camel_case(&format!("_{field}_entry"))
}

/// Removes each underscore, and capitalizes the letter after it.
pub(super) fn camel_case(name: &str) -> String {
    let mut out = String::new();
    for (at, part) in name.split('_').enumerate() {
        let mut letters = part.chars();
        if at > 0 {
            out.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        }
        out.extend(letters);
    }
    out
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edition {
    /// In a descriptor.
    pub(super) number: i32,
    /// In a text.
    pub(super) name: &'static str,
}

impl Edition {
    pub(super) const OF_2024: Edition = Edition { number: 1001, name: "2024" };
    const ALL: [Edition; 2] = [Edition { number: 1000, name: "2023" }, Edition::OF_2024];

    pub(super) fn named(name: &str) -> Result<Edition, String> {
        let found = Edition::ALL.into_iter().find(|one| one.name == name);
        found.ok_or_else(|| format!("the edition {name} is not supported: use 2023 or 2024"))
    }

    pub(super) fn numbered(number: i32) -> Result<Edition, String> {
        let found = Edition::ALL.into_iter().find(|one| one.number == number);
        found.map_or_else(|| Edition::named(&format!("with the number {number}")), Ok)
    }
}

/// A file that is not linked. The tables have the paths of elements as their keys.
#[derive(Default)]
pub(super) struct Source {
    /// Of the options, a parsed text has only `map_entry` here.
    pub(super) file: FileDescriptorProto,
    pub(super) edition: Option<Edition>,
    /// The paths after `import option`.
    pub(super) option_imports: Vec<String>,
    pub(super) options: HashMap<Vec<i32>, Vec<Assignment>>,
    pub(super) visibilities: HashMap<Vec<i32>, &'static str>,
    /// The spelling of each default that is no string.
    pub(super) defaults: HashMap<Vec<i32>, String>,
    /// The offset of the statement for each type, extension, range and reserved name.
    pub(super) statements: HashMap<Vec<i32>, usize>,
}

impl Source {
    /// A descriptor, which has no text.
    pub(super) fn of(file: FileDescriptorProto) -> Source {
        Source { file, ..Source::default() }
    }

    pub(super) fn options(&self, path: &[i32]) -> &[Assignment] {
        self.options.get(path).map_or(&[], Vec::as_slice)
    }

    /// Whether the message at a path has a `message` statement. Map entries and groups have none,
    /// and come last in message indexes.
    pub(super) fn is_declared(&self, path: &[i32]) -> bool {
        self.statements.contains_key(path)
    }

    /// The `reserved`, `extensions` or `extend` statement that holds an element of a list.
    pub(super) fn statement(&self, path: &[i32]) -> Option<usize> {
        self.statements.get(path).copied()
    }

    /// A standard option that is true or false.
    pub(super) fn flag(&self, path: &[i32], name: &str) -> Option<bool> {
        let option = self.options(path).iter().rfind(|option| option.name == [name])?;
        Some(matches!(&option.value, Literal::Word(word) if word == "true"))
    }

    /// Takes the map entries that are written as messages out of the message indexes.
    pub(super) fn hide_entries(&mut self) {
        let entries = self.options.keys().filter(|path| self.flag(path, "map_entry") == Some(true));
        for path in Vec::from_iter(entries) {
            self.statements.remove(path);
        }
    }
}
