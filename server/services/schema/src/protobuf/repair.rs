//! Makes files link that no compiler takes. Confluent's registry may have stored such a file,
//! since it has long checked only that each type has a definition somewhere.

use std::collections::HashSet;

use prost_reflect::prost_types::descriptor_proto::ExtensionRange;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FieldDescriptorProto,
    FileDescriptorProto,
};

use super::lower::MARK;
use super::source::{MAX_FIELD, each_message, full_name};
use crate::schema::SchemaError;

/// Up to so many files, each sees the types of all others. The work grows with the cube.
const OPEN_FILES: usize = 100;

/// Returns whether records keep their meaning. The fields of the first file keep their paths.
pub(super) fn repair(files: &mut [FileDescriptorProto]) -> Result<bool, SchemaError> {
    let (mut types, mut is_faithful) = (HashSet::new(), true);
    for file in files.iter_mut() {
        let package = file.package().to_owned();
        let mut is_new = |name: &str| {
            let is_new = !types.contains(&full_name(&package, name));
            is_faithful &= is_new;
            is_new
        };
        file.message_type.retain(|one| is_new(one.name()));
        file.enum_type.retain(|one| is_new(one.name()));
        is_faithful &= enums(&mut file.enum_type, &package, &mut types);
        each_message(file, &mut |message, name, _| {
            types.insert(name.to_owned());
            is_faithful &= enums(&mut message.enum_type, name, &mut types) & fields(message);
            Ok(())
        })?;
    }
    let names = Vec::from_iter(files.iter().map(|file| file.name().to_owned()));
    for file in files {
        if names.len() <= OPEN_FILES {
            file.dependency = names.iter().filter(|name| *name != file.name()).cloned().collect();
        }
        let package = file.package().to_owned();
        file.extension.iter_mut().for_each(|field| resolve(field, &package, &types));
        each_message(file, &mut |message, name, _| {
            let all = message.field.iter_mut().chain(&mut message.extension);
            all.for_each(|field| resolve(field, name, &types));
            Ok(())
        })?;
    }
    Ok(is_faithful)
}

/// Unlike protoc, goes on outward from a scope that has only the first part of a name.
fn resolve(field: &mut FieldDescriptorProto, scope: &str, types: &HashSet<String>) {
    field.default_value = None;
    let Some(name) = &mut field.type_name else { return };
    let outer = scope.rmatch_indices('.').map(|(end, _)| &scope[..end]);
    let mut names = [scope].into_iter().chain(outer).chain([""]).map(|one| full_name(one, name));
    if let Some(full) = names.find(|full| types.contains(full)) {
        *name = format!(".{full}");
    }
}

/// Returns whether each field has kept its name and its number.
fn fields(message: &mut DescriptorProto) -> bool {
    message.reserved_range.clear();
    message.extension_range =
        vec![ExtensionRange { start: Some(1), end: Some(MAX_FIELD + 1), options: None }];
    let names = message.nested_type.iter().map(|one| one.name.clone());
    let mut names: HashSet<_> =
        names.chain(message.enum_type.iter().map(|one| one.name.clone())).collect();
    let (mut numbers, mut spare, mut is_faithful) = (HashSet::new(), MAX_FIELD, true);
    for (at, field) in message.field.iter_mut().enumerate() {
        // With an extendee, prost-reflect allows a field within an extension range.
        field.extendee = Some(String::new());
        if !names.insert(field.name.clone()) {
            field.name = Some(format!("{}{MARK}{at}{MARK}", field.name()));
            (field.json_name, is_faithful) = (field.name.clone(), false);
        }
        while (19_000..20_000).contains(&field.number()) || !numbers.insert(field.number()) {
            (field.number, spare, is_faithful) = (Some(spare), spare - 1, false);
        }
    }
    is_faithful
}

/// Returns whether each enum has kept its values.
fn enums(all: &mut [EnumDescriptorProto], scope: &str, types: &mut HashSet<String>) -> bool {
    let mut is_faithful = true;
    for one in all {
        types.insert(full_name(scope, one.name()));
        one.reserved_range.clear();
        let (mut names, count) = (HashSet::new(), one.value.len());
        one.value.retain(|value| names.insert(value.name.clone()));
        if count == 0 {
            let name = Some(format!("{}{MARK}", one.name()));
            one.value.push(EnumValueDescriptorProto { name, number: Some(0), options: None });
        }
        is_faithful &= one.value.len() == count;
    }
    is_faithful
}
