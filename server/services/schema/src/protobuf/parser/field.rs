//! Fields, with the messages and the oneofs that some of them imply.

use std::collections::HashSet;

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, FieldDescriptorProto, FileDescriptorProto, MessageOptions,
    OneofDescriptorProto,
};

use super::{FIELD_NUMBERS, Parser, Result};
use crate::protobuf::option::{self, Literal};
use crate::protobuf::source::{child, entry_name, tag};
use crate::protobuf::token::{escape_bytes, is_name};

/// A list of fields, and the messages of the same parent.
pub(super) struct Fields<'a> {
    parent: &'a [i32],
    /// The list's field number in the parent.
    list: i32,
    fields: &'a mut Vec<FieldDescriptorProto>,
    messages: &'a mut Vec<DescriptorProto>,
}

impl<'a> Fields<'a> {
    pub(super) fn of(message: &'a mut DescriptorProto, parent: &'a [i32]) -> Fields<'a> {
        let (fields, messages) = (&mut message.field, &mut message.nested_type);
        Fields { parent, list: tag::MESSAGE_FIELD, fields, messages }
    }

    pub(super) fn extensions(message: &'a mut DescriptorProto, parent: &'a [i32]) -> Fields<'a> {
        let (fields, messages) = (&mut message.extension, &mut message.nested_type);
        Fields { parent, list: tag::MESSAGE_EXTENSION, fields, messages }
    }

    pub(super) fn file_extensions(file: &'a mut FileDescriptorProto) -> Fields<'a> {
        let (fields, messages) = (&mut file.extension, &mut file.message_type);
        Fields { parent: &[], list: tag::FILE_EXTENSION, fields, messages }
    }

    pub(super) fn next_path(&self) -> Vec<i32> {
        child(self.parent, self.list, self.fields.len())
    }
}

impl Parser<'_> {
    pub(super) fn field(
        &mut self,
        into: &mut Fields<'_>,
        oneof_index: Option<i32>,
        extendee: Option<String>,
    ) -> Result {
        let path = into.next_path();
        let mut field = FieldDescriptorProto { oneof_index, extendee, ..Default::default() };
        self.label(&mut field)?;
        let entry = if self.is_map() { Some(self.map_entry()?) } else { None };
        let is_group = entry.is_none() && self.source.edition.is_none() && self.text.skip("group");
        if entry.is_none() && !is_group {
            self.field_type(&mut field)?;
        }
        field.name = self.name(&path)?;
        self.text.require("=")?;
        field.number = Some(self.text.integer(&FIELD_NUMBERS)?);
        self.locate(&path, &tag::FIELD_PARTS);
        if is_group {
            field.set_type(Type::Group);
            field.type_name = field.name.replace(field.name().to_ascii_lowercase());
        } else if let Some(entry) = entry {
            field.set_type(Type::Message);
            field.type_name = Some(entry_name(field.name()));
            into.messages.push(DescriptorProto { name: field.type_name.clone(), ..entry });
        }
        self.field_options(&mut field, &path)?;
        if is_group {
            let list = if into.parent.is_empty() { tag::FILE_MESSAGE } else { tag::MESSAGE_NESTED };
            let path = child(into.parent, list, into.messages.len());
            into.messages.push(self.body(field.type_name.clone(), &path)?);
        } else {
            self.text.require(";")?;
        }
        into.fields.push(field);
        Ok(())
    }

    fn is_map(&self) -> bool {
        self.text.peek() == "map" && self.text.peek_after(1) == "<"
    }

    fn label(&mut self, field: &mut FieldDescriptorProto) -> Result {
        use Label::{Optional, Repeated, Required};
        let at = self.text.at();
        let labels = [("optional", Optional), ("repeated", Repeated), ("required", Required)];
        let label = labels.iter().find(|one| self.text.skip_before_type(one.0)).map(|one| one.1);
        let (is_map, in_oneof) = (self.is_map(), field.oneof_index.is_some());
        let why = match (label, self.source.file.syntax()) {
            (Some(_), _) if is_map => "map fields cannot have labels",
            (Some(_), _) if in_oneof => "oneof fields cannot have labels",
            _ if is_map && (in_oneof || field.extendee.is_some()) => {
                "map fields are not allowed in a oneof or in extensions"
            }
            (Some(Required), "proto3") => "required fields are not allowed in proto3 syntax",
            (Some(Required | Optional), "editions") => {
                "an edition has no such label: use the option features.field_presence"
            }
            (None, "" | "proto2") if !is_map && !in_oneof => {
                "fields must have a label with proto2 syntax: 'optional', 'repeated' or 'required'"
            }
            written => {
                field.proto3_optional = (written == (Some(Optional), "proto3")).then_some(true);
                field.set_label(label.unwrap_or(if is_map { Repeated } else { Optional }));
                return Ok(());
            }
        };
        Err(self.text.error(at, why))
    }

    fn field_type(&mut self, field: &mut FieldDescriptorProto) -> Result {
        let name = self.text.type_name()?;
        let known = Type::from_str_name(&format!("TYPE_{}", name.to_ascii_uppercase()));
        match known.filter(|_| name == name.to_ascii_lowercase()) {
            None | Some(Type::Message | Type::Enum | Type::Group) => field.type_name = Some(name),
            Some(scalar) => field.set_type(scalar),
        }
        Ok(())
    }

    /// The message for `map<K, V>`, without its name.
    fn map_entry(&mut self) -> Result<DescriptorProto> {
        let options = Some(MessageOptions { map_entry: Some(true), ..Default::default() });
        let mut entry = DescriptorProto { options, ..Default::default() };
        self.text.take();
        for (before, name, number) in [("<", "key", 1), (",", "value", 2)] {
            let mut field = FieldDescriptorProto {
                name: Some(name.to_owned()),
                json_name: Some(name.to_owned()),
                number: Some(number),
                label: Some(Label::Optional.into()),
                ..Default::default()
            };
            self.text.require(before)?;
            self.field_type(&mut field)?;
            entry.field.push(field);
        }
        self.text.require(">").map(|()| entry)
    }

    /// `default` and `json_name` look like options, but are parts of the field.
    fn field_options(&mut self, field: &mut FieldDescriptorProto, path: &[i32]) -> Result {
        let (at, mut options) = (self.text.at(), self.text.brackets()?);
        let parts =
            options.extract_if(.., |one| one.name == ["default"] || one.name == ["json_name"]);
        for part in parts {
            let name = &part.name[0];
            let wrong = || self.text.error(at, &format!("the field cannot have this {name}"));
            let bytes = match part.value {
                Literal::Text(bytes) => bytes,
                Literal::Word(word) => word.into_bytes(),
                _ => return Err(wrong()),
            };
            if name == "default" && field.r#type() == Type::Bytes {
                field.default_value = Some(escape_bytes(&bytes));
                continue;
            }
            let text = String::from_utf8(bytes).map_err(|_| wrong())?;
            if name == "json_name" {
                field.json_name = Some(text);
            } else if field.r#type() == Type::String {
                field.default_value = Some(text);
            } else {
                field.default_value = Some(default_of(field, &text).ok_or_else(wrong)?);
                self.source.defaults.insert(path.to_vec(), text);
            }
        }
        self.add_options(path, options);
        Ok(())
    }
}

/// A default that is no string, as a descriptor has it.
fn default_of(field: &FieldDescriptorProto, word: &str) -> Option<String> {
    let integer = option::integer(word);
    let is_float =
        field.type_name.is_none() && matches!(field.r#type(), Type::Float | Type::Double);
    let float = integer.filter(|one| *one != 0).map(|one| one as f64).or(word.parse().ok());
    match (float.filter(|_| is_float), integer) {
        _ if word.starts_with('+') => None,
        (Some(float), _) => Some(float.to_string().to_ascii_lowercase()),
        (None, Some(integer)) => Some(integer.to_string()),
        (None, None) => (!word.is_empty() && is_name(word)).then(|| word.to_owned()),
    }
}

/// Gives each `optional` field of proto3 its own oneof, with a free name as protoc chooses it.
pub(super) fn add_synthetic_oneofs(message: &mut DescriptorProto) {
    let oneofs = message.oneof_decl.iter().map(OneofDescriptorProto::name);
    let names = message.field.iter().map(FieldDescriptorProto::name).chain(oneofs);
    let mut names: HashSet<_> = names.map(str::to_owned).collect();
    let mut seen = HashSet::new();
    for field in message.field.iter_mut().filter(|field| field.proto3_optional()) {
        let mut name = format!("_{}", field.name().strip_prefix('_').unwrap_or(field.name()));
        // Many fields of one name would make the search quadratic.
        let is_first = seen.insert(field.name.clone());
        while is_first && !names.insert(name.clone()) {
            name.insert(0, 'X');
        }
        field.oneof_index = Some(message.oneof_decl.len() as i32);
        message.oneof_decl.push(OneofDescriptorProto { name: Some(name), options: None });
    }
}
