//! A file as a `FileDescriptorProto` in base64, which clients send and ask for.

use std::collections::HashSet;

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MessageDescriptor, ReflectMessage, Value,
};

use super::compiled_option::Options;
use super::cost::Cost;
use super::limits::invalid;
use super::normal_option::Scope;
use super::option::{self, Literal};
use super::print::{Mode, print};
use super::source::{self, Edition, Source, VISIBILITIES, child, full_name};
use super::token::is_name;
use super::{builtin, custom_option};
use crate::schema::SchemaError;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Whether a schema is in base64. Any .proto text with a statement has other characters.
pub(super) fn is_serialized(text: &str) -> bool {
    let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
    !text.trim().is_empty() && !text.starts_with("//") && text.trim().bytes().all(is_digit)
}

/// The .proto text for a descriptor, with the standard options, Confluent's, and those that
/// `reader` has definitions for.
pub(super) fn to_text(
    name: &str,
    serialized: &str,
    reader: &mut Options<'_>,
) -> Result<String, SchemaError> {
    let neither = |why: String| {
        invalid(format!("{name} is neither .proto text nor a FileDescriptorProto in base64: {why}"))
    };
    let bytes = BASE64.decode(serialized.trim()).map_err(|error| neither(error.to_string()))?;
    let file_type = file_type();
    Cost::default().add_encoded(&file_type, &bytes, 0).map_err(|error| match error {
        SchemaError::Invalid(why) => neither(why),
        limit => limit,
    })?;
    let decoded = FileDescriptorProto::decode(&bytes[..])
        .and_then(|file| Ok((file, DynamicMessage::decode(file_type, &bytes[..])?)));
    let (mut file, with_options) = decoded.map_err(|error| neither(error.to_string()))?;
    let edition = match file.syntax() {
        "" | "proto2" | "proto3" => Ok(None),
        "editions" => {
            let number =
                with_options.get_field_by_name("edition").and_then(|one| one.as_enum_number());
            Edition::numbered(number.unwrap_or_default()).map(Some)
        }
        other => Err(format!("unknown syntax '{other}'")),
    };
    let edition = edition.map_err(|why| invalid(format!("{name}: {why}")))?;
    if with_options.unknown_fields().next().is_some() && file.message_type.is_empty() {
        return Err(neither("it has unknown fields and no message".to_owned()));
    }
    source::each_message(&mut file, &mut |message, name, _| {
        let mut oneofs = message.field.iter().filter_map(|field| field.oneof_index);
        match oneofs.all(|index| message.oneof_decl.get(index as usize).is_some()) {
            true => Ok(()),
            false => Err(invalid(format!("a field of {name} is in a oneof that does not exist"))),
        }
    })?;
    let mut source = Source { edition, ..Source::of(file) };
    read_element(&with_options, &[], &mut source, reader)?;
    Ok(print(&source, Mode::Descriptor, builtin::descriptors()))
}

/// Collects the options of an element and of the elements in it, and checks their names.
fn read_element(
    element: &DynamicMessage,
    path: &[i32],
    source: &mut Source,
    reader: &mut Options<'_>,
) -> Result<(), SchemaError> {
    for (field, value) in element.fields() {
        match (field.name(), value) {
            ("options", Value::Message(options)) => {
                source.options.insert(path.to_vec(), reader.read(options)?);
            }
            ("visibility", Value::EnumNumber(number @ 1..=2)) => {
                source.visibilities.insert(path.to_vec(), VISIBILITIES[*number as usize - 1]);
            }
            ("option_dependency", Value::List(paths)) => {
                source
                    .option_imports
                    .extend(paths.iter().filter_map(Value::as_str).map(str::to_owned));
            }
            ("name" | "syntax", _) if path.is_empty() => {}
            ("json_name" | "default_value", _) => {}
            (what, Value::String(name)) if !is_name(name) => {
                return Err(invalid(format!("the descriptor has the invalid {what} {name:?}")));
            }
            (_, Value::List(elements)) => {
                for (at, inner) in elements.iter().filter_map(Value::as_message).enumerate() {
                    read_element(inner, &child(path, field.number() as i32, at), source, reader)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn file_type() -> MessageDescriptor {
    let found = builtin::descriptors().get_message_by_name("google.protobuf.FileDescriptorProto");
    found.expect("the pool has descriptor.proto")
}

/// Serializes a file whose type names are full, with each option that has a definition.
pub(super) fn serialize(source: &Source, pool: &DescriptorPool) -> String {
    let mut file = source.file.clone();
    (file.name, file.source_code_info) = (Some("default".to_owned()), None);
    // A client cannot load a file that repeats an import, or has an import without a reference.
    let public: HashSet<_> = file.public_dependency.drain(..).collect();
    file.weak_dependency.clear();
    let mut seen = HashSet::new();
    for (at, import) in std::mem::take(&mut file.dependency).into_iter().enumerate() {
        if pool.get_file_by_name(&import).is_some() && seen.insert(import.clone()) {
            if public.contains(&(at as i32)) {
                file.public_dependency.push(file.dependency.len() as i32);
            }
            file.dependency.push(import);
        }
    }
    let mut out = DynamicMessage::new(file_type());
    out.transcode_from(&file).expect("both types are FileDescriptorProto");
    if let Some(edition) = source.edition {
        out.set_field_by_name("edition", Value::EnumNumber(edition.number));
    }
    let scope = Scope { pool, name: file.package() };
    write_element(&mut out, &[], source, &scope);
    BASE64.encode(out.encode_to_vec())
}

/// Sets the options of an element and of the elements in it, and gives messages their indexes.
fn write_element(element: &mut DynamicMessage, path: &[i32], source: &Source, scope: &Scope<'_>) {
    if let Some(at) = VISIBILITIES.iter().position(|one| Some(one) == source.visibilities.get(path))
    {
        element.set_field_by_name("visibility", Value::EnumNumber(at as i32 + 1));
    }
    let is_message = element.descriptor().name() == "DescriptorProto";
    let own = element.get_field_by_name("name").filter(|_| is_message);
    let name = own.and_then(|own| Some(full_name(scope.name, own.as_str()?)));
    let scope = &Scope { pool: scope.pool, name: name.as_deref().unwrap_or(scope.name) };
    for assignment in source.options(path) {
        let Some(Value::Message(options)) = element.get_field_by_name_mut("options") else { break };
        if assignment.name[0] != "uninterpreted_option" {
            assign_field(options, &assignment.name[0], assignment.outer_value(), scope);
        }
    }
    for (field, value) in element.fields_mut() {
        let Value::List(elements) = value else { continue };
        let path = |at: usize| child(path, field.number() as i32, at);
        for (at, inner) in elements.iter_mut().filter_map(Value::as_message_mut).enumerate() {
            write_element(inner, &path(at), source, scope);
        }
        if matches!(field.name(), "message_type" | "nested_type") {
            let mut numbered = Vec::from_iter(elements.drain(..).enumerate());
            numbered.sort_by_cached_key(|(at, _)| !source.is_declared(&path(*at)));
            elements.extend(numbered.into_iter().map(|(_, message)| message));
        }
    }
}

/// Does nothing if the field does not exist or has another type.
fn assign_field(message: &mut DynamicMessage, name: &str, literal: Literal, scope: &Scope<'_>) {
    let extension = name.strip_prefix(['(', '[']).and_then(|name| name.strip_suffix([')', ']']));
    if let Some(name) = extension {
        assign_extension(message, name, literal, scope);
    } else if let Some(field) = message.descriptor().get_field_by_name(name) {
        let was_set = message.has_field(&field);
        if !assign(message.get_field_mut(&field), &field.kind(), literal, scope) && !was_set {
            message.clear_field(&field);
        }
    }
}

/// Confluent's options are built in. The others become unknown fields of a built-in message.
fn assign_extension(message: &mut DynamicMessage, name: &str, literal: Literal, scope: &Scope<'_>) {
    let kind = message.descriptor();
    let built_in = Scope { pool: builtin::descriptors(), name: scope.name }.extension(name);
    if let Some(known) = built_in.filter(|one| one.containing_message() == kind) {
        assign(message.get_extension_mut(&known), &known.kind(), literal, scope);
    } else if let Some(custom) = scope.extension(name)
        && custom.containing_message().full_name() == kind.full_name()
        && kind.get_field(custom.number()).is_none()
        && kind.get_extension(custom.number()).is_none()
        && let Some(bytes) = custom_option::compile(&custom, literal, scope)
    {
        // This fails only for groups that are nested too deeply for any reader.
        let _ = message.merge(&bytes[..]);
    }
}

/// Merges a literal into a value, and returns whether their types agree.
fn assign(value: &mut Value, kind: &Kind, literal: Literal, scope: &Scope<'_>) -> bool {
    match (value, literal) {
        (Value::List(list), literal) => {
            list.extend(literal.into_elements().into_iter().filter_map(|literal| {
                let mut element = Value::default_value(kind);
                assign(&mut element, kind, literal, scope).then_some(element)
            }));
        }
        (Value::Message(message), Literal::Message(fields)) => {
            for (name, literal) in fields {
                assign_field(message, &name, literal, scope);
            }
        }
        (Value::String(text), Literal::Text(bytes)) => {
            *text = String::from_utf8_lossy(&bytes).into_owned();
        }
        (Value::Bool(value), Literal::Word(word)) => *value = word == "true",
        (Value::I32(value), Literal::Word(word)) => {
            let number = option::integer(&word).and_then(|number| number.try_into().ok());
            return number.map(|number| *value = number).is_some();
        }
        (Value::EnumNumber(value), Literal::Word(word)) => {
            let known = kind.as_enum().and_then(|kind| kind.get_value_by_name(&word));
            return known.map(|known| *value = known.number()).is_some();
        }
        _ => return false,
    }
    true
}
