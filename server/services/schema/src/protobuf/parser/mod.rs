//! Parses what protoc parses, with editions, and what Confluent's registry parses. No crate does
//! either. Only the grammar is checked here.

mod cursor;
mod field;

use std::ops::RangeInclusive;

use prost_reflect::prost_types::descriptor_proto::{ExtensionRange, ReservedRange};
use prost_reflect::prost_types::enum_descriptor_proto::EnumReservedRange;
use prost_reflect::prost_types::source_code_info::Location;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FileDescriptorProto,
    MessageOptions, MethodDescriptorProto, OneofDescriptorProto, ServiceDescriptorProto,
    SourceCodeInfo,
};

use self::cursor::Cursor;
use self::field::Fields;
use super::limits::{self, LOCATIONS, NESTING};
use super::option::Assignment;
use super::source::{Edition, MAX_FIELD, Source, VISIBILITIES, child, tag};
use super::token::Token;
use crate::limits::SCHEMA_BYTES;
use crate::schema::SchemaError;

type Result<T = ()> = std::result::Result<T, SchemaError>;

const FIELD_NUMBERS: RangeInclusive<i32> = 1..=MAX_FIELD;
const ENUM_NUMBERS: RangeInclusive<i32> = i32::MIN..=i32::MAX;

/// `name` is the name of the file.
pub(super) fn parse(name: &str, text: &str) -> Result<Source> {
    let text = Cursor::new(name, text.trim_start_matches('\u{feff}'))?;
    let mut parser = Parser { text, source: Source::default(), lines: Vec::new(), copied: 0 };
    parser.syntax()?;
    let mut file = parser.file()?;
    file.name = Some(name.to_owned());
    file.source_code_info =
        (parser.lines.len() < LOCATIONS).then_some(SourceCodeInfo { location: parser.lines });
    Ok(Source { file, ..parser.source })
}

struct Parser<'a> {
    text: Cursor<'a>,
    /// Its file has only the syntax.
    source: Source,
    /// For the errors of the linker.
    lines: Vec<Location>,
    /// Bytes of the options of extension ranges, once for each range.
    copied: usize,
}

impl Parser<'_> {
    /// Notes that these parts of an element are on the current line.
    fn locate(&mut self, path: &[i32], parts: &[i32]) {
        let span = [self.text.line as i32, 0, 0];
        for part in parts.iter().take(LOCATIONS - self.lines.len()) {
            let path = [path, &[*part]].concat();
            self.lines.push(Location { path, span: span.to_vec(), ..Location::default() });
        }
    }

    fn name(&mut self, path: &[i32]) -> Result<Option<String>> {
        let name = self.text.name()?;
        self.locate(path, &[tag::NAME]);
        Ok(Some(name))
    }

    fn add_options(&mut self, path: &[i32], options: Vec<Assignment>) {
        if !options.is_empty() {
            self.source.options.entry(path.to_vec()).or_default().extend(options);
        }
    }

    /// Takes the `option` statements before a block's next other statement, if it has one.
    fn has_statement(&mut self, path: &[i32]) -> Result<bool> {
        while self.text.has_statement()? {
            if !self.text.skip("option") {
                return Ok(true);
            }
            let options = self.text.options(";")?;
            self.add_options(path, options);
        }
        Ok(false)
    }

    fn syntax(&mut self) -> Result {
        let is_edition = self.text.skip("edition");
        if !is_edition && !self.text.skip("syntax") {
            return Ok(());
        }
        self.text.require("=")?;
        let (at, mut syntax) = (self.text.at(), self.text.string()?);
        if is_edition {
            let edition = Edition::named(&syntax).map_err(|why| self.text.error(at, &why))?;
            (self.source.edition, syntax) = (Some(edition), "editions".to_owned());
        } else if !matches!(&*syntax, "proto2" | "proto3") {
            return Err(self.text.error(at, &format!("unknown syntax '{syntax}'")));
        }
        self.source.file.syntax = Some(syntax);
        self.text.require(";")
    }

    fn file(&mut self) -> Result<FileDescriptorProto> {
        let mut file = self.source.file.clone();
        while !self.text.peek().is_empty() {
            if self.declares("message") {
                let path = child(&[], tag::FILE_MESSAGE, file.message_type.len());
                file.message_type.push(self.message(&path)?);
            } else if self.declares("enum") {
                let path = child(&[], tag::FILE_ENUM, file.enum_type.len());
                file.enum_type.push(self.enumeration(&path)?);
            } else if self.text.skip("service") {
                let path = child(&[], tag::FILE_SERVICE, file.service.len());
                file.service.push(self.service(&path)?);
            } else if self.text.skip_before_type("extend") {
                self.extend(&mut Fields::file_extensions(&mut file))?;
            } else if self.text.skip("option") {
                let options = self.text.options(";")?;
                self.add_options(&[], options);
            } else if self.text.skip("import") {
                self.import(&mut file)?;
            } else if file.package.is_none() && self.text.skip("package") {
                file.package = Some(self.text.name()?);
                self.text.require(";")?;
            } else if !self.text.skip(";") {
                let what = "'enum', 'extend', 'import', 'message', 'option' or 'service'";
                return Err(self.text.expected(what));
            }
        }
        Ok(file)
    }

    fn import(&mut self, file: &mut FileDescriptorProto) -> Result {
        let (index, mut list) = (file.dependency.len() as i32, &mut file.dependency);
        if self.text.skip("public") {
            file.public_dependency.push(index);
        } else if self.text.skip("weak") {
            file.weak_dependency.push(index);
        } else if self.source.edition >= Some(Edition::OF_2024) && self.text.skip("option") {
            list = &mut self.source.option_imports;
        }
        list.push(self.text.string()?);
        self.text.require(";")
    }

    /// Whether a `message` or an `enum` statement follows.
    fn declares(&self, keyword: &str) -> bool {
        self.text.peek() == keyword
            || (self.source.edition >= Some(Edition::OF_2024)
                && VISIBILITIES.contains(&self.text.peek())
                && self.text.peek_after(1) == keyword
                && self.text.peek_after(2) != "=")
    }

    /// Takes such a statement up to its name.
    fn declaration(&mut self, path: &[i32]) -> Result<Option<String>> {
        self.source.statements.insert(path.to_vec(), self.text.at());
        if let Some(visibility) = VISIBILITIES.into_iter().find(|word| self.text.skip(word)) {
            self.source.visibilities.insert(path.to_vec(), visibility);
        }
        self.text.take();
        self.name(path)
    }

    fn message(&mut self, path: &[i32]) -> Result<DescriptorProto> {
        let name = self.declaration(path)?;
        self.body(name, path)
    }

    /// A message or a group, from its opening brace.
    fn body(&mut self, name: Option<String>, path: &[i32]) -> Result<DescriptorProto> {
        if path.len() / 2 > NESTING + 1 {
            let why = format!("there are more than {NESTING} levels of messages");
            return Err(self.text.error(self.text.at(), &why));
        }
        let mut message = DescriptorProto { name, ..DescriptorProto::default() };
        self.text.require("{")?;
        while self.has_statement(path)? {
            if self.declares("message") {
                let path = child(path, tag::MESSAGE_NESTED, message.nested_type.len());
                message.nested_type.push(self.message(&path)?);
            } else if self.declares("enum") {
                let path = child(path, tag::MESSAGE_ENUM, message.enum_type.len());
                message.enum_type.push(self.enumeration(&path)?);
            } else if self.text.skip_before_type("extend") {
                self.extend(&mut Fields::extensions(&mut message, path))?;
            } else if self.text.skip("oneof") {
                self.oneof(&mut message, path)?;
            } else if self.text.skip("extensions") {
                self.extension_ranges(&mut message.extension_range, path)?;
            } else if self.text.skip("reserved") {
                let range = |[first, last]: [i32; 2]| ReservedRange {
                    start: Some(first),
                    end: Some(last + 1),
                };
                let ranges = (&mut message.reserved_range, tag::MESSAGE_RESERVED_RANGE);
                let names = (&mut message.reserved_name, tag::MESSAGE_RESERVED_NAME);
                self.reserved(path, ranges, names, |text| text.range(&FIELD_NUMBERS).map(range))?;
            } else {
                self.field(&mut Fields::of(&mut message, path), None, None)?;
            }
        }
        field::add_synthetic_oneofs(&mut message);
        if self.source.flag(path, "map_entry") == Some(true) {
            message.options = Some(MessageOptions { map_entry: Some(true), ..Default::default() });
        }
        if self.source.flag(path, "message_set_wire_format") == Some(true) {
            let open = message.extension_range.iter_mut().filter(|one| one.end() > MAX_FIELD);
            open.for_each(|range| range.end = Some(i32::MAX));
        }
        Ok(message)
    }

    /// A oneof without fields is left out.
    fn oneof(&mut self, message: &mut DescriptorProto, parent: &[i32]) -> Result {
        let (index, known) = (message.oneof_decl.len(), message.field.len());
        let path = child(parent, tag::MESSAGE_ONEOF, index);
        let name = self.name(&path)?;
        self.text.require("{")?;
        while self.has_statement(&path)? {
            self.field(&mut Fields::of(message, parent), Some(index as i32), None)?;
        }
        if message.field.len() > known {
            message.oneof_decl.push(OneofDescriptorProto { name, options: None });
        } else {
            self.source.options.remove(&path);
        }
        Ok(())
    }

    fn extend(&mut self, fields: &mut Fields<'_>) -> Result {
        let (statement, extendee) = (self.text.at(), self.text.type_name()?);
        self.text.require("{")?;
        while self.text.has_statement()? {
            self.source.statements.insert(fields.next_path(), statement);
            self.field(fields, None, Some(extendee.clone()))?;
        }
        Ok(())
    }

    fn extension_ranges(&mut self, all: &mut Vec<ExtensionRange>, parent: &[i32]) -> Result {
        let (statement, known) = (self.text.at(), all.len());
        while all.len() == known || self.text.skip(",") {
            let [first, last] = self.text.range(&FIELD_NUMBERS)?;
            all.push(ExtensionRange { start: Some(first), end: Some(last + 1), options: None });
        }
        let (start, options) = (self.text.at(), self.text.brackets()?);
        self.copied += (all.len() - known) * (self.text.at() - start);
        limits::check(self.copied, SCHEMA_BYTES, "bytes in the options of extension ranges")?;
        for index in known..all.len() {
            let path = child(parent, tag::MESSAGE_EXTENSION_RANGE, index);
            self.add_options(&path, options.clone());
            self.source.statements.insert(path, statement);
        }
        self.text.require(";")
    }

    /// Each of the two lists comes with its field number in the parent.
    fn reserved<T>(
        &mut self,
        parent: &[i32],
        (ranges, of_ranges): (&mut Vec<T>, i32),
        (names, of_names): (&mut Vec<String>, i32),
        range: impl Fn(&mut Cursor<'_>) -> Result<T>,
    ) -> Result {
        let statement = self.text.at();
        loop {
            let is_number = self.text.peek().starts_with(|c: char| c == '-' || c.is_ascii_digit());
            let path = if is_number {
                ranges.push(range(&mut self.text)?);
                child(parent, of_ranges, ranges.len() - 1)
            } else {
                let is_bare = self.source.edition.is_some() && self.text.is(Token::Word);
                names.push(if is_bare { self.text.name()? } else { self.text.string()? });
                child(parent, of_names, names.len() - 1)
            };
            self.source.statements.insert(path, statement);
            if !self.text.skip(",") {
                return self.text.require(";");
            }
        }
    }

    fn enumeration(&mut self, path: &[i32]) -> Result<EnumDescriptorProto> {
        let mut one = EnumDescriptorProto { name: self.declaration(path)?, ..Default::default() };
        self.text.require("{")?;
        while self.has_statement(path)? {
            if self.text.skip("reserved") {
                let range = |[first, last]: [i32; 2]| EnumReservedRange {
                    start: Some(first),
                    end: Some(last),
                };
                let ranges = (&mut one.reserved_range, tag::ENUM_RESERVED_RANGE);
                let names = (&mut one.reserved_name, tag::ENUM_RESERVED_NAME);
                self.reserved(path, ranges, names, |text| text.range(&ENUM_NUMBERS).map(range))?;
                continue;
            }
            let path = child(path, tag::ENUM_VALUE, one.value.len());
            let name = self.name(&path)?;
            self.text.require("=")?;
            let number = Some(self.text.integer(&ENUM_NUMBERS)?);
            self.locate(&path, &[tag::VALUE_NUMBER]);
            let options = self.text.brackets()?;
            self.add_options(&path, options);
            self.text.require(";")?;
            one.value.push(EnumValueDescriptorProto { name, number, options: None });
        }
        Ok(one)
    }

    fn service(&mut self, path: &[i32]) -> Result<ServiceDescriptorProto> {
        let mut service = ServiceDescriptorProto { name: self.name(path)?, ..Default::default() };
        self.text.require("{")?;
        while self.has_statement(path)? {
            let path = child(path, tag::SERVICE_METHOD, service.method.len());
            self.text.require("rpc")?;
            let mut method =
                MethodDescriptorProto { name: self.name(&path)?, ..Default::default() };
            (method.client_streaming, method.input_type) = self.parameter()?;
            self.text.require("returns")?;
            (method.server_streaming, method.output_type) = self.parameter()?;
            self.locate(&path, &tag::METHOD_TYPES);
            if !self.text.skip("{") {
                self.text.require(";")?;
            } else if self.has_statement(&path)? {
                return Err(self.text.expected("'option' or '}'"));
            }
            service.method.push(method);
        }
        Ok(service)
    }

    /// Whether a method's input or output is a stream, and its type.
    fn parameter(&mut self) -> Result<(Option<bool>, Option<String>)> {
        self.text.require("(")?;
        let is_stream = self.text.skip_before_type("stream").then_some(true);
        let name = self.text.type_name()?;
        self.text.require(")").map(|()| (is_stream, Some(name)))
    }
}
