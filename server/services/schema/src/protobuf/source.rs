//! One file as it was written: protox's descriptor, and the spellings that a descriptor loses.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, FieldDescriptorProto, FieldOptions,
    FileDescriptorProto, MessageOptions,
};
use prost_reflect::{DescriptorPool, MessageDescriptor};
use protox::file::File;

use super::limits::{self, LOCATIONS, NAME_BYTES, NESTING, WORDS, invalid};
use super::option::{self, Assignment, Literal};
use super::token::{Token, Tokens, push_ascii};
use crate::limits::SCHEMA_BYTES;
use crate::schema::SchemaError;

/// The field numbers of descriptor.proto, by which a path leads to an element of a file.
pub(super) mod tag {
    pub(crate) const FILE_MESSAGE: i32 = 4;
    pub(crate) const FILE_ENUM: i32 = 5;
    pub(crate) const FILE_SERVICE: i32 = 6;
    pub(crate) const FILE_EXTENSION: i32 = 7;
    pub(crate) const FILE_SYNTAX: i32 = 12;
    pub(crate) const MESSAGE_FIELD: i32 = 2;
    pub(crate) const MESSAGE_NESTED: i32 = 3;
    pub(crate) const MESSAGE_ENUM: i32 = 4;
    pub(crate) const MESSAGE_EXTENSION_RANGE: i32 = 5;
    pub(crate) const MESSAGE_EXTENSION: i32 = 6;
    pub(crate) const MESSAGE_ONEOF: i32 = 8;
    pub(crate) const MESSAGE_RESERVED_RANGE: i32 = 9;
    pub(crate) const MESSAGE_RESERVED_NAME: i32 = 10;
    pub(crate) const FIELD_DEFAULT: i32 = 7;
    pub(crate) const ENUM_VALUE: i32 = 2;
    pub(crate) const ENUM_RESERVED_RANGE: i32 = 4;
    pub(crate) const ENUM_RESERVED_NAME: i32 = 5;
    pub(crate) const SERVICE_METHOD: i32 = 2;
    /// Up to this one, an element's fields are names and numbers, whose places nothing needs.
    pub(crate) const NUMBER: i32 = 3;
    pub(crate) const UNINTERPRETED_OPTION: i32 = 999;
}

/// What to do about a file with an edition.
pub(super) const NO_EDITIONS: &str =
    "Protobuf editions are not supported: write the file with syntax \"proto2\" or \"proto3\"";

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

/// A file that is not linked.
#[derive(Default)]
pub(super) struct Source {
    /// Of the options, a parsed text has only `map_entry`, `packed` and `allow_alias` here.
    pub(super) file: FileDescriptorProto,
    /// The options of the element at each path.
    pub(super) options: HashMap<Vec<i32>, Vec<Assignment>>,
    /// The text without comments. Empty for a descriptor.
    text: String,
    /// Where each element is, or each statement that adds to a list, in order.
    places: HashMap<Vec<i32>, Vec<Range<usize>>>,
}

impl Source {
    /// A descriptor, which has no text.
    pub(super) fn of(file: FileDescriptorProto) -> Source {
        Source { file, ..Source::default() }
    }

    /// Parses a .proto text. `name` is for errors.
    pub(super) fn parse(name: &str, text: &str) -> Result<Source, SchemaError> {
        let (text, range_options) = prepare(name, text.trim_start_matches('\u{feff}'))?;
        let file = File::from_source(name, &text).map_err(|error| {
            // `Debug` has the name, the line and the column, except at the end of the text.
            let why = format!("{error:?}");
            invalid(if why.starts_with(name) { why } else { format!("{name}: {why}") })
        })?;
        let mut source = Source { file: file.into(), text, ..Source::default() };
        source.read_places()?;
        let mut file = std::mem::take(&mut source.file);
        each_message(&mut file, &mut |message, _, path| {
            for index in 0..message.extension_range.len() {
                let path = child(path, tag::MESSAGE_EXTENSION_RANGE, index);
                let statement = source.statement(&path).unwrap_or_default();
                if let Some((_, options)) = range_options.range(statement).next() {
                    source.options.insert(path, options.clone());
                }
            }
            source.reduce_message(message, path);
            Ok(())
        })?;
        source.reduce_fields(&mut file.extension, &[], tag::FILE_EXTENSION);
        source.reduce_enums(&mut file.enum_type, &[], tag::FILE_ENUM);
        file.options = None;
        for service in &mut file.service {
            service.options = None;
            service.method.iter_mut().for_each(|method| method.options = None);
        }
        Ok(Source { file, ..source })
    }

    pub(super) fn options(&self, path: &[i32]) -> &[Assignment] {
        self.options.get(path).map_or(&[], Vec::as_slice)
    }

    /// The text of an element. `None` for what the parser has added, such as a map's entry.
    pub(super) fn spelling(&self, path: &[i32]) -> Option<&str> {
        Some(&self.text[self.places.get(path)?.first()?.clone()])
    }

    /// Whether the message at a path has a `message` statement. Map entries and groups have none,
    /// and come last in message indexes.
    pub(super) fn is_declared(&self, path: &[i32]) -> bool {
        self.spelling(path).is_some_and(|text| text.starts_with("message"))
    }

    /// The `reserved`, `extensions` or `extend` statement that holds an element of a list.
    pub(super) fn statement(&self, path: &[i32]) -> Option<Range<usize>> {
        let start = self.places.get(path)?.first()?.start;
        let statements = self.places.get(&path[..path.len() - 1])?;
        let after = statements.partition_point(|statement| statement.start <= start);
        statements.get(after.checked_sub(1)?).cloned()
    }

    fn read_places(&mut self) -> Result<(), SchemaError> {
        let ends = self.text.match_indices('\n').map(|(at, _)| at + 1);
        let lines = Vec::from_iter([0].into_iter().chain(ends));
        let offset = |line: i32, column: i32| lines[line as usize] + column as usize;
        let root = file_type(&DescriptorPool::global());
        let info = self.file.source_code_info.take().unwrap_or_default();
        self.file.source_code_info = (info.location.len() <= LOCATIONS).then(|| info.clone());
        for location in info.location {
            let place = match location.span[..] {
                [line, start, end] => offset(line, start)..offset(line, end),
                [line, start, last, end] => offset(line, start)..offset(last, end),
                _ => continue,
            };
            // The locations are sorted by path, so options come in their order.
            if let [owner @ .., list, tag::UNINTERPRETED_OPTION, _] = &location.path[..]
                && is_options(root.clone(), owner, *list)
            {
                let text = &self.text[place];
                let body = text.strip_suffix(';').and_then(|text| text.strip_prefix("option"));
                let parsed = option::parse(body.unwrap_or(text))?;
                self.options.entry(owner.to_vec()).or_default().extend(parsed);
            } else if location.path.len() % 2 == 0 || location.path.last() > Some(&tag::NUMBER) {
                self.places.entry(location.path).or_default().push(place);
            }
        }
        self.places.values_mut().for_each(|places| places.sort_by_key(|place| place.start));
        Ok(())
    }

    fn flag(&self, path: &[i32], name: &str) -> Option<bool> {
        let option = self.options(path).iter().rfind(|option| option.name == [name])?;
        Some(matches!(&option.value, Literal::Word(word) if word == "true"))
    }

    /// Leaves only the options that decide how records are encoded and which files are valid.
    fn reduce_message(&self, message: &mut DescriptorProto, path: &[i32]) {
        let is_entry = self.flag(path, "map_entry").unwrap_or_else(|| is_map_entry(message));
        message.options =
            is_entry.then(|| MessageOptions { map_entry: Some(true), ..Default::default() });
        message.oneof_decl.iter_mut().for_each(|oneof| oneof.options = None);
        remove_prefixes(&mut message.reserved_name);
        self.reduce_fields(&mut message.field, path, tag::MESSAGE_FIELD);
        self.reduce_fields(&mut message.extension, path, tag::MESSAGE_EXTENSION);
        self.reduce_enums(&mut message.enum_type, path, tag::MESSAGE_ENUM);
    }

    fn reduce_fields(&self, fields: &mut [FieldDescriptorProto], parent: &[i32], list: i32) {
        for (index, field) in fields.iter_mut().enumerate() {
            let packed = self.flag(&child(parent, list, index), "packed");
            field.options = packed.map(|_| FieldOptions { packed, ..Default::default() });
        }
    }

    fn reduce_enums(&self, enums: &mut [EnumDescriptorProto], parent: &[i32], list: i32) {
        for (index, one) in enums.iter_mut().enumerate() {
            let allow_alias = self.flag(&child(parent, list, index), "allow_alias");
            one.options = allow_alias.map(|_| EnumOptions { allow_alias, ..Default::default() });
            one.value.iter_mut().for_each(|value| value.options = None);
            remove_prefixes(&mut one.reserved_name);
        }
    }
}

/// The type of a file's descriptor, in a pool that has descriptor.proto.
pub(super) fn file_type(pool: &DescriptorPool) -> MessageDescriptor {
    let found = pool.get_message_by_name("google.protobuf.FileDescriptorProto");
    found.expect("the pool has descriptor.proto")
}

/// Whether the field `list` of the element at `owner` holds options, and not elements.
fn is_options(root: MessageDescriptor, owner: &[i32], list: i32) -> bool {
    let inner = |outer: MessageDescriptor, step: &[i32]| {
        outer.get_field(step[0] as u32)?.kind().as_message().cloned()
    };
    let field = owner.chunks(2).try_fold(root, inner).and_then(|one| one.get_field(list as u32));
    field.is_some_and(|field| field.name() == "options")
}

/// protox refuses a reserved name that starts with an underscore, so it gets each after a letter.
const RESERVED_PREFIX: char = 'x';

fn remove_prefixes(reserved: &mut [String]) {
    for name in reserved {
        *name = name.strip_prefix(RESERVED_PREFIX).unwrap_or(name).to_owned();
    }
}

type RangeOptions = BTreeMap<usize, Vec<Assignment>>;

/// Applies the limits that must hold before protox runs, and blanks the comments. Also takes out
/// the options of extension ranges, which protox refuses after a single number.
fn prepare(name: &str, text: &str) -> Result<(String, RangeOptions), SchemaError> {
    let blank = |byte: u8| if byte == b'\n' { '\n' } else { ' ' };
    let (mut out, mut range_options) = (String::new(), RangeOptions::new());
    let (mut words, mut name_bytes, mut copied, mut done) = (0, 0, 0, 0);
    // The ranges so far, within an `extensions` statement.
    let mut ranges: Option<usize> = None;
    let (mut tokens, mut previous) = (Tokens::new(text), "");
    let mut in_reserved = false;
    while let Some((token, place)) = tokens.next() {
        let spelling = &text[place.clone()];
        match (token, ranges) {
            (Token::Invalid, _) => return Err(invalid_token(name, text, place.start)),
            (Token::Word, _) if spelling == "edition" && previous.is_empty() => {
                return Err(invalid(format!("{name}: {NO_EDITIONS}")));
            }
            (Token::Word, _) if previous == "extensions" => {
                ranges = option::integer(spelling).map(|_| 1);
            }
            (Token::Symbol(b','), Some(count)) => ranges = Some(count + 1),
            (Token::Symbol(b'['), Some(count)) => {
                let list = &text[place.end..closing_bracket(&mut tokens).unwrap_or(text.len())];
                copied += count * list.len();
                limits::check(copied, SCHEMA_BYTES, "bytes in the options of extension ranges")?;
                range_options.insert(out.len(), option::parse(list)?);
                ranges = None;
                continue;
            }
            (Token::Symbol(_), _) => ranges = None,
            (Token::Word | Token::Text, _) => {}
        }
        if token == Token::Word {
            let is_joined = previous.ends_with('.') || spelling.starts_with('.');
            name_bytes = spelling.len() + if is_joined { name_bytes } else { 0 };
            // A keyword before a leading dot counts too.
            limits::check(name_bytes, 2 * NAME_BYTES, "bytes in a name or a number")?;
        } else {
            name_bytes = 0;
        }
        words += usize::from(matches!(token, Token::Word | Token::Text));
        limits::check(words, WORDS, "names, numbers and strings in a file")?;
        out.extend(text[done..place.start].bytes().map(blank));
        let start = out.len();
        push_ascii(spelling, &mut out);
        in_reserved = match token {
            Token::Text => in_reserved || previous == "reserved",
            _ => in_reserved && spelling == ",",
        };
        if in_reserved && token == Token::Text && matches!(previous, "reserved" | ",") {
            out.insert(start + 1, RESERVED_PREFIX);
        }
        (previous, done) = (spelling, place.end);
    }
    Ok((out, range_options))
}

fn closing_bracket(tokens: &mut Tokens<'_>) -> Option<usize> {
    let mut open = 1;
    let last = tokens.find(|(token, _)| {
        open += i32::from(*token == Token::Symbol(b'[')) - i32::from(*token == Token::Symbol(b']'));
        open == 0
    });
    last.map(|(_, place)| place.start)
}

fn invalid_token(name: &str, text: &str, at: usize) -> SchemaError {
    let (before, rest) = text.split_at(at);
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
    let why = match rest.chars().next().unwrap_or_default() {
        '/' => "the comment has no end".to_owned(),
        '"' | '\'' => "the string has no end".to_owned(),
        other => format!("unexpected character {other:?}"),
    };
    invalid(format!("{name}:{line}:{column}: {why}"))
}
