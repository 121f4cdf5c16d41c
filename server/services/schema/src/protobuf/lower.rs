//! Restates a file as proto2 for prost-reflect, which has no editions, and refuses names in proto3
//! that Java's library and thus Connect's converter allow.
//!
//! Ask this module, not prost-reflect, for a field's presence and for an enum's names.

use std::collections::{HashMap, HashSet};

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};
use prost_reflect::{EnumDescriptor, FieldDescriptor};

use super::edition::{Features, Presence};
use super::limits::invalid;
use super::source::{Source, camel_case, child, each_message, is_map_entry, tag};
use crate::schema::SchemaError;

/// Precedes a number that makes a name unique. No written name has this character.
pub(super) const MARK: char = '#';

/// A name without what has made it unique.
pub(super) fn written(name: &str) -> &str {
    name.split_once(MARK).map_or(name, |(name, _)| name)
}

/// Whether a field has no label in proto3, or the feature `IMPLICIT`.
pub(super) fn is_implicit(field: &FieldDescriptor) -> bool {
    field.field_descriptor_proto().proto3_optional == Some(false)
}

/// Whether a record tells an absent field from one with its default.
pub(super) fn has_presence(field: &FieldDescriptor) -> bool {
    field.supports_presence() && (!is_implicit(field) || field.kind().as_message().is_some())
}

pub(super) fn enum_name(kind: &EnumDescriptor, number: i32) -> Option<String> {
    kind.get_value(number).map(|value| written(value.name()).to_owned())
}

pub(super) fn enum_number(kind: &EnumDescriptor, name: &str) -> Option<i32> {
    let first = kind.default_value();
    let suffix = &first.name()[written(first.name()).len()..];
    kind.get_value_by_name(&format!("{name}{suffix}")).map(|value| value.number())
}

/// Each element keeps its path. `enums` counts the enums of all files of a pool.
pub(super) fn lower(
    source: &Source,
    enums: &mut usize,
) -> Result<FileDescriptorProto, SchemaError> {
    let (mut file, features) = (source.file.clone(), Features::of(source)?);
    file.syntax = None;
    file.dependency.extend_from_slice(&source.option_imports);
    each_message(&mut file, &mut |message, name, path| {
        let oneofs = (0..message.oneof_decl.len()).map(|at| child(path, tag::MESSAGE_ONEOF, at));
        for path in oneofs.chain([path.to_vec()]) {
            if features.at(source, &path)? != features {
                let why = "sets a feature that only a file or a field can have";
                return Err(invalid(format!("{}: {name} {why}", source.file.name())));
            }
        }
        let entries = message.nested_type.iter().filter(|one| is_map_entry(one));
        let entries: HashSet<_> = entries.map(DescriptorProto::name).collect();
        let is_entry = is_map_entry(message);
        for (at, field) in message.field.iter_mut().enumerate() {
            let kind = field.type_name().rsplit('.').next().unwrap_or_default();
            let is_map = is_entry || (field.label() == Label::Repeated && entries.contains(kind));
            let features = Features { is_delimited: features.is_delimited && !is_map, ..features };
            lower_field(field, source, &child(path, tag::MESSAGE_FIELD, at), features)?;
        }
        for (at, field) in message.extension.iter_mut().enumerate() {
            lower_field(field, source, &child(path, tag::MESSAGE_EXTENSION, at), features)?;
        }
        separate_json_names(&mut message.field);
        separate_oneofs(message);
        separate_values(&mut message.enum_type, enums);
        Ok(())
    })?;
    for (at, field) in file.extension.iter_mut().enumerate() {
        lower_field(field, source, &child(&[], tag::FILE_EXTENSION, at), features)?;
    }
    separate_values(&mut file.enum_type, enums);
    Ok(file)
}

fn lower_field(
    field: &mut FieldDescriptorProto,
    source: &Source,
    path: &[i32],
    inherited: Features,
) -> Result<(), SchemaError> {
    let features = inherited.at(source, path)?;
    // prost-reflect ignores this type for an enum, and `packed` for what cannot be packed.
    if features.is_delimited && field.type_name.is_some() {
        field.set_type(Type::Group);
    }
    if field.label() == Label::Repeated {
        field.default_value = None;
        if source.flag(path, "packed").unwrap_or(features.is_packed) {
            field.options.get_or_insert_default().packed = Some(true);
        }
    } else if field.oneof_index.is_none() && field.extendee.is_none() {
        field.proto3_optional = (features.presence == Presence::Implicit).then_some(false);
        if features.presence == Presence::Required {
            field.set_label(Label::Required);
        }
    }
    Ok(())
}

/// Fields that would share a JSON name go by their own names. If a third field has chosen one of
/// those for JSON, all fields do.
fn separate_json_names(fields: &mut [FieldDescriptorProto]) {
    for is_last_resort in [false, true] {
        let mut uses: HashMap<String, usize> = HashMap::new();
        for field in fields.iter_mut() {
            let name = field.json_name.take().unwrap_or_else(|| camel_case(field.name()));
            *uses.entry(field.json_name.insert(name).clone()).or_default() += 1;
        }
        if uses.len() == fields.len() {
            return;
        }
        for field in fields.iter_mut().filter(|one| is_last_resort || uses[one.json_name()] > 1) {
            field.json_name.clone_from(&field.name);
        }
    }
}

/// A oneof may have the name of a field or a type.
fn separate_oneofs(message: &mut DescriptorProto) {
    let names = message.field.iter().map(FieldDescriptorProto::name);
    let names = names.chain(message.nested_type.iter().map(DescriptorProto::name));
    let names = names.chain(message.enum_type.iter().map(EnumDescriptorProto::name));
    let mut names: HashSet<_> = names.map(str::to_owned).collect();
    for (at, oneof) in message.oneof_decl.iter_mut().enumerate() {
        if !names.insert(oneof.name().to_owned()) {
            oneof.name = Some(format!("{}{MARK}{MARK}{at}", oneof.name()));
        }
    }
}

/// The scope of a value is its enum, not the enum's parent, and any enum may have aliases.
fn separate_values(all: &mut [EnumDescriptorProto], enums: &mut usize) {
    for one in all {
        *enums += 1;
        let mut numbers = HashSet::new();
        for value in &mut one.value {
            value.name = Some(format!("{}{MARK}{enums}", value.name()));
            if !numbers.insert(value.number()) {
                one.options.get_or_insert_default().allow_alias = Some(true);
            }
        }
    }
}
