//! Prints a file in the layout of Confluent's registry.

use std::collections::{BTreeMap, HashMap};

use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, ServiceDescriptorProto,
};

use super::edition;
use super::normal_option::{Scope, rounded};
use super::option::{Assignment, Literal, comma_lines, indent};
use super::source::{
    MAX_FIELD, Source, camel_case, child, entry_name, full_name, is_map_entry, tag,
};
use super::token::{is_identifier, quote};

/// Which text is printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// Names, statements and options as they were written.
    Canonical,
    /// The same without extensions and custom options.
    WithoutExtensions,
    /// The text for a serialized descriptor.
    Descriptor,
    /// One spelling, in the order in which the file was written. Options and imports are sorted.
    Identity,
    /// The identity of the normalized text.
    SortedIdentity,
    /// Confluent's normal form.
    Normalized,
}

/// The last three modes need full type names in `source`, and the extensions in `pool`.
pub(super) fn print(source: &Source, mode: Mode, pool: &DescriptorPool) -> String {
    Printer { source, mode, pool }.file()
}

/// The messages in a file or a message. A field prints its map entry or its group in place.
struct Nested<'a> {
    /// The full name of the package or the message.
    scope: &'a str,
    /// The messages that are not yet printed, with their paths.
    waiting: Vec<Option<(&'a DescriptorProto, Vec<i32>)>>,
    places: HashMap<&'a str, usize>,
    /// The place after the last message that is no map entry.
    indexed: usize,
}

impl<'a> Nested<'a> {
    fn new(scope: &'a str, all: &'a [DescriptorProto], parent: &[i32], list: i32) -> Nested<'a> {
        let numbered = || all.iter().enumerate();
        Nested {
            scope,
            waiting: numbered().map(|(at, one)| Some((one, child(parent, list, at)))).collect(),
            places: numbered().map(|(at, one)| (one.name(), at)).collect(),
            indexed: all.iter().rposition(|one| !is_map_entry(one)).map_or(0, |at| at + 1),
        }
    }

    /// The place of a field's type, if the type is declared here.
    fn place(&self, field: &FieldDescriptorProto) -> Option<usize> {
        let name = field.type_name().rsplit('.').next()?;
        let is_here = field.type_name() == name
            || field.type_name().strip_prefix('.') == Some(&full_name(self.scope, name));
        self.places.get(name).copied().filter(|_| is_here)
    }
}

/// A reserved range or name, or an extension range.
struct Item {
    path: Vec<i32>,
    /// The first number. Names sort last.
    start: i32,
    text: String,
}

struct Printer<'a> {
    source: &'a Source,
    mode: Mode,
    pool: &'a DescriptorPool,
}

impl Printer<'_> {
    fn is_as_written(&self) -> bool {
        matches!(self.mode, Mode::Canonical | Mode::WithoutExtensions)
    }

    fn has_one_spelling(&self) -> bool {
        self.is_identity() || self.mode == Mode::Normalized
    }

    fn is_identity(&self) -> bool {
        matches!(self.mode, Mode::Identity | Mode::SortedIdentity)
    }

    fn sort<T, K: Ord>(&self, items: &mut [T], key: impl FnMut(&T) -> K) {
        if matches!(self.mode, Mode::Normalized | Mode::SortedIdentity) {
            items.sort_by_cached_key(key);
        }
    }

    fn file(&self) -> String {
        let file = &self.source.file;
        let mut out = String::new();
        if let Some(edition) = self.source.edition {
            out += &format!("edition = \"{}\";\n", edition.name);
        } else if file.syntax() == "proto3" {
            out += "syntax = \"proto3\";\n";
        } else if !file.syntax().is_empty() && !self.has_one_spelling() {
            out += "syntax = \"proto2\";\n";
        }
        let scope = file.package();
        if !scope.is_empty() {
            out += &format!("package {scope};\n");
        }
        let mut nested = Nested::new(scope, &file.message_type, &[], tag::FILE_MESSAGE);
        let extends = self.extends(&file.extension, &[], tag::FILE_EXTENSION, &mut nested);
        let types = self.types(nested, &file.enum_type, &[], tag::FILE_ENUM);
        let services = file.service.iter().enumerate();
        let services = services.map(|(at, one)| self.service(one, at, scope)).collect();
        for section in [self.imports(), self.statements(&[], scope), types, extends, services] {
            if !section.is_empty() {
                out.extend(["\n", &section]);
            }
        }
        out
    }

    fn imports(&self) -> String {
        let file = &self.source.file;
        let mut imports = Vec::from_iter(file.dependency.iter().map(|path| ("", path)));
        let kinds = [("public ", &file.public_dependency), ("weak ", &file.weak_dependency)];
        for (kind, indexes) in kinds {
            for index in indexes {
                if let Some(import) = imports.get_mut(*index as usize) {
                    import.0 = kind;
                }
            }
        }
        imports.sort_by_key(|import| import.0);
        if self.has_one_spelling() {
            imports.sort_unstable();
            imports.dedup();
        }
        imports.extend(self.source.option_imports.iter().map(|path| ("option ", path)));
        let line =
            |(kind, path): (&str, &String)| format!("import {kind}{};\n", quote(path.as_bytes()));
        imports.into_iter().map(line).collect()
    }

    /// Messages keep their order, because records name them by index.
    fn types(
        &self,
        nested: Nested<'_>,
        enums: &[EnumDescriptorProto],
        parent: &[i32],
        list: i32,
    ) -> String {
        let mut out = String::new();
        for (message, path) in nested.waiting.into_iter().flatten() {
            out += &self.visibility(&path);
            out +=
                &format!("message {} {}", message.name(), self.body(message, &path, nested.scope));
        }
        for (at, one) in enums.iter().enumerate() {
            out += &self.enumeration(one, &child(parent, list, at), nested.scope);
        }
        out
    }

    fn visibility(&self, path: &[i32]) -> String {
        self.source.visibilities.get(path).map(|word| format!("{word} ")).unwrap_or_default()
    }

    /// Whether the file is in proto3 or has an edition.
    fn is_after_proto2(&self) -> bool {
        matches!(self.source.file.syntax(), "proto3" | "editions")
    }

    /// A message or a group, from its opening brace.
    fn body(&self, message: &DescriptorProto, path: &[i32], outer: &str) -> String {
        let scope = &full_name(outer, message.name());
        let mut nested = Nested::new(scope, &message.nested_type, path, tag::MESSAGE_NESTED);
        let mut oneofs: BTreeMap<usize, Vec<_>> = BTreeMap::new();
        let mut fields = Vec::new();
        for (at, field) in message.field.iter().enumerate() {
            let list = match field.oneof_index.filter(|_| !field.proto3_optional()) {
                Some(oneof) => oneofs.entry(oneof as usize).or_default(),
                None => &mut fields,
            };
            list.push((field, child(path, tag::MESSAGE_FIELD, at)));
        }
        let [fields, groups] = self.fields(fields, &mut nested);
        let mut oneofs = Vec::from_iter(oneofs);
        self.sort(&mut oneofs, |(_, members)| members.iter().map(|one| one.0.number()).min());
        let oneofs = String::from_iter(oneofs.into_iter().map(|(at, members)| {
            let options = self.statements(&child(path, tag::MESSAGE_ONEOF, at), scope);
            let [fields, groups] = self.fields(members, &mut nested);
            format!(
                "oneof {} {}\n",
                message.oneof_decl[at].name(),
                block([options, fields, groups])
            )
        }));
        let extends = self.extends(&message.extension, path, tag::MESSAGE_EXTENSION, &mut nested);
        let reserved = message.reserved_range.iter();
        let reserved = reserved.map(|range| (range.start(), range.end().saturating_sub(1)));
        let mut reserved = ranges(reserved, MAX_FIELD, path, tag::MESSAGE_RESERVED_RANGE);
        reserved.extend(self.names(&message.reserved_name, path, tag::MESSAGE_RESERVED_NAME));
        let open = message.extension_range.iter().filter(|_| self.mode != Mode::WithoutExtensions);
        let open = open.map(|range| (range.start(), range.end().saturating_sub(1)));
        let open = ranges(open, MAX_FIELD, path, tag::MESSAGE_EXTENSION_RANGE);
        block([
            self.items("reserved", reserved, scope),
            self.statements(path, scope),
            fields,
            oneofs,
            groups,
            self.items("extensions", open, scope),
            extends,
            self.types(nested, &message.enum_type, path, tag::MESSAGE_ENUM),
        ]) + "\n"
    }

    /// The plain fields, and the groups.
    fn fields(
        &self,
        mut fields: Vec<(&FieldDescriptorProto, Vec<i32>)>,
        nested: &mut Nested<'_>,
    ) -> [String; 2] {
        self.sort(&mut fields, |(field, _)| field.number());
        let [mut plain, mut groups] = [String::new(), String::new()];
        for (field, path) in fields {
            let (label, number) = (self.label(field), field.number());
            let options = self.brackets(self.field_options(field, &path), nested.scope);
            let group = nested.place(field).filter(|_| field.r#type() == Type::Group);
            if let Some((group, path)) = group.and_then(|at| nested.waiting[at].take()) {
                let body = self.body(group, &path, nested.scope);
                groups += &format!("{label}group {} = {number}{options} {body}", group.name());
                continue;
            }
            let kind =
                self.map(field, nested).unwrap_or_else(|| label.to_owned() + &type_of(field));
            plain += &format!("{kind} {} = {number}{options};\n", field.name());
        }
        [plain, groups]
    }

    fn label(&self, field: &FieldDescriptorProto) -> &'static str {
        let is_implicit = field.oneof_index.is_some() || self.is_after_proto2();
        match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if is_implicit && !field.proto3_optional() => "",
            Label::Optional => "optional ",
        }
    }

    /// A field's type as `map<K, V>`. An entry that is declared as a message counts in message
    /// indexes, so it stays before another message.
    fn map(&self, field: &FieldDescriptorProto, nested: &mut Nested<'_>) -> Option<String> {
        let at = nested.place(field)?;
        let (entry, path) = nested.waiting[at].as_ref()?;
        let [key, value] = &entry.field[..] else { return None };
        let is_shorthand = match self.mode {
            Mode::Descriptor => at >= nested.indexed,
            Mode::Canonical | Mode::WithoutExtensions => !self.source.is_declared(path),
            _ => at >= nested.indexed || !self.source.is_declared(path),
        };
        let is_map = is_map_entry(entry)
            && field.label() == Label::Repeated
            && field.extendee.is_none()
            && entry.name() == entry_name(field.name())
            && (key.name(), key.number(), value.name(), value.number()) == ("key", 1, "value", 2)
            && entry.nested_type.len() + entry.enum_type.len() + entry.extension.len() == 0;
        let text = format!("map<{}, {}>", type_of(key), type_of(value));
        nested.waiting[at].take_if(|_| is_map && is_shorthand).map(|_| text)
    }

    fn field_options(&self, field: &FieldDescriptorProto, path: &[i32]) -> Vec<Assignment> {
        let mut options = self.source.options(path).to_vec();
        if let Some(default) = &field.default_value {
            let spelling = self.source.defaults.get(path).unwrap_or(default);
            let value = match field.r#type() {
                Type::String => Literal::Text(default.clone().into_bytes()),
                // A descriptor has bytes with their escapes.
                Type::Bytes => Literal::Word(format!("\"{default}\"")),
                Type::Float if self.is_identity() => Literal::Word(rounded(default)),
                _ if self.is_identity() => Literal::Word(default.clone()),
                _ => Literal::Word(spelling.clone()),
            };
            options.push(Assignment::new("default", value));
        }
        // Some compilers give every field its default JSON name.
        let counts = |name: &&String| !self.is_identity() || **name != camel_case(field.name());
        if let Some(name) = field.json_name.as_ref().filter(counts) {
            options.push(Assignment::new("json_name", Literal::Text(name.clone().into_bytes())));
        }
        options
    }

    fn extends(
        &self,
        fields: &[FieldDescriptorProto],
        parent: &[i32],
        list: i32,
        nested: &mut Nested<'_>,
    ) -> String {
        let mut blocks: Vec<Vec<_>> = Vec::new();
        let mut places = HashMap::new();
        for (at, field) in fields.iter().enumerate() {
            let path = child(parent, list, at);
            let statement = self.source.statement(&path).filter(|_| self.is_as_written());
            let place = *places.entry((field.extendee(), statement)).or_insert(blocks.len());
            blocks.resize_with(blocks.len().max(place + 1), Vec::new);
            blocks[place].push((field, path));
        }
        let text = String::from_iter(blocks.into_iter().map(|fields| {
            let extendee = fields[0].0.extendee();
            format!("extend {extendee} {}\n", block([self.fields(fields, nested).concat()]))
        }));
        if self.mode == Mode::WithoutExtensions { String::new() } else { text }
    }

    fn names(&self, all: &[String], parent: &[i32], list: i32) -> Vec<Item> {
        let items = all.iter().enumerate().map(|(at, name)| Item {
            path: child(parent, list, at),
            start: i32::MAX,
            text: match self.source.edition {
                Some(_) if is_identifier(name) => name.clone(),
                _ => quote(name.as_bytes()),
            },
        });
        items.collect()
    }

    /// The `reserved` or the `extensions` statements.
    fn items(&self, keyword: &str, mut items: Vec<Item>, scope: &str) -> String {
        let statement = |item: &Item| self.source.statement(&item.path);
        if self.is_as_written() {
            items.sort_by_cached_key(statement);
        }
        self.sort(&mut items, |item| (item.start, item.text.clone()));
        let together = |a: &Item, b: &Item| self.is_as_written() && statement(a) == statement(b);
        let lines = items.chunk_by(together).map(|items| {
            let texts = Vec::from_iter(items.iter().map(|item| item.text.as_str()));
            let options = self.brackets(self.source.options(&items[0].path).to_vec(), scope);
            format!("{keyword} {}{options};\n", texts.join(", "))
        });
        lines.collect()
    }

    fn enumeration(&self, one: &EnumDescriptorProto, path: &[i32], scope: &str) -> String {
        let reserved = one.reserved_range.iter().map(|range| (range.start(), range.end()));
        let mut reserved = ranges(reserved, i32::MAX, path, tag::ENUM_RESERVED_RANGE);
        reserved.extend(self.names(&one.reserved_name, path, tag::ENUM_RESERVED_NAME));
        let mut body = self.items("reserved", reserved, scope) + &self.statements(path, scope);
        let mut values = Vec::from_iter(one.value.iter().enumerate());
        // The first value of an open enum must stay 0, also before negative numbers.
        let is_open = self.is_after_proto2();
        self.sort(&mut values, |(_, value)| {
            (is_open && value.number() != 0, value.number(), value.name().to_owned())
        });
        for (at, value) in values {
            let options = self.source.options(&child(path, tag::ENUM_VALUE, at)).to_vec();
            let options = self.brackets(options, scope);
            body += &format!("{} = {}{options};\n", value.name(), value.number());
        }
        format!("{}enum {} {}\n", self.visibility(path), one.name(), block([body]))
    }

    fn service(&self, service: &ServiceDescriptorProto, at: usize, scope: &str) -> String {
        let path = child(&[], tag::FILE_SERVICE, at);
        let stream = |is_stream: bool| if is_stream { "stream " } else { "" };
        let methods = service.method.iter().enumerate().map(|(at, method)| {
            let input = format!("{}{}", stream(method.client_streaming()), method.input_type());
            let output = format!("{}{}", stream(method.server_streaming()), method.output_type());
            let mut options = self.statements(&child(&path, tag::SERVICE_METHOD, at), scope);
            if !options.is_empty() {
                options = format!(" {}", block([options]));
            }
            format!("rpc {} ({input}) returns ({output}){options};\n", method.name())
        });
        let body = block([self.statements(&path, scope), methods.collect()]);
        format!("service {} {body}\n", service.name())
    }

    fn options(&self, mut options: Vec<Assignment>, scope: &str) -> Vec<String> {
        if self.mode == Mode::WithoutExtensions {
            options.retain(|one| one.extension().is_none_or(|name| name.starts_with("confluent.")));
        }
        if self.has_one_spelling() {
            let scope = Scope { pool: self.pool, name: scope };
            if self.source.edition.is_some() {
                options = edition::flatten(options);
                options.sort_by(|one, other| edition::feature(one).cmp(&edition::feature(other)));
            }
            options = scope.normalize(&options);
            if self.is_identity() {
                options.iter_mut().for_each(|option| scope.reduce(option));
            }
            // A descriptor does not keep the order of options.
            options.sort_by_cached_key(|one| one.extension().unwrap_or(&one.name[0]).to_owned());
        }
        options.iter().map(Assignment::print).collect()
    }

    /// The `option` statements of an element.
    fn statements(&self, path: &[i32], scope: &str) -> String {
        let options = self.options(self.source.options(path).to_vec(), scope);
        options.iter().map(|option| format!("option {option};\n")).collect()
    }

    /// The options after a field or a value.
    fn brackets(&self, options: Vec<Assignment>, scope: &str) -> String {
        let options = self.options(options, scope);
        match &options[..] {
            [] => String::new(),
            [only] => format!(" [{only}]"),
            _ => format!(" [\n{}]", comma_lines(options.into_iter())),
        }
    }
}

/// Sections in braces, with an empty line between them.
fn block(sections: impl IntoIterator<Item = String>) -> String {
    let sections = sections.into_iter().filter(|section| !section.is_empty());
    format!("{{{}}}", String::from_iter(sections.map(|section| format!("\n{}", indent(&section)))))
}

fn ranges(all: impl Iterator<Item = (i32, i32)>, max: i32, parent: &[i32], list: i32) -> Vec<Item> {
    let items = all.enumerate().map(|(at, (start, last))| {
        let text = match last {
            _ if last == start => start.to_string(),
            _ if last >= max => format!("{start} to max"),
            _ => format!("{start} to {last}"),
        };
        Item { path: child(parent, list, at), start, text }
    });
    items.collect()
}

fn type_of(field: &FieldDescriptorProto) -> String {
    match field.type_name() {
        "" => field.r#type().as_str_name().trim_start_matches("TYPE_").to_ascii_lowercase(),
        name => name.to_owned(),
    }
}
